//! Collects an instance's status, metrics and health from its components.

use super::memory::Memory;
use crate::assemble::{Components, Part};
use crate::instance::holds::Holds;
use crate::instance::overview::Overview;
use activator::Activator;
use activator::traffic::{Outcomes, Traffic};
use autoscaler::Autoscaler;
use autoscaler::diagnostics::report::RevisionReport;
use metrics_exporter_prometheus::PrometheusHandle;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Snapshot;
use policy::scaling::limit::LimitKind;
use runtime::clock;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use supervisor::control::{Control, Limit};
use supervisor::history::History;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Instance {
    pub(crate) version: String,
    pub(crate) pid: u32,
    /// When it started, in seconds since the Unix epoch.
    pub(crate) started_unix_seconds: f64,
    /// How long ago that was.
    pub(crate) up_seconds: f64,
    /// Where it takes requests.
    pub(crate) listen: SocketAddr,
    /// The routes and errors of `up`.
    #[serde(flatten)]
    pub(crate) overview: Overview,
    pub(crate) revisions: Vec<Revision>,
}

/// One revision: what was decided, and what waits.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Revision {
    #[serde(flatten)]
    pub(crate) report: RevisionReport,
    /// Requests that wait for a pod.
    pub(crate) held: usize,
    /// How long the oldest of them has waited.
    pub(crate) oldest_held_seconds: Option<f64>,
    /// Requests that are at pods.
    pub(crate) in_flight: usize,
    /// The limit that keeps a desired pod from starting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) blocked_by: Option<String>,
    /// The memory of its ready pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) memory_bytes: Option<u64>,
    /// Why its pods' CPU and memory cannot be measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) not_measured: Option<String>,
    /// What its container waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) obstacle: Option<String>,
    /// How often a process has crashed or has failed to start.
    #[serde(default)]
    pub(crate) restarts: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_exit: Option<LastExit>,
    /// How long `zeroscale wake` still keeps it awake.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) awake_for_seconds: Option<f64>,
    /// `None` from an instance of release 0.1.
    #[serde(flatten)]
    pub(crate) outcomes: Option<Outcomes>,
}

/// A crash, a failed start, or a kill after the stop timeout.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct LastExit {
    pub(crate) since_seconds: f64,
    pub(crate) text: String,
    /// It is one of several crashes in a row.
    pub(crate) is_crashing: bool,
}

impl LastExit {
    fn of(history: &History) -> Option<LastExit> {
        let (at, text) = history.last_exit.clone()?;
        Some(LastExit {
            since_seconds: at.elapsed().as_secs_f64(),
            text,
            is_crashing: history.is_crashing(Instant::now()),
        })
    }
}

impl std::ops::Deref for Revision {
    type Target = RevisionReport;

    fn deref(&self) -> &RevisionReport {
        &self.report
    }
}

impl Revision {
    pub(crate) fn new(report: RevisionReport, traffic: Option<Traffic>) -> Revision {
        Revision {
            report,
            held: traffic.as_ref().map_or(0, |traffic| traffic.held),
            oldest_held_seconds: traffic.as_ref().and_then(|traffic| traffic.oldest_held_seconds),
            in_flight: traffic.as_ref().map_or(0, |traffic| traffic.in_flight),
            blocked_by: None,
            memory_bytes: None,
            not_measured: None,
            obstacle: None,
            restarts: 0,
            last_exit: None,
            awake_for_seconds: None,
            outcomes: traffic.map(|traffic| traffic.outcomes),
        }
    }

    /// Such as `2 wanted, 1 ready, 1 starting`.
    pub(crate) fn pod_counts(&self) -> String {
        let count = |phase: &str| self.status.pods.iter().filter(|pod| pod.phase == phase).count();
        // Nothing is ordered for a revision that has never had a pod.
        let wanted = self.status.wanted.or(self.status.pods.is_empty().then_some(0));
        let wanted = wanted.map_or("?".to_owned(), |wanted| wanted.to_string());
        let mut text = format!("{wanted} wanted, {} ready", self.status.ready);
        let staying = self.status.pods.len() - count("terminating");
        let blocked = match &self.blocked_by {
            Some(limit) => ((self.status.wanted.unwrap_or(0) as usize).saturating_sub(staying), limit.as_str()),
            None => (self.status.no_room as usize, "--max-pods"),
        };
        let others = [
            (count("starting"), "starting"),
            (count("terminating"), "terminating"),
            (blocked.0, &format!("blocked by {}", blocked.1)),
        ];
        for (pods, phase) in others.into_iter().filter(|(pods, _)| *pods > 0) {
            text.push_str(&format!(", {pods} {phase}"));
        }
        let limits = self.status.decisions.first().into_iter().flat_map(|decision| &decision.limits);
        for limit in limits.filter(|limit| limit.limit == LimitKind::MaxScale.as_str()) {
            text.push_str(&format!("; the load asks for {}, but max-scale is {}", limit.from, limit.to));
        }
        text
    }

    pub(crate) fn path(&self) -> String {
        let path = autoscaler::diagnostics::text::path(self.status.path == "direct");
        format!("{path} (excess burst capacity {})", self.status.excess_burst_capacity)
    }

    /// The average load over both windows, and the target.
    pub(crate) fn load_averages(&self) -> String {
        let status = &self.status;
        format!(
            "{:.1} stable ({:.0} s), {:.1} panic ({:.0} s), target {} per pod",
            status.stable,
            status.stable_window_seconds,
            status.panic,
            status.panic_window_seconds,
            (status.target * 1e6).round() / 1e6,
        )
    }
}

/// Whether all parts run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Health {
    pub(crate) ok: bool,
    /// What is wrong, if something is.
    pub(crate) wrong: Vec<String>,
}

/// Shared handles to the components that are reported on.
#[derive(Clone)]
pub(crate) struct Source {
    address: SocketAddr,
    started: Moment,
    activator: Activator,
    pub(super) autoscaler: Autoscaler,
    recorder: PrometheusHandle,
    parts: Vec<Part>,
    overview: watch::Receiver<Overview>,
    limits: watch::Receiver<BTreeMap<RevisionId, Limit>>,
    pods: Control,
    holds: Holds,
    world: watch::Receiver<Arc<Snapshot>>,
    memory: Arc<Mutex<Memory>>,
}

impl Source {
    pub(crate) fn new(components: &Components) -> Source {
        Source {
            address: components.address,
            started: clock::now(),
            activator: components.activator.clone(),
            autoscaler: components.autoscaler.clone(),
            recorder: components.recorder.clone(),
            parts: components.parts(),
            overview: components.overview.subscribe(),
            limits: components.pods.limits(),
            pods: components.pods.clone(),
            holds: components.actions.holds.clone(),
            world: components.world.clone(),
            memory: Arc::default(),
        }
    }

    /// All metrics, in Prometheus text format.
    pub(super) fn exposition(&self) -> String {
        let of_process = self.recorder.render() + &runtime::telemetry::log_writer::exposition();
        of_process + &self.autoscaler.own_exposition() + &self.activator.service_exposition()
    }

    pub(crate) fn instance(&self) -> Instance {
        self.report("")
    }

    /// The response to `GET /status` with this query.
    pub(super) async fn status_with_memory(&self, query: &str) -> Instance {
        let snapshot = self.world.borrow().clone();
        let mut readings = self.memory.lock().await.read(&self.pods, &snapshot).await;
        let mut instance = self.report(query);
        for revision in instance.revisions.iter_mut().filter(|revision| !revision.status.pods.is_empty()) {
            match readings.remove(&revision.status.revision) {
                Some(Ok(bytes)) => revision.memory_bytes = Some(bytes),
                Some(Err(cause)) => revision.not_measured = Some(cause),
                None => {}
            }
        }
        instance
    }

    fn report(&self, query: &str) -> Instance {
        let now = clock::now();
        let mut traffic: BTreeMap<String, Traffic> =
            self.activator.traffic().into_iter().map(|traffic| (traffic.revision.clone(), traffic)).collect();
        let mut limits: BTreeMap<String, String> =
            self.limits.borrow().iter().map(|(id, limit)| (id.to_string(), limit.to_string())).collect();
        let mut histories = BTreeMap::from_iter(self.pods.histories().into_iter().map(|(id, it)| (id.to_string(), it)));
        let revisions = self.autoscaler.report(query).into_iter().map(|report| {
            let traffic = traffic.remove(&report.status.revision);
            let history = histories.remove(&report.status.revision).unwrap_or_default();
            Revision {
                blocked_by: limits.remove(&report.status.revision),
                restarts: history.restarts,
                last_exit: LastExit::of(&history),
                obstacle: history.obstacle,
                awake_for_seconds: self.holds.left(&report.status.service).map(|time| time.as_secs_f64()),
                ..Revision::new(report, traffic)
            }
        });
        Instance {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            pid: std::process::id(),
            started_unix_seconds: self.started.unix_millis() as f64 / 1000.0,
            up_seconds: now.since(self.started).as_secs_f64(),
            listen: self.address,
            overview: self.overview.borrow().clone(),
            revisions: revisions.collect(),
        }
    }

    /// Decisions made so far.
    pub(crate) fn decisions(&self) -> u64 {
        self.autoscaler.decisions()
    }

    /// Names the parts that have ended.
    pub(crate) fn health(&self) -> Health {
        let ended = self.parts.iter().filter(|part| part.task.is_finished());
        let wrong: Vec<String> = ended.map(|part| format!("the {} has stopped", part.name)).collect();
        Health { ok: wrong.is_empty(), wrong }
    }
}
