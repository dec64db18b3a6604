//! Requests that only one pod can serve, because it has their session.
//!
//! Such a *pinned* request waits in that pod's line, so it keeps no request from another pod's slots. For a slot of its
//! pod it competes with all other requests on equal terms.
//!
//! A pinned request reaches a pod that is suspended, ejected or removed. A removed pod is kept while one waits for it.

use super::{Admission, PodKey, Slot, Ticket, Verdict};
use crate::admission::queue::Contest;
use model::moment::Moment;
use std::net::IpAddr;

impl Admission {
    /// Like [`Admission::ask`], for a slot at `pod` alone. Returns `None` if that pod is gone.
    pub(crate) fn ask_pinned(&mut self, pod: PodKey, now: Moment) -> Option<Verdict> {
        self.now = self.now.max(now);
        if self.pods.get(pod.0)?.has_slot() {
            let seq = self.take_seq();
            return Some(Verdict::Go(Slot { is_pinned: true, ..self.occupy_slot(pod, seq, now) }));
        }
        let verdict = self.enqueue(Some(pod), now);
        // Nothing of the pod changes, but it may now need a poll.
        self.change_pod(pod, |_| {});
        Some(verdict)
    }

    /// Like [`Admission::ask_for`], for a slot at `pod` alone. `client` is called only if that pod has none.
    pub fn ask_pinned_for(
        &mut self,
        client: impl FnOnce() -> Option<IpAddr>,
        pod: PodKey,
        now: Moment,
        woken: &mut Vec<Ticket>,
    ) -> Option<Verdict> {
        let client = if self.pods.get(pod.0)?.has_slot() { None } else { client() };
        let Some(client) = client else { return self.ask_pinned(pod, now) };
        self.make_room_for(client, woken);
        let verdict = self.ask_pinned(pod, now)?;
        if let Verdict::Wait(ticket) = verdict {
            self.identify(ticket, client);
        }
        Some(verdict)
    }

    /// Takes the first slot of a pod that serves only pinned requests. The pod counts as removed from the start.
    pub fn pin_to_new_pod(&mut self, capacity: Option<u32>, now: Moment) -> Slot {
        let mut pod = super::Pod::new(capacity);
        pod.removed = true;
        let pod = PodKey(self.pods.insert(pod));
        let seq = self.take_seq();
        Slot { is_pinned: true, ..self.occupy_slot(pod, seq, now) }
    }

    /// Like [`Admission::hand_back`], but the request waits for the same pod again.
    pub fn hand_back_pinned(&mut self, slot: Slot, woken: &mut Vec<Ticket>) -> Ticket {
        self.requeue(slot, Some(slot.pod), woken)
    }

    pub fn is_pinned(&self, ticket: Ticket) -> bool {
        self.queue.get(ticket.0).is_some_and(|waiter| waiter.pod.is_some())
    }

    /// Grants a slot of a pod that requests are pinned to. Returns `None` if it has no free slot.
    pub(super) fn grant_contested_slot(&mut self, pod: PodKey, woken: &mut Vec<Ticket>) -> Option<()> {
        let state = self.pods.get(pod.0).filter(|state| state.has_slot())?;
        let contest = Contest { pod: Some(pod), has_shared_line: state.takes_unpinned() };
        let key = self.queue.next(contest, self.now)?;
        self.grant(key, pod, contest, woken)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Bounds, Claim, Refused};
    use super::*;
    use crate::admission::pick::Rule;

    const NOW: Moment = Moment::MIN;

    fn with_pods<const N: usize>(capacity: u32) -> (Admission, [PodKey; N]) {
        let mut admission = Admission::new(Bounds { waiting_max: 20, places_max: usize::MAX }, Rule::LeastOfTwo);
        let pods = [(); N].map(|()| admission.add_pod(Some(capacity), &mut Vec::new()));
        (admission, pods)
    }

    #[test]
    fn pinned_and_other_requests_get_a_pod_in_the_order_of_their_arrival() {
        for kinds in 0..32 {
            let (mut admission, [pod]) = with_pods(1);
            let mut slot = admission.try_take(NOW, 0).unwrap();
            let verdicts = [1, 2, 4, 8, 16].map(|bit| match kinds & bit {
                0 => admission.ask(NOW, 0),
                _ => admission.ask_pinned(pod, NOW).unwrap(),
            });
            for verdict in verdicts {
                let Verdict::Wait(ticket) = verdict else { panic!("{verdict:?}") };
                admission.release(slot, &mut Vec::new());
                let Claim::Go(next) = admission.claim(ticket) else { panic!("overtaken in {kinds:05b}") };
                slot = next;
            }
        }
    }

    #[test]
    fn pinned_requests_count_as_queued_and_only_a_drain_refuses_them() {
        let (mut admission, [pod]) = with_pods(1);
        admission.note_full(pod);
        assert!(!admission.is_worth_asking(pod));
        let verdicts = [(); 21].map(|()| admission.ask_pinned(pod, NOW));
        assert_eq!(verdicts[20], Some(Verdict::Refuse(Refused::QueueFull)));
        assert_eq!(admission.oldest_since(), Some(NOW));
        assert!(admission.is_worth_asking(pod));
        for (why, left) in [(Refused::RevisionRemoved, 20), (Refused::Draining, 0)] {
            admission.refuse_all(why, &mut Vec::new());
            assert_eq!(admission.waiting(), left, "{why:?}");
        }
    }

    #[test]
    fn a_pinned_request_gets_only_its_pod_and_nothing_is_left_behind() {
        for seed in 0..300 {
            let mut random = fastrand::Rng::with_seed(seed);
            let (mut admission, pods) = with_pods::<3>(2);
            let woken = &mut Vec::new();
            let mut requests: Vec<(Option<PodKey>, Verdict)> = Vec::new();
            for _ in 0..200 {
                let pod = pods[random.usize(..3)];
                match random.u8(..60) {
                    0 => _ = admission.remove_pod(pod),
                    1 => admission.suspend_pod(pod),
                    2 => admission.resume_pod(pod, woken),
                    3..8 => admission.note_free(pod, 2, woken),
                    8..16 => requests.push((None, admission.ask(NOW, random.u64(..)))),
                    16..34 => requests.extend(admission.ask_pinned(pod, NOW).map(|verdict| (Some(pod), verdict))),
                    _ if requests.is_empty() => {}
                    step => match requests.swap_remove(random.usize(..requests.len())) {
                        (Some(pod), Verdict::Go(slot)) if step < 40 => {
                            admission.note_full(pod);
                            requests.push((Some(pod), Verdict::Wait(admission.hand_back_pinned(slot, woken))));
                        }
                        (_, verdict) => end(&mut admission, verdict),
                    },
                }
                for (pinned, verdict) in &mut requests {
                    if let Verdict::Wait(ticket) = *verdict
                        && let Claim::Go(slot) = admission.claim(ticket)
                    {
                        assert_eq!(slot.is_pinned().then_some(slot.pod), *pinned, "seed {seed}");
                        *verdict = Verdict::Go(slot);
                    }
                }
                assert_eq!(admission.check(), Ok(()), "seed {seed}");
                assert!(pods.iter().all(|pod| admission.in_flight(*pod) <= 2), "seed {seed}");
            }
            requests.into_iter().for_each(|(_, verdict)| end(&mut admission, verdict));
            let held = pods.iter().filter(|pod| admission.holds(**pod)).count();
            assert_eq!((admission.running(), admission.waiting(), held), (0, 0, admission.pod_count()), "seed {seed}");
        }
    }

    fn end(admission: &mut Admission, verdict: Verdict) {
        match verdict {
            Verdict::Go(slot) => _ = admission.release(slot, &mut Vec::new()),
            Verdict::Wait(ticket) => _ = admission.abandon(ticket, &mut Vec::new()),
            Verdict::Refuse(_) => {}
        }
    }
}
