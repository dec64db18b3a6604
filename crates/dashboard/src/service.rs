//! Folds the revisions of a service into the figures that the page shows.

use crate::history::Figures;
use crate::status::{
    ColdStart, Decision, LastExit, LastRequest, Percentiles, Recent, Revision, Signal, Traffic, Woken,
};
use crate::summary::{State, Summary, Usage};
use crate::warnings;
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Cold starts in the service view.
const COLD_STARTS_MAX: usize = 8;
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
    /// One entry per revision and activator.
    pub(crate) traffic: Vec<Traffic>,
}

/// A row of the overview. A figure that no source supplies is `None`.
#[derive(Serialize)]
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
    held: Option<u64>,
    rate: Option<f64>,
    decision: Option<&'a Decision>,
    trouble: Option<&'a str>,
    /// Its last exit, while it keeps crashing.
    crash: Option<&'a str>,
    /// What its container waits for.
    obstacle: Option<&'a str>,
    /// The name and the error of each trigger that fails.
    failing_triggers: Vec<(&'a str, &'a str)>,
    /// The memory of a dozing pod, and any problems.
    doze: Option<&'a str>,
    /// The dependencies that its first pod waits for.
    waiting_for: &'a [String],
    /// The service that keeps it from zero.
    needed_by: Option<&'a str>,
    failed_edit: Option<&'a str>,
    warnings: Vec<String>,
    #[serde(flatten)]
    usage: Usage,
}

/// The service view, apart from its history.
#[derive(Serialize)]
pub(crate) struct Details<'a> {
    #[serde(flatten)]
    row: Row<'a>,
    /// The revision whose metric, windows and target label the load chart.
    lead: &'a str,
    hosts: &'a [String],
    restarts: Option<u32>,
    last_exit: Option<&'a LastExit>,
    /// Its dependencies.
    needs: &'a [String],
    revisions: &'a [Arc<Revision>],
    rejections: Option<BTreeMap<&'a str, u64>>,
    cold_start_count: Option<u64>,
    cold_starts: Vec<&'a ColdStart>,
    woken: Option<&'a Woken>,
    last_request: Option<&'a LastRequest>,
    recent: Option<Recent>,
    request_latency: Option<Percentiles>,
    cold_start_latency: Option<Percentiles>,
    /// The percentiles are the highest of several activators or revisions.
    latency_is_bound: bool,
}

impl Service {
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
            path: Some(lead.path.as_str()),
            in_flight,
            held: self.sum_traffic(|traffic| Some(traffic.held)),
            rate: self.sum(|revision| revision.request_rate),
            decision: self.last_decision(),
            trouble: self.trouble(),
            crash: self.crash(),
            obstacle: self.revisions.iter().find_map(|revision| revision.obstacle.as_deref()),
            failing_triggers: self.failing_triggers().collect(),
            doze: self.revisions.iter().find_map(|it| Some(it.doze.as_ref()?.summary.as_str())),
            waiting_for: lead.needs.as_ref().map_or(&[], |needs| &needs.waiting_for),
            needed_by: lead.needs.as_ref().and_then(|needs| needs.needed_by.as_deref()),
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
            error: self.trouble().map(str::to_owned).or(of_crash).or(of_trigger),
            warnings: self.warnings(),
        }
    }

    /// The requests of a service that cannot start fail too, which is no news.
    fn warnings(&self) -> Vec<String> {
        let of_requests = if self.trouble().is_some() { Vec::new() } else { warnings::of_requests(&self.traffic) };
        [of_requests, warnings::of_pods(self.lead(), &self.traffic)].concat()
    }

    fn usage(&self) -> Usage {
        let all = || self.revisions.iter().filter_map(|revision| revision.sleep.as_ref());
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
            share_asleep: all().filter_map(|sleep| sleep.share_asleep).reduce(f64::min),
        }
    }

    pub(crate) fn details<'a>(&'a self, id: &'a str) -> Details<'a> {
        let mut rejections = None::<BTreeMap<&str, u64>>;
        for counts in self.traffic.iter().filter_map(|traffic| traffic.rejections.as_ref()) {
            let sums = rejections.get_or_insert_default();
            counts.iter().for_each(|(reason, count)| *sums.entry(reason).or_default() += count);
        }
        let mut cold_starts: Vec<_> = self.traffic.iter().flat_map(|traffic| &traffic.cold_starts).collect();
        cold_starts.sort_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds));
        cold_starts.truncate(COLD_STARTS_MAX);
        let wakes = self.revisions.iter().filter_map(|revision| revision.sleep.as_ref()?.woken.as_ref());
        let requests = || self.traffic.iter().filter_map(|traffic| traffic.request_latency);
        let exits = self.revisions.iter().filter_map(|revision| revision.last_exit.as_ref());
        let last_requests = self.traffic.iter().filter_map(|traffic| traffic.last_request.as_ref());
        Details {
            row: self.row(id),
            lead: &self.lead().revision,
            hosts: &self.hosts,
            restarts: self.revisions.iter().filter_map(|revision| revision.restarts).reduce(u32::saturating_add),
            last_exit: exits.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds)),
            needs: self.lead().needs.as_ref().map_or(&[], |needs| &needs.services),
            revisions: &self.revisions,
            rejections,
            cold_start_count: self.sum_traffic(|traffic| traffic.cold_start_count),
            cold_starts,
            woken: wakes.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds)),
            last_request: last_requests.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds)),
            recent: warnings::recent(&self.traffic),
            request_latency: requests().reduce(Percentiles::with),
            cold_start_latency: self.traffic.iter().filter_map(|it| it.cold_start_latency).reduce(Percentiles::with),
            latency_is_bound: requests().count() > 1,
        }
    }

    /// What the charts show of this moment; `None` while the source is lost.
    pub(crate) fn figures(&self) -> Option<Figures> {
        // Loads in different units cannot be added.
        let metric = &self.lead().metric;
        let load = |of: fn(&Revision) -> Option<f64>| -> Option<f32> {
            let alike = self.revisions.iter().filter(|revision| revision.metric == *metric);
            alike.map(|revision| of(revision).map(|load| load as f32)).sum()
        };
        let signal = |signal: &Signal| {
            let pods = if signal.unit == "per-pod" { self.ready() as f64 } else { 1.0 };
            [signal.value, signal.target.map(|target| target * pods)].map(|value| value.map(|value| value as f32))
        };
        (!self.is_lost).then(|| Figures {
            stable: load(|revision| revision.stable),
            panic: load(|revision| revision.panic),
            target: load(|revision| Some(revision.target? * f64::from(revision.ready))),
            wanted: self.wanted().map(|pods| pods as f32),
            ready: self.ready() as f32,
            pods: self.revisions.iter().map(|revision| revision.pods.len() as f32).sum(),
            signals: self.lead().signals().take(SIGNALS_MAX).map(signal).collect(),
        })
    }

    /// The revision with the most ready pods; among equals an active one, then the last by name.
    fn lead(&self) -> &Revision {
        let lead = self.revisions.iter().max_by_key(|revision| (revision.ready, revision.is_active()));
        lead.expect("a service has a revision")
    }

    fn state(&self) -> State {
        let any = |holds: fn(&Revision) -> bool| self.revisions.iter().any(|revision| holds(revision));
        let wanted = self.wanted().unwrap_or(self.ready());
        let ready = self.ready();
        let is_held = self.traffic.iter().any(|traffic| traffic.held > 0);
        match ready {
            _ if self.is_lost => State::Unknown,
            _ if self.trouble().or(self.crash()).is_some() => State::Failing,
            _ if self.failing_triggers().next().is_some() => State::TriggerFailing,
            _ if self.failed_edit.is_some() => State::EditFailed,
            _ if any(|revision| revision.no_room > 0) => State::Blocked,
            0 if wanted > 0 || is_held => State::Waking,
            1.. if wanted > 0 && !warnings::of_requests(&self.traffic).is_empty() => State::Degraded,
            1.. if any(|revision| revision.mode == "panic") => State::Panic,
            _ if wanted > ready => State::ScalingUp,
            _ if wanted < ready || any(is_terminating) => State::ScalingDown,
            0 => State::Asleep,
            _ if !any(|revision| revision.ready > 0 && revision.doze.is_none()) => State::Dozing,
            _ => State::Running,
        }
    }

    fn trouble(&self) -> Option<&str> {
        self.revisions.iter().rev().find_map(|revision| revision.trouble.as_deref())
    }

    fn crash(&self) -> Option<&str> {
        let running = self.revisions.iter().filter(|revision| !revision.pods.is_empty());
        running.filter_map(|revision| revision.last_exit.as_ref()).find(|exit| exit.is_crashing).map(|exit| &*exit.text)
    }

    /// The service's revisions have the same triggers. Usage cannot be read while a pod starts, which is no failure.
    fn failing_triggers(&self) -> impl Iterator<Item = (&str, &str)> {
        let triggers = self.lead().signals().filter(|signal| matches!(signal.unit.as_str(), "per-pod" | "total"));
        let failing = triggers.filter(|signal| matches!(signal.state.as_str(), "failing" | "fallback" | "stale"));
        failing.map(|signal| (signal.name.as_str(), signal.error.as_deref().unwrap_or("it has no recent value")))
    }

    fn wanted(&self) -> Option<u64> {
        // Nothing is ordered for a revision that has never had a pod.
        self.revisions
            .iter()
            .map(|revision| revision.wanted.or(revision.pods.is_empty().then_some(0)).map(u64::from))
            .sum()
    }

    fn ready(&self) -> u64 {
        self.revisions.iter().map(|revision| u64::from(revision.ready)).sum()
    }

    /// In a cluster, requests on the direct path pass no activator, so only the autoscaler knows of them.
    fn in_flight(&self) -> (Option<f64>, bool) {
        let bypassed = !self.is_local && self.revisions.iter().any(|revision| revision.path == "direct");
        match self.sum_traffic(|traffic| Some(traffic.in_flight)) {
            Some(count) if !bypassed => (Some(count as f64), false),
            _ => (self.sum(|revision| revision.concurrency), true),
        }
    }

    fn last_decision(&self) -> Option<&Decision> {
        let newest = self.revisions.iter().filter_map(|revision| revision.decisions.first());
        newest.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds))
    }

    /// `None` if a revision lacks the figure.
    fn sum(&self, of: fn(&Revision) -> Option<f64>) -> Option<f64> {
        self.revisions.iter().map(|revision| of(revision)).sum()
    }

    /// `None` if no activator has the figure.
    fn sum_traffic(&self, of: fn(&Traffic) -> Option<u64>) -> Option<u64> {
        self.traffic.iter().filter_map(of).reduce(u64::saturating_add)
    }
}

fn is_terminating(revision: &Revision) -> bool {
    revision.pods.iter().any(|pod| pod.phase == "terminating")
}
