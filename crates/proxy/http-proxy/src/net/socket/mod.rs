//! A connection's socket: plain, or under TLS.

mod records;

use crate::admission::memory;
use bytes::BufMut;
use rustix::net::{RecvFlags, SendAncillaryBuffer, SendFlags, Shutdown};
use std::io::{self, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::coop::poll_proceed;
use tokio_rustls::TlsStream;

/// A TCP stream, or either end of a TLS connection.
#[derive(Debug)]
pub enum Socket {
    Plain(TcpStream),
    /// After a completed handshake.
    Tls(Box<TlsStream<TcpStream>>),
}

impl Socket {
    #[inline]
    pub(crate) fn tcp(&self) -> &TcpStream {
        match self {
            Socket::Plain(socket) => socket,
            Socket::Tls(stream) => stream.get_ref().0,
        }
    }

    #[inline]
    pub(crate) fn is_plaintext(&self) -> bool {
        matches!(self, Socket::Plain(_))
    }

    /// Ready when a read may return something, and so is worth a buffer.
    pub(crate) fn poll_worth_reading(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.has_decrypted() { Poll::Ready(Ok(())) } else { self.tcp().poll_read_ready(cx) }
    }

    /// True if rustls holds plaintext or a close alert, which epoll cannot report.
    fn has_decrypted(&self) -> bool {
        matches!(self, Socket::Tls(stream) if !stream.get_ref().1.wants_read())
    }

    /// Tries to write the connection's last bytes so that they share a segment with the FIN, which saves both sides a
    /// packet and a wake-up. Returns how many it has written.
    pub(crate) fn try_write_last(&self, bytes: &[u8]) -> usize {
        let Socket::Plain(socket) = self else { return 0 };
        let count = rustix::net::send(socket, bytes, SendFlags::MORE | SendFlags::NOSIGNAL).unwrap_or(0);
        if count == bytes.len() {
            // Not left to `close`, which discards unsent data if any input is unread. It fails only if the peer is gone.
            let _ = rustix::net::shutdown(socket, Shutdown::Write);
        }
        count
    }

    /// Reads up to `limit` bytes from a ready socket. `None` means that the caller must poll instead.
    pub(crate) fn try_read(&self, buffer: &mut impl BufMut, limit: usize) -> Option<io::Result<usize>> {
        let Socket::Plain(socket) = self else { return None };
        let read = match socket.try_read_buf(buffer) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return None,
            read => read,
        };
        if matches!(read, Ok(count) if count > 0 && count < limit) {
            // A short read drained the socket. Clearing readiness saves a read that would return
            // EAGAIN.
            let _ = socket.try_io(Interest::READABLE, || Err::<(), _>(io::ErrorKind::WouldBlock.into()));
        }
        Some(read)
    }

    /// Reads once through `buffer`, and passes all the plaintext to `take`. Ready with false at the end of the input.
    pub(crate) fn poll_read_pieces(
        &mut self,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
        mut take: impl FnMut(&[u8]),
    ) -> Poll<io::Result<bool>> {
        let mut space = ReadBuf::new(buffer);
        if !self.has_decrypted()
            && let Socket::Tls(stream) = self
            && let TlsStream::Server(stream) = &mut **stream
        {
            return records::poll_read(stream, cx, &mut space, take);
        }
        ready!(Pin::new(self).poll_read(cx, &mut space))?;
        let is_open = !space.filled().is_empty();
        if is_open {
            take(space.filled());
        }
        Poll::Ready(Ok(is_open))
    }

    /// See [`has_unread`].
    pub(crate) fn has_unread(&self) -> bool {
        has_unread(self.tcp())
    }

    /// Makes the close a reset, which shows that a response is incomplete and frees its unsent data.
    pub(crate) fn reset_on_close(&self) {
        let _ = self.tcp().set_zero_linger();
    }

    /// True if no input is known, without a system call.
    pub(crate) fn is_silent(&self) -> bool {
        !self.has_decrypted() && !self.has_input()
    }

    /// True if the runtime considers the socket readable.
    #[inline]
    pub(crate) fn has_input(&self) -> bool {
        self.tcp().try_io(Interest::READABLE, || Ok(())).is_ok()
    }
}

/// True if the kernel has input. After a pause of the process, timers fire before epoll reports what has arrived
/// meanwhile, so a timer asks this before it closes a socket.
pub(crate) fn has_unread(socket: &TcpStream) -> bool {
    let flags = RecvFlags::PEEK | RecvFlags::DONTWAIT;
    matches!(rustix::net::recv(socket, &mut [0; 1], flags), Ok((1.., _)))
}

/// Waits for the peer's first bytes or its close. False if `timeout` completes while there is no input.
pub(crate) async fn await_input(socket: &TcpStream, timeout: impl Future<Output = ()>) -> bool {
    // Readiness alone may be spurious.
    let mut first = [0];
    tokio::select! {
        biased;
        _ = socket.peek(&mut first) => true,
        () = timeout => has_unread(socket),
    }
}

/// Limits what the kernel queues for a client that is not reading, which is otherwise several MiB.
/// Data in flight does not count, so throughput is unaffected. Accepted sockets inherit the option.
pub(crate) fn limit_unsent(listener: &impl AsFd) {
    const UNSENT_BYTES_MAX: u32 = 256 << 10;
    let _ = socket2::SockRef::from(listener).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
}

/// Limits what rustls keeps for a peer that is not reading, like the other buffers of a transfer.
fn with_bounded_output(stream: &mut TlsStream<TcpStream>) -> Pin<&mut TlsStream<TcpStream>> {
    const RUSTLS_DEFAULT_BYTES: usize = 64 << 10;
    let limit = memory::transfer_limit().unwrap_or(RUSTLS_DEFAULT_BYTES);
    match stream {
        TlsStream::Server(server) => server.get_mut().1.set_buffer_limit(Some(limit)),
        TlsStream::Client(client) => client.get_mut().1.set_buffer_limit(Some(limit)),
    }
    Pin::new(stream)
}

/// Tries to write `length` bytes without polling for readiness. `None` if the socket is full;
/// pending if the task must yield. Callers use `send` and `sendmsg`, which skip the kernel's file layer.
fn poll_at_once(
    socket: &TcpStream,
    cx: &mut Context<'_>,
    length: usize,
    write: impl FnOnce(SendFlags) -> rustix::io::Result<usize>,
) -> Poll<Option<io::Result<usize>>> {
    let turn = ready!(poll_proceed(cx));
    let written = socket.try_io(Interest::WRITABLE, || Ok(write(SendFlags::NOSIGNAL)?));
    match &written {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Poll::Ready(None),
        Ok(count) if *count < length => {
            // A short write filled the socket. Clearing readiness saves a write that would return
            // EAGAIN.
            let _ = socket.try_io(Interest::WRITABLE, || Err::<(), _>(io::ErrorKind::WouldBlock.into()));
        }
        _ => {}
    }
    turn.made_progress();
    Poll::Ready(Some(written))
}

impl From<TcpStream> for Socket {
    fn from(socket: TcpStream) -> Socket {
        Socket::Plain(socket)
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::Plain(socket) => Pin::new(socket).poll_read(cx, buf),
            Socket::Tls(stream) => match Pin::new(&mut *stream).poll_read(cx, buf) {
                // Many servers end a response without a length by closing, with no `close_notify`. nginx and Go accept that.
                Poll::Ready(Err(error))
                    if error.kind() == io::ErrorKind::UnexpectedEof
                        && matches!(**stream, tokio_rustls::TlsStream::Client(_)) =>
                {
                    Poll::Ready(Ok(()))
                }
                other => other,
            },
        }
    }
}

impl AsyncWrite for Socket {
    #[inline]
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Socket::Plain(socket) => {
                match ready!(poll_at_once(socket, cx, buf.len(), |flags| rustix::net::send(&*socket, buf, flags))) {
                    Some(written) => Poll::Ready(written),
                    None => Pin::new(socket).poll_write(cx, buf),
                }
            }
            Socket::Tls(stream) => with_bounded_output(stream).poll_write(cx, buf),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Socket::Plain(socket) => {
                let length = bufs.iter().map(|buf| buf.len()).sum();
                let send = |flags| rustix::net::sendmsg(&*socket, bufs, &mut SendAncillaryBuffer::default(), flags);
                match ready!(poll_at_once(socket, cx, length, send)) {
                    Some(written) => Poll::Ready(written),
                    None => Pin::new(socket).poll_write_vectored(cx, bufs),
                }
            }
            Socket::Tls(stream) => with_bounded_output(stream).poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    #[inline]
    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::Plain(_) => Poll::Ready(Ok(())),
            Socket::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Socket::Plain(socket) => Pin::new(socket).poll_shutdown(cx),
            Socket::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
