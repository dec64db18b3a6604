//! Parking a request until a slot is its own: within the wait limit, and only
//! while its client is there.

use crate::Activator;
use crate::full;
use crate::revision::Revision;
use crate::strict;
use crate::trouble::{ATTEMPT_MAX, Attempt};
use http::StatusCode;
use plumbing::conn::Caller;
use plumbing::deadline::Limits;
use plumbing::limiter::{Asked, Permit, Waiting};
use plumbing::reason::Reason;
use plumbing::refuse::Refusal;
use plumbing::replay::{Filled, Kept};
use plumbing::wheel::Sleep;
use policy::admit::Refused;
use policy::compat::Compat;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};
use tokio::time::Instant;

/// A request that may have to wait.
#[derive(Clone, Copy)]
pub(crate) struct Waiter<'a> {
    pub(crate) activator: &'a Activator,
    pub(crate) revision: &'a Arc<Revision>,
    pub(crate) caller: &'a Caller,
    pub(crate) came: Instant,
}

impl Waiter<'_> {
    /// Waits at a place that is taken already.
    fn wait(self, place: Waiting, body: Option<Kept>) -> Result<Wait, Refusal> {
        // One at a time is held although pods cannot be started.
        let attempt = match self.revision.trouble(self.caller) {
            Some(trouble) => Some(self.revision.attempt().ok_or(trouble)?),
            None => None,
        };
        let (mut until, limit) = self.limit();
        if attempt.is_some() {
            until = until.min(Instant::now() + ATTEMPT_MAX);
        }
        let held = Held::take(self.activator).ok_or(Refusal::new(Reason::QueueFull))?;
        full::look_out(self.revision, &self.caller.worker);
        let too_late = self.caller.worker.wheel().sleep_until(until);
        Ok(Wait { place, too_late, limit, body, _held: held, _attempt: attempt })
    }

    /// When it has waited long enough, and by which limit: the one for waiting,
    /// or one of the app where the wait is charged to it.
    fn limit(self) -> (Instant, Reason) {
        let config = &self.activator.shared.config;
        let wait_max = self.revision.frontend(|frontend| frontend.wait_limit).unwrap_or(config.wait_max);
        let wait = (self.came + wait_max, Reason::WaitTimeout);
        if !config.charges_wait() {
            return wait;
        }
        let timeouts = &self.revision.timeouts();
        let next = Limits::since(self.caller.worker.wheel(), timeouts, self.came).next();
        if next.0 < wait.0 { next } else { wait }
    }

    fn too_late(self, limit: Reason) -> Refusal {
        if let Some(trouble) = self.revision.trouble(self.caller) {
            return trouble;
        }
        let strict = self.activator.shared.config.compat == Compat::Strict;
        let refusal = match limit {
            Reason::WaitTimeout if self.revision.is_without_room() => Refusal::new(Reason::NoRoom),
            Reason::WaitTimeout if self.revision.is_at_zero() => {
                Refusal::because(Reason::WaitTimeout, "no instance became ready within the wait limit")
            }
            Reason::WaitTimeout => Refusal::new(Reason::WaitTimeout),
            // A limit of the app, to which the wait is charged.
            reason => return strict::timed_out(reason),
        };
        if strict { refusal.with_status(StatusCode::GATEWAY_TIMEOUT) } else { refusal }
    }

    fn refusal(self, why: Refused) -> Refusal {
        match why {
            Refused::StartFailed | Refused::StartTimeout => {
                self.revision.trouble(self.caller).unwrap_or_else(|| why.into())
            }
            _ => why.into(),
        }
    }
}

/// How far a request is with its slot.
pub(crate) enum Turn {
    /// It has asked; this is the answer.
    Asked(Asked),
    Waits(Wait),
    /// It has been told.
    Over,
}

impl Turn {
    /// It will not have a slot at once.
    pub(crate) fn is_to_wait(&self) -> bool {
        matches!(self, Turn::Asked(Asked::Wait(_)))
    }

    /// What one that need not wait was told.
    pub(crate) fn told(&mut self, waiter: Waiter<'_>) -> Result<Permit, Refusal> {
        match std::mem::replace(self, Turn::Over) {
            Turn::Asked(Asked::Go(permit)) => Ok(permit),
            Turn::Asked(Asked::Refuse(why)) => Err(waiter.refusal(why)),
            // It cannot be: it would have to wait.
            Turn::Asked(Asked::Wait(_)) | Turn::Waits(_) | Turn::Over => Err(Refusal::new(Reason::WaitTimeout)),
        }
    }

    /// Ready with a slot, or with the refusal of one. `body` is the request's,
    /// if it has one that may have to be read.
    pub(crate) fn poll(
        &mut self,
        waiter: Waiter<'_>,
        body: Option<&Kept>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Permit, Refusal>> {
        if let Turn::Asked(_) = self
            && let Turn::Asked(asked) = std::mem::replace(self, Turn::Over)
        {
            match asked {
                Asked::Go(permit) => return Poll::Ready(Ok(permit)),
                Asked::Refuse(why) => return Poll::Ready(Err(waiter.refusal(why))),
                Asked::Wait(place) => *self = Turn::Waits(waiter.wait(place, body.cloned())?),
            }
        }
        let Turn::Waits(wait) = self else { return Poll::Pending };
        let told = ready!(wait.poll(waiter, cx));
        *self = Turn::Over;
        Poll::Ready(told)
    }
}

/// A request that waits for its slot. No future of its own: what it waits with
/// is its request's, so that there is little of it.
pub(crate) struct Wait {
    place: Waiting,
    too_late: Sleep,
    /// By which `too_late` is.
    limit: Reason,
    /// `None` once no more of it is to be read.
    body: Option<Kept>,
    _held: Held,
    _attempt: Option<Attempt>,
}

impl Wait {
    fn poll(&mut self, waiter: Waiter<'_>, cx: &mut Context<'_>) -> Poll<Result<Permit, Refusal>> {
        if let Poll::Ready(outcome) = Pin::new(&mut self.place).poll(cx) {
            return Poll::Ready(outcome.map_err(|why| waiter.refusal(why)));
        }
        // It need not wait any longer if its body broke off, or cannot be kept.
        // (One whose client leaves is dropped with all it holds.)
        match self.body.as_ref().map(|body| body.poll_fill(cx)) {
            Some(Poll::Ready(Err(_))) => return Poll::Ready(Err(Refusal::new(Reason::ClientGone))),
            Some(Poll::Ready(Ok(Filled::NoMemory))) => {
                return Poll::Ready(Err(Refusal::new(Reason::HeldBytesFull).closing()));
            }
            Some(Poll::Ready(Ok(Filled::Whole | Filled::Prefix))) => self.body = None,
            Some(Poll::Pending) | None => {}
        }
        Pin::new(&mut self.too_late).poll(cx).map(|()| Err(waiter.too_late(self.limit)))
    }
}

/// Counts a held request of all revisions together.
struct Held(Activator);

impl Held {
    fn take(activator: &Activator) -> Option<Held> {
        let held = Held(activator.clone());
        // On refusal the guard itself takes the count back.
        let before = activator.shared.held.fetch_add(1, Ordering::Relaxed);
        if before >= activator.shared.config.held_max { None } else { Some(held) }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.0.shared.held.fetch_sub(1, Ordering::Relaxed);
    }
}
