//! Enforces [`super::Limits::bytes`], the budget for incomplete messages across all connections.
//!
//! tungstenite does not expose how much it has buffered. This reader never passes it bytes beyond
//! the current frame, so it holds exactly what was read since the last complete message.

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
    unread: Bytes,
    pub(super) frames: Frames,
    pub(super) last_read: Instant,
    /// Bytes passed on and not yet released.
    held: usize,
    /// The part of `held` that is charged to the budget.
    charged: usize,
    shared: Arc<Shared>,
}

impl MeteredReader {
    /// `unread` holds the bytes that arrived together with the handshake.
    pub(super) fn new(socket: OwnedReadHalf, unread: Bytes, shared: Arc<Shared>) -> MeteredReader {
        MeteredReader { socket, unread, frames: Frames::new(), last_read: Instant::now(), held: 0, charged: 0, shared }
    }

    /// Returns `bytes` to the budget.
    pub(super) fn release(&mut self, bytes: usize) {
        self.held = self.held.saturating_sub(bytes);
        let refund = self.charged.saturating_sub(self.held);
        self.charged -= refund;
        self.shared.bytes.fetch_sub(refund, Ordering::Relaxed);
    }

    pub(super) fn release_all(&mut self) {
        self.release(self.held);
    }

    /// Discards input up to the client's close frame or the end of the stream.
    pub(super) async fn discard_until_close(&mut self) {
        loop {
            self.frames.pass(&std::mem::take(&mut self.unread));
            if self.frames.is_closing() || !matches!(std::future::poll_fn(|cx| self.poll_fill(cx)).await, Ok(1..)) {
                return;
            }
        }
    }

    fn charge(&mut self) -> io::Result<()> {
        let added = self.held - std::mem::replace(&mut self.charged, self.held);
        let total = self.shared.bytes.fetch_add(added, Ordering::Relaxed) + added;
        if added > 0 && total > self.shared.settings.limits.bytes {
            return Err(io::ErrorKind::QuotaExceeded.into());
        }
        Ok(())
    }

    /// Reads from the socket. An idle connection holds no buffer here.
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
            // Charging only here lets a message that arrives in one read pass a full budget.
            this.charge()?;
            ready!(this.poll_fill(cx))?;
        }
        let in_frame = this.frames.before_boundary().map_or(u64::MAX, |bytes| bytes.max(1));
        let length = in_frame.min(this.unread.len().min(out.remaining()) as u64) as usize;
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
