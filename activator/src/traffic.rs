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
pub use {last_request::LastRequest, responses::Recent};

/// A revision's failures of one kind are logged at most this often.
const LOG_EVERY: Duration = Duration::from_secs(10);
/// Cold starts kept per revision; older ones are only counted.
const COLD_STARTS_MAX: usize = 8;
/// A revision's last request is noted at most this often.
const SAMPLE_EVERY_NANOS: i64 = 500_000_000;

/// `/status` of the activator's program.
#[doc(hidden)]
#[derive(Serialize, Deserialize)]
pub struct Status {
    pub traffic: Vec<Traffic>,
    pub version: String,
}

/// One revision's requests at one activator.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Traffic {
    /// `namespace/name`.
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
#[non_exhaustive]
pub struct Outcomes {
    /// Requests that the activator or a sidecar refused, or whose response was cut off, by reason code.
    pub rejections: BTreeMap<String, u64>,
    /// Cold starts that led to a response.
    pub cold_start_count: u64,
    /// The last of them, newest first.
    pub cold_starts: Vec<ColdStartTimes>,
    /// From a request's arrival to the head of the app's response; `None` before the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_latency: Option<Percentiles>,
    /// The length of the cold starts; `None` before the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cold_start_latency: Option<Percentiles>,
    /// `None` after five minutes without requests.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recent: Option<Recent>,
    /// The pods that get no requests because they fail.
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ejected_pods: Vec<String>,
    #[doc(hidden)]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_request: Option<LastRequest>,
}

/// One cold start, from the first request to the first response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "typescript", derive(ts_rs::TS))]
#[non_exhaustive]
pub struct ColdStartTimes {
    /// How long ago it ended.
    pub since_seconds: f64,
    /// The length of each phase.
    pub phase_seconds: BTreeMap<String, f64>,
}

/// Collects a revision's [`Outcomes`]. It allocates nothing before the first one.
#[derive(Default)]
pub(crate) struct Events {
    requests: Latency,
    responses: Responses,
    pub(crate) starts: Starts,
    last_request: Option<Sample>,
    rejections: BTreeMap<&'static str, Rejections>,
    cold_start_latency: Latency,
    cold_start_count: u64,
    cold_starts: VecDeque<(Moment, [Duration; PHASES.len()])>,
}

#[derive(Default)]
struct Rejections {
    count: u64,
    logged_at: Option<Moment>,
}

impl Revision {
    /// Counts a response of the app, whose head arrived `at` that time.
    #[inline]
    pub(crate) fn note_response(&self, status: u16, is_server_error: bool, arrived: Moment, at: Moment) {
        let mut events = self.events.lock();
        events.requests.record(at.since(arrived));
        events.responses.count(status, is_server_error, at);
    }

    /// Keeps a request that `arrived` then as the last one, unless another was kept just now.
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
            _ => events.responses.count(reason.status().as_u16(), false, clock::now()),
        }
        self.count_reason(events, reason);
    }

    /// Counts why a response was cut off.
    #[cold]
    pub(crate) fn note_reason(&self, reason: ReasonCode) {
        self.count_reason(self.events.lock(), reason);
    }

    /// Counts the reason, and logs a failure that is not the client's.
    fn count_reason(&self, mut events: MutexGuard<'_, Events>, reason: ReasonCode) {
        let now = clock::now();
        let rejections = events.rejections.entry(reason.name()).or_default();
        rejections.count += 1;
        if !reason.status().is_server_error() || rejections.logged_at.is_some_and(|at| now.since(at) < LOG_EVERY) {
            return;
        }
        rejections.logged_at = Some(now);
        let so_far = rejections.count;
        drop(events);
        tracing::warn!(revision = %self.id, %reason, so_far, see = reason.page(), "a request failed");
    }
}

impl Events {
    pub(crate) fn cold_start(&mut self, phases: [Duration; PHASES.len()]) {
        self.cold_start_count += 1;
        self.cold_start_latency.record(phases.iter().sum());
        self.cold_starts.truncate(COLD_STARTS_MAX - 1);
        self.cold_starts.push_front((clock::now(), phases));
    }

    fn outcomes(&self, ejected_pods: Vec<String>, now: Moment) -> Outcomes {
        let cold_starts = self.cold_starts.iter().map(|(at, phases)| ColdStartTimes {
            since_seconds: now.since(*at).as_secs_f64(),
            phase_seconds: PHASES.map(str::to_owned).into_iter().zip(phases.map(|span| span.as_secs_f64())).collect(),
        });
        Outcomes {
            rejections: self.rejections.iter().map(|(code, all)| ((*code).to_owned(), all.count)).collect(),
            cold_start_count: self.cold_start_count,
            cold_starts: cold_starts.collect(),
            request_latency: self.requests.percentiles(),
            cold_start_latency: self.cold_start_latency.percentiles(),
            recent: self.responses.recent(now),
            ejected_pods,
            last_request: self.last_request.as_ref().map(|sample| sample.report(now)),
        }
    }
}

impl Traffic {
    /// Adds what another activator knows of the same revision.
    #[doc(hidden)]
    pub fn add(&mut self, other: Traffic) {
        self.held += other.held;
        self.in_flight += other.in_flight;
        self.oldest_held_seconds = combine(self.oldest_held_seconds, other.oldest_held_seconds, f64::max);
        self.outcomes.add(other.outcomes);
    }
}

impl Outcomes {
    /// Adds those of another activator or revision.
    #[doc(hidden)]
    pub fn add(&mut self, other: Outcomes) {
        other.rejections.into_iter().for_each(|(code, count)| *self.rejections.entry(code).or_default() += count);
        self.cold_start_count += other.cold_start_count;
        self.cold_starts.extend(other.cold_starts);
        self.cold_starts.sort_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds));
        self.cold_starts.truncate(COLD_STARTS_MAX);
        self.request_latency = combine(self.request_latency, other.request_latency, Percentiles::bound);
        self.cold_start_latency = combine(self.cold_start_latency, other.cold_start_latency, Percentiles::bound);
        self.recent = combine(self.recent, other.recent, |one, other| Recent {
            requests: one.requests + other.requests,
            server_errors: one.server_errors + other.server_errors,
            abandoned: one.abandoned + other.abandoned,
        });
        self.ejected_pods.extend(other.ejected_pods);
        self.ejected_pods.sort();
        self.ejected_pods.dedup();
        let requests = self.last_request.take().into_iter().chain(other.last_request);
        self.last_request = requests.min_by(|a, b| a.since_seconds.total_cmp(&b.since_seconds));
    }
}

fn combine<T>(one: Option<T>, other: Option<T>, both: impl FnMut(T, T) -> T) -> Option<T> {
    one.into_iter().chain(other).reduce(both)
}

impl Activator {
    /// The requests, rejections and cold starts of each revision.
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

    /// The metrics that each revision has once it is used, in the Prometheus text format.
    #[doc(hidden)]
    pub fn service_exposition(&self) -> String {
        series::text(&self.shared.table.all())
    }
}
