//! A request whose client has left while the app works on it.
//!
//! Many apps do not watch their sockets. If the request's slot were freed at once, they would get more work than their
//! limit, and never catch up.

use crate::body::Body;
use crate::protocol::h1::Connection;
use crate::server::worker::Worker;
use policy::admission::abandoned::{HOLD_MAX, UNLIMITED_MAX};
use runtime::net::fds::Room;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::time::Instant;

/// Counts one pod's abandoned requests. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct Abandoned(Arc<AtomicUsize>);

/// Holds an HTTP/1 connection while its response head is awaited. The caller owns it, so the connection is still here
/// if the call is dropped.
#[derive(Default)]
pub struct Awaited(pub(super) Option<Connection<Body>>);

impl AsMut<Awaited> for Awaited {
    fn as_mut(&mut self) -> &mut Awaited {
        self
    }
}

impl Awaited {
    /// Half-closes the connection, which an app that watches it cannot tell from a close. What `keep` returns is then
    /// kept until the app sends anything or closes, but not beyond `deadline` and [`HOLD_MAX`].
    #[cold]
    pub fn abandon<K: Send + 'static>(
        &mut self,
        worker: &Worker,
        deadline: Instant,
        others: &Abandoned,
        has_limit: bool,
        keep: impl FnOnce() -> K,
    ) {
        let Some(connection) = self.0.take() else { return };
        let now = Instant::now();
        let has_place = has_limit || others.0.load(Ordering::Relaxed) < UNLIMITED_MAX;
        if !has_place || worker.fds().room() != Room::Free || deadline <= now {
            return;
        }
        let Some(socket) = connection.half_close() else { return };
        let kept = (keep(), worker.fds().take(1));
        let count = others.0.clone();
        count.fetch_add(1, Ordering::Relaxed);
        let timeout = worker.wheel().sleep_until(deadline.min(now + HOLD_MAX));
        worker.spawn(async move {
            let mut first = [0];
            tokio::select! {
                _ = socket.peek(&mut first) => {}
                () = timeout => {}
            }
            // An app that finds out by writing needs the close before it gets the next request.
            drop(socket);
            count.fetch_sub(1, Ordering::Relaxed);
            drop(kept);
        });
    }
}
