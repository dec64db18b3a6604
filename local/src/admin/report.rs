//! Collects an instance's status, metrics and health from its components.

use super::gauges;
use super::memory::Memory;
use crate::assemble::{Components, Part};
use crate::instance::activities::Activities;
use crate::instance::holds::Holds;
use crate::instance::logs::Logs;
use crate::instance::state::State;
use crate::origins::Lookup;
use activator::Activator;
use activator::traffic::Traffic;
use autoscaler::Autoscaler;
use metrics_exporter_prometheus::PrometheusHandle;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Snapshot;
use runtime::clock;
use serde::Serialize;
use status::{Instance, LastExit, Overview, Revision};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use supervisor::control::{Control, Limit};
use supervisor::history::History;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

fn last_exit(history: &History) -> Option<LastExit> {
    let (at, text) = history.last_exit.clone()?;
    Some(LastExit { since_seconds: at.elapsed().as_secs_f64(), text, is_crashing: history.is_crashing(Instant::now()) })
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
    pub(super) pods: Control,
    holds: Holds,
    pub(super) activities: Activities,
    state: State,
    pub(super) snapshots: watch::Receiver<Arc<Snapshot>>,
    memory: Arc<Mutex<Memory>>,
    logs: Arc<parking_lot::Mutex<Logs>>,
    pub(super) origins: Lookup,
}

impl Source {
    pub(crate) fn new(components: &Components, state: State) -> Source {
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
            activities: components.actions.activities.clone(),
            state,
            snapshots: components.snapshots.clone(),
            memory: Arc::default(),
            logs: components.actions.logs.clone(),
            origins: Arc::new(|_| None),
        }
    }

    pub(crate) fn with_origins(self, origins: Lookup) -> Source {
        Source { origins, ..self }
    }

    /// All metrics, in Prometheus text format.
    pub(super) fn exposition(&self) -> String {
        let of_process = self.recorder.render() + &runtime::telemetry::log_writer::exposition();
        let of_services = gauges::exposition(&self.instance()) + &self.activator.service_exposition();
        of_process
            + &self.autoscaler.own_exposition()
            + &of_services
            + &self.activator.request_exposition().unwrap_or_default()
    }

    pub(crate) fn instance(&self) -> Instance {
        self.report("")
    }

    /// The response to `GET /status` with this query.
    pub(super) async fn status_with_memory(&self, query: &str) -> Instance {
        let snapshot = self.snapshots.borrow().clone();
        let mut readings = self.memory.lock().await.read(&self.pods, &snapshot).await;
        let mut instance = self.report(query);
        for revision in instance.revisions.iter_mut().filter(|revision| !revision.status.pods.is_empty()) {
            match readings.remove(&revision.status.revision) {
                Some(Ok(bytes)) => revision.memory_bytes = Some(bytes),
                Some(Err(cause)) => revision.not_measured = Some(cause),
                None => {}
            }
        }
        // Only the admin socket serves this, as it does `zeroscale logs`.
        let viewed = query.split('&').filter_map(|pair| pair.strip_prefix("log="));
        instance.last_lines = viewed.map(|name| (name.to_owned(), self.logs.lock().last_lines(name))).collect();
        instance
    }

    pub(super) fn report(&self, query: &str) -> Instance {
        let now = clock::now();
        let mut traffic: BTreeMap<String, Traffic> =
            self.activator.traffic().into_iter().map(|traffic| (traffic.revision.clone(), traffic)).collect();
        let mut limits: BTreeMap<String, String> =
            self.limits.borrow().iter().map(|(id, limit)| (id.to_string(), limit.to_string())).collect();
        let mut histories =
            BTreeMap::from_iter(self.pods.histories().into_iter().map(|(id, history)| (id.to_string(), history)));
        let by_name = |texts: BTreeMap<RevisionId, String>| {
            BTreeMap::from_iter(texts.into_iter().map(|(id, text)| (id.to_string(), input::printable(&text))))
        };
        let mut obstacles = by_name(self.pods.obstacles());
        let mut failed_starts = by_name(self.pods.failed_starts());
        let revisions = self.autoscaler.report(query).into_iter().map(|mut report| {
            report.failed_start = failed_starts.remove(&report.status.revision);
            let traffic = traffic.remove(&report.status.revision);
            let history = histories.remove(&report.status.revision).unwrap_or_default();
            let mut revision = Revision {
                blocked_by: limits.remove(&report.status.revision),
                restarts: history.restarts,
                last_exit: last_exit(&history),
                obstacle: obstacles.remove(&report.status.revision),
                awake_for_seconds: self.holds.awake_for(&report.status.service).map(|time| time.as_secs_f64()),
                asleep_for_seconds: self.holds.asleep_for(&report.status.service).map(|(time, _)| time.as_secs_f64()),
                ..Revision::new(report, traffic)
            };
            revision.advice = self.advice_on(&revision);
            revision
        });
        let mut overview = self.overview.borrow().clone();
        overview.errors.extend(self.state.error());
        Instance {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            pid: std::process::id(),
            started_unix_seconds: self.started.unix_millis() as f64 / 1000.0,
            up_seconds: now.since(self.started).as_secs_f64(),
            listen: self.address,
            overview,
            unserved: (*self.activator.unserved()).clone(),
            last_lines: BTreeMap::new(),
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
