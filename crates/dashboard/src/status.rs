//! The parts of the status API that the page shows. Keys that a source or an older release lacks
//! are `None`, never zero.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// `/status` of a local instance, an autoscaler or an activator.
#[derive(Debug, Deserialize)]
pub(crate) struct Status {
    /// Only a local instance has it, and is known by it. [`parse`] gives a worker its process ID instead.
    pub(crate) listen: Option<String>,
    #[serde(default)]
    pid: u32,
    /// Edits of an instance's files that it has not applied.
    #[serde(default)]
    pub(crate) errors: Vec<String>,
    /// The services of `up`, by name.
    #[serde(default)]
    services: BTreeMap<String, Route>,
    /// From a local instance or an autoscaler.
    pub(crate) revisions: Option<Vec<Arc<Revision>>>,
    /// From an activator.
    pub(crate) traffic: Option<Vec<RevisionTraffic>>,
}

#[derive(Debug, Deserialize)]
struct Route {
    /// Empty for a worker.
    url: String,
    #[serde(default)]
    hosts: Vec<String>,
    /// Why its last edit has not taken effect.
    failed_edit: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Revision {
    /// `namespace/name`.
    pub(crate) revision: String,
    pub(crate) service: String,
    pub(crate) wanted: Option<u32>,
    pub(crate) ready: u32,
    pub(crate) pods: Vec<Pod>,
    pub(crate) mode: String,
    pub(crate) path: String,
    pub(crate) metric: String,
    /// JSON has `null` for a number that is not finite.
    pub(crate) target: Option<f64>,
    pub(crate) stable: Option<f64>,
    pub(crate) stable_window_seconds: f64,
    pub(crate) panic: Option<f64>,
    pub(crate) panic_window_seconds: f64,
    pub(crate) no_room: u32,
    pub(crate) trouble: Option<String>,
    pub(crate) decisions: Vec<Decision>,
    pub(crate) request_rate: Option<f64>,
    pub(crate) concurrency: Option<f64>,
    /// Set while its last pod dozes.
    pub(crate) doze: Option<Doze>,
    /// Set if it needs another service, or another needs it now.
    pub(crate) needs: Option<Needs>,
    /// Set if it scales on CPU, memory or triggers.
    pub(crate) signals: Option<Signals>,
    #[serde(skip_serializing)]
    pub(crate) sleep: Option<Sleep>,
    /// Only a local instance measures it.
    #[serde(skip_serializing)]
    pub(crate) memory_bytes: Option<u64>,
    /// Only a local instance has these four.
    #[serde(skip_serializing)]
    pub(crate) restarts: Option<u32>,
    #[serde(skip_serializing)]
    pub(crate) last_exit: Option<LastExit>,
    #[serde(skip_serializing)]
    pub(crate) obstacle: Option<String>,
    #[serde(skip_serializing)]
    pub(crate) awake_for_seconds: Option<f64>,
    /// Only a local instance has it.
    #[serde(flatten, skip_serializing)]
    pub(crate) traffic: Option<Traffic>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct LastExit {
    pub(crate) since_seconds: f64,
    pub(crate) text: String,
    pub(crate) is_crashing: bool,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Sleep {
    pub(crate) last_used_seconds: Option<f64>,
    pub(crate) sleeps_in_seconds: Option<f64>,
    /// `min-scale`, `needs` or `trigger`.
    pub(crate) kept_by: Option<String>,
    pub(crate) share_asleep: Option<f64>,
    pub(crate) woken: Option<Woken>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Woken {
    pub(crate) since_seconds: f64,
    by: String,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub(crate) struct Percentiles {
    count: u64,
    p50_seconds: f64,
    p95_seconds: f64,
    p99_seconds: f64,
}

impl Percentiles {
    /// Percentiles cannot be added, but those of both together are at most the higher of each.
    pub(crate) fn with(self, other: Percentiles) -> Percentiles {
        Percentiles {
            count: self.count.saturating_add(other.count),
            p50_seconds: self.p50_seconds.max(other.p50_seconds),
            p95_seconds: self.p95_seconds.max(other.p95_seconds),
            p99_seconds: self.p99_seconds.max(other.p99_seconds),
        }
    }
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Doze {
    /// The memory before and after, and any problems.
    pub(crate) summary: String,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Needs {
    pub(crate) services: Vec<String>,
    /// Those that its first pod waits for.
    pub(crate) waiting_for: Vec<String>,
    pub(crate) needed_by: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Signals {
    /// `scale`, `wake`, or `never` for a worker.
    requests: String,
    pub(crate) sources: Vec<Signal>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Signal {
    pub(crate) name: String,
    #[serde(rename = "type")]
    kind: String,
    pub(crate) state: String,
    pub(crate) unit: String,
    pub(crate) value: Option<f64>,
    pub(crate) target: Option<f64>,
    pub(crate) error: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Pod {
    pub(crate) phase: String,
}

#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Decision {
    pub(crate) since_seconds: f64,
    times: u32,
    wanted: Option<u32>,
    panic_mode: bool,
    path: String,
    why: String,
    #[serde(default, skip_serializing)]
    pub(crate) limits: Vec<Limit>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Limit {
    pub(crate) limit: String,
    pub(crate) from: i32,
    pub(crate) to: i32,
}

#[derive(Debug, Deserialize)]
pub(crate) struct RevisionTraffic {
    pub(crate) revision: String,
    #[serde(flatten)]
    pub(crate) traffic: Traffic,
}

/// What one activator knows of one revision.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Traffic {
    pub(crate) held: u64,
    pub(crate) in_flight: u64,
    pub(crate) rejections: Option<BTreeMap<String, u64>>,
    pub(crate) cold_start_count: Option<u64>,
    #[serde(default)]
    pub(crate) cold_starts: Vec<ColdStart>,
    pub(crate) request_latency: Option<Percentiles>,
    pub(crate) cold_start_latency: Option<Percentiles>,
    pub(crate) recent: Option<Recent>,
    #[serde(default)]
    pub(crate) ejected_pods: Vec<String>,
    pub(crate) last_request: Option<LastRequest>,
}

/// What became of the requests of the last one or two minutes.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub(crate) struct Recent {
    pub(crate) requests: u64,
    pub(crate) server_errors: u64,
    pub(crate) abandoned: u64,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct LastRequest {
    pub(crate) since_seconds: f64,
    request: String,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct ColdStart {
    pub(crate) since_seconds: f64,
    phase_seconds: BTreeMap<String, f64>,
}

pub(crate) fn parse(body: &[u8]) -> Result<Status, String> {
    let mut status: Status = serde_json::from_slice(body).map_err(|error| format!("invalid status: {error}"))?;
    if status.revisions.is_none() && status.traffic.is_none() {
        return Err("invalid status: it has neither `revisions` nor `traffic`".to_owned());
    }
    if let Some(unused) = status.listen.as_mut().filter(|listen| listen.ends_with(":0")) {
        *unused = format!("pid {}", status.pid);
    }
    Ok(status)
}

impl Status {
    pub(crate) fn failed_edit(&self, service: &str) -> Option<String> {
        self.services.get(service)?.failed_edit.clone()
    }

    pub(crate) fn hosts(&self, service: &str) -> Vec<String> {
        self.services.get(service).map(|route| route.hosts.clone()).unwrap_or_default()
    }

    /// Whether one of its errors belongs to no service, as when a file is invalid.
    pub(crate) fn has_own_error(&self) -> bool {
        self.errors.len() > self.services.values().filter(|route| route.failed_edit.is_some()).count()
    }

    /// Where a local service takes requests.
    pub(crate) fn url(&self, service: &str) -> Option<String> {
        let mut address: SocketAddr = self.listen.as_ref()?.parse().ok()?;
        if !self.services.is_empty() {
            return self.services.get(service).map(|route| route.url.clone()).filter(|url| url.starts_with("http"));
        }
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        Some(format!("http://{address}"))
    }
}

impl Revision {
    pub(crate) fn is_worker(&self) -> bool {
        self.signals.as_ref().is_some_and(|signals| signals.requests == "never")
    }

    pub(crate) fn signals(&self) -> impl Iterator<Item = &Signal> {
        self.signals.iter().flat_map(|signals| &signals.sources)
    }

    pub(crate) fn namespace(&self) -> &str {
        self.revision.split_once('/').map_or("", |(namespace, _)| namespace)
    }

    /// The name of its service. A Knative revision need not belong to one.
    pub(crate) fn service_name(&self) -> &str {
        if self.service.is_empty() { self.revision.rsplit('/').next().unwrap_or_default() } else { &self.service }
    }

    /// Whether it has or wants a pod.
    pub(crate) fn is_active(&self) -> bool {
        !self.pods.is_empty() || self.wanted > Some(0)
    }
}
