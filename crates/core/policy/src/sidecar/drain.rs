//! The sidecar's drain state machine: wait for a quiet period, then close.
//!
//! ```text
//! serving --hook--> hooked -TERM--> quiet --no request for a while--> closing --> closed
//!    ^                |
//!    +--no TERM-------+
//! ```
//!
//! After the preStop hook or SIGTERM, health probes fail so that peers stop routing here. Requests
//! that still arrive are served and restart the quiet period, because some peer has stale
//! endpoints. The quiet period also lasts while the app holds a *busy lease*, by which it states
//! that it is still working.
//!
//! The hook is also called when only the app's container restarts. The sidecar then gets no SIGTERM,
//! and cancels the drain.

use model::compat::Compat;
use model::moment::Moment;
use std::time::Duration;

/// The longest default quiet period, as in Knative.
pub(crate) const QUIET_MAX: Duration = Duration::from_secs(30);
/// How long the sidecar waits for SIGTERM after the preStop hook, as in Knative.
pub const HOOK_WATCH: Duration = Duration::from_secs(1);

/// The timing of a drain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The quiet period: how long no request must arrive before the sidecar closes.
    pub quiet: Duration,
    /// The longest time for which late requests can postpone closing, from the start of the drain. With `None`, steady
    /// traffic postpones closing forever.
    pub longest: Option<Duration>,
    /// How long to wait for SIGTERM after the hook, before the drain is cancelled.
    pub hook_watch: Duration,
    /// Whether a second hook call restarts the wait for SIGTERM. In strict mode, it does not.
    pub(crate) compat: Compat,
}

impl Rules {
    /// Returns the rules for a `request_timeout` (`None` is unlimited). `quiet` overrides the default quiet period.
    ///
    /// A pod's termination grace period equals its request timeout. The quiet period takes up to a third of that time,
    /// and late requests can extend it to two thirds, which leaves time for requests to finish. Knative always waits
    /// 30 s, which can outlast a short grace period.
    pub fn new(compat: Compat, quiet: Option<Duration>, request_timeout: Option<Duration>) -> Rules {
        let third_of_timeout = request_timeout.map_or(QUIET_MAX, |timeout| timeout / 3);
        let default_quiet = match compat {
            Compat::Strict => QUIET_MAX,
            Compat::Better => third_of_timeout.min(QUIET_MAX),
        };
        let quiet = quiet.unwrap_or(default_quiet);
        // The limit on postponing never cuts the first quiet period short.
        let longest = match compat {
            Compat::Strict => None,
            Compat::Better => Some(quiet.max(third_of_timeout.saturating_mul(2))),
        };
        Rules { quiet, longest, hook_watch: HOOK_WATCH, compat }
    }

    /// Returns rules without a quiet period, for a caller that has already stopped new requests.
    pub fn at_once() -> Rules {
        let quiet = Some(Duration::ZERO);
        let request_timeout = Some(Duration::ZERO);
        Rules::new(Compat::Better, quiet, request_timeout)
    }
}

/// How far a drain has progressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No drain is in progress.
    Serving,
    /// Requests are served, but health probes fail.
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
    /// The number of drains that were cancelled because no SIGTERM followed the hook.
    cancelled_drains: u64,
    /// The end of the app's busy lease.
    busy_until: Option<Moment>,
}

/// A [`Phase`] with its timers. `began` is the start of the drain, and `quiet_since` is the arrival of the last request
/// since then, or that start if there was none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Serving,
    /// The hook was called, and SIGTERM is expected by `term_deadline`.
    Hooked {
        began: Moment,
        quiet_since: Moment,
        term_deadline: Moment,
    },
    /// SIGTERM has arrived, and the quiet period is running.
    Quiet {
        began: Moment,
        quiet_since: Moment,
    },
    Closing,
    Closed,
}

impl Drain {
    /// Starts in [`Phase::Serving`].
    pub fn new(rules: Rules) -> Drain {
        Drain { rules, state: State::Serving, cancelled_drains: 0, busy_until: None }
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

    /// Returns the number of cancelled drains. The hook's handler waits for the drain, and learns from a change in
    /// this number that the drain was cancelled.
    pub fn called_off(&self) -> u64 {
        self.cancelled_drains
    }

    /// Handles a call of the app's preStop hook.
    pub fn hook(&mut self, now: Moment) {
        let deadline = now + self.rules.hook_watch;
        match &mut self.state {
            State::Serving => self.state = State::Hooked { began: now, quiet_since: now, term_deadline: deadline },
            State::Hooked { term_deadline, .. } if self.rules.compat == Compat::Better => *term_deadline = deadline,
            State::Hooked { .. } | State::Quiet { .. } | State::Closing | State::Closed => {}
        }
    }

    /// Handles SIGTERM. A drain that the hook started keeps its timers.
    pub fn terminate(&mut self, now: Moment) {
        match self.state {
            State::Serving => self.state = State::Quiet { began: now, quiet_since: now },
            State::Hooked { began, quiet_since, .. } => self.state = State::Quiet { began, quiet_since },
            State::Quiet { .. } | State::Closing | State::Closed => {}
        }
    }

    /// Restarts the quiet period because a request has arrived. The caller leaves out probes.
    pub fn request(&mut self, now: Moment) {
        if let State::Hooked { quiet_since, .. } | State::Quiet { quiet_since, .. } = &mut self.state {
            *quiet_since = now.max(*quiet_since);
        }
    }

    /// Sets the app's busy lease, which postpones closing even beyond [`Rules::longest`]. `None` releases the lease.
    pub fn hold(&mut self, until: Option<Moment>) {
        self.busy_until = until;
    }

    /// Returns the end of the app's busy lease.
    pub fn held(&self) -> Option<Moment> {
        self.busy_until
    }

    /// Returns when to call [`Drain::advance`], or `None` if no timer is pending.
    pub fn due(&self) -> Option<Moment> {
        match self.state {
            State::Hooked { term_deadline, .. } => Some(term_deadline),
            State::Quiet { began, quiet_since } => {
                let mut due = quiet_since + self.rules.quiet;
                if let Some(longest) = self.rules.longest {
                    due = due.min(began + longest);
                }
                if let Some(busy_until) = self.busy_until {
                    due = due.max(busy_until);
                }
                Some(due)
            }
            State::Serving | State::Closing | State::Closed => None,
        }
    }

    /// Moves to the next state if the timer has expired, and returns the resulting phase.
    pub fn advance(&mut self, now: Moment) -> Phase {
        if self.due().is_some_and(|due| due <= now) {
            match self.state {
                State::Hooked { .. } => {
                    self.state = State::Serving;
                    self.cancelled_drains += 1;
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
