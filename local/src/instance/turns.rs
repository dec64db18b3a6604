//! Decides which pod gives up its place at `--max-pods`. No I/O.

use model::moment::Moment;
use model::revision::RevisionId;
use model::service::PodName;
use std::time::Duration;

/// A service counts as idle this long after its last request, so that a page's requests keep it between them.
const IDLE_AFTER: Duration = Duration::from_secs(2);
/// The same for a pod that is starting. Its progress is lost, so a client that retries gets more time to come back.
const ABANDONED_AFTER: Duration = Duration::from_secs(10);
/// How long a service waits before it takes the place of one that is in use, and the least time that one serves.
const TURN: Duration = Duration::from_secs(10);

/// A service without a pod, whose requests are held.
#[derive(Clone, Copy, Debug)]
pub(super) struct Waiter {
    pub(super) since: Moment,
    pub(super) wait_limit: Duration,
}

/// A pod that no setting and no background work keeps.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) revision: RevisionId,
    pub(super) pod: PodName,
    pub(super) is_last_pod: bool,
    /// Its revision cannot be started.
    pub(super) is_failing: bool,
    pub(super) is_starting: bool,
    pub(super) ready_since: Moment,
    pub(super) start_took: Duration,
    /// When its revision's last request ended; `None` while it has one.
    pub(super) unused_since: Option<Moment>,
    /// When the oldest of its requests that are expected to end arrived.
    pub(super) oldest_request: Option<Moment>,
    /// It has a WebSocket or an event stream.
    pub(super) has_endless: bool,
}

/// What stopping a pod costs its users, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cost {
    Failing,
    Idle,
    /// Its service's next requests wait.
    InUse,
    /// Connections are closed too.
    Connected,
}

impl Candidate {
    /// `None` if it keeps its place for now.
    fn cost(&self, waiter: Option<Waiter>, now: Moment) -> Option<Cost> {
        if self.is_failing {
            return Some(Cost::Failing);
        }
        let idle_after = if self.is_starting { ABANDONED_AFTER } else { IDLE_AFTER };
        if self.unused_since.is_some_and(|since| now.since(since) >= idle_after) {
            return Some(Cost::Idle);
        }
        // It has not had its turn yet.
        if self.is_starting {
            return None;
        }
        let Waiter { since, wait_limit } = waiter?;
        let waited = now.since(since);
        // The rest of the wait limit is for the drain and the start.
        let longest_turn = wait_limit / 4;
        // A pod that was slow to start serves for as long, or two services would do little but start.
        let has_had_its_turn = now.since(self.ready_since) >= TURN.max(self.start_took).min(longest_turn);
        // A request that has outlasted the wait may outlast a drain too, and would be cut.
        let has_long_request = self.oldest_request.is_some_and(|arrived| arrived < since);
        if waited < TURN.min(longest_turn) || !has_had_its_turn || has_long_request {
            return None;
        }
        if self.has_endless { (waited >= wait_limit / 2).then_some(Cost::Connected) } else { Some(Cost::InUse) }
    }
}

/// The pod to stop now, if any. `waiter` has waited longest; without one, only unused pods go.
pub(super) fn choose(candidates: &[Candidate], waiter: Option<Waiter>, now: Moment) -> Option<(&Candidate, Cost)> {
    let priced = candidates.iter().filter_map(|candidate| Some((candidate, candidate.cost(waiter, now)?)));
    priced.min_by_key(|(candidate, cost)| {
        let ends_service = *cost >= Cost::InUse && candidate.is_last_pod;
        (*cost, ends_service, candidate.unused_since.unwrap_or(now), candidate.ready_since)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Moment {
        Moment::from_unix_millis(second * 1000)
    }

    fn in_use(pod: &str) -> Candidate {
        Candidate {
            revision: RevisionId::new("default", pod),
            pod: pod.into(),
            is_last_pod: true,
            is_failing: false,
            is_starting: false,
            ready_since: at(0),
            start_took: Duration::ZERO,
            unused_since: None,
            oldest_request: None,
            has_endless: false,
        }
    }

    /// The first second in which a pod makes way for a service that waits from second 1000 on, and that pod.
    fn first(candidates: &[Candidate]) -> Option<(i64, &str)> {
        let waiter = Waiter { since: at(1000), wait_limit: Duration::from_secs(300) };
        (1000..1300).find_map(|second| Some((second, &*choose(candidates, Some(waiter), at(second))?.0.pod)))
    }

    #[test]
    fn a_pod_makes_way_the_later_the_more_it_costs() {
        let pod = || in_use("a");
        for (candidate, expected) in [
            (Candidate { is_failing: true, ..pod() }, Some(1000)),
            (Candidate { unused_since: Some(at(1001)), ..pod() }, Some(1003)),
            (Candidate { is_starting: true, unused_since: Some(at(1001)), ..pod() }, Some(1011)),
            (Candidate { is_starting: true, ..pod() }, None),
            (pod(), Some(1010)),
            (Candidate { oldest_request: Some(at(1005)), ..pod() }, Some(1010)),
            (Candidate { ready_since: at(1004), ..pod() }, Some(1014)),
            (Candidate { ready_since: at(1000), start_took: Duration::from_secs(40), ..pod() }, Some(1040)),
            (Candidate { ready_since: at(1000), start_took: Duration::from_secs(400), ..pod() }, Some(1075)),
            (Candidate { has_endless: true, ..pod() }, Some(1150)),
            (Candidate { oldest_request: Some(at(999)), ..pod() }, None),
        ] {
            assert_eq!(first(std::slice::from_ref(&candidate)).map(|(second, _)| second), expected, "{candidate:?}");
        }
        assert!(choose(&[pod()], None, at(5000)).is_none());
    }

    #[test]
    fn a_spare_pod_goes_before_a_last_one() {
        let spare = Candidate { is_last_pod: false, ready_since: at(500), ..in_use("spare") };
        assert_eq!(first(&[in_use("last"), spare]), Some((1010, "spare")));
    }
}
