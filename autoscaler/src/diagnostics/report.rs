//! The revisions of `GET /status`: each one's [`RevisionStatus`] and its current traffic.

use super::capacity::CapacityReport;
use super::doze::DozeReport;
use super::needs::NeedsReport;
use super::signals::SignalsReport;
use super::sleep::SleepReport;
use super::status::{self, DECISIONS_SHOWN, RevisionStatus, tidy};
use crate::Autoscaler;
use crate::scaler::decider::Decider;
use crate::scaler::deciders::Deciders;
use model::moment::Moment;
use model::revision::RevisionId;
use runtime::clock;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Whole seconds that the current traffic is averaged over. A report can fall into the next
/// second, so one alone would be too noisy.
const RECENT_SECONDS: i64 = 3;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
#[non_exhaustive]
pub struct RevisionReport {
    /// The revision's pods and decisions.
    #[serde(flatten)]
    pub status: RevisionStatus,
    /// Requests per second, over the last three seconds; `None` while its pods report nothing.
    pub request_rate: Option<f64>,
    /// Average concurrency over the same time, held requests included.
    pub concurrency: Option<f64>,
    /// The demand of CPU, memory and triggers at the last decision, if the revision scales on any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signals: Option<Arc<SignalsReport>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) doze: Option<DozeReport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) needs: Option<NeedsReport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) sleep: Option<SleepReport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) capacity: Option<CapacityReport>,
}

impl RevisionReport {
    fn of(id: &RevisionId, decider: &Decider, deciders: &Deciders, shown: usize, now: Moment) -> RevisionReport {
        let (concurrency, request_rate) = recent_traffic(decider, now).unzip();
        let signals = decider.signals_report().cloned();
        let doze = DozeReport::of(&decider.view, now);
        let needs = NeedsReport::of(decider, deciders);
        let status = status::of(id, decider, now, shown);
        let sleep = Some(SleepReport::of(decider, now));
        let capacity = CapacityReport::of(decider, now);
        RevisionReport { status, request_rate, concurrency, signals, doze, needs, sleep, capacity }
    }

    /// Set while the revision's last pod dozes.
    #[doc(hidden)]
    pub fn doze(&self) -> Option<&DozeReport> {
        self.doze.as_ref()
    }

    /// Set if the revision needs another, or another needs it now.
    #[doc(hidden)]
    pub fn needs(&self) -> Option<&NeedsReport> {
        self.needs.as_ref()
    }

    /// Set if the revision needs a limit or a target, and has neither.
    #[doc(hidden)]
    pub fn capacity(&self) -> Option<&CapacityReport> {
        self.capacity.as_ref()
    }

    /// `None` from an autoscaler of an earlier release.
    #[doc(hidden)]
    pub fn sleep(&self) -> Option<&SleepReport> {
        self.sleep.as_ref()
    }
}

impl Autoscaler {
    /// All revisions, sorted by name. With `brief` in the URL `query`, only the services named by
    /// `log=NAME` have more than their newest decision.
    pub fn report(&self, query: &str) -> Vec<RevisionReport> {
        let pairs = form_urlencoded::parse(query.as_bytes());
        let brief = pairs.clone().any(|(key, _)| key == "brief");
        let logs: BTreeSet<_> = pairs.filter(|(key, _)| key == "log").map(|(_, service)| service).collect();
        let now = clock::now();
        let deciders = self.deciders.lock();
        let reports = deciders.sorted().into_iter().map(|(id, decider)| {
            let shown = if brief && !logs.contains(&*decider.view.spec.service) { 1 } else { DECISIONS_SHOWN };
            RevisionReport::of(id, decider, &deciders, shown, now)
        });
        reports.collect()
    }

    /// One revision, with only its newest decision.
    #[doc(hidden)]
    pub fn report_of(&self, id: &RevisionId) -> Option<RevisionReport> {
        let deciders = self.deciders.lock();
        Some(RevisionReport::of(id, deciders.get(id)?, &deciders, 1, clock::now()))
    }
}

/// Average concurrency and request rate.
fn recent_traffic(decider: &Decider, now: Moment) -> Option<(f64, f64)> {
    if decider.view.pods.is_empty() && decider.wanted().unwrap_or(0) == 0 {
        return Some((0.0, 0.0));
    }
    decider.history.newest_first().next()?.summary.as_ref().ok()?;
    // Reading flushes pending stats into the windows, which only a decision may do.
    let mut collection = decider.collection.clone();
    let seconds = (1..=RECENT_SECONDS).filter_map(|ago| collection.second(now.unix_seconds() - ago));
    let (concurrency, requests) = seconds.fold((0.0, 0.0), |sum, second| (sum.0 + second.0, sum.1 + second.1));
    let average = |sum: f64| tidy(sum.max(0.0) / RECENT_SECONDS as f64);
    Some((average(concurrency), average(requests)))
}
