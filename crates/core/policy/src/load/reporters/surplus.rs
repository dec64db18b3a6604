//! Chooses the pods to remove on a scale-down, from their last reports.

use super::Reporters;
use model::moment::Moment;
use model::service::{Pod, PodName};
use std::cmp::Ordering;
use std::time::Duration;

/// How long a pod's last report is trusted.
const REPORT_VALID_FOR: Duration = Duration::from_secs(3);

/// A pod that could be removed.
struct Candidate {
    is_ready: bool,
    /// Requests in flight; zero for a pod that is not ready.
    in_flight: f64,
    /// The pod's index in the pod list, where younger pods come later.
    index: usize,
}

impl Reporters {
    /// Chooses `excess` pods to remove: starting pods first, then the least busy, and the youngest on a tie.
    pub fn surplus(&self, pods: &[Pod], excess: usize, now: Moment) -> Vec<PodName> {
        let mut candidates = Vec::new();
        for (index, pod) in pods.iter().enumerate() {
            if pod.is_leaving() {
                continue;
            }
            let is_ready = pod.takes_requests();
            let in_flight = if is_ready { self.in_flight_at(pod, now) } else { 0.0 };
            candidates.push(Candidate { is_ready, in_flight, index });
        }
        // Only the pods to remove need sorting.
        if excess < candidates.len() {
            candidates.select_nth_unstable_by(excess, removal_order);
            candidates.truncate(excess);
        }
        candidates.sort_unstable_by(removal_order);
        candidates.iter().map(|candidate| pods[candidate.index].name.clone()).collect()
    }

    /// Returns the requests in flight at `pod`. A pod without a recent report is assumed to be the busiest.
    fn in_flight_at(&self, pod: &Pod, now: Moment) -> f64 {
        let Some(index) = self.index_of(&pod.name) else { return f64::INFINITY };
        let reporter = &self.list[index];
        if now.since(reporter.reported_at) <= REPORT_VALID_FOR { reporter.in_flight } else { f64::INFINITY }
    }
}

/// Orders candidates so that the first to remove comes first.
fn removal_order(a: &Candidate, b: &Candidate) -> Ordering {
    let starting_first = a.is_ready.cmp(&b.is_ready);
    let least_busy_first = a.in_flight.total_cmp(&b.in_flight);
    let youngest_first = b.index.cmp(&a.index);
    starting_first.then(least_busy_first).then(youngest_first)
}
