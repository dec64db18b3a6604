//! Serves a downstream HTTP/2 connection.

use super::Incoming;
use super::connection;
use super::drive::{Driver, Fault};
use super::streams::Streams;
use crate::body::Body;
use crate::protocol::h1::Upgraded;
use crate::server::downstream::Busy;
use http::{Request, Response};
use std::future::{Future, poll_fn};
use std::pin::pin;

/// Limits of a connection.
pub(crate) struct Limits {
    /// Streams at a time.
    pub(crate) streams_max: u32,
    /// Largest head, in bytes.
    pub(crate) head_bytes_max: usize,
    /// See [`crate::server::serve::Service::is_strict`].
    pub(crate) strict: bool,
}

/// `begin` returns each request's handler, and a guard that lives until the response ends. Once
/// `drain` is ready, the connection sends GOAWAY and closes after its last stream.
///
/// # Errors
/// When it does not end as it should.
pub(crate) async fn serve<A, F>(
    socket: Upgraded,
    limits: Limits,
    drain: impl Future<Output = ()>,
    begin: A,
) -> Result<(), Fault>
where
    A: Fn(Request<Incoming>) -> (F, Busy),
    F: Future<Output = Response<Body>> + 'static,
{
    let (socket, early) = socket.into_socket();
    let Limits { streams_max, head_bytes_max, strict } = limits;
    let mut driver = Driver::of_client(socket, early, connection::Limits { streams_max, head_bytes_max });
    driver.link().lock().strict = strict;
    let mut drain = pin!(drain);
    let mut draining = false;
    let mut streams = Streams::new();
    poll_fn(|cx| {
        if !draining && drain.as_mut().poll(cx).is_ready() {
            draining = true;
            driver.link().lock().leave();
        }
        streams.poll_turn(cx, &mut driver, &begin)
    })
    .await
}
