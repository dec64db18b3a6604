//! Detects a client that disconnects while its request is being served.

use super::limits::GONE_STEP;
use super::link::Link;
use crate::scheduling::wheel::{Sleep, Wheel};
pub use runtime::net::peer::Guess;
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll};

/// Why it is unclear whether a client is still connected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisconnectHint {
    /// EOF followed a complete request. The client may have closed or only half-closed.
    Ended,
    /// Unread input is backed up, and may hide a FIN.
    Backlog {
        /// The FIN has arrived.
        ended: bool,
    },
}

/// What the socket shows.
pub(super) enum Seen {
    Gone,
    Unclear(DisconnectHint),
}

/// Watches one client. Socket events are noticed at once; unclear cases are rechecked every
/// [`GONE_STEP`].
pub(super) struct Presence<'a, G> {
    pub(super) link: &'a Link,
    wheel: &'a Wheel,
    gone: &'a G,
    recheck: Recheck,
}

/// The state of those rechecks.
#[derive(Default)]
pub(super) struct Recheck {
    /// Boxed, since few requests need it.
    step: Option<Box<Step>>,
    probed: bool,
}

/// The wait for the next recheck. It lengthens with the number of clients being rechecked, so that
/// thousands of held uploads cannot keep the workers busy.
struct Step(Sleep);

static STEPS_RUNNING: AtomicU32 = AtomicU32::new(0);

impl Step {
    const CLIENTS_PER_STEP: u32 = 256;

    fn new(wheel: &Wheel) -> Step {
        let others = STEPS_RUNNING.fetch_add(1, Ordering::Relaxed);
        Step(wheel.sleep(GONE_STEP * (1 + others / Step::CLIENTS_PER_STEP)))
    }
}

impl Drop for Step {
    fn drop(&mut self) {
        STEPS_RUNNING.fetch_sub(1, Ordering::Relaxed);
    }
}

impl<'a, G: Fn(DisconnectHint) -> Guess> Presence<'a, G> {
    pub(super) fn new(link: &'a Link, wheel: &'a Wheel, gone: &'a G) -> Self {
        Presence { link, wheel, gone, recheck: Recheck::default() }
    }

    /// Ready once the client is gone.
    pub(super) fn poll_gone(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.recheck.poll_gone(self.link, self.wheel, self.gone, cx)
    }
}

impl Recheck {
    /// See [`Presence::poll_gone`].
    pub(super) fn poll_gone(
        &mut self,
        link: &Link,
        wheel: &Wheel,
        gone: &impl Fn(DisconnectHint) -> Guess,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        let hint = match link.poll_watch(cx) {
            Poll::Pending => {
                self.step = None;
                return Poll::Pending;
            }
            Poll::Ready(Seen::Gone) => return Poll::Ready(()),
            Poll::Ready(Seen::Unclear(hint)) => hint,
        };
        if hint == DisconnectHint::Ended && self.step.is_none() && self.is_gone(gone(hint), hint, link, cx) {
            return Poll::Ready(());
        }
        loop {
            let step = self.step.get_or_insert_with(|| Box::new(Step::new(wheel)));
            if Pin::new(&mut step.0).poll(cx).is_pending() {
                return Poll::Pending;
            }
            self.step = None;
            let hint = match (link.state().look(), hint) {
                (Some(Seen::Gone), _) => return Poll::Ready(()),
                (Some(Seen::Unclear(seen)), DisconnectHint::Backlog { .. }) => seen,
                _ => hint,
            };
            if self.is_gone(gone(hint), hint, link, cx) {
                return Poll::Ready(());
            }
        }
    }

    fn is_gone(&mut self, guess: Guess, hint: DisconnectHint, link: &Link, cx: &mut Context<'_>) -> bool {
        match guess {
            Guess::Gone => true,
            Guess::Here => false,
            Guess::Unknown => {
                let ended = matches!(hint, DisconnectHint::Ended | DisconnectHint::Backlog { ended: true });
                if ended && !self.probed {
                    self.probed = true;
                    return link.state().poll_probe_client(cx).is_err();
                }
                false
            }
        }
    }
}
