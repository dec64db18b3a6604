//! Moves bytes between a socket and the state machine, batching output into one write per turn.

use super::connection::{Connection, Limits, Side};
use super::link::Link;
use super::reason::{Error, Reason};
use crate::net::socket::Socket;
use bytes::Bytes;
use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::AsyncWrite;

/// The size of one read.
const BUFFER_BYTES: usize = 64 * 1024;
/// Reads per turn, for fairness to other tasks.
const READS_MAX: usize = 4;

/// Drives a connection. One turn is [`Driver::begin`], [`Driver::read`], handling the input, and [`Driver::write`].
pub(crate) struct Driver {
    socket: Socket,
    /// Bytes read before the connection was handed over.
    early: Bytes,
    link: Link,
    /// Nothing more is to be written.
    closing: bool,
    /// As of the last turn: the socket does not take our output.
    pub(super) write_blocked: bool,
    /// As of the last turn: see [`Connection::unfinished_head`].
    pub(super) unfinished_head: bool,
    wakes: Vec<Waker>,
}

/// Why a connection failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DriveError {
    /// A protocol error or a GOAWAY from either endpoint.
    #[error("{0}")]
    Protocol(#[from] Error),
    #[error("{0}")]
    Socket(#[from] io::Error),
    /// The client stopped reading, or did not finish a head.
    #[error("the client stalled")]
    Stalled,
}

thread_local! {
    /// The thread's read buffer.
    static BUFFER: RefCell<Box<[u8]>> = RefCell::default();
}

impl Driver {
    /// For a downstream connection. `early` holds the bytes already read.
    pub(super) fn of_client(socket: Socket, early: Bytes, limits: Limits) -> Driver {
        Driver::new(socket, early, Link::new(Side::Server, limits))
    }

    /// For a new upstream connection.
    pub(crate) fn of_server(socket: impl Into<Socket>, streams_max: u32, head_bytes_max: usize) -> Driver {
        let limits = Limits { streams_max, head_bytes_max };
        Driver::new(socket.into(), Bytes::new(), Link::new(Side::Client, limits))
    }

    fn new(socket: Socket, early: Bytes, link: Link) -> Driver {
        Driver { socket, early, link, closing: false, write_blocked: false, unfinished_head: false, wakes: Vec::new() }
    }

    pub(crate) fn link(&self) -> &Link {
        &self.link
    }

    pub(super) fn socket(&self) -> &Socket {
        &self.socket
    }

    pub(super) fn socket_mut(&mut self) -> &mut Socket {
        &mut self.socket
    }

    /// Runs one turn. Ready when the connection has ended.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), DriveError>> {
        self.begin(cx);
        self.read(cx)?;
        self.write(cx)
    }

    /// Starts a turn, during which queued output needs no wake-up.
    pub(super) fn begin(&mut self, cx: &Context<'_>) {
        self.link.lock().awake(cx.waker());
    }

    /// Reads and processes available input.
    ///
    /// # Errors
    /// If the socket fails. The streams have already been notified.
    pub(super) fn read(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        let mut buffer = BUFFER.try_with(RefCell::take).unwrap_or_default();
        if buffer.is_empty() {
            buffer = vec![0; BUFFER_BYTES].into();
        }
        let read = self.read_into(cx, &mut buffer);
        let _ = BUFFER.try_with(|kept| kept.replace(buffer));
        self.wakes.drain(..).for_each(Waker::wake);
        read
    }

    fn read_into(&mut self, cx: &mut Context<'_>, buffer: &mut [u8]) -> io::Result<()> {
        let early = std::mem::take(&mut self.early);
        if !early.is_empty() {
            let mut connection = self.link.lock();
            connection.receive(&early);
            self.wakes.append(&mut connection.wakes);
        }
        for _ in 0..READS_MAX {
            if !self.link.lock().may_read() {
                return Ok(());
            }
            let polled = self.socket.poll_read_pieces(cx, buffer, |piece| {
                let mut connection = self.link.lock();
                connection.receive(piece);
                self.wakes.append(&mut connection.wakes);
            });
            let Poll::Ready(is_open) = polled else { return Ok(()) };
            if !matches!(is_open, Ok(true)) {
                let mut connection = self.link.lock();
                connection.closed();
                self.wakes.append(&mut connection.wakes);
                return is_open.map(drop);
            }
        }
        // There may be more; the next turn begins with it.
        cx.waker().wake_by_ref();
        Ok(())
    }

    /// Flushes output. Ready when the connection has ended.
    pub(super) fn write(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), DriveError>> {
        let polled = self.write_all(cx);
        self.wakes.drain(..).for_each(Waker::wake);
        polled
    }

    fn write_all(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), DriveError>> {
        if !self.closing {
            let mut connection = self.link.lock();
            let could_read = connection.may_read();
            let written = write_out(&mut self.socket, &mut connection, cx);
            self.write_blocked = written.is_pending();
            connection.write_blocked = written.is_pending();
            self.unfinished_head = connection.unfinished_head().is_some();
            if let Poll::Ready(Err(_)) = written {
                read_remainder(&self.socket, &mut connection);
                connection.closed();
            }
            if !could_read && connection.may_read() {
                cx.waker().wake_by_ref();
            }
            self.wakes.append(&mut connection.wakes);
            if let Poll::Ready(Err(error)) = written {
                return Poll::Ready(Err(error.into()));
            }
            if written.is_pending() || !connection.is_over() {
                connection.sleep();
                return Poll::Pending;
            }
            self.closing = true;
        }
        self.write_blocked = true;
        // A failure to shut down does not matter.
        let _ = ready!(Pin::new(&mut self.socket).poll_shutdown(cx));
        match self.link.lock().end() {
            Some(error @ Error::Broken(_)) => Poll::Ready(Err(error.into())),
            Some(error) if error.reason().is_some_and(|reason| reason != Reason::NO_ERROR) => {
                Poll::Ready(Err(error.into()))
            }
            _ => Poll::Ready(Ok(())),
        }
    }
}

impl Drop for Driver {
    /// Fails the open streams, so that their handles stop waiting.
    fn drop(&mut self) {
        let mut connection = self.link.lock();
        connection.closed();
        let wakes = std::mem::take(&mut connection.wakes);
        drop(connection);
        wakes.into_iter().for_each(Waker::wake);
    }
}

/// Reads what the peer sent before it reset the connection. That may hold
/// responses, and the GOAWAY that says which streams are safe to retry. The
/// runtime may not have seen it yet, so the socket is read directly.
#[cold]
fn read_remainder(socket: &Socket, connection: &mut Connection) {
    let Socket::Plain(socket) = socket else { return };
    let mut buffer = vec![0; BUFFER_BYTES];
    while let Ok(count @ 1..) = rustix::io::read(socket, &mut buffer[..]) {
        connection.receive(&buffer[..count]);
    }
}

/// Writes until flow control or the socket blocks.
fn write_out(socket: &mut Socket, connection: &mut Connection, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
    loop {
        connection.pump();
        if connection.outbox.is_empty() {
            return Pin::new(socket).poll_flush(cx);
        }
        let written = ready!(connection.outbox.poll_write(socket, cx))?;
        connection.written(written);
    }
}
