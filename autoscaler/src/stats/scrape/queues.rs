//! Limits concurrent scrapes, per pod and in total. Recently slow pods share a small separate
//! budget, so they cannot delay the others.

use super::answer::Fault;
use model::revision::RevisionId;
use policy::load::scrape::Ask;
use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;

/// A queued scrape request.
pub(super) struct Waiting {
    pub(super) revision: RevisionId,
    pub(super) round: u64,
    pub(super) ask: Ask,
    /// `None` for a request to the revision's Service.
    pub(super) pod: Option<SocketAddr>,
}

pub(super) struct Queues {
    healthy: Queue,
    slow: Queue,
    pods: HashMap<SocketAddr, Pod>,
    /// A Service is tracked like one pod, but may have several requests in flight.
    services: HashMap<RevisionId, Pod>,
}

struct Queue {
    waiting: VecDeque<Waiting>,
    in_flight: usize,
    max: usize,
}

#[derive(Clone, Copy, Default)]
struct Pod {
    /// Whether a request is queued or in flight.
    busy: bool,
    /// Whether the last request failed in a costly way.
    slow: bool,
    /// The last round that selected the pod.
    seen: u64,
}

/// The queue that a request counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Healthy,
    Slow,
}

impl Queues {
    pub(super) fn new(max: usize) -> Queues {
        let queue = |max: usize| Queue { waiting: VecDeque::new(), in_flight: 0, max: max.max(1) };
        Queues { healthy: queue(max), slow: queue(max / 8), pods: HashMap::new(), services: HashMap::new() }
    }

    /// Queues a request. Returns false if the pod already has one.
    pub(super) fn put(&mut self, waiting: Waiting) -> bool {
        let pod = match waiting.pod {
            Some(address) => self.pods.entry(address).or_default(),
            None => self.services.entry(waiting.revision.clone()).or_default(),
        };
        pod.seen = waiting.round;
        if pod.busy {
            return false;
        }
        pod.busy = waiting.pod.is_some();
        let queue = if pod.slow { &mut self.slow } else { &mut self.healthy };
        queue.waiting.push_back(waiting);
        true
    }

    /// Dequeues the next request that has a free slot. Requests whose round has ended are dropped and counted
    /// in `late`.
    pub(super) fn next(&mut self, is_open: impl Fn(&Waiting) -> bool, late: &mut usize) -> Option<(Kind, Waiting)> {
        for kind in [Kind::Healthy, Kind::Slow] {
            loop {
                let queue = self.queue(kind);
                if queue.in_flight >= queue.max {
                    break;
                }
                let Some(waiting) = queue.waiting.pop_front() else { break };
                if is_open(&waiting) {
                    queue.in_flight += 1;
                    return Some((kind, waiting));
                }
                *late += 1;
                if let Some(pod) = self.of(&waiting) {
                    pod.busy = false;
                }
            }
        }
        None
    }

    /// Frees the slot of a finished request.
    pub(super) fn done(&mut self, kind: Kind, sent: &Waiting, fault: Option<Fault>) {
        let queue = self.queue(kind);
        queue.in_flight = queue.in_flight.saturating_sub(1);
        if let Some(pod) = self.of(sent) {
            pod.busy = false;
            pod.slow = fault.is_some_and(Fault::is_costly);
        }
    }

    /// Forgets the pods that no round has selected since `round`.
    pub(super) fn forget_before(&mut self, round: u64) {
        self.pods.retain(|_, pod| pod.busy || pod.seen >= round);
        self.services.retain(|_, service| service.seen >= round);
    }

    pub(super) fn in_flight(&self) -> usize {
        self.healthy.in_flight + self.slow.in_flight
    }

    fn of(&mut self, sent: &Waiting) -> Option<&mut Pod> {
        match sent.pod {
            Some(address) => self.pods.get_mut(&address),
            None => self.services.get_mut(&sent.revision),
        }
    }

    fn queue(&mut self, kind: Kind) -> &mut Queue {
        match kind {
            Kind::Healthy => &mut self.healthy,
            Kind::Slow => &mut self.slow,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(pod: u16) -> Waiting {
        let revision = RevisionId::new("ns", "rev");
        Waiting { revision, round: 1, ask: Ask::Pod(0), pod: Some(([10, 0, 0, 1], pod).into()) }
    }

    fn sent(queues: &mut Queues) -> Vec<(Kind, u16)> {
        let mut late = 0;
        let next = std::iter::from_fn(|| queues.next(|_| true, &mut late));
        next.map(|(kind, waiting)| (kind, waiting.pod.unwrap().port())).collect()
    }

    #[test]
    fn requests_are_limited_in_total_and_to_one_per_pod() {
        let mut queues = Queues::new(8);
        assert!((0..20).all(|pod| queues.put(to(pod))));
        assert!((0..20).all(|pod| !queues.put(to(pod))));
        assert_eq!((sent(&mut queues).len(), queues.in_flight()), (8, 8));
        queues.done(Kind::Healthy, &to(0), None);
        assert!(queues.put(to(0)));
        assert_eq!(sent(&mut queues), [(Kind::Healthy, 8)]);
    }

    #[test]
    fn a_slow_pod_queues_separately_until_it_recovers() {
        let mut queues = Queues::new(16);
        for pod in 0..5 {
            queues.put(to(pod));
        }
        sent(&mut queues);
        for pod in 0..5 {
            queues.done(Kind::Healthy, &to(pod), (pod < 4).then_some(Fault::Timeout));
        }
        for pod in 0..5 {
            queues.put(to(pod));
        }
        // Slow pods share 2 slots.
        assert_eq!(sent(&mut queues), [(Kind::Healthy, 4), (Kind::Slow, 0), (Kind::Slow, 1)]);
        queues.done(Kind::Slow, &to(0), None);
        queues.put(to(0));
        assert_eq!(sent(&mut queues), [(Kind::Healthy, 0), (Kind::Slow, 2)]);
    }

    #[test]
    fn a_service_allows_concurrent_requests_and_queues_separately_when_slow() {
        let mut queues = Queues::new(16);
        let service = |name: &str| Waiting { revision: RevisionId::new("ns", name), pod: None, ..to(0) };
        for _ in 0..3 {
            assert!(queues.put(service("bad")));
        }
        let mut late = 0;
        assert_eq!(std::iter::from_fn(|| queues.next(|_| true, &mut late)).count(), 3);
        for _ in 0..3 {
            queues.done(Kind::Healthy, &service("bad"), Some(Fault::Connect));
        }
        for _ in 0..20 {
            queues.put(service("bad"));
            queues.put(service("good"));
        }
        let next = std::iter::from_fn(|| queues.next(|_| true, &mut late)).map(|(kind, _)| kind);
        let kinds: Vec<Kind> = next.collect();
        assert_eq!(kinds.iter().filter(|kind| **kind == Kind::Slow).count(), 2);
        assert_eq!(kinds.len(), 18);
    }

    #[test]
    fn a_late_request_is_dropped_and_frees_its_pod() {
        let mut queues = Queues::new(8);
        queues.put(to(1));
        let mut late = 0;
        assert!(queues.next(|_| false, &mut late).is_none());
        assert_eq!((late, queues.in_flight()), (1, 0));
        assert!(queues.put(to(1)));
        assert_eq!(sent(&mut queues).len(), 1);
        queues.done(Kind::Healthy, &to(1), None);
        queues.forget_before(2);
        assert!(queues.pods.is_empty());
    }
}
