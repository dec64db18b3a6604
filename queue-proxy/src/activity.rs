//! What a pod is doing, for a program that runs the sidecar in its own process and decides which pods to stop.

use model::moment::Moment;
use parking_lot::Mutex;
use runtime::clock;
use std::collections::BTreeMap;

/// The sidecar writes it, and its owner reads it.
#[derive(Debug, Default)]
pub struct Activity(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The number of requests in progress, by the Unix second of their arrival.
    requests: BTreeMap<u32, u32>,
    /// Upgraded connections and event streams, which are not among `requests`.
    endless: u32,
    lease_until: Option<Moment>,
    uses_cpu: bool,
}

/// How [`Activity`] has counted a request.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    second: u32,
    pub(crate) span: Span,
}

/// Whether a request is expected to end.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Span {
    Finite,
    /// It is a GET, and so endless if its response is an event stream. Other methods stream a result, which ends.
    ByResponse,
    /// It is an upgrade, or asks for an event stream.
    Endless,
}

impl Activity {
    /// When the oldest request that is expected to end arrived, rounded down to the second.
    pub fn oldest_request(&self) -> Option<Moment> {
        let second = *self.0.lock().requests.keys().next()?;
        Some(Moment::from_unix_millis(i64::from(second) * 1000))
    }

    /// The number of requests that are expected to end.
    pub fn requests(&self) -> u32 {
        self.0.lock().requests.values().sum()
    }

    /// The number of upgraded connections and event streams, which may never end.
    pub fn endless(&self) -> u32 {
        self.0.lock().endless
    }

    pub fn has_lease(&self) -> bool {
        self.0.lock().lease_until.is_some_and(|until| until > clock::now())
    }

    /// Whether the app works in the background, by its lease or its CPU use.
    pub fn is_busy(&self) -> bool {
        let uses_cpu = self.0.lock().uses_cpu;
        uses_cpu || self.has_lease()
    }

    pub fn set_uses_cpu(&self, uses_cpu: bool) {
        self.0.lock().uses_cpu = uses_cpu;
    }

    pub(crate) fn set_lease(&self, until: Option<Moment>) {
        self.0.lock().lease_until = until;
    }

    pub(crate) fn enter(&self, at: Moment, span: Span) -> Entry {
        let second = u32::try_from(at.unix_seconds()).unwrap_or_default();
        let mut state = self.0.lock();
        if span == Span::Endless {
            state.endless += 1;
        } else {
            *state.requests.entry(second).or_default() += 1;
        }
        Entry { second, span }
    }

    pub(crate) fn leave(&self, Entry { second, span }: Entry) {
        let mut state = self.0.lock();
        if span == Span::Endless {
            state.endless -= 1;
        } else if let Some(count @ 2..) = state.requests.get_mut(&second) {
            *count -= 1;
        } else {
            state.requests.remove(&second);
        }
    }
}

/// Two sidecars have the same options only if they share their activity.
impl PartialEq for Activity {
    fn eq(&self, other: &Activity) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Activity {}

/// `Options` was released as unwind safe. No update of the state can panic halfway.
impl std::panic::RefUnwindSafe for Activity {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_request_is_known_whichever_ends_first() {
        let activity = Activity::default();
        let at = Moment::from_unix_millis;
        let socket = activity.enter(at(1000), Span::Endless);
        let [first, second, third] = [2100, 2900, 5000].map(|millis| activity.enter(at(millis), Span::Finite));
        assert_eq!((activity.requests(), activity.endless()), (3, 1));
        for (ended, oldest) in [(first, Some(at(2000))), (second, Some(at(5000))), (third, None), (socket, None)] {
            activity.leave(ended);
            assert_eq!(activity.oldest_request(), oldest);
        }
        assert_eq!(activity.endless(), 0);
    }
}
