//! Shows how a revision was sized for its backlog.

use crate::diagnostics::text::{number, pods};
use policy::scaling::backlog::{Case, Sizing};
use serde::{Deserialize, Serialize};

/// The last decision's sizing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct BacklogReport {
    /// The name of the case, such as `work`.
    case: String,
    /// The case in words.
    what: String,
    /// `None` once the queue has drained, or if the requests' duration is unknown.
    sum: Option<SumReport>,
    /// The pods that the case needs.
    pods: i32,
    /// Those, or the pods that are kept if they are more.
    most: i32,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct SumReport {
    /// Arrivals per second.
    rate: f64,
    request_seconds: f64,
    /// The requests that wait now, and when the next pod is ready.
    queue: f64,
    queue_at_start: f64,
    drain_seconds: f64,
    /// The slots that the arrivals take, and those that drain the queue.
    arrival_slots: f64,
    drain_slots: f64,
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
        let duration = match self.request_seconds < 1.0 {
            true => format!("{} ms", number(self.request_seconds * 1000.0)),
            false => format!("{} s", number(self.request_seconds)),
        };
        vec![
            format!("rate {}/s x duration {duration} = {} slots", number(self.rate), number(self.arrival_slots)),
            format!("queue {:.0}, and {:.0} when the next pod is ready", self.queue, self.queue_at_start),
            format!("to drain it in {} s: {} slots", number(self.drain_seconds), number(self.drain_slots)),
            format!("sum, with headroom: {} pods", number(self.pods)),
        ]
    }
}

fn describe(case: Case) -> (&'static str, &'static str) {
    match case {
        Case::Work => ("work", "sized for the work"),
        Case::Waking => ("waking", "no pod has confirmed the duration yet"),
        Case::Unmeasured => ("unmeasured", "the duration is unknown, so this is a guess"),
        Case::SlowStart => ("slow-start", "the start takes longer than learned, so this is a guess"),
        Case::Batch => ("batch", "a batch waits for the first pod, and may take longer than learned"),
        Case::Contradicted => ("contradicted", "pods complete fewer requests than expected, so the queue counts"),
        Case::Level => ("level", "the queue stays level, so it counts"),
        Case::ClosedLoop => ("closed-loop", "the load does not drain, so it counts in full"),
        Case::Recurring => ("recurring", "a burst has come back, so the queue counts in full"),
        Case::WaitLimit => ("wait-limit", "a second start would exceed wait-limit, so the queue counts in full"),
        Case::Drained => ("drained", "the queue has drained; for the present load"),
        Case::OneRequest => ("one-request", "there is only one request"),
    }
}
