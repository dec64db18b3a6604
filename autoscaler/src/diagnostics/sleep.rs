//! What `status` and `why` show of a revision's last wake-up and its next sleep.

use crate::scaler::decider::Decider;
use crate::scaler::wakes::{Wake, active_trigger};
use model::moment::Moment;
use model::settings::idle_time;
use policy::scaling::doze;
use policy::signal::Requests;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct SleepReport {
    /// How long ago it last had a request, an active trigger or an active dependant.
    pub last_used_seconds: Option<f64>,
    /// An estimate of when its last pod stops, if nothing uses it again; `None` at zero, and with `kept_by`.
    pub sleeps_in_seconds: Option<f64>,
    /// What keeps it from zero whatever its load: `min-scale`, `needs` or `trigger`.
    pub kept_by: Option<String>,
    /// The share of the time without pods, since the autoscaler first saw the revision.
    pub share_asleep: f64,
    pub woken: Option<WakeReport>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct WakeReport {
    pub since_seconds: f64,
    /// A request, a trigger, a dependant or a rule, in words.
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

fn kept_by(decider: &Decider) -> Option<&'static str> {
    let bounds = &decider.view.spec.bounds;
    if bounds.min_scale > 0 || !bounds.scale_to_zero && !decider.view.pods.is_empty() {
        Some("min-scale")
    } else if decider.needs.need.is_current() {
        Some("needs")
    } else {
        decider.signals_report().and_then(|signals| active_trigger(signals)).map(|_| "trigger")
    }
}

fn sleeps_in(decider: &Decider, now: Moment) -> Option<Duration> {
    let spec = &decider.view.spec;
    let first_pod = decider.view.pods.iter().filter(|pod| !pod.is_leaving()).map(|pod| pod.since).min()?;
    let signals = decider.signals_report();
    let cooldown = signals.and_then(|signals| Duration::try_from_secs_f64(signals.cooldown_seconds?).ok());
    let is_worker = signals.is_some_and(|signals| signals.requests == Requests::Never.as_str());
    let doze = if doze::is_enabled(spec) { spec.doze } else { Duration::ZERO };
    let idle_time = if is_worker { Duration::ZERO } else { idle_time(spec) + doze };
    let idle_for = now.since(decider.last_used.unwrap_or(first_pod));
    Some(idle_time.saturating_sub(idle_for).max(cooldown.unwrap_or_default()))
}
