//! Reads many TLS records with one system call. Left to itself, rustls starts each burst with reads of 4 KiB.

use rustls::ServerConnection;
use std::io::{self, BufRead, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

/// Reads into `space`, and passes each whole record's plaintext to `take`. Ready with false after a close alert.
pub(super) fn poll_read(
    stream: &mut TlsStream<TcpStream>,
    cx: &mut Context<'_>,
    space: &mut ReadBuf<'_>,
    take: impl FnMut(&[u8]),
) -> Poll<io::Result<bool>> {
    let (tcp, session) = stream.get_mut();
    ready!(Pin::new(tcp).poll_read(cx, space))?;
    let decrypted = decrypt(session, space.filled(), take);
    if decrypted.is_err() {
        // Writes the alert that tells the client why. A flush would only repeat the error.
        let _ = Pin::new(stream).poll_shutdown(cx);
    }
    Poll::Ready(decrypted)
}

/// Empty `input` is the end of the TCP stream. rustls keeps the start of an incomplete record.
fn decrypt(session: &mut ServerConnection, mut input: &[u8], mut take: impl FnMut(&[u8])) -> io::Result<bool> {
    loop {
        session.read_tls(&mut input)?;
        session.process_new_packets().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        let mut plaintext = session.reader();
        loop {
            let piece = match plaintext.fill_buf() {
                Ok([]) => return Ok(false),
                Ok(piece) => piece,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            };
            take(piece);
            let count = piece.len();
            plaintext.consume(count);
        }
        if input.is_empty() {
            return Ok(true);
        }
    }
}
