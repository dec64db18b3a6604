//! The scaler state that survives a restart. The window length bounds its size, and stale state is
//! ignored.
//!
//! Without it, a new autoscaler holds the current pods for a stable window and averages over only a
//! few seconds. Restored samples are shifted up to the present, because the downtime would
//! otherwise count as zero load.

use crate::active::Activity;
use crate::collect::Collection;
use crate::decider::Status;
use crate::scale::SavedMemory;
use model::moment::Moment;
use model::world::Path;
use std::time::Duration;

/// Older state is ignored, unless its revision had no load.
pub const AGE_MAX: Duration = Duration::from_secs(600);

/// The downtime is filled with the average of this many last seconds.
const LAST: usize = 5;
/// If reports had stopped for more seconds than this, the downtime is not filled.
const SILENT_MAX: u32 = 2;

#[derive(Clone, Debug, PartialEq)]
pub struct Saved {
    /// When the state was saved.
    pub at: Moment,
    /// The seconds in the windows.
    pub load: SavedLoad,
    /// Panic, delay-window and hysteresis state.
    pub memory: SavedMemory,
    /// The last decision.
    pub status: Status,
    /// Starting, active or idle.
    pub activity: Activity,
    /// Pods ordered last.
    pub ordered: Option<u32>,
    /// The path ordered last.
    pub path: Path,
}

impl Saved {
    /// How much of it may be used `now` with that stable window.
    pub fn use_of(&self, stable_window: Duration, now: Moment) -> Use {
        match now.since(self.at) {
            _ if self.at > now + Duration::from_secs(1) => Use::Nothing,
            // Quiet state is saved only when it changes, so its age is not the downtime.
            age if age > AGE_MAX && !self.is_quiet() => Use::Nothing,
            age if age > stable_window => Use::Activity,
            _ => Use::All,
        }
    }

    /// Whether a restart from this state is as good as one from the `later`, which then need not be saved.
    #[doc(hidden)]
    pub fn stands_for(&self, later: &Saved) -> bool {
        let lasting = |saved: &Saved| (saved.status, saved.activity, saved.ordered, saved.path);
        self.is_quiet() && later.is_quiet() && lasting(self) == lasting(later)
    }

    /// No load is left in its windows, and no earlier load holds a pod.
    fn is_quiet(&self) -> bool {
        let has_load = self.load.seconds.iter().any(|second| *second != (0.0, 0.0));
        !has_load && self.status.desired <= 0 && self.memory.panic_since.is_none()
    }
}

/// How much of the saved state may be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Use {
    /// It is too old, or from the future.
    Nothing,
    /// Only the activity, because the load has been unknown for more than a stable window.
    Activity,
    All,
}

/// The seconds of a revision's windows.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SavedLoad {
    /// Concurrency and arrivals per second, oldest first.
    pub seconds: Vec<(f64, f64)>,
    /// Seconds between the newest sample and the save.
    pub silent: u32,
}

impl SavedLoad {
    /// The seconds of the last `window` before `now`.
    pub fn of(load: &mut Collection, window: Duration, now: Moment) -> SavedLoad {
        let end = now.unix_seconds();
        let span = i64::try_from(window.as_secs()).unwrap_or(i64::MAX).clamp(1, 3600);
        let mut seconds: Vec<(f64, f64)> = Vec::new();
        let mut newest = None;
        for index in end - span + 1..=end {
            if let Some(second) = load.second(index) {
                seconds.push(second);
                newest = Some(index);
            }
        }
        SavedLoad { seconds, silent: newest.map_or(0, |newest| u32::try_from(end - newest).unwrap_or(0)) }
    }

    /// Writes the samples, saved `at`, into empty windows. The downtime gets the average of the last few, and the
    /// current second is left to new reports.
    pub fn put_into(&self, load: &mut Collection, at: Moment, now: Moment) {
        let newest = at.unix_seconds() - i64::from(self.silent);
        let count = i64::try_from(self.seconds.len()).unwrap_or(i64::MAX);
        let mut add = |index: i64, (concurrency, rps): (f64, f64)| {
            if concurrency.is_finite() && rps.is_finite() {
                load.add(Moment::from_unix_millis(index.saturating_mul(1000)), concurrency, rps);
            }
        };
        self.seconds.iter().zip(newest - count + 1..).for_each(|(&second, index)| add(index, second));
        let last = &self.seconds[self.seconds.len().saturating_sub(LAST)..];
        if self.silent > SILENT_MAX || last.is_empty() {
            return;
        }
        let mean = |of: fn(&(f64, f64)) -> f64| last.iter().map(of).sum::<f64>() / last.len() as f64;
        let filler = (mean(|second| second.0), mean(|second| second.1));
        (newest + 1..now.unix_seconds()).take(3600).for_each(|index| add(index, filler));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::collect::{Load, Silence};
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
    fn nothing_is_saved_of_empty_windows() {
        let saved = SavedLoad::of(&mut empty(), Duration::from_secs(60), second(5));
        let mut other = empty();
        saved.put_into(&mut other, second(5), second(10));
        assert_eq!(other.load(Metric::Rps, second(10)), Load::NoData);
    }
}
