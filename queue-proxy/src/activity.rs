//! Tracks what a pod is doing, so that a drain can tell streams from other requests, and so that the sidecar's owner
//! (the program that embeds it) can decide which pods to stop.

use crate::awake::Awake;
use model::moment::Moment;
use parking_lot::Mutex;
use runtime::clock;
use std::collections::BTreeMap;

/// A pod's requests and background work. The sidecar records them, and its owner reads them.
#[derive(Debug, Default)]
pub struct Activity {
    state: Mutex<State>,
    pub awake: Awake,
}

#[derive(Debug, Default)]
struct State {
    /// The number of requests in progress, by the Unix second of their arrival.
    requests: BTreeMap<u32, u32>,
    /// The number of upgraded connections, event streams and gRPC responses. They are not counted in `requests`.
    endless: u32,
    /// How many requests have arrived, modulo its range.
    arrived: u32,
    /// When the busy lease expires.
    lease_until: Option<Moment>,
    /// Whether the owner has measured that the app is using the CPU.
    uses_cpu: bool,
}

/// The record of one counted request, which [`Activity::leave`] needs to remove the request again.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    /// The Unix second in which the request arrived.
    second: u32,
    pub(crate) lifespan: Lifespan,
}

/// Whether a request is expected to end.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Lifespan {
    /// The request ends, unless its response is one of gRPC or Connect.
    Finite,
    /// The request is a GET, which becomes endless if its response is an event stream. An event stream in response
    /// to any other method delivers that request's result, and so it ends.
    DependsOnResponse,
    /// The request is an upgrade, or asks for an event stream.
    Endless,
}

impl Activity {
    /// Returns the arrival time of the oldest request that is expected to end, rounded down to the second.
    pub fn oldest_request(&self) -> Option<Moment> {
        let second = *self.state.lock().requests.keys().next()?;
        Some(Moment::from_unix_millis(i64::from(second) * 1000))
    }

    /// Returns the number of requests that are expected to end.
    pub fn requests(&self) -> u32 {
        self.state.lock().requests.values().sum()
    }

    /// Returns the number of upgraded connections, event streams and gRPC responses, which may never end.
    pub fn endless(&self) -> u32 {
        self.state.lock().endless
    }

    /// Returns a number that changes with each request.
    pub fn arrived(&self) -> u32 {
        self.state.lock().arrived
    }

    pub fn has_lease(&self) -> bool {
        self.state.lock().lease_until.is_some_and(|until| until > clock::now())
    }

    /// Returns whether the app works in the background: it holds the busy lease, or it uses the CPU.
    pub fn is_busy(&self) -> bool {
        let uses_cpu = self.state.lock().uses_cpu;
        uses_cpu || self.has_lease()
    }

    pub fn set_uses_cpu(&self, uses_cpu: bool) {
        self.state.lock().uses_cpu = uses_cpu;
    }

    pub(crate) fn set_lease(&self, until: Option<Moment>) {
        self.state.lock().lease_until = until;
    }

    /// Counts a request until its entry is passed to [`Activity::leave`].
    pub(crate) fn enter(&self, at: Moment, lifespan: Lifespan) -> Entry {
        let second = u32::try_from(at.unix_seconds()).unwrap_or_default();
        let mut state = self.state.lock();
        state.arrived = state.arrived.wrapping_add(1);
        if lifespan == Lifespan::Endless {
            state.endless += 1;
        } else {
            *state.requests.entry(second).or_default() += 1;
        }
        Entry { second, lifespan }
    }

    pub(crate) fn leave(&self, Entry { second, lifespan }: Entry) {
        let mut state = self.state.lock();
        if lifespan == Lifespan::Endless {
            state.endless -= 1;
            return;
        }
        match state.requests.get_mut(&second) {
            Some(count) if *count > 1 => *count -= 1,
            _ => {
                state.requests.remove(&second);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_request_is_known_whichever_ends_first() {
        let activity = Activity::default();
        let at = Moment::from_unix_millis;
        let socket = activity.enter(at(1000), Lifespan::Endless);
        let [first, second, third] = [2100, 2900, 5000].map(|millis| activity.enter(at(millis), Lifespan::Finite));
        assert_eq!((activity.requests(), activity.endless()), (3, 1));
        for (ended, oldest) in [(first, Some(at(2000))), (second, Some(at(5000))), (third, None), (socket, None)] {
            activity.leave(ended);
            assert_eq!(activity.oldest_request(), oldest);
        }
        assert_eq!(activity.endless(), 0);
    }
}
