//! What `status` and `why` show of a revision's last wake-up and its next sleep.

use crate::scaler::decider::Decider;
use crate::scaler::wakes::{Wake, active_trigger};
use model::moment::Moment;
use model::settings::idle_time;
use policy::scaling::doze;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct SleepReport {
    /// How long ago the revision last had a request, an active trigger or an active dependant.
    pub last_used_seconds: Option<f64>,
    /// The estimated time until the last pod stops, if nothing uses the revision again. `None` at zero pods, or if
    /// `kept_by` is set.
    pub sleeps_in_seconds: Option<f64>,
    /// What keeps the revision from scaling to zero at any load: `min-scale`, `needs` or `trigger`.
    pub kept_by: Option<String>,
    /// The share of the time without pods, since the autoscaler first saw the revision.
    pub share_asleep: f64,
    /// The last wake-up.
    pub woken: Option<WakeReport>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct WakeReport {
    /// How long ago the revision woke.
    pub since_seconds: f64,
    /// The cause in words: a request, a trigger, a dependant or a rule.
    pub by: String,
}

impl WakeReport {
    pub(crate) fn of(wake: &Wake, now: Moment) -> WakeReport {
        WakeReport { since_seconds: now.since(wake.at).as_secs_f64(), by: wake.cause.clone() }
    }
}

impl SleepReport {
    pub(crate) fn of(decider: &Decider, now: Moment) -> SleepReport {
        let kept_by = kept_by(decider);
        let sleeps_in = if kept_by.is_none() { sleeps_in(decider, now) } else { None };
        SleepReport {
            last_used_seconds: decider.last_used.map(|at| now.since(at).as_secs_f64()),
            sleeps_in_seconds: sleeps_in.map(|time| time.as_secs_f64()),
            kept_by: kept_by.map(str::to_owned),
            share_asleep: decider.wakes.share_asleep(now),
            woken: decider.wakes.last.as_deref().map(|wake| WakeReport::of(wake, now)),
        }
    }
}

/// Names what keeps the revision from scaling to zero, if anything does.
fn kept_by(decider: &Decider) -> Option<&'static str> {
    let bounds = &decider.view.spec.bounds;
    // With scale-to-zero disabled, the last pod stays as if `min-scale` were 1.
    let keeps_last_pod = !bounds.scale_to_zero && !decider.view.pods.is_empty();
    if bounds.min_scale > 0 || keeps_last_pod {
        Some("min-scale")
    } else if decider.needs.need.is_current() {
        Some("needs")
    } else if decider.signals_report().is_some_and(|signals| active_trigger(signals).is_some()) {
        Some("trigger")
    } else {
        None
    }
}

/// Estimates the time until the last pod stops, which waits for both the idle time and the triggers' cooldown. Returns
/// `None` if no pod is running.
fn sleeps_in(decider: &Decider, now: Moment) -> Option<Duration> {
    let spec = &decider.view.spec;
    let running_since = decider.view.pods.iter().filter(|pod| !pod.is_leaving()).map(|pod| pod.since).min()?;
    let signals = decider.signals_report();

    // A worker receives no requests, so it has no idle time.
    let is_worker = signals.is_some_and(|signals| signals.is_worker());
    let doze_time = if doze::is_enabled(spec) { spec.doze } else { Duration::ZERO };
    let idle_limit = if is_worker { Duration::ZERO } else { idle_time(spec) + doze_time };
    let idle_for = now.since(decider.last_used.unwrap_or(running_since));
    let idle_left = idle_limit.saturating_sub(idle_for);

    let cooldown_seconds = signals.and_then(|signals| signals.cooldown_seconds).unwrap_or(0.0);
    let cooldown_left = Duration::try_from_secs_f64(cooldown_seconds).unwrap_or_default();
    Some(idle_left.max(cooldown_left))
}
