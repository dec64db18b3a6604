//! What has happened to a revision's processes, for `status`.

use crate::config::App;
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
    /// The last two crashes, newest first.
    crashes: [Option<Instant>; 2],
    /// What its container waits for, as a sentence.
    pub obstacle: Option<String>,
    /// Where other machines can reach its last pod, as a sentence.
    pub exposure: Option<String>,
    /// The warning for a service that has got a second pod without being set up to scale.
    pub second_pod: Option<String>,
}

impl History {
    /// Warns once if the owner may not expect several pods.
    pub(super) fn scaled_out(&mut self, app: &App) {
        const WARNING: &str = "load has started a second pod, which does not know the first one's sessions; if the app \
            keeps state, set `max-scale: 1`, or `sticky` to keep each client at its pod";
        if !app.may_lose_sessions() {
            return;
        }
        if self.second_pod.replace(WARNING.to_owned()).is_none() {
            tracing::warn!(revision = %app.revision, "{WARNING}");
        }
    }

    pub(super) fn crashed(&mut self, text: &str, now: Instant) {
        self.restarts = self.restarts.saturating_add(1);
        self.crashes = [Some(now), self.crashes[0]];
        self.last_exit = Some((now, text.to_owned()));
    }

    pub fn is_crashing(&self, now: Instant) -> bool {
        matches!(self.crashes, [Some(last), Some(before)] if now - last < LOOP_TIME && last - before < LOOP_TIME)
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
}
