//! Enforces [`super::Limits::bytes`], the budget for incomplete messages across all connections.
//!
//! tungstenite does not expose how much it has buffered, so this reader counts the bytes that it passes to
//! tungstenite. One read never crosses the end of a frame. tungstenite therefore holds exactly the bytes that it has
//! read since the last complete message. The connection releases those bytes once it has handled the message.

use super::Shared;
use bytes::{Buf, Bytes, BytesMut};
use http_proxy::protocol::websocket::Frames;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::Instant;

const READ_BYTES: usize = 16 << 10;

pub(super) struct MeteredReader {
    socket: OwnedReadHalf,
    /// The bytes that were read from the socket and not yet passed to tungstenite.
    unread: Bytes,
    /// The parser that tracks where the current frame ends.
    pub(super) frames: Frames,
    /// The time of the last read from the socket.
    pub(super) last_read: Instant,
    /// The number of bytes that were passed to tungstenite and not yet released.
    held: usize,
    /// The part of `held` that is charged to the budget.
    charged: usize,
    shared: Arc<Shared>,
}

impl MeteredReader {
    /// Creates a reader. `unread` holds the bytes that arrived together with the handshake.
    pub(super) fn new(socket: OwnedReadHalf, unread: Bytes, shared: Arc<Shared>) -> MeteredReader {
        MeteredReader { socket, unread, frames: Frames::new(), last_read: Instant::now(), held: 0, charged: 0, shared }
    }

    /// Records that tungstenite no longer holds `bytes`, and refunds any charge beyond what it still holds.
    pub(super) fn release(&mut self, bytes: usize) {
        self.held = self.held.saturating_sub(bytes);
        let refund = self.charged.saturating_sub(self.held);
        self.charged -= refund;
        self.shared.buffered_bytes.fetch_sub(refund, Ordering::Relaxed);
    }

    pub(super) fn release_all(&mut self) {
        self.release(self.held);
    }

    /// Discards input up to the client's close frame or the end of the stream.
    pub(super) async fn discard_until_close(&mut self) {
        loop {
            self.frames.pass(&self.unread);
            self.unread = Bytes::new();
            if self.frames.is_closing() {
                return;
            }
            let result = std::future::poll_fn(|cx| self.poll_fill(cx)).await;
            if matches!(result, Ok(0) | Err(_)) {
                return;
            }
        }
    }

    /// Charges the budget for all held bytes. Fails if new bytes leave the budget exceeded.
    fn charge(&mut self) -> io::Result<()> {
        let added = self.held - self.charged;
        self.charged = self.held;
        let total = self.shared.buffered_bytes.fetch_add(added, Ordering::Relaxed) + added;
        if added > 0 && total > self.shared.settings.limits.bytes {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        Ok(())
    }

    /// Reads from the socket into `unread`. Each attempt has a new buffer, so that an idle connection holds none.
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        self.unread = Bytes::new();
        let mut buffer = BytesMut::with_capacity(READ_BYTES);
        let read = ready!(std::pin::pin!(self.socket.read_buf(&mut buffer)).poll(cx))?;
        self.unread = buffer.freeze();
        self.last_read = Instant::now();
        Poll::Ready(Ok(read))
    }
}

impl AsyncRead for MeteredReader {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.unread.is_empty() {
            // The budget is charged only when a message needs another read. A message that arrives in one read
            // therefore gets through even if the budget is used up.
            this.charge()?;
            ready!(this.poll_fill(cx))?;
        }
        let mut length = this.unread.len().min(out.remaining());
        if let Some(left_in_frame) = this.frames.before_boundary() {
            // Between two frames `left_in_frame` is 0. An empty read would mean the end of the stream, so the first
            // byte of the next frame is passed on.
            let length_max = left_in_frame.max(1);
            length = length_max.min(length as u64) as usize;
        }
        out.put_slice(&this.unread[..length]);
        this.frames.pass(&this.unread[..length]);
        this.unread.advance(length);
        this.held += length;
        Poll::Ready(Ok(()))
    }
}

impl Drop for MeteredReader {
    fn drop(&mut self) {
        self.release_all();
    }
}
