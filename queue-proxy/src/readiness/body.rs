//! Reads and discards the body of a probe's response. Closing with unread data
//! resets the connection, and the app would log a broken pipe for every probe.

use tokio::io::{AsyncRead, AsyncReadExt};

/// Bytes read before the connection is closed anyway.
const BYTES_MAX: usize = 1 << 20;
const LAST_CHUNK: &[u8] = b"\r\n0\r\n\r\n";

/// Where an HTTP/1 body ends. Not every app honours `Connection: close`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    Length(usize),
    Chunked,
    Close,
}

/// `received` is the part of the body that arrived with the head.
pub(super) async fn discard_http1(mut stream: impl AsyncRead + Unpin, framing: Framing, received: &[u8]) {
    let mut total = received.len();
    // Chunks are not decoded: the verdict is already known, so a wrong guess only moves the close.
    let mut tail = [b"\r\n", received].concat();
    loop {
        let complete = match framing {
            Framing::Length(length) => total >= length,
            Framing::Chunked => tail.ends_with(LAST_CHUNK),
            Framing::Close => false,
        };
        if complete || total >= BYTES_MAX {
            return;
        }
        tail.drain(..tail.len().saturating_sub(LAST_CHUNK.len()));
        tail.reserve(4096);
        let Ok(read @ 1..) = stream.read_buf(&mut tail).await else { return };
        total += read;
    }
}

pub(super) async fn discard_http2(mut body: h2::RecvStream) {
    let mut total = 0;
    while total < BYTES_MAX
        && let Some(Ok(data)) = body.data().await
    {
        total += data.len();
        let _ = body.flow_control().release_capacity(data.len());
    }
}
