//! The scaler state that survives a restart of the autoscaler. The length of the stable window bounds its size, and
//! stale state is ignored.
//!
//! Without saved state, a new autoscaler holds the current pods for a stable window and averages the load over only a
//! few seconds. When the state is restored, the downtime is filled with the last known load, because it would
//! otherwise count as zero load.

use crate::load::collect::Collection;
use crate::scaling::active::Activity;
use crate::scaling::decider::Status;
use crate::scaling::scale::SavedMemory;
use model::moment::Moment;
use model::service::Path;
use std::time::Duration;

/// The age beyond which saved state is ignored, unless the state is *quiet*: without load, panic or desired pods.
pub const AGE_MAX: Duration = Duration::from_secs(600);

/// The downtime is filled with the average of this many of the newest samples.
const FILL_SAMPLES: usize = 5;
/// If reports had stopped for more seconds than this, the downtime is not filled.
const SILENT_MAX: u32 = 2;
/// The most seconds of load that are saved, and the most seconds of downtime that are filled.
const SECONDS_MAX: u16 = 3600;

/// One revision's saved state.
#[derive(Clone, Debug, PartialEq)]
pub struct Saved {
    /// When the state was saved.
    pub at: Moment,
    /// The samples in the load windows.
    pub load: SavedLoad,
    /// Panic, delay-window and hysteresis state.
    pub memory: SavedMemory,
    /// The last decision.
    pub status: Status,
    /// Whether the revision was starting, active or idle.
    pub activity: Activity,
    /// The pod count of the last order.
    pub ordered: Option<u32>,
    /// The request path of the last order.
    pub path: Path,
}

impl Saved {
    /// Returns how much of this state is still fresh enough to use.
    pub fn use_of(&self, stable_window: Duration, now: Moment) -> Use {
        let is_from_the_future = self.at > now + Duration::from_secs(1);
        if is_from_the_future {
            return Use::Nothing;
        }
        let age = now.since(self.at);
        // Quiet state is saved only when it changes, so it can be old even after a short downtime.
        if age > AGE_MAX && !self.is_quiet() {
            return Use::Nothing;
        }
        if age > stable_window { Use::Activity } else { Use::All }
    }

    /// Whether restoring this state is as good as restoring `later`. If so, `later` need not be saved.
    pub fn stands_for(&self, later: &Saved) -> bool {
        let has_same_decision = self.status == later.status && self.activity == later.activity;
        let has_same_order = self.ordered == later.ordered && self.path == later.path;
        self.is_quiet() && later.is_quiet() && has_same_decision && has_same_order
    }

    /// Whether the windows hold no load, and no earlier load still keeps a pod.
    fn is_quiet(&self) -> bool {
        let has_load = self.load.seconds.iter().any(|&(concurrency, rps)| concurrency != 0.0 || rps != 0.0);
        !has_load && self.status.desired <= 0 && self.memory.panic_since.is_none()
    }
}

/// How much of the saved state may be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// Nothing, because the state is too old or from the future.
    Nothing,
    /// Only the activity, because the load has been unknown for more than a stable window.
    Activity,
    All,
}

/// The samples of a revision's load windows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SavedLoad {
    /// The concurrency and the arrivals (`rps`) of each second, oldest first.
    pub seconds: Vec<(f64, f64)>,
    /// The seconds between the newest sample and the save.
    pub silent: u32,
}

impl SavedLoad {
    /// Copies the samples of the last `window` before `now`.
    pub fn of(load: &mut Collection, window: Duration, now: Moment) -> SavedLoad {
        let end = now.unix_seconds();
        let span = i64::try_from(window.as_secs()).unwrap_or(i64::MAX).clamp(1, SECONDS_MAX.into());
        let mut seconds = Vec::new();
        let mut newest = end;
        for second in end - span + 1..=end {
            if let Some(sample) = load.second(second) {
                seconds.push(sample);
                newest = second;
            }
        }
        SavedLoad { seconds, silent: u32::try_from(end - newest).unwrap_or(0) }
    }

    /// Writes the samples into empty windows, and fills the downtime with the average of the newest samples. The
    /// current second stays empty for new reports.
    pub fn put_into(&self, load: &mut Collection, saved_at: Moment, now: Moment) {
        let newest = saved_at.unix_seconds() - i64::from(self.silent);
        let count = i64::try_from(self.seconds.len()).unwrap_or(i64::MAX);
        let oldest = newest - count + 1;
        for (&(concurrency, rps), second) in self.seconds.iter().zip(oldest..) {
            add_sample(load, second, concurrency, rps);
        }

        let recent = &self.seconds[self.seconds.len().saturating_sub(FILL_SAMPLES)..];
        if self.silent > SILENT_MAX || recent.is_empty() {
            return;
        }
        let mean_concurrency = recent.iter().map(|(concurrency, _)| concurrency).sum::<f64>() / recent.len() as f64;
        let mean_rps = recent.iter().map(|(_, rps)| rps).sum::<f64>() / recent.len() as f64;
        let downtime = newest + 1..now.unix_seconds();
        for second in downtime.take(SECONDS_MAX.into()) {
            add_sample(load, second, mean_concurrency, mean_rps);
        }
    }
}

/// Adds the load of one Unix second, unless a value is infinite or NaN.
fn add_sample(load: &mut Collection, second: i64, concurrency: f64, rps: f64) {
    if concurrency.is_finite() && rps.is_finite() {
        load.add(Moment::from_unix_millis(second.saturating_mul(1000)), concurrency, rps);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::collect::{Load, Silence};
    use model::compat::Compat;
    use model::revision::{Aggregation, Metric, WindowSpec};
    use model::stat::Stat;

    fn second(seconds: i64) -> Moment {
        Moment::from_unix_millis(seconds * 1000)
    }

    fn empty() -> Collection {
        let stable = Duration::from_secs(60);
        let panic = Duration::from_secs(6);
        let windows = WindowSpec { stable, panic, aggregation: Aggregation::Linear };
        Collection::new(&windows, Silence::Unknown, Compat::Better)
    }

    #[test]
    fn downtime_is_filled_with_the_last_load() {
        let mut load = empty();
        for at in 0..90 {
            let stat = Stat {
                pod_name: "p".into(),
                average_concurrency: if at < 60 { 2.0 } else { 8.0 },
                average_proxied_concurrency: 0.0,
                request_count: 2.0,
                proxied_request_count: 0.0,
            };
            load.record(second(at), &stat).unwrap();
        }
        let saved = SavedLoad::of(&mut load, Duration::from_secs(60), second(89));
        assert_eq!((saved.seconds.len(), saved.silent), (60, 0));
        let mut other = empty();
        saved.put_into(&mut other, second(89), second(110));
        let stable = (10.0 * 2.0 + 50.0 * 8.0) / 60.0;
        let panic = 8.0;
        match other.load(Metric::Concurrency, second(109)) {
            Load::Average { stable: s, panic: p } => assert!((s - stable).abs() < 1e-5 && p == panic, "{s} {p}"),
            none => panic!("{none:?}"),
        }
    }

    #[test]
    fn downtime_is_not_filled_with_a_load_that_had_ended() {
        for (silent, filled) in [(0, 8.0), (2, 8.0), (3, 0.0), (30, 0.0)] {
            let mut load = empty();
            SavedLoad { seconds: vec![(8.0, 2.0); 5], silent }.put_into(&mut load, second(100), second(110));
            assert_eq!(load.second(105).unwrap_or_default().0, filled, "after {silent} s without a report");
        }
    }

    #[test]
    fn nothing_is_saved_of_empty_windows() {
        let saved = SavedLoad::of(&mut empty(), Duration::from_secs(60), second(5));
        let mut other = empty();
        saved.put_into(&mut other, second(5), second(10));
        assert_eq!(other.load(Metric::Rps, second(10)), Load::NoData);
    }
}
