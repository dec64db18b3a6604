//! A request whose client has left while the app works on it.
//!
//! Many apps do not watch their sockets. If the request's slot were freed at once, they would get more work than their
//! limit, and never catch up.

use crate::body::Body;
use crate::client::delivery::{Awaited, Delivery};
use crate::protocol::h1::{self, Connection};
use crate::server::worker::Worker;
use http::{Method, StatusCode};
use model::moment::Moment;
use parking_lot::Mutex;
use policy::admission::abandoned::{HOLDS_WITHOUT_LIMIT_MAX, ResponseTimes};
use runtime::clock;
use runtime::net::fds::Room;
use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// One pod's abandoned requests, and the responses that decide how long they are held. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Abandoned(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// A response that is quicker than this changes nothing, which spares most of them the lock.
    negligible_nanos: AtomicU32,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    times: ResponseTimes,
    holds: Vec<Hold>,
    quickest_late: Option<Duration>,
}

#[derive(Debug)]
struct Hold {
    left: Moment,
    /// Dropping it ends the hold. It is closed once the hold has ended otherwise.
    end: oneshot::Sender<()>,
}

impl Abandoned {
    /// The pod begins its response to a request that it got at `sent`.
    #[inline]
    pub fn note_response(&self, sent: Moment, now: Moment) {
        let took = now.unix_nanos().abs_diff(sent.unix_nanos());
        if took >= self.0.negligible_nanos.load(Ordering::Relaxed).into() {
            self.record_response(sent, now, false);
        }
    }

    /// Responses to abandoned requests count too. Without them, the holds would stay too short for an app that has
    /// become slower.
    #[cold]
    fn record_response(&self, sent: Moment, now: Moment, was_abandoned: bool) {
        let took = now.since(sent);
        let mut state = self.0.state.lock();
        state.times.note(took);
        if was_abandoned {
            state.quickest_late = Some(state.quickest_late.map_or(took, |before| before.min(took)));
        }
        // Requests whose clients had left before this one was sent have not blocked it.
        state.holds.retain(|hold| hold.left >= sent && !hold.end.is_closed());
        let negligible = if state.holds.is_empty() { state.times.negligible() } else { Duration::ZERO };
        self.0.negligible_nanos.store(negligible.subsec_nanos(), Ordering::Relaxed);
    }

    /// The time of the quickest response to an abandoned request since the last call.
    pub fn take_quickest_late(&self) -> Option<Duration> {
        self.0.state.lock().quickest_late.take()
    }

    /// Returns the longest time of a new hold, and what ends it sooner. `None` if the pod has too many.
    fn begin_hold(&self, has_limit: bool, left: Moment) -> Option<(Duration, oneshot::Receiver<()>)> {
        let mut state = self.0.state.lock();
        state.holds.retain(|hold| !hold.end.is_closed());
        if !has_limit && state.holds.len() >= HOLDS_WITHOUT_LIMIT_MAX {
            return None;
        }
        let (end, ended) = oneshot::channel();
        state.holds.push(Hold { left, end });
        self.0.negligible_nanos.store(0, Ordering::Relaxed);
        Some((state.times.hold(), ended))
    }
}

/// What a proxy knows of a request while it calls the upstream.
pub trait Caller {
    /// Treats the request as abandoned. `awaited` still holds its upstream connection.
    fn abandon(&mut self, awaited: &mut Awaited);
}

/// Guards a call to an upstream. A client that leaves drops its request's future, and with it this guard, which then
/// abandons the request.
///
/// The guard borrows what the call needs, so the call reaches it through the guard's fields.
pub struct AbandonGuard<'c, C: Caller> {
    pub caller: C,
    pub call: &'c mut Delivery,
}

impl<C: Caller> AbandonGuard<'_, C> {
    /// Ends the guard without abandoning the request.
    #[inline]
    pub fn disarm(self) {
        std::mem::forget(self);
    }
}

impl<C: Caller> Drop for AbandonGuard<'_, C> {
    #[cold]
    fn drop(&mut self) {
        self.caller.abandon(&mut self.call.awaited);
    }
}

/// What decides whether an abandoned request is held, and for how long.
pub struct Call<'a> {
    pub pod: &'a Abandoned,
    pub has_limit: bool,
    pub sent: Moment,
    /// When its first timeout expires.
    pub deadline: Instant,
}

impl Awaited {
    /// Whether the upstream is known to lack a part of the request.
    pub fn is_incomplete(&self) -> bool {
        self.0.as_ref().is_some_and(|connection| !connection.is_sent())
    }

    /// Goes on with the call as if its client were still there. The future returns the status of the response, unless
    /// the call fails or lasts until `deadline`. `None` if the call has no HTTP/1 connection, or its time is up.
    #[cold]
    pub fn finish(
        &mut self,
        worker: &Worker,
        deadline: Instant,
    ) -> Option<impl Future<Output = Option<StatusCode>> + use<>> {
        let connection = self.0.take_if(|_| deadline > Instant::now())?;
        Some(late_response(connection, worker, deadline))
    }

    /// Half-closes the connection, which an app that watches it cannot tell from a close. What `keep` returns is then
    /// kept until the app responds, closes, or responds to a later request, or until the hold's time is up.
    ///
    /// With `outlasts_hold`, the connection is watched until the call's deadline. `ended` gets the status of the
    /// response, if one was seen.
    #[cold]
    pub fn abandon<K: Send + 'static>(
        &mut self,
        worker: &Worker,
        call: Call<'_>,
        keep: impl FnOnce() -> K,
        outlasts_hold: bool,
        ended: impl FnOnce(Option<StatusCode>) + Send + 'static,
    ) {
        let now = Instant::now();
        let may_watch = worker.fds().room() == Room::Free && call.deadline > now;
        let Some(mut connection) = self.0.take().filter(|_| may_watch) else { return ended(None) };
        let hold = call.pod.begin_hold(call.has_limit, clock::at(now));
        if (hold.is_none() && !outlasts_hold) || !connection.half_close() {
            return ended(None);
        }
        let hold = hold.map(|(longest, overtaken)| (keep(), worker.wheel().sleep_until(now + longest), overtaken));
        let response = late_response(connection, worker, call.deadline);
        let pod = call.pod.clone();
        let sent = call.sent;
        worker.spawn(async move {
            let mut response = Box::pin(response);
            if let Some((kept, timeout, overtaken)) = hold {
                tokio::select! {
                    // An app that finds out by writing has its close before it gets the next request.
                    status = &mut response => {
                        status.inspect(|_| pod.record_response(sent, clock::now(), true));
                        return ended(status);
                    }
                    _ = overtaken => {}
                    () = timeout => {}
                }
                if !outlasts_hold {
                    drop(response);
                    return ended(None);
                }
                drop(kept);
            }
            ended(response.await);
        });
    }
}

/// Waits for the head of a response that nobody reads, and then closes the connection.
fn late_response(
    mut connection: Connection<Body>,
    worker: &Worker,
    deadline: Instant,
) -> impl Future<Output = Option<StatusCode>> + use<> {
    let fd = worker.fds().take(1);
    let timeout = worker.wheel().sleep_until(deadline);
    async move {
        // Only the status is read, so the method makes no difference.
        let mut call = h1::Call::sent(Method::GET);
        let responded = tokio::select! {
            responded = poll_fn(|cx| connection.poll_response(&mut call, &mut |_| {}, cx)) => responded.ok(),
            () = timeout => None,
        };
        drop((connection, fd));
        responded.map(|responded| responded.head.status())
    }
}
