//! Sends request fields that the h2 crate would refuse or correct, by appending
//! them to its HEADERS frames on their way out.

use super::super::case::H2Request;
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};

const PREFACE_BYTES: u64 = 24;
const HEADERS: u8 = 1;

/// True for a field that HTTP/2 forbids.
pub(super) fn is_illegal((name, value): &(String, String)) -> bool {
    name.bytes().any(|byte| byte.is_ascii_uppercase())
        || ["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"].contains(&name.as_str())
        || (name == "te" && value != "trailers")
}

/// Wraps a new connection on which `requests` will be sent first, in order.
pub(super) fn inject(
    stream: impl AsyncRead + AsyncWrite + Send + 'static,
    requests: &[H2Request],
) -> io::Result<DuplexStream> {
    let blocks = requests.iter().map(encode).collect::<io::Result<_>>()?;
    let (client, relay) = tokio::io::duplex(64 << 10);
    let (from_client, mut to_client) = tokio::io::split(relay);
    let (mut from_server, to_server) = tokio::io::split(stream);
    tokio::spawn(forward(from_client, to_server, blocks));
    tokio::spawn(async move {
        let _ = tokio::io::copy(&mut from_server, &mut to_client).await;
        to_client.shutdown().await
    });
    Ok(client)
}

/// HPACK literals without indexing, which leave the client's dynamic table valid.
fn encode(request: &H2Request) -> io::Result<Vec<u8>> {
    let mut block = Vec::new();
    for (name, value) in request.headers.iter().filter(|field| is_illegal(field)) {
        block.push(0);
        for text in [name, value] {
            let length = u8::try_from(text.len()).ok().filter(|length| *length < 127);
            block.push(length.ok_or_else(|| io::Error::other("an illegal field is limited to 126 bytes"))?);
            block.extend(text.bytes());
        }
    }
    Ok(block)
}

async fn forward(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut blocks: Vec<Vec<u8>>,
) -> io::Result<()> {
    tokio::io::copy(&mut (&mut from).take(PREFACE_BYTES), &mut to).await?;
    let mut head = [0; 9];
    while from.read_exact(&mut head).await.is_ok() {
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        from.read_exact(&mut payload).await?;
        let stream = u32::from_be_bytes([head[5], head[6], head[7], head[8]]) as usize;
        if let (HEADERS, Some(block)) = (head[3], blocks.get_mut(stream / 2)) {
            payload.append(block);
            head[..3].copy_from_slice(&(payload.len() as u32).to_be_bytes()[1..]);
        }
        to.write_all(&[&head[..], &payload].concat()).await?;
    }
    to.shutdown().await
}
