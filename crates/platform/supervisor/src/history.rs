//! What has happened to a revision's processes, for `status`.

use std::time::Duration;
use tokio::time::Instant;

/// Crashes that follow each other within this time are a loop.
const LOOP_TIME: Duration = Duration::from_secs(60);

/// It outlasts the pods, so that a crash is still known once another process is ready.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// How often a process has crashed or has failed to start.
    pub restarts: u32,
    /// The last of those, or a later kill after the stop timeout, in words.
    pub last_exit: Option<(Instant, String)>,
    /// Why its last start failed, until a process becomes ready.
    pub(super) failed_start: Option<String>,
    pub has_been_ready: bool,
    /// The last process had been ready, and exited with 0, as a worker may after its job.
    pub has_completed: bool,
    /// The last two crashes, newest first.
    crashes: [Option<Instant>; 2],
    /// When a process first became ready after the last crash.
    ready_since: Option<Instant>,
    /// How long the app had been ready before that crash.
    lasted: Duration,
    /// Whether the log has advised a readiness path.
    pub(super) has_readiness_hint: bool,
    /// What its container waits for, as a sentence.
    pub(crate) obstacle: Option<String>,
    /// Its last stop has ended with a kill, so the next one is not waited for long.
    pub(super) ignores_stop_signal: bool,
}

impl History {
    pub(super) fn crashed(&mut self, text: &str, now: Instant) {
        self.restarts = self.restarts.saturating_add(1);
        self.crashes = [Some(now), self.crashes[0]];
        self.last_exit = Some((now, text.to_owned()));
        self.lasted = self.ready_since.take().map_or(Duration::ZERO, |since| now - since);
    }

    pub(super) fn became_ready(&mut self, now: Instant) {
        self.has_been_ready = true;
        self.failed_start = None;
        self.ready_since.get_or_insert(now);
    }

    /// A loop is over once a process has clearly outlasted the one that crashed last.
    pub fn is_crashing(&self, now: Instant) -> bool {
        let has_looped =
            matches!(self.crashes, [Some(last), Some(before)] if now - last < LOOP_TIME && last - before < LOOP_TIME);
        let has_recovered = self.ready_since.is_some_and(|since| now - since > self.lasted * 2);
        has_looped && !has_recovered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_and_recent_crashes_are_a_loop() {
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        let mut history = History::default();
        for (seconds, is_crashing) in [(0, false), (100, false), (130, true)] {
            history.crashed("it exited", at(seconds));
            assert_eq!(history.is_crashing(at(seconds + 1)), is_crashing, "{seconds}");
        }
        assert!(!history.is_crashing(at(190)) && history.restarts == 3);
    }

    #[test]
    fn a_loop_ends_when_a_process_has_been_ready_for_twice_as_long_as_the_last() {
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        for (last_ready, recovered) in [(None, 12), (Some(7), 18)] {
            let mut history = History::default();
            history.crashed("it exited", at(0));
            last_ready.into_iter().for_each(|seconds| history.became_ready(at(seconds)));
            history.crashed("it exited", at(10));
            history.became_ready(at(11));
            assert!(history.is_crashing(at(recovered - 1)) && !history.is_crashing(at(recovered)), "{last_ready:?}");
        }
    }
}
