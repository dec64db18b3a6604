//! Each revision's requests, rejections, cold starts and latency, as the status API reports them.

use crate::Activator;
use crate::latency::Latency;
use crate::metrics::PHASES;
use crate::revision::Revision;
use http_proxy::message::reason_code::ReasonCode;
use model::moment::Moment;
use runtime::clock;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

pub use crate::latency::Percentiles;

/// A revision's failures of one kind are logged at most this often.
const LOG_EVERY: Duration = Duration::from_secs(10);
/// Cold starts kept per revision; older ones are only counted.
const COLD_STARTS_MAX: usize = 8;

/// One revision's requests at one activator.
#[derive(Clone, Debug, PartialEq, Serialize)]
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
}

/// One cold start, from the first request to the first response.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
    pub(crate) requests: Latency,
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
    /// Counts a request that was refused or cut off. It also logs one that failed through no fault of its client.
    #[cold]
    pub(crate) fn note_failure(&self, reason: ReasonCode) {
        let now = clock::now();
        let mut events = self.events.lock();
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

    fn outcomes(&self, now: Moment) -> Outcomes {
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
        }
    }
}

impl Activator {
    /// The requests, rejections and cold starts of each revision.
    pub fn traffic(&self) -> Vec<Traffic> {
        let now = clock::now();
        let revisions = self.shared.table.all();
        let traffic = revisions.iter().map(|revision| {
            let load = revision.load();
            Traffic {
                revision: load.revision.to_string(),
                held: load.held,
                oldest_held_seconds: load.oldest_held_since.map(|since| now.since(since).as_secs_f64()),
                in_flight: load.in_flight,
                outcomes: revision.events.lock().outcomes(now),
            }
        });
        traffic.collect()
    }
}
