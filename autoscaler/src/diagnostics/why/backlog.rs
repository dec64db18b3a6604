//! Shows how a revision was sized for its backlog of waiting requests.
//!
//! The *sum* adds the slots that serve new arrivals to the slots that drain the queue; a slot serves one request at a
//! time. The *case* says whether the decision followed that sum, or why not. See [`policy::scaling::backlog`].

use crate::diagnostics::text::{number, pods};
use policy::scaling::backlog::{Case, Sizing};
use serde::{Deserialize, Serialize};

/// How the last decision sized the revision.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct BacklogReport {
    /// The name of the case, such as `work`.
    case: String,
    /// The case in words.
    what: String,
    /// The calculation. `None` once the queue has drained, or if the requests' duration is unknown.
    sum: Option<SumReport>,
    /// The pods that the case needs.
    pods: i32,
    /// The cap on the decision: `pods`, or more if existing pods should stay.
    most: i32,
}

/// The terms of the sum.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct SumReport {
    /// Arrivals per second.
    rate: f64,
    /// How long a request takes.
    request_seconds: f64,
    /// The requests that wait now.
    queue: f64,
    /// The requests that will be waiting when the next pod is ready.
    queue_at_start: f64,
    /// The time in which the queue should drain.
    drain_seconds: f64,
    /// The slots that new arrivals take.
    arrival_slots: f64,
    /// The slots that drain the queue.
    drain_slots: f64,
    /// The resulting pod count, before rounding.
    pods: f64,
}

impl BacklogReport {
    pub(super) fn new(sizing: Sizing) -> BacklogReport {
        let (case, what) = describe(sizing.case);
        let sum = sizing.sum.map(|sum| SumReport {
            rate: sum.rate,
            request_seconds: sum.duration,
            queue: sum.queue,
            queue_at_start: sum.waiting,
            drain_seconds: sum.drain,
            arrival_slots: sum.rate * sum.duration,
            drain_slots: sum.draining,
            pods: sum.pods,
        });
        BacklogReport { case: case.to_owned(), what: what.to_owned(), sum, pods: sizing.pods, most: sizing.max_pods }
    }

    /// Any request needs one pod, so a sizing for no more explains nothing.
    pub(super) fn allows_several_pods(&self) -> bool {
        self.pods.max(self.most) > 1
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines = self.sum.as_ref().map(SumReport::lines).unwrap_or_default();
        lines.push(format!("{}: {}", self.what, pods(self.pods.into())));
        if self.most > self.pods {
            lines.push(format!("up to {} may stay for recent load", pods(self.most.into())));
        }
        lines
    }
}

impl SumReport {
    fn lines(&self) -> Vec<String> {
        let duration = if self.request_seconds < 1.0 {
            format!("{} ms", number(self.request_seconds * 1000.0))
        } else {
            format!("{} s", number(self.request_seconds))
        };
        vec![
            format!("rate {}/s x duration {duration} = {} slots", number(self.rate), number(self.arrival_slots)),
            format!("queue {:.0}, and {:.0} when the next pod is ready", self.queue, self.queue_at_start),
            format!("to drain it in {} s: {} slots", number(self.drain_seconds), number(self.drain_slots)),
            format!("sum, with headroom: {} pods", number(self.pods)),
        ]
    }
}

/// Returns the case's name and its description.
fn describe(case: Case) -> (&'static str, &'static str) {
    match case {
        Case::Work => ("work", "sized for the work"),
        Case::Waking => ("waking", "no pod has confirmed the duration yet"),
        Case::Unmeasured => ("unmeasured", "the duration is unknown, so this is a guess"),
        Case::SlowStart => ("slow-start", "the start takes longer than learned, so this is a guess"),
        Case::Batch => ("batch", "a batch waits for the first pod, and may take longer than learned"),
        Case::Contradicted => ("contradicted", "pods complete fewer requests than expected, so the queue counts"),
        Case::Level => ("level", "the queue stays level, so it counts"),
        Case::Recurring => ("recurring", "a burst has come back, so the queue counts in full"),
        Case::WaitLimit => ("wait-limit", "a second start would exceed wait-limit, so the queue counts in full"),
        Case::Drained => ("drained", "the queue has drained; for the present load"),
        Case::OneRequest => ("one-request", "there is only one request"),
    }
}
