//! Explains a revision's scaling decision, as JSON or text.
//!
//! | job | module |
//! | --- | --- |
//! | building the explanation, for now or a past time | `inquiry` |
//! | the loads that would change the pod count | `forecast` |
//! | the calculation of the pods for a backlog | `backlog` |
//! | the setting behind each limit | `settings` |
//! | suggestions for a mistyped name | `near` |
//! | parsing and formatting times | [`time`] |
//! | text output | [`words`] |
//! | the admin endpoint | [`api`] |
//!
//! Explanations are computed on demand from a copy of the state, so they do not block
//! decisions.

pub mod api;
mod backlog;
mod forecast;
pub(crate) mod inquiry;
mod near;
mod settings;
pub mod time;
pub mod words;

#[cfg(test)]
pub(crate) mod tests;

use super::capacity::CapacityReport;
use super::doze::DozeReport;
use super::needs::NeedsReport;
use super::signals::SignalsReport;
use super::sleep::WakeReport;
use backlog::BacklogReport;
use model::moment::Moment;
pub(crate) use near::similar_names;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The place of the settings that come with a service's triggers.
pub const OF_TRIGGERS: &str = "the ScaledService or the --triggers file";

/// Maximum revisions explained for one service.
pub(crate) const REVISIONS_MAX: usize = 16;

/// A [`Why`], with the signals of its decisions and further details of the revision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Explanation {
    /// The decisions and the request load.
    #[serde(flatten)]
    pub why: Why,
    /// The signals' part of [`Why::decision`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signals: Option<Arc<SignalsReport>>,
    /// The signals' part of [`Why::before`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signals_before: Option<Arc<SignalsReport>>,
    /// The signals' part of [`Why::after`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signals_after: Option<Arc<SignalsReport>>,
    /// The learned request duration and start time, as `request=100ms,start=2s`; `None` for a past time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) profile: Option<String>,
    /// The sizing for a backlog, while the windows hold one; `None` for a past time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) backlog: Option<BacklogReport>,
    /// Advice if the revision needs a concurrency limit or a target, and has neither; `None` for a past time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) capacity: Option<CapacityReport>,
    /// The state of a dozing pod; `None` for a past time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) doze: Option<DozeReport>,
    /// The revision's dependencies, and the service that needs it now; `None` for a past time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<NeedsReport>,
    /// What keeps one of its pods from being ready; `None` for a past time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The last wake-up, if that was before the requested time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) woken: Option<WakeReport>,
    /// The service's state on one machine; `None` for a past time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
    /// The ready pods whose load is unknown; empty for a past time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) silent_pods: Vec<Arc<str>>,
    /// What the platform advises the owner, as sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advice: Vec<String>,
}

impl From<Why> for Explanation {
    fn from(why: Why) -> Explanation {
        Explanation {
            why,
            signals: None,
            signals_before: None,
            signals_after: None,
            profile: None,
            backlog: None,
            capacity: None,
            doze: None,
            needs: None,
            obstacle: None,
            woken: None,
            verdict: None,
            silent_pods: Vec::new(),
            advice: Vec::new(),
        }
    }
}

/// A service's state, as `status` and the dashboard show it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// Such as `failing`.
    pub state: String,
    /// The state and its reason, without the subject and the full stop, such as `is starting`.
    pub sentence: String,
    /// What is wrong, the worst first.
    pub problems: Vec<String>,
}

/// The explanation for one revision. Times are Unix seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Why {
    /// `namespace/name`.
    pub revision: String,
    /// The revision's service.
    pub service: String,
    /// The requested time.
    pub at: f64,
    /// The time of the query.
    pub now: f64,
    /// When the history begins; `None` before the first decision.
    pub history_since: Option<f64>,
    /// What load is measured in: `concurrency` or `rps`.
    pub metric: String,
    /// The current inputs; `None` for a past time.
    pub inputs: Option<Inputs>,
    /// The decision in effect at the requested time; `None` before the first.
    pub decision: Option<Decision>,
    /// True if the autoscaler was not running at the requested time. `decision` is then the last one before that time.
    pub undecided: bool,
    /// The forecast. `None` for a past time, and while the pod count depends on more than the request load: on
    /// signals, on another service's need, on a learned capacity, or on a queue below `max-scale`.
    pub changes: Option<Changes>,
    /// The decision before `decision`.
    pub before: Option<Decision>,
    /// The decision after `decision`, if any.
    pub after: Option<Decision>,
}

/// The current inputs of a revision's decisions.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Inputs {
    /// Target load per pod.
    pub target: f64,
    /// Capacity per pod.
    pub total: f64,
    /// The stable window.
    pub stable: Window,
    /// The panic window.
    pub panic: Window,
    /// Panic mode starts when the panic window needs this multiple of the ready pods.
    pub panic_threshold: f64,
    /// When panic mode ends if the load stays below the threshold; `None` in stable mode.
    pub panic_until: Option<f64>,
    /// The minimum that panic mode keeps.
    pub panic_pods: Option<i32>,
    /// Ready pods.
    pub ready: u32,
    /// Starting pods.
    pub starting: u32,
    /// Terminating pods.
    pub terminating: u32,
    /// Wanted pods that `--max-pods` keeps from starting.
    pub no_room: u32,
    /// Why pods cannot be started, if they cannot.
    pub trouble: Option<String>,
    /// `starting`, `active` or `idle`.
    pub activity: String,
    /// When `activity` last changed.
    pub activity_since: f64,
    /// The minimum set by an active schedule.
    pub floor: Option<i32>,
}

/// One averaging window.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Window {
    /// The window's length.
    pub seconds: u64,
    /// The current average.
    pub average: f64,
    /// The load in each second, oldest first; `None` for a second without data.
    pub samples: Vec<Option<f64>>,
}

/// One decision, or several equal ones in a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Decision {
    /// When the decision was first made.
    pub from: f64,
    /// When the decision was last made.
    pub to: f64,
    /// The number of merged decisions.
    pub times: u32,
    /// Why no decision was possible; the previous one then stays in effect.
    pub no_decision: Option<String>,
    /// The averages and the pods that they need.
    pub load: Option<Load>,
    /// Every limit that applied, in order.
    pub limits: Vec<Limit>,
    /// Desired pods before the minimum and maximum apply.
    pub desired: Option<i32>,
    /// Pods wanted.
    pub wanted: Option<u32>,
    /// `activator` or `direct`.
    pub path: String,
    /// The spare load beyond the burst capacity. If it is negative, requests must pass through the activator.
    pub excess_burst_capacity: Option<i32>,
}

/// The load that a decision saw.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Load {
    /// Average over the stable window, at the last merged decision.
    pub stable: f64,
    /// Lowest and highest stable average among the merged decisions.
    pub stable_range: (f32, f32),
    /// Average over the panic window.
    pub panic: f64,
    /// Lowest and highest panic average among the merged decisions.
    pub panic_range: (f32, f32),
    /// Target load per pod.
    pub target: f64,
    /// Pods that the stable window needs.
    pub wish_stable: f64,
    /// Pods that the panic window needs.
    pub wish_panic: f64,
    /// `wish_panic` divided by the ready pods.
    pub ratio: f64,
    /// True in panic mode.
    pub in_panic: bool,
    /// The window that was used: `stable` or `panic`.
    pub window: String,
    /// Ready pods at the time.
    pub ready: u32,
    /// Starting pods at the time.
    pub starting: u32,
}

/// One limit that applied.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Limit {
    /// The limit's name, such as `max-scale`.
    pub limit: String,
    /// The pod count before the limit.
    pub from: i32,
    /// The pod count after the limit; equal to `from` if the limit only delayed a change.
    pub to: i32,
    /// A description of the limit.
    pub what: String,
    /// The current value of the setting behind the limit.
    pub setting: Option<Setting>,
}

/// One setting, and where it can be changed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Setting {
    /// The setting's row in the table, if it has one.
    #[serde(skip)]
    pub row: Option<&'static model::settings::Setting>,
    /// Knative's name for the setting, if it has one. On one machine, it is the name that the user writes.
    pub name: String,
    /// The current value, formatted for display.
    pub value: String,
    /// The places that can set the value: an annotation, a key of a config map, a flag, or a key of a file. On one
    /// machine, it is only the one in force.
    pub places: Vec<String>,
}

/// What would change a decision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Changes {
    /// Loads that would change the scale, increases first.
    pub list: Vec<Change>,
    /// The limit that prevents scaling up at any load.
    pub more_held: Option<String>,
    /// The limit that prevents scaling down.
    pub fewer_held: Option<String>,
    /// The current load, averaged over the panic window.
    pub as_now: f64,
    /// What happens if the load stays at `as_now`; `None` if nothing changes.
    pub then: Option<Change>,
    /// True if the forecast stopped at its work limit.
    pub cut_short: bool,
}

/// A load that, sustained for some time, changes the scale.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// The kind of load: `above`, `below`, `nothing` (no requests), `request` (the first one) or `any`.
    pub when: String,
    /// For `above` and `below`, a load that causes the change.
    pub does: Option<f64>,
    /// For `above` and `below`, the closest load that does not cause the change.
    pub does_not: Option<f64>,
    /// How long the load must last.
    pub seconds: u32,
    /// Pods wanted after the change.
    pub pods: u32,
    /// The condition and its result as text.
    pub words: String,
}

/// Why a decision cannot be explained.
#[derive(Clone, Debug, PartialEq)]
pub enum Refused {
    /// The name is unknown. The list holds similar names.
    Unknown(Vec<String>),
    /// The history starts after the requested time.
    TooEarly {
        /// The revision, as `namespace/name`.
        revision: String,
        /// The start of the history; `None` before the first decision.
        since: Option<Moment>,
    },
    /// The requested time is in the future.
    Future,
}
