//! The sidecar's drain state machine: wait for a quiet period, then close.
//!
//! ```text
//! serving --hook--> hooked -TERM--> quiet --no request for a while--> closing --> closed
//!    ^                |
//!    +--no TERM-------+   (the app's container is restarted, not the pod)
//! ```
//!
//! After the preStop hook or SIGTERM, health probes fail so that peers stop routing here. Requests
//! that still arrive are served and restart the quiet period, because some peer has stale
//! endpoints. The quiet period also lasts while the app holds a lease for background work.

use model::compat::Compat;
use model::moment::Moment;
use std::time::Duration;

/// The longest default quiet period, as in Knative.
pub const QUIET_MAX: Duration = Duration::from_secs(30);
/// How long the preStop hook may precede SIGTERM, as in Knative.
pub const HOOK_WATCH: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// Time without a request after which everything is closed.
    pub quiet: Duration,
    /// The most that late requests can extend the quiet period to; with `None`, steady traffic extends it forever.
    pub longest: Option<Duration>,
    /// A drain that the hook started is cancelled unless SIGTERM follows within this time.
    pub hook_watch: Duration,
    /// In strict mode, a second hook call does not extend `hook_watch`.
    pub compat: Compat,
}

impl Rules {
    /// The rules for a request timeout of `limit` (`None` is unlimited). `settle` overrides the quiet period.
    ///
    /// A pod's grace period equals its request timeout. The quiet period takes a third of it, and at most two thirds,
    /// so that requests can finish. Knative always takes 30 s, which can outlast a short grace period.
    pub fn new(compat: Compat, settle: Option<Duration>, limit: Option<Duration>) -> Rules {
        let third = limit.map_or(QUIET_MAX, |limit| limit / 3);
        let quiet = match (settle, compat) {
            (Some(settle), _) => settle,
            (None, Compat::Strict) => QUIET_MAX,
            (None, Compat::Better) => third.min(QUIET_MAX),
        };
        let longest = match compat {
            Compat::Strict => None,
            Compat::Better => Some(quiet.max(third.saturating_mul(2))),
        };
        Rules { quiet, longest, hook_watch: HOOK_WATCH, compat }
    }

    /// Rules without a quiet period, for a caller that has already stopped new requests.
    pub fn at_once() -> Rules {
        Rules::new(Compat::Better, Some(Duration::ZERO), Some(Duration::ZERO))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No drain.
    Serving,
    /// Requests are served, health probes fail.
    Quiet,
    /// New requests are refused, and those in flight finish.
    Closing,
    /// The drain is complete.
    Closed,
}

/// The drain state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drain {
    rules: Rules,
    state: State,
    /// Drains that the hook started and no SIGTERM followed.
    called_off: u64,
    /// The end of the app's busy lease.
    held: Option<Moment>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Serving,
    /// The hook was called, and SIGTERM is expected by `watched`.
    Hooked {
        began: Moment,
        last: Moment,
        watched: Moment,
    },
    Quiet {
        began: Moment,
        last: Moment,
    },
    Closing,
    Closed,
}

impl Drain {
    /// Starts in [`Phase::Serving`].
    pub fn new(rules: Rules) -> Drain {
        Drain { rules, state: State::Serving, called_off: 0, held: None }
    }

    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    pub fn phase(&self) -> Phase {
        match self.state {
            State::Serving => Phase::Serving,
            State::Hooked { .. } | State::Quiet { .. } => Phase::Quiet,
            State::Closing => Phase::Closing,
            State::Closed => Phase::Closed,
        }
    }

    /// The number of cancelled drains. A waiting hook call returns when it changes.
    pub fn called_off(&self) -> u64 {
        self.called_off
    }

    /// The app's stop hook was called.
    pub fn hook(&mut self, now: Moment) {
        let until = now + self.rules.hook_watch;
        match &mut self.state {
            State::Serving => self.state = State::Hooked { began: now, last: now, watched: until },
            State::Hooked { watched, .. } if self.rules.compat == Compat::Better => *watched = until,
            State::Hooked { .. } | State::Quiet { .. } | State::Closing | State::Closed => {}
        }
    }

    /// Handles SIGTERM. A drain that the hook started keeps its timers.
    pub fn terminate(&mut self, now: Moment) {
        match self.state {
            State::Serving => self.state = State::Quiet { began: now, last: now },
            State::Hooked { began, last, .. } => self.state = State::Quiet { began, last },
            State::Quiet { .. } | State::Closing | State::Closed => {}
        }
    }

    /// Restarts the quiet period for a request other than a probe.
    pub fn request(&mut self, now: Moment) {
        if let State::Hooked { last, .. } | State::Quiet { last, .. } = &mut self.state {
            *last = now.max(*last);
        }
    }

    /// Sets the app's busy lease, which postpones closing even beyond [`Rules::longest`]. `None` releases it.
    pub fn hold(&mut self, until: Option<Moment>) {
        self.held = until;
    }

    /// The end of the app's busy lease.
    pub fn held(&self) -> Option<Moment> {
        self.held
    }

    /// When to call [`Drain::advance`]; `None` if no timer is pending.
    pub fn due(&self) -> Option<Moment> {
        match self.state {
            State::Hooked { watched, .. } => Some(watched),
            State::Quiet { began, last } => {
                let due = last + self.rules.quiet;
                let due = self.rules.longest.map_or(due, |longest| due.min(began + longest));
                Some(self.held.map_or(due, |held| due.max(held)))
            }
            State::Serving | State::Closing | State::Closed => None,
        }
    }

    /// Runs the timer, and returns the resulting phase.
    pub fn advance(&mut self, now: Moment) -> Phase {
        if self.due().is_some_and(|due| due <= now) {
            match self.state {
                State::Hooked { .. } => {
                    self.state = State::Serving;
                    self.called_off += 1;
                }
                State::Quiet { .. } => self.state = State::Closing,
                State::Serving | State::Closing | State::Closed => {}
            }
        }
        self.phase()
    }

    /// Records that all requests have finished.
    pub fn close(&mut self) {
        self.state = State::Closed;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn drain(compat: Compat, limit: u64) -> Drain {
        Drain::new(Rules::new(compat, None, Some(secs(limit))))
    }

    #[test]
    fn the_quiet_time_fits_into_the_grace_period() {
        for (limit, quiet, longest) in [(300, 30, 200), (60, 20, 40), (3, 1, 2), (9, 3, 6)] {
            let rules = Rules::new(Compat::Better, None, Some(secs(limit)));
            assert_eq!((rules.quiet, rules.longest), (secs(quiet), Some(secs(longest))), "limit {limit}");
            let strict = Rules::new(Compat::Strict, None, Some(secs(limit)));
            assert_eq!((strict.quiet, strict.longest), (secs(30), None));
        }
        let unlimited = Rules::new(Compat::Better, None, None);
        assert_eq!((unlimited.quiet, unlimited.longest), (secs(30), Some(secs(60))));
        let set = Rules::new(Compat::Better, Some(secs(50)), Some(secs(60)));
        assert_eq!((set.quiet, set.longest), (secs(50), Some(secs(50))));
    }

    #[test]
    fn it_closes_after_the_quiet_time_and_each_request_begins_it_anew() {
        let mut drain = drain(Compat::Strict, 300);
        assert_eq!((drain.phase(), drain.due()), (Phase::Serving, None));
        drain.terminate(at(0));
        drain.request(at(8));
        assert_eq!((drain.phase(), drain.due()), (Phase::Quiet, Some(at(38))));
        assert_eq!(drain.advance(at(37)), Phase::Quiet);
        assert_eq!(drain.advance(at(38)), Phase::Closing);
        drain.request(at(39));
        assert_eq!(drain.due(), None);
        drain.close();
        assert_eq!(drain.advance(at(99)), Phase::Closed);
    }

    #[test]
    fn steady_traffic_postpones_closing_forever_only_in_strict_mode() {
        let mut better = drain(Compat::Better, 60);
        let mut strict = drain(Compat::Strict, 60);
        better.terminate(at(0));
        strict.terminate(at(0));
        for second in 1..1000 {
            strict.request(at(second));
            assert_eq!(strict.advance(at(second)), Phase::Quiet);
            better.request(at(second));
            let phase = if second < 40 { Phase::Quiet } else { Phase::Closing };
            assert_eq!(better.advance(at(second)), phase, "second {second}");
        }
    }

    #[test]
    fn a_hook_without_term_is_called_off_and_can_come_again() {
        let mut drain = drain(Compat::Better, 300);
        drain.hook(at(5));
        assert_eq!((drain.phase(), drain.due(), drain.called_off()), (Phase::Quiet, Some(at(6)), 0));
        assert_eq!((drain.advance(at(6)), drain.called_off()), (Phase::Serving, 1));
        drain.hook(at(10));
        drain.terminate(at(10));
        assert_eq!((drain.due(), drain.called_off()), (Some(at(40)), 1));
    }

    #[test]
    fn term_joins_the_drain_that_the_hook_began() {
        let mut drain = drain(Compat::Strict, 300);
        drain.hook(Moment::from_unix_millis(0));
        drain.terminate(Moment::from_unix_millis(300));
        drain.hook(at(1));
        assert_eq!(drain.due(), Some(at(30)));
    }

    #[test]
    fn a_second_call_of_the_hook_is_watched_for_as_long_as_the_first() {
        for (compat, ends) in [(Compat::Better, 1_900), (Compat::Strict, 1_000)] {
            let mut drain = drain(compat, 300);
            drain.hook(Moment::from_unix_millis(0));
            drain.hook(Moment::from_unix_millis(900));
            assert_eq!(drain.due(), Some(Moment::from_unix_millis(ends)));
        }
    }

    #[test]
    fn a_busy_lease_postpones_closing_and_can_be_released() {
        let mut drain = drain(Compat::Better, 60);
        drain.hold(Some(at(500)));
        assert_eq!((drain.phase(), drain.due()), (Phase::Serving, None));
        drain.terminate(at(0));
        assert_eq!(drain.due(), Some(at(500)), "beyond the longest quiet time");
        drain.hold(Some(at(900)));
        assert_eq!(drain.advance(at(500)), Phase::Quiet);
        drain.hold(None);
        assert_eq!(drain.advance(at(500)), Phase::Closing);
        let mut early = self::drain(Compat::Better, 60);
        early.terminate(at(0));
        early.hold(Some(at(5)));
        assert_eq!(early.due(), Some(at(20)), "the quiet time counts all the same");
    }

    #[test]
    fn a_drain_without_term_is_called_off_whatever_the_app_does() {
        let mut drain = drain(Compat::Better, 60);
        drain.hold(Some(at(500)));
        drain.hook(at(0));
        assert_eq!((drain.due(), drain.advance(at(1))), (Some(at(1)), Phase::Serving));
    }

    #[test]
    fn a_short_quiet_time_does_not_close_before_term() {
        let mut drain = Drain::new(Rules::at_once());
        drain.hook(at(0));
        assert_eq!(drain.advance(Moment::from_unix_millis(500)), Phase::Quiet);
        drain.terminate(Moment::from_unix_millis(500));
        assert_eq!(drain.advance(Moment::from_unix_millis(500)), Phase::Closing);
    }
}
