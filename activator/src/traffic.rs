//! Each revision's requests, rejections and cold starts, as the status API reports them.

use crate::Activator;
use crate::metrics::PHASES;
use plumbing::runtime::clock;
use policy::moment::Moment;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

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
    /// Error responses that the activator generated, by reason code.
    pub rejections: BTreeMap<String, u64>,
    /// Cold starts that led to a response.
    pub cold_start_count: u64,
    /// The last of them, newest first.
    pub cold_starts: Vec<ColdStartTimes>,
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
    rejections: BTreeMap<&'static str, u64>,
    cold_start_count: u64,
    cold_starts: VecDeque<(Moment, [Duration; PHASES.len()])>,
}

impl Events {
    pub(crate) fn rejected(&mut self, code: &'static str) {
        *self.rejections.entry(code).or_default() += 1;
    }

    pub(crate) fn cold_start(&mut self, phases: [Duration; PHASES.len()]) {
        self.cold_start_count += 1;
        self.cold_starts.truncate(COLD_STARTS_MAX - 1);
        self.cold_starts.push_front((clock::now(), phases));
    }

    fn outcomes(&self, now: Moment) -> Outcomes {
        let cold_starts = self.cold_starts.iter().map(|(at, phases)| ColdStartTimes {
            since_seconds: now.since(*at).as_secs_f64(),
            phase_seconds: PHASES.map(str::to_owned).into_iter().zip(phases.map(|span| span.as_secs_f64())).collect(),
        });
        Outcomes {
            rejections: self.rejections.iter().map(|(code, count)| ((*code).to_owned(), *count)).collect(),
            cold_start_count: self.cold_start_count,
            cold_starts: cold_starts.collect(),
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
