//! Responds 400 to a client that speaks plain HTTP to a TLS port.

use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The request prefixes that Knative recognizes as plain HTTP.
const BEGINNINGS: [&[u8; 5]; 5] = [b"GET /", b"HEAD ", b"POST ", b"PUT /", b"OPTIO"];

const RESPONSE: &[u8] = b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";

/// Most input that is discarded, so that the response is not lost to a reset.
const REST_BYTES_MAX: u64 = 64 << 10;
/// How long input is discarded.
const REST_TIMEOUT: Duration = Duration::from_millis(500);

/// Peeks at the first byte, and returns whether it could start HTTP but not TLS.
pub(super) async fn suspected(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    if stream.peek(&mut first).await? == 0 {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    Ok(BEGINNINGS.iter().any(|beginning| beginning[0] == first[0]))
}

/// Responds if the input is an HTTP request, and returns the error to log.
pub(super) async fn refuse(mut stream: TcpStream) -> io::Error {
    match respond(&mut stream).await {
        Ok(true) => io::Error::new(ErrorKind::InvalidData, "a client sent an HTTP request to a TLS port"),
        Ok(false) => io::Error::new(ErrorKind::InvalidData, "a client speaks neither TLS nor HTTP"),
        Err(error) => error,
    }
}

async fn respond(stream: &mut TcpStream) -> io::Result<bool> {
    let mut beginning = [0; 5];
    stream.read_exact(&mut beginning).await?;
    if !BEGINNINGS.contains(&&beginning) {
        return Ok(false);
    }
    stream.write_all(RESPONSE).await?;
    stream.shutdown().await?;
    let mut rest = stream.take(REST_BYTES_MAX);
    let _ = timeout(REST_TIMEOUT, tokio::io::copy(&mut rest, &mut tokio::io::sink())).await;
    Ok(true)
}
