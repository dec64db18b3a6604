//! Each revision's requests, rejections, cold starts and latency, as the status API reports them.

pub(crate) mod last_request;
mod responses;
pub(crate) mod series;

use crate::Activator;
use crate::latency::Latency;
use crate::metrics::PHASES;
use crate::revision::Revision;
use http_proxy::message::reason_code::ReasonCode;
use last_request::Sample;
use model::moment::Moment;
use parking_lot::MutexGuard;
use responses::Responses;
use runtime::clock;
use serde::{Deserialize, Serialize};
use series::Starts;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::time::Duration;

pub use crate::latency::Percentiles;
pub use last_request::LastRequest;
pub use responses::Recent;

/// A revision's failures of one kind are logged at most this often.
const LOG_EVERY: Duration = Duration::from_secs(10);
/// The most cold starts that are kept for one revision. Older ones are only counted.
const COLD_STARTS_MAX: usize = 8;
/// The shortest time between two samples of a revision's last request.
const SAMPLE_EVERY_NANOS: i64 = 500_000_000;

/// The document that the activator's program serves at `/status`.
#[derive(Serialize, Deserialize)]
pub struct Status {
    pub traffic: Vec<Traffic>,
    pub version: String,
}

/// One revision's requests at one activator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Traffic {
    /// The revision as `namespace/name`.
    pub revision: String,
    /// Requests that wait for a pod.
    pub held: usize,
    /// How long the oldest of them has waited.
    pub oldest_held_seconds: Option<f64>,
    /// Requests that are at pods.
    pub in_flight: usize,
    /// What became of earlier requests.
    #[serde(flatten)]
    pub outcomes: Outcomes,
}

/// A revision's rejections and cold starts since the activator started.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outcomes {
    /// Requests that the activator or a sidecar refused, or whose response was cut off, by reason code.
    pub rejections: BTreeMap<String, u64>,
    /// Cold starts that led to a response.
    pub cold_start_count: u64,
    /// The latest cold starts, newest first.
    pub cold_starts: Vec<ColdStartTimes>,
    /// The time from a request's arrival to the head of the app's response, for the latest requests. It is `None` after
    /// five minutes without requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_latency: Option<Percentiles>,
    /// The time from the first request to the first ready pod. It is `None` before the first cold start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cold_start_latency: Option<Percentiles>,
    /// What became of the latest requests. It is `None` after five minutes without requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recent: Option<Recent>,
    /// The pods that get no requests because they fail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ejected_pods: Vec<String>,
    /// A sample of the latest requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_request: Option<LastRequest>,
}

/// One cold start, from the first request to the first response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
pub struct ColdStartTimes {
    /// How long ago it ended.
    pub since_seconds: f64,
    /// The length of each phase.
    pub phase_seconds: BTreeMap<String, f64>,
}

/// Collects a revision's [`Outcomes`]. It allocates nothing before the first event.
#[derive(Default)]
pub(crate) struct Events {
    responses: Responses,
    pub(crate) starts: Starts,
    last_request: Option<Sample>,
    /// When a client last sent a TLS handshake to one of the revision's own ports.
    pub(crate) last_tls_handshake: Option<tokio::time::Instant>,
    /// The rejections by reason code.
    rejections: BTreeMap<&'static str, Rejections>,
    cold_start_latency: Latency,
    cold_start_count: u64,
    /// The latest cold starts, newest first.
    cold_starts: VecDeque<ColdStart>,
}

struct ColdStart {
    ended_at: Moment,
    /// The duration of each of the [`PHASES`].
    phases: [Duration; PHASES.len()],
}

#[derive(Default)]
struct Rejections {
    count: u64,
    /// When a rejection for this reason was last logged.
    logged_at: Option<Moment>,
}

impl Revision {
    /// Counts a response of the app, and records the latency of its head. `is_server_error` overrides `status`, because
    /// a gRPC call can fail with status 200.
    #[inline]
    pub(crate) fn note_response(&self, status: u16, is_server_error: bool, arrived: Moment, responded: Moment) {
        let mut events = self.events.lock();
        events.responses.count(status, is_server_error, responded);
        events.responses.latency.record(responded.since(arrived));
    }

    /// Stores `sample` as the revision's last request, unless the next sample is not due yet.
    #[inline]
    pub(crate) fn note_request(&self, arrived: Moment, sample: impl FnOnce() -> Sample) {
        if arrived.unix_nanos() >= self.next_sample.load(Ordering::Relaxed) {
            self.next_sample.store(arrived.unix_nanos() + SAMPLE_EVERY_NANOS, Ordering::Relaxed);
            let sample = sample();
            self.events.lock().last_request = Some(sample);
        }
    }

    /// Counts a request that was refused, or whose client has left.
    #[cold]
    pub(crate) fn note_failure(&self, reason: ReasonCode) {
        let mut events = self.events.lock();
        match reason {
            ReasonCode::ClientGone => events.responses.count_abandoned(clock::now()),
            _ => {
                let is_grpc_error = false;
                events.responses.count(reason.status().as_u16(), is_grpc_error, clock::now());
            }
        }
        self.count_reason(events, reason);
    }

    /// Counts the reason for which a response was cut off.
    #[cold]
    pub(crate) fn note_cut_off(&self, reason: ReasonCode) {
        self.count_reason(self.events.lock(), reason);
    }

    /// Counts the reason, and logs a server error at most once in [`LOG_EVERY`]. The lock is released before logging.
    fn count_reason(&self, mut events: MutexGuard<'_, Events>, reason: ReasonCode) {
        let now = clock::now();
        let rejections = events.rejections.entry(reason.name()).or_default();
        rejections.count += 1;
        if !reason.status().is_server_error() {
            return;
        }
        let was_logged_recently = rejections.logged_at.is_some_and(|logged_at| now.since(logged_at) < LOG_EVERY);
        if was_logged_recently {
            return;
        }
        rejections.logged_at = Some(now);
        let so_far = rejections.count;
        drop(events);
        tracing::warn!(revision = %self.id, %reason, so_far, see = reason.page(), "a request failed");
    }
}

impl Events {
    /// Records a cold start that has just ended.
    pub(crate) fn cold_start(&mut self, phases: [Duration; PHASES.len()]) {
        self.cold_start_count += 1;
        // The later phases belong to the request that waited.
        let [signal, order, start, ..] = phases;
        self.cold_start_latency.record(signal + order + start);
        self.cold_starts.truncate(COLD_STARTS_MAX - 1);
        self.cold_starts.push_front(ColdStart { ended_at: clock::now(), phases });
    }

    fn outcomes(&self, ejected_pods: Vec<String>, now: Moment) -> Outcomes {
        Outcomes {
            rejections: self.rejections.iter().map(|(code, rejections)| (code.to_string(), rejections.count)).collect(),
            cold_start_count: self.cold_start_count,
            cold_starts: self.cold_starts.iter().map(|cold_start| cold_start.report(now)).collect(),
            request_latency: self.responses.recent_latency(now),
            cold_start_latency: self.cold_start_latency.percentiles(),
            recent: self.responses.recent(now),
            ejected_pods,
            last_request: self.last_request.as_ref().map(|sample| sample.report(now)),
        }
    }
}

impl ColdStart {
    fn report(&self, now: Moment) -> ColdStartTimes {
        let phases = PHASES.iter().zip(&self.phases);
        ColdStartTimes {
            since_seconds: now.since(self.ended_at).as_secs_f64(),
            phase_seconds: phases.map(|(name, duration)| (name.to_string(), duration.as_secs_f64())).collect(),
        }
    }
}

impl Traffic {
    /// Adds another activator's traffic for the same revision.
    pub fn add(&mut self, other: Traffic) {
        self.held += other.held;
        self.in_flight += other.in_flight;
        self.oldest_held_seconds = combine(self.oldest_held_seconds, other.oldest_held_seconds, f64::max);
        self.outcomes.add(other.outcomes);
    }
}

impl Outcomes {
    /// Adds the outcomes of another activator or revision.
    pub fn add(&mut self, other: Outcomes) {
        for (code, count) in other.rejections {
            *self.rejections.entry(code).or_default() += count;
        }
        self.cold_start_count += other.cold_start_count;
        self.cold_starts.extend(other.cold_starts);
        self.cold_starts.sort_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds));
        self.cold_starts.truncate(COLD_STARTS_MAX);
        self.request_latency = combine(self.request_latency, other.request_latency, Percentiles::upper_bound);
        self.cold_start_latency = combine(self.cold_start_latency, other.cold_start_latency, Percentiles::upper_bound);
        self.recent = combine(self.recent, other.recent, Recent::plus);
        self.ejected_pods.extend(other.ejected_pods);
        self.ejected_pods.sort();
        self.ejected_pods.dedup();
        let requests = self.last_request.take().into_iter().chain(other.last_request);
        self.last_request = requests.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds));
    }
}

/// Merges two values if both exist, and otherwise returns whichever exists.
fn combine<T>(first: Option<T>, second: Option<T>, merge: impl FnMut(T, T) -> T) -> Option<T> {
    first.into_iter().chain(second).reduce(merge)
}

impl Activator {
    /// Returns the requests, rejections and cold starts of each revision.
    pub fn traffic(&self) -> Vec<Traffic> {
        let now = clock::now();
        let revisions = self.shared.table.all();
        let traffic = revisions.iter().map(|revision| {
            let load = revision.load();
            let ejected_pods = revision.pods.ejected();
            Traffic {
                revision: load.revision.to_string(),
                held: load.held,
                oldest_held_seconds: load.oldest_held_since.map(|since| now.since(since).as_secs_f64()),
                in_flight: load.in_flight,
                outcomes: revision.events.lock().outcomes(ejected_pods, now),
            }
        });
        traffic.collect()
    }

    /// Renders the `zeroscale_service_` metrics of each revision, in the Prometheus text format.
    pub fn service_exposition(&self) -> String {
        series::render(&self.shared.table.all())
    }
}
