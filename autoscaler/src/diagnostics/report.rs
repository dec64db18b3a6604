//! The revisions of `GET /status`: each one's [`RevisionStatus`] and its current traffic.

use super::capacity::CapacityReport;
use super::doze::DozeReport;
use super::needs::NeedsReport;
use super::signals::SignalsReport;
use super::sleep::SleepReport;
use super::status::{DECISIONS_SHOWN, RevisionStatus, snap_to_zero};
use crate::Autoscaler;
use crate::scaler::decider::Decider;
use crate::scaler::deciders::Deciders;
use model::moment::Moment;
use model::revision::RevisionId;
use runtime::clock;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The number of whole seconds over which the current traffic is averaged. A stat can be counted in the following
/// second, so a single second would be too noisy.
const RECENT_SECONDS: i64 = 3;

/// One revision in `GET /status`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct RevisionReport {
    /// The revision's pods and decisions.
    #[serde(flatten)]
    pub status: RevisionStatus,
    /// Requests per second, over the last three seconds; `None` while the revision's pods report nothing.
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
    /// The last wake-up and the next sleep.
    pub sleep: SleepReport,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) capacity: Option<CapacityReport>,
    /// Why its last start failed, or that of a service that it waits for. It stays until a start succeeds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "typescript", ts(skip))]
    pub failed_start: Option<String>,
}

impl RevisionReport {
    fn of(
        id: &RevisionId,
        decider: &Decider,
        deciders: &Deciders,
        decisions_max: usize,
        now: Moment,
    ) -> RevisionReport {
        let traffic = recent_traffic(decider, now);
        RevisionReport {
            status: RevisionStatus::of(id, decider, now, decisions_max),
            request_rate: traffic.map(|traffic| traffic.request_rate),
            concurrency: traffic.map(|traffic| traffic.concurrency),
            signals: decider.signals_report().cloned(),
            doze: DozeReport::of(&decider.view, now),
            needs: NeedsReport::of(decider, deciders),
            sleep: SleepReport::of(decider, now),
            capacity: CapacityReport::of(decider, now),
            failed_start: decider.view.failed_start.clone(),
        }
    }

    /// Returns the state of the revision's last pod, while that pod dozes.
    pub fn doze(&self) -> Option<&DozeReport> {
        self.doze.as_ref()
    }

    /// Returns `None` unless the revision has dependencies, or a service needs it now.
    pub fn needs(&self) -> Option<&NeedsReport> {
        self.needs.as_ref()
    }

    /// Returns advice if the revision needs a concurrency limit or a target, and has neither.
    pub fn capacity(&self) -> Option<&CapacityReport> {
        self.capacity.as_ref()
    }
}

impl Autoscaler {
    /// Reports all revisions, sorted by name. If the URL's `query` contains `brief`, each revision has only its newest
    /// decision, unless `log=NAME` names its service.
    pub fn report(&self, query: &str) -> Vec<RevisionReport> {
        let pairs = form_urlencoded::parse(query.as_bytes());
        let is_brief = pairs.clone().any(|(key, _)| key == "brief");
        let logged_services: BTreeSet<_> = pairs.filter(|(key, _)| key == "log").map(|(_, service)| service).collect();
        let now = clock::now();
        let deciders = self.deciders.lock();
        let reports = deciders.sorted().into_iter().map(|(id, decider)| {
            let shows_all_decisions = !is_brief || logged_services.contains(&*decider.view.spec.service);
            let decisions_max = if shows_all_decisions { DECISIONS_SHOWN } else { 1 };
            RevisionReport::of(id, decider, &deciders, decisions_max, now)
        });
        reports.collect()
    }

    /// Reports one revision, with only its newest decision.
    pub fn report_of(&self, id: &RevisionId) -> Option<RevisionReport> {
        let deciders = self.deciders.lock();
        let decisions_max = 1;
        Some(RevisionReport::of(id, deciders.get(id)?, &deciders, decisions_max, clock::now()))
    }
}

/// A revision's load, averaged over [`RECENT_SECONDS`].
#[derive(Clone, Copy)]
struct Traffic {
    concurrency: f64,
    request_rate: f64,
}

/// Returns the current traffic, or `None` if the revision is awake and its last decision had no load figures.
fn recent_traffic(decider: &Decider, now: Moment) -> Option<Traffic> {
    let is_asleep = decider.view.pods.is_empty() && decider.wanted().unwrap_or(0) == 0;
    if is_asleep {
        return Some(Traffic { concurrency: 0.0, request_rate: 0.0 });
    }
    let newest = decider.history.newest_first().next()?;
    if newest.summary.is_err() {
        return None;
    }
    // Reading a collection flushes its pending stats into the windows. Only a decision may change the windows, so a
    // copy is read.
    let mut collection = decider.collection.clone();
    let mut concurrency_sum = 0.0;
    let mut request_sum = 0.0;
    for seconds_ago in 1..=RECENT_SECONDS {
        if let Some((concurrency, requests)) = collection.second(now.unix_seconds() - seconds_ago) {
            concurrency_sum += concurrency;
            request_sum += requests;
        }
    }
    Some(Traffic { concurrency: average(concurrency_sum), request_rate: average(request_sum) })
}

fn average(sum: f64) -> f64 {
    snap_to_zero(sum.max(0.0) / RECENT_SECONDS as f64)
}
