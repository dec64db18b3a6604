//! The shared handle to a connection, and the handles of its streams.

use super::connection::{Cancels, Connection, Key, Limits, Piece, Side};
use super::message::{Opened, Responded};
use super::reason::{Error, Reason, Unprocessed};
use crate::message::fields::Fields;
use crate::message::request::RequestHead;
use crate::protocol::h1::Interim;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::time::Instant;

#[derive(Clone)]
pub(crate) struct Link(Arc<Mutex<Connection>>);

impl Link {
    pub(super) fn new(side: Side, limits: Limits) -> Link {
        Link(Arc::new(Mutex::new(Connection::new(side, limits))))
    }

    /// For the driver, which delivers pending wake-ups itself.
    pub(super) fn lock(&self) -> MutexGuard<'_, Connection> {
        self.0.lock()
    }

    /// For stream handles. Wakes the driver, after unlocking, if it has new work.
    fn with<R>(&self, act: impl FnOnce(&mut Connection) -> R) -> R {
        let mut connection = self.0.lock();
        let done = act(&mut connection);
        let driver = connection.driver_to_wake();
        let wakes = match connection.wakes.is_empty() {
            true => Vec::new(),
            false => std::mem::take(&mut connection.wakes),
        };
        drop(connection);
        if let Some(driver) = driver {
            driver.wake();
        }
        wakes.into_iter().for_each(Waker::wake);
        done
    }

    /// Takes the next received request.
    pub(super) fn accept(&self) -> Option<(Opened, Option<Receiving>, Sending)> {
        let (key, head, has_body) = self.0.lock().accept()?;
        let receiving = has_body.then(|| Receiving { link: self.clone(), key });
        Some((head, receiving, Sending { link: self.clone(), key }))
    }

    /// True while another stream of ours can be opened at once.
    pub(crate) fn has_capacity(&self) -> bool {
        self.0.lock().has_capacity()
    }

    /// [`Link::has_capacity`] for a stream that is to be safe from the others.
    pub(crate) fn has_safe_capacity(&self) -> bool {
        let connection = self.0.lock();
        connection.has_capacity() && connection.bears_another_cancel() && connection.covers_another_body()
    }

    /// See [`Connection::limit_cancels`].
    pub(crate) fn limit_cancels(&self, limit: Cancels) {
        self.0.lock().limit_cancels(limit);
    }

    /// Ready once the server's SETTINGS have arrived, or cannot any more.
    pub(crate) fn poll_settings(&self, cx: &Context<'_>) -> Poll<Result<(), Error>> {
        self.0.lock().poll_settings(cx)
    }

    /// The server's announced header list limit, if this head exceeds it.
    pub(crate) fn exceeded_head_limit(&self, head: &RequestHead) -> Option<usize> {
        self.0.lock().exceeded_head_limit(head)
    }

    /// Closes a client connection that has no streams. True if it did.
    pub(crate) fn close_if_idle(&self) -> bool {
        self.with(Connection::close_if_idle)
    }

    /// Sends a 1xx response. False once the final response has begun.
    pub(crate) fn send_interim(&self, id: u32, status: StatusCode, fields: &Fields) -> bool {
        self.with(|connection| connection.send_interim(id, status, fields))
    }

    pub(crate) fn last_interim(&self, id: u32) -> Option<Instant> {
        self.0.lock().last_interim(id)
    }

    /// The memory of a stream's unread data. More input wakes the task.
    pub(crate) fn poll_unread(&self, id: u32, cx: &Context<'_>) -> usize {
        self.0.lock().poll_unread(id, cx)
    }

    /// Opens a stream. Returns its receiver, and its sender if the request has a body.
    pub(crate) fn poll_open(
        &self,
        cx: &Context<'_>,
        head: &RequestHead,
        has_body: bool,
    ) -> Poll<Result<(Receiving, Option<Sending>), Error>> {
        self.with(|connection| connection.poll_open(cx, head, has_body)).map_ok(|key| {
            let sending = has_body.then(|| Sending { link: self.clone(), key });
            (Receiving { link: self.clone(), key }, sending)
        })
    }
}

pub(crate) struct Receiving {
    link: Link,
    key: Key,
}

impl Receiving {
    pub(crate) fn poll_response(&mut self, cx: &Context<'_>) -> Poll<Result<Responded, Error>> {
        self.link.0.lock().poll_response(self.key, cx)
    }

    /// Takes the 1xx responses that have arrived.
    pub(crate) fn take_interim(&mut self) -> Vec<Responded> {
        self.link.0.lock().take_interim(self.key)
    }

    /// Whether the server guarantees that it did not process the stream.
    pub(crate) fn unprocessed(&self) -> Option<Unprocessed> {
        self.link.0.lock().unprocessed(self.key)
    }

    /// The next piece, and whether it was the last.
    pub(super) fn poll_piece(&mut self, cx: &Context<'_>) -> Poll<(Option<Result<Piece, Error>>, bool)> {
        self.link.with(|connection| connection.poll_piece(self.key, cx))
    }

    /// Takes the whole body, if it has arrived as one piece.
    pub(super) fn take_arrived(&mut self) -> Option<Bytes> {
        let cx = Context::from_waker(Waker::noop());
        self.link.with(|connection| {
            match connection.is_one_piece(self.key).then(|| connection.poll_piece(self.key, &cx))? {
                Poll::Ready((Some(Ok(Piece::Data(piece))), _)) => Some(piece),
                _ => None,
            }
        })
    }

    /// See [`Connection::receive_progress`].
    pub(super) fn progress(&self) -> Option<u64> {
        self.link.0.lock().receive_progress(self.key)
    }

    /// True if the message has been read to its end.
    pub(super) fn is_read(&self) -> bool {
        self.link.0.lock().is_read(self.key)
    }
}

impl Drop for Receiving {
    fn drop(&mut self) {
        self.link.with(|connection| connection.drop_handle(self.key, true));
    }
}

pub(crate) struct Sending {
    link: Link,
    key: Key,
}

impl Sending {
    /// A sender of 1xx responses, which does not keep the stream open.
    pub(super) fn interim(&self) -> Interim {
        Interim::http2(self.link.clone(), self.link.0.lock().id(self.key))
    }

    pub(super) fn send_response(&mut self, status: StatusCode, fields: &Fields, end: bool) -> Result<(), Error> {
        self.link.with(|connection| connection.send_response(self.key, status, fields, end))
    }

    pub(super) fn send_data(&mut self, piece: Bytes, end: bool) -> Result<(), Error> {
        self.link.with(|connection| connection.send_data(self.key, piece, end))
    }

    pub(super) fn send_trailers(&mut self, fields: &HeaderMap) -> Result<(), Error> {
        self.link.with(|connection| connection.send_trailers(self.key, fields))
    }

    pub(super) fn send_reset(&mut self, reason: Reason) {
        self.link.with(|connection| connection.reset(self.key, reason));
    }

    /// Ready when what was sent has gone out.
    pub(super) fn poll_sent(&mut self, cx: &Context<'_>) -> Poll<Result<(), Error>> {
        self.link.0.lock().poll_sent(self.key, cx)
    }

    /// See [`Connection::send_progress`].
    pub(super) fn progress(&self) -> Option<u64> {
        self.link.0.lock().send_progress(self.key)
    }

    /// Ready when the peer resets the stream.
    pub(super) fn poll_reset(&mut self, cx: &Context<'_>) -> Poll<Error> {
        self.link.0.lock().poll_reset(self.key, cx)
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.link.with(|connection| connection.drop_handle(self.key, false));
    }
}
