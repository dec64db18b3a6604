//! Limits concurrent scrapes, per pod and in total.
//!
//! A pod whose last scrape failed in a costly way, such as a timeout, counts as slow. Slow pods have a separate queue
//! with an eighth as many slots, so they cannot delay the healthy pods. A slot allows one request in flight.

use super::answer::Fault;
use model::revision::RevisionId;
use policy::load::scrape::Ask;
use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;

/// A scrape request that is queued or in flight.
pub(super) struct Request {
    pub(super) revision: RevisionId,
    /// The number of the round that made the request.
    pub(super) round: u64,
    /// The scraping policy's identifier of the request.
    pub(super) ask: Ask,
    /// The pod's address, or `None` for a request to the revision's Service.
    pub(super) pod: Option<SocketAddr>,
}

pub(super) struct Queues {
    healthy: Queue,
    slow: Queue,
    pods: HashMap<SocketAddr, Upstream>,
    services: HashMap<RevisionId, Upstream>,
}

struct Queue {
    waiting: VecDeque<Request>,
    in_flight: usize,
    in_flight_max: usize,
}

/// The state of a scraped pod or Service.
#[derive(Clone, Copy, Default)]
struct Upstream {
    /// Whether a request to this pod is queued or in flight. A Service is never busy, because it may get several
    /// requests at once.
    is_busy: bool,
    /// Whether the last request failed in a costly way.
    is_slow: bool,
    /// The last round that selected this upstream.
    last_round: u64,
}

/// The queue that a request counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueueKind {
    Healthy,
    Slow,
}

impl Queue {
    fn new(in_flight_max: usize) -> Queue {
        Queue { waiting: VecDeque::new(), in_flight: 0, in_flight_max: in_flight_max.max(1) }
    }

    /// Removes the oldest request, if a slot is free for it.
    fn pop_if_slot_is_free(&mut self) -> Option<Request> {
        if self.in_flight < self.in_flight_max { self.waiting.pop_front() } else { None }
    }
}

impl Queues {
    /// Creates queues that allow `in_flight_max` concurrent requests to healthy pods.
    pub(super) fn new(in_flight_max: usize) -> Queues {
        Queues {
            healthy: Queue::new(in_flight_max),
            slow: Queue::new(in_flight_max / 8),
            pods: HashMap::new(),
            services: HashMap::new(),
        }
    }

    /// Queues a request. Returns false, and drops the request, if its pod is still busy with an earlier request.
    pub(super) fn try_push(&mut self, request: Request) -> bool {
        let upstream = match request.pod {
            Some(address) => self.pods.entry(address).or_default(),
            None => self.services.entry(request.revision.clone()).or_default(),
        };
        upstream.last_round = request.round;
        if upstream.is_busy {
            return false;
        }
        let is_pod = request.pod.is_some();
        upstream.is_busy = is_pod;
        let queue = if upstream.is_slow { &mut self.slow } else { &mut self.healthy };
        queue.waiting.push_back(request);
        true
    }

    /// Dequeues the next request for which a slot is free, and takes that slot. Requests whose round has ended are
    /// dropped on the way, and counted in `late`.
    pub(super) fn start_next(
        &mut self,
        is_round_running: impl Fn(&Request) -> bool,
        late: &mut usize,
    ) -> Option<(QueueKind, Request)> {
        for kind in [QueueKind::Healthy, QueueKind::Slow] {
            while let Some(request) = self.queue(kind).pop_if_slot_is_free() {
                if is_round_running(&request) {
                    self.queue(kind).in_flight += 1;
                    return Some((kind, request));
                }
                *late += 1;
                if let Some(upstream) = self.upstream(&request) {
                    upstream.is_busy = false;
                }
            }
        }
        None
    }

    /// Frees the slot of a finished request, and records whether its upstream is slow.
    pub(super) fn finish(&mut self, kind: QueueKind, request: &Request, fault: Option<Fault>) {
        let queue = self.queue(kind);
        queue.in_flight = queue.in_flight.saturating_sub(1);
        if let Some(upstream) = self.upstream(request) {
            upstream.is_busy = false;
            upstream.is_slow = fault.is_some_and(Fault::is_costly);
        }
    }

    /// Forgets the idle pods and the Services that no round has selected since `round`.
    pub(super) fn forget_before(&mut self, round: u64) {
        self.pods.retain(|_, pod| pod.is_busy || pod.last_round >= round);
        self.services.retain(|_, service| service.last_round >= round);
    }

    pub(super) fn in_flight(&self) -> usize {
        self.healthy.in_flight + self.slow.in_flight
    }

    fn upstream(&mut self, request: &Request) -> Option<&mut Upstream> {
        match request.pod {
            Some(address) => self.pods.get_mut(&address),
            None => self.services.get_mut(&request.revision),
        }
    }

    fn queue(&mut self, kind: QueueKind) -> &mut Queue {
        match kind {
            QueueKind::Healthy => &mut self.healthy,
            QueueKind::Slow => &mut self.slow,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(pod: u16) -> Request {
        let revision = RevisionId::new("ns", "rev");
        Request { revision, round: 1, ask: Ask::Pod(0), pod: Some(([10, 0, 0, 1], pod).into()) }
    }

    fn sent(queues: &mut Queues) -> Vec<(QueueKind, u16)> {
        let mut late = 0;
        let next = std::iter::from_fn(|| queues.start_next(|_| true, &mut late));
        next.map(|(kind, waiting)| (kind, waiting.pod.unwrap().port())).collect()
    }

    #[test]
    fn requests_are_limited_in_total_and_to_one_per_pod() {
        let mut queues = Queues::new(8);
        assert!((0..20).all(|pod| queues.try_push(to(pod))));
        assert!((0..20).all(|pod| !queues.try_push(to(pod))));
        assert_eq!((sent(&mut queues).len(), queues.in_flight()), (8, 8));
        queues.finish(QueueKind::Healthy, &to(0), None);
        assert!(queues.try_push(to(0)));
        assert_eq!(sent(&mut queues), [(QueueKind::Healthy, 8)]);
    }

    #[test]
    fn a_slow_pod_queues_separately_until_it_recovers() {
        let mut queues = Queues::new(16);
        for pod in 0..5 {
            queues.try_push(to(pod));
        }
        sent(&mut queues);
        for pod in 0..5 {
            queues.finish(QueueKind::Healthy, &to(pod), (pod < 4).then_some(Fault::Timeout));
        }
        for pod in 0..5 {
            queues.try_push(to(pod));
        }
        // Slow pods share 2 slots.
        assert_eq!(sent(&mut queues), [(QueueKind::Healthy, 4), (QueueKind::Slow, 0), (QueueKind::Slow, 1)]);
        queues.finish(QueueKind::Slow, &to(0), None);
        queues.try_push(to(0));
        assert_eq!(sent(&mut queues), [(QueueKind::Healthy, 0), (QueueKind::Slow, 2)]);
    }

    #[test]
    fn a_service_allows_concurrent_requests_and_queues_separately_when_slow() {
        let mut queues = Queues::new(16);
        let service = |name: &str| Request { revision: RevisionId::new("ns", name), pod: None, ..to(0) };
        for _ in 0..3 {
            assert!(queues.try_push(service("bad")));
        }
        let mut late = 0;
        assert_eq!(std::iter::from_fn(|| queues.start_next(|_| true, &mut late)).count(), 3);
        for _ in 0..3 {
            queues.finish(QueueKind::Healthy, &service("bad"), Some(Fault::Connect));
        }
        for _ in 0..20 {
            queues.try_push(service("bad"));
            queues.try_push(service("good"));
        }
        let next = std::iter::from_fn(|| queues.start_next(|_| true, &mut late)).map(|(kind, _)| kind);
        let kinds: Vec<QueueKind> = next.collect();
        assert_eq!(kinds.iter().filter(|kind| **kind == QueueKind::Slow).count(), 2);
        assert_eq!(kinds.len(), 18);
    }

    #[test]
    fn a_late_request_is_dropped_and_frees_its_pod() {
        let mut queues = Queues::new(8);
        queues.try_push(to(1));
        let mut late = 0;
        assert!(queues.start_next(|_| false, &mut late).is_none());
        assert_eq!((late, queues.in_flight()), (1, 0));
        assert!(queues.try_push(to(1)));
        assert_eq!(sent(&mut queues).len(), 1);
        queues.finish(QueueKind::Healthy, &to(1), None);
        queues.forget_before(2);
        assert!(queues.pods.is_empty());
    }
}
