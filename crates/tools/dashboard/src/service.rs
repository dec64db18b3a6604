//! Folds the revisions of a service into the figures that the page shows.

use crate::history::Figures;
use crate::summary::{State, Summary, Usage};
use crate::warnings;
use activator::traffic::{ColdStartTimes, LastRequest, Outcomes, Percentiles, Recent};
use autoscaler::diagnostics::report::RevisionReport;
use autoscaler::diagnostics::signals::SignalReport;
use autoscaler::diagnostics::sleep::WakeReport;
use autoscaler::diagnostics::status::{DecisionStatus, RevisionStatus};
use serde::Serialize;
use status::{LastExit, Revision};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Signals that have a chart.
const SIGNALS_MAX: usize = 6;

/// One service, as last reported.
#[derive(Default)]
pub(crate) struct Service {
    /// The address of its local instance, or else its namespace.
    pub(crate) place: String,
    /// Where a local service takes requests.
    pub(crate) url: Option<String>,
    /// Where other machines reach it.
    pub(crate) hosts: Vec<String>,
    /// Why its last edit has not taken effect.
    pub(crate) failed_edit: Option<String>,
    pub(crate) is_local: bool,
    /// Its source does not respond, so the figures are out of date.
    pub(crate) is_lost: bool,
    /// Sorted by name; never empty.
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
    state: State,
    wanted: Option<u64>,
    ready: Option<u64>,
    path: Option<&'a str>,
    in_flight: Option<f64>,
    /// `in_flight` is the autoscaler's recent average, not an activator's count.
    in_flight_is_average: bool,
    held: Option<usize>,
    rate: Option<f64>,
    decision: Option<&'a DecisionStatus>,
    /// The first sentence of `why`, without its subject.
    state_in_words: Option<String>,
    trouble: Option<&'a str>,
    /// Its last exit, while it keeps crashing.
    crash: Option<&'a str>,
    /// What keeps one of its pods from being ready.
    obstacle: Option<&'a str>,
    /// The name and the error of each trigger that fails.
    failing_triggers: Vec<(&'a str, &'a str)>,
    /// The memory of a dozing pod, and any problems.
    doze: Option<&'a str>,
    /// The dependencies that its first pod waits for.
    waiting_for: &'a [Arc<str>],
    /// The service that keeps it from zero.
    needed_by: Option<&'a str>,
    failed_edit: Option<&'a str>,
    warnings: Vec<String>,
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
    lead: &'a str,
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

    pub(crate) fn row<'a>(&'a self, id: &'a str) -> Row<'a> {
        let lead = self.lead();
        let (in_flight, in_flight_is_average) = self.in_flight();
        let unknown = Row {
            id,
            name: lead.service_name(),
            place: &self.place,
            url: None,
            is_worker: lead.is_worker(),
            state: self.state(),
            wanted: None,
            ready: None,
            path: None,
            in_flight: None,
            in_flight_is_average,
            held: None,
            rate: None,
            decision: None,
            state_in_words: None,
            trouble: None,
            crash: None,
            obstacle: None,
            failing_triggers: Vec::new(),
            doze: None,
            waiting_for: &[],
            needed_by: None,
            failed_edit: None,
            warnings: Vec::new(),
            usage: Usage::default(),
        };
        if self.is_lost {
            return unknown;
        }
        Row {
            url: self.url.as_deref(),
            wanted: self.wanted(),
            ready: Some(self.ready()),
            path: Some(lead.status.path.as_str()),
            in_flight,
            held: self.requests.held,
            rate: self.sum(|revision| revision.request_rate),
            decision: self.last_decision(),
            state_in_words: Some(lead.state_in_words()),
            trouble: self.start_failure(),
            crash: self.crash(),
            obstacle: self.revisions.iter().find_map(|revision| revision.obstacle.as_deref()),
            failing_triggers: self.failing_triggers().collect(),
            doze: self.revisions.iter().find_map(|revision| Some(revision.doze()?.summary.as_str())),
            waiting_for: lead.needs().map_or(&[], |needs| &needs.waiting_for),
            needed_by: lead.needs().and_then(|needs| needs.needed_by.as_deref()),
            failed_edit: self.failed_edit.as_deref(),
            warnings: self.warnings(),
            usage: self.usage(),
            ..unknown
        }
    }

    pub(crate) fn summary(&self) -> Summary {
        let lead = self.lead();
        let of_trigger =
            self.failing_triggers().next().map(|(name, error)| format!("the trigger {name} fails: {error}"));
        let of_crash = self.crash().map(|exit| format!("it keeps crashing: {exit}"));
        Summary {
            namespace: lead.namespace().to_owned(),
            name: lead.service_name().to_owned(),
            state: self.state(),
            ready: self.ready(),
            wanted: self.wanted(),
            usage: self.usage(),
            error: self.start_failure().map(str::to_owned).or(of_crash).or(of_trigger),
            warnings: self.warnings(),
        }
    }

    /// The requests of a service that cannot start fail too, which is no news.
    fn warnings(&self) -> Vec<String> {
        let of_requests =
            if self.start_failure().is_some() { Vec::new() } else { warnings::of_requests(self.outcomes()) };
        [of_requests, warnings::of_pods(self.lead(), self.outcomes())].concat()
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
        let outcomes = self.outcomes();
        let wakes = self.revisions.iter().filter_map(|revision| revision.sleep.woken.as_ref());
        let exits = self.revisions.iter().filter_map(|revision| revision.last_exit.as_ref());
        Details {
            row: self.row(id),
            lead: &self.lead().status.revision,
            hosts: &self.hosts,
            restarts: self.is_local.then(|| self.revisions.iter().map(|revision| revision.restarts).sum()),
            last_exit: exits.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds)),
            needs: self.lead().needs().map_or(&[], |needs| &needs.services),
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
        // Loads in different units cannot be added.
        let metric = &self.lead().status.metric;
        let load = |of: fn(&RevisionStatus) -> f64| -> Option<f32> {
            let alike = self.revisions.iter().filter(|revision| revision.status.metric == *metric);
            Some(alike.map(|revision| of(&revision.status) as f32).sum()).filter(|load: &f32| load.is_finite())
        };
        let signal = |signal: &SignalReport| {
            let pods = if signal.unit == "per-pod" { self.ready() as f64 } else { 1.0 };
            [signal.value, signal.target.map(|target| target * pods)].map(|value| value.map(|value| value as f32))
        };
        (!self.is_lost).then(|| Figures {
            stable: load(|status| status.stable),
            panic: load(|status| status.panic),
            target: load(|status| status.target * f64::from(status.ready)),
            wanted: self.wanted().map(|pods| pods as f32),
            ready: self.ready() as f32,
            pods: self.revisions.iter().map(|revision| revision.status.pods.len() as f32).sum(),
            signals: self.lead().signal_sources().take(SIGNALS_MAX).map(signal).collect(),
        })
    }

    /// The revision with the most ready pods; among equals an active one, then the last by name.
    fn lead(&self) -> &Revision {
        let lead = self.revisions.iter().max_by_key(|revision| (revision.status.ready, revision.is_active()));
        lead.expect("a service has a revision")
    }

    fn state(&self) -> State {
        self.problem().unwrap_or_else(|| self.activity())
    }

    /// The state of a service that needs its owner's attention.
    fn problem(&self) -> Option<State> {
        if self.is_lost {
            Some(State::Unknown)
        } else if self.any_revision(Revision::is_failing) {
            Some(State::Failing)
        } else if self.failing_triggers().next().is_some() {
            Some(State::TriggerFailing)
        } else if self.failed_edit.is_some() {
            Some(State::EditFailed)
        } else if self.any_revision(|revision| revision.status.no_room > 0) {
            Some(State::Blocked)
        } else {
            None
        }
    }

    fn activity(&self) -> State {
        let ready = self.ready();
        let wanted = self.wanted().unwrap_or(ready);
        let is_held = self.requests.held > Some(0);
        if ready == 0 && self.is_local && self.any_revision(Revision::has_unready_pod) {
            State::NotReady
        } else if ready == 0 && (wanted > 0 || is_held) {
            State::Waking
        } else if ready > 0 && wanted > 0 && !warnings::of_requests(self.outcomes()).is_empty() {
            State::Degraded
        } else if ready > 0 && self.any_revision(|revision| revision.status.mode == "panic") {
            State::Panic
        } else if wanted > ready {
            State::ScalingUp
        } else if wanted < ready || self.any_revision(is_terminating) {
            State::ScalingDown
        } else if ready == 0 {
            State::Asleep
        } else if self.any_revision(|revision| revision.status.ready > 0 && revision.doze().is_none()) {
            State::Running
        } else {
            State::Dozing
        }
    }

    fn any_revision(&self, holds: fn(&Revision) -> bool) -> bool {
        self.revisions.iter().any(|revision| holds(revision))
    }

    fn start_failure(&self) -> Option<&str> {
        self.revisions.iter().rev().find_map(|revision| revision.status.trouble.as_deref())
    }

    fn crash(&self) -> Option<&str> {
        self.revisions.iter().find_map(|revision| revision.crash()).map(|exit| &*exit.text)
    }

    /// The service's revisions have the same triggers. Usage cannot be read while a pod starts, which is no failure.
    fn failing_triggers(&self) -> impl Iterator<Item = (&str, &str)> {
        let triggers =
            self.lead().signal_sources().filter(|signal| matches!(signal.unit.as_str(), "per-pod" | "total"));
        let failing = triggers.filter(|signal| matches!(signal.state.as_str(), "failing" | "fallback" | "stale"));
        failing.map(|signal| (signal.name.as_str(), signal.error.as_deref().unwrap_or("it has no recent value")))
    }

    fn wanted(&self) -> Option<u64> {
        self.revisions.iter().map(|revision| revision.wanted().map(u64::from)).sum()
    }

    fn ready(&self) -> u64 {
        self.revisions.iter().map(|revision| u64::from(revision.status.ready)).sum()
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

    fn outcomes(&self) -> Option<&Outcomes> {
        self.requests.outcomes.as_ref()
    }
}

fn is_terminating(revision: &Revision) -> bool {
    revision.status.pods.iter().any(|pod| pod.phase == "terminating")
}
