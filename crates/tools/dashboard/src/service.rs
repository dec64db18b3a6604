//! Folds the revisions of a service into the figures that the page shows.

use crate::history::Figures;
use crate::report::Report;
use crate::summary::{Summary, Usage};
use activator::traffic::{ColdStartTimes, LastRequest, Outcomes, Percentiles, Recent};
use autoscaler::diagnostics::report::RevisionReport;
use autoscaler::diagnostics::signals::SignalReport;
use autoscaler::diagnostics::sleep::WakeReport;
use autoscaler::diagnostics::status::{DecisionStatus, RevisionStatus};
use serde::Serialize;
use status::{Condition, LastExit, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Signals that have a chart.
const SIGNALS_MAX: usize = 6;

/// One service, as last reported.
#[derive(Default)]
pub(crate) struct Service {
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// The address of its local instance, or else its namespace.
    pub(crate) place: String,
    /// Where a local service takes requests.
    pub(crate) url: Option<String>,
    /// Where other machines reach it.
    pub(crate) hosts: Vec<String>,
    /// Why its last edit has not taken effect.
    pub(crate) failed_edit: Option<String>,
    /// The mistake that keeps it from being served.
    pub(crate) unserved: Option<String>,
    /// Its last output, which a local instance sends while somebody views the service.
    pub(crate) last_lines: Option<Vec<String>>,
    pub(crate) is_local: bool,
    /// Its source does not respond, so the figures are out of date.
    pub(crate) is_lost: bool,
    /// Sorted by name. A service that is `unserved` may have none.
    pub(crate) revisions: Vec<Arc<Revision>>,
    pub(crate) requests: Requests,
}

/// The sums over all revisions and activators. A figure that none supplies is `None`.
#[derive(Default)]
pub(crate) struct Requests {
    held: Option<usize>,
    in_flight: Option<usize>,
    outcomes: Option<Outcomes>,
    /// How many of them have measured a latency.
    latencies: usize,
}

/// A row of the overview. A figure that no source supplies is `None`.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct Row<'a> {
    id: &'a str,
    name: &'a str,
    place: &'a str,
    url: Option<&'a str>,
    is_worker: bool,
    #[serde(flatten)]
    condition: Condition,
    wanted: Option<u64>,
    ready: Option<u64>,
    path: Option<&'a str>,
    in_flight: Option<f64>,
    /// `in_flight` is the autoscaler's recent average, not an activator's count.
    in_flight_is_average: bool,
    held: Option<usize>,
    rate: Option<f64>,
    decision: Option<&'a DecisionStatus>,
    #[serde(flatten)]
    usage: Usage,
}

/// The service view, apart from its history.
#[derive(Serialize)]
#[cfg_attr(test, derive(ts_rs::TS))]
pub(crate) struct Details<'a> {
    #[serde(flatten)]
    row: Row<'a>,
    /// The revision whose metric, windows and target label the load chart.
    lead: Option<&'a str>,
    /// The memory of a dozing pod, and any problems.
    doze: Option<&'a str>,
    /// The dependencies that its first pod waits for.
    waiting_for: &'a [Arc<str>],
    /// The service that keeps it from zero.
    needed_by: Option<&'a str>,
    last_lines: Option<&'a [String]>,
    hosts: &'a [String],
    restarts: Option<u32>,
    last_exit: Option<&'a LastExit>,
    /// Its dependencies.
    needs: &'a [Arc<str>],
    revisions: Vec<&'a RevisionReport>,
    rejections: Option<&'a BTreeMap<String, u64>>,
    cold_start_count: Option<u64>,
    cold_starts: &'a [ColdStartTimes],
    woken: Option<&'a WakeReport>,
    last_request: Option<&'a LastRequest>,
    recent: Option<Recent>,
    request_latency: Option<Percentiles>,
    cold_start_latency: Option<Percentiles>,
    /// The percentiles are the highest of several activators or revisions.
    latency_is_bound: bool,
}

impl Service {
    /// A service of this source, without its revisions.
    pub(crate) fn new(status: &Report, namespace: &str, name: &str, is_lost: bool) -> Service {
        Service {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            place: status.place.as_deref().unwrap_or(namespace).to_owned(),
            url: status.url(name),
            hosts: status.hosts(name),
            failed_edit: status.failed_edit(name),
            last_lines: status.last_lines.get(name).cloned(),
            is_local: status.place.is_some(),
            is_lost,
            ..Service::default()
        }
    }

    /// Adds what one activator knows of one revision.
    pub(crate) fn add_requests(&mut self, held: usize, in_flight: usize, outcomes: Option<&Outcomes>) {
        let sums = &mut self.requests;
        *sums.held.get_or_insert(0) += held;
        *sums.in_flight.get_or_insert(0) += in_flight;
        let Some(outcomes) = outcomes.cloned() else { return };
        sums.latencies += usize::from(outcomes.request_latency.is_some());
        match &mut sums.outcomes {
            Some(sum) => sum.add(outcomes),
            none => *none = Some(outcomes),
        }
    }

    fn facts(&self) -> status::Service<'_> {
        status::Service {
            revisions: &self.revisions,
            outcomes: self.requests.outcomes.as_ref(),
            held: self.requests.held.unwrap_or(0),
            unserved: self.unserved.as_deref(),
            failed_edit: self.failed_edit.as_deref(),
            is_local: self.is_local,
            is_lost: self.is_lost,
        }
    }

    pub(crate) fn row<'a>(&'a self, id: &'a str) -> Row<'a> {
        let facts = self.facts();
        let (in_flight, in_flight_is_average) = self.in_flight();
        let unknown = Row {
            id,
            name: &self.name,
            place: &self.place,
            url: None,
            is_worker: facts.lead().is_some_and(Revision::is_worker),
            condition: facts.condition(),
            wanted: None,
            ready: None,
            path: None,
            in_flight: None,
            in_flight_is_average,
            held: None,
            rate: None,
            decision: None,
            usage: Usage::default(),
        };
        let Some(lead) = facts.lead().filter(|_| !self.is_lost) else { return unknown };
        Row {
            url: self.url.as_deref(),
            wanted: facts.wanted(),
            ready: Some(facts.ready()),
            path: Some(lead.status.path.as_str()),
            in_flight,
            held: self.requests.held,
            rate: self.sum(|revision| revision.request_rate),
            decision: self.last_decision(),
            usage: self.usage(),
            ..unknown
        }
    }

    pub(crate) fn summary(&self) -> Summary {
        let facts = self.facts();
        Summary {
            namespace: self.namespace.clone(),
            name: self.name.clone(),
            condition: facts.condition(),
            ready: facts.ready(),
            wanted: facts.wanted(),
            usage: self.usage(),
        }
    }

    fn usage(&self) -> Usage {
        let all = || self.revisions.iter().map(|revision| &revision.sleep);
        let kept_by = all().find_map(|sleep| sleep.kept_by.clone());
        let holds = self.revisions.iter().filter_map(|revision| revision.awake_for_seconds);
        let sleeps_in = all().filter_map(|sleep| sleep.sleeps_in_seconds).chain(holds).reduce(f64::max);
        Usage {
            last_used_seconds: all().filter_map(|sleep| sleep.last_used_seconds).reduce(f64::min),
            sleeps_in_seconds: if kept_by.is_none() { sleeps_in } else { None },
            kept_by,
            memory_bytes: self
                .revisions
                .iter()
                .filter_map(|revision| revision.memory_bytes)
                .reduce(u64::saturating_add),
            share_asleep: all().map(|sleep| sleep.share_asleep).reduce(f64::min),
        }
    }

    pub(crate) fn details<'a>(&'a self, id: &'a str) -> Details<'a> {
        let outcomes = self.requests.outcomes.as_ref();
        let lead = self.facts().lead();
        let needs = lead.and_then(|lead| lead.needs());
        let wakes = self.revisions.iter().filter_map(|revision| revision.sleep.woken.as_ref());
        let exits = self.revisions.iter().filter_map(|revision| revision.last_exit.as_ref());
        Details {
            row: self.row(id),
            lead: lead.map(|lead| lead.status.revision.as_str()),
            doze: self.revisions.iter().find_map(|revision| Some(revision.doze()?.summary.as_str())),
            waiting_for: needs.map_or(&[], |needs| &needs.waiting_for),
            needed_by: needs.and_then(|needs| needs.needed_by.as_deref()),
            last_lines: self.last_lines.as_deref(),
            hosts: &self.hosts,
            restarts: self.is_local.then(|| self.revisions.iter().map(|revision| revision.restarts).sum()),
            last_exit: exits.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds)),
            needs: needs.map_or(&[], |needs| &needs.services),
            revisions: self.revisions.iter().map(|revision| &revision.report).collect(),
            rejections: outcomes.map(|outcomes| &outcomes.rejections),
            cold_start_count: outcomes.map(|outcomes| outcomes.cold_start_count),
            cold_starts: outcomes.map_or(&[], |outcomes| &outcomes.cold_starts),
            woken: wakes.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds)),
            last_request: outcomes.and_then(|outcomes| outcomes.last_request.as_ref()),
            recent: outcomes.and_then(|outcomes| outcomes.recent),
            request_latency: outcomes.and_then(|outcomes| outcomes.request_latency),
            cold_start_latency: outcomes.and_then(|outcomes| outcomes.cold_start_latency),
            latency_is_bound: self.requests.latencies > 1,
        }
    }

    /// What the charts show of this moment; `None` while the source is lost.
    pub(crate) fn figures(&self) -> Option<Figures> {
        let facts = self.facts();
        let lead = facts.lead().filter(|_| !self.is_lost)?;
        // Loads in different units cannot be added.
        let metric = &lead.status.metric;
        let load = |of: fn(&RevisionStatus) -> f64| -> Option<f32> {
            let alike = self.revisions.iter().filter(|revision| revision.status.metric == *metric);
            Some(alike.map(|revision| of(&revision.status) as f32).sum()).filter(|load: &f32| load.is_finite())
        };
        let signal = |signal: &SignalReport| {
            let pods = if signal.unit == "per-pod" { facts.ready() as f64 } else { 1.0 };
            [signal.value, signal.target.map(|target| target * pods)].map(|value| value.map(|value| value as f32))
        };
        Some(Figures {
            stable: load(|status| status.stable),
            panic: load(|status| status.panic),
            target: load(|status| status.target * f64::from(status.ready)),
            wanted: facts.wanted().map(|pods| pods as f32),
            ready: facts.ready() as f32,
            pods: self.revisions.iter().map(|revision| revision.status.pods.len() as f32).sum(),
            signals: lead.signal_sources().take(SIGNALS_MAX).map(signal).collect(),
        })
    }

    /// In a cluster, requests on the direct path pass no activator, so only the autoscaler knows of them.
    fn in_flight(&self) -> (Option<f64>, bool) {
        let bypassed = !self.is_local && self.revisions.iter().any(|revision| revision.status.path == "direct");
        match self.requests.in_flight {
            Some(count) if !bypassed => (Some(count as f64), false),
            _ => (self.sum(|revision| revision.concurrency), true),
        }
    }

    fn last_decision(&self) -> Option<&DecisionStatus> {
        let newest = self.revisions.iter().filter_map(|revision| revision.status.decisions.first());
        newest.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds))
    }

    /// `None` if a revision lacks the figure.
    fn sum(&self, of: fn(&Revision) -> Option<f64>) -> Option<f64> {
        self.revisions.iter().map(|revision| of(revision)).sum()
    }
}
