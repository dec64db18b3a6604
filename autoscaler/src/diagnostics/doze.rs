//! What `status` and `why` show of a dozing pod.

use model::doze::Problems;
use model::moment::Moment;
use model::service::ServiceView;
use policy::scaling::doze::{self, mebibytes};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct DozeReport {
    /// How long the pod has dozed.
    pub for_seconds: f64,
    /// The pod's memory before it was paged out. `None` until the pod is paged out, or if the platform does not
    /// measure memory.
    pub before_mib: Option<u64>,
    /// The pod's memory after it was paged out and warmed up. `None` whenever `before_mib` is.
    pub after_mib: Option<u64>,
    /// The reasons why the doze freed less memory than it could have, as a message for each reason code.
    pub problems: Problems,
    /// The memory and the problems in a sentence.
    pub summary: String,
}

impl DozeReport {
    /// Returns `None` unless a pod dozes.
    pub(crate) fn of(view: &ServiceView, now: Moment) -> Option<DozeReport> {
        let state = doze::dozing_state(view)?;
        let memory = state.memory.map(|(before, after)| (mebibytes(before), mebibytes(after)));
        let (before_mib, after_mib) = memory.unzip();
        let for_seconds = now.since(state.since).as_secs_f64();
        let summary = doze::describe(memory, &state.problems);
        Some(DozeReport { for_seconds, before_mib, after_mib, problems: state.problems.clone(), summary })
    }
}
