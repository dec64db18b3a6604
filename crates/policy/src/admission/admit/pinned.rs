//! Requests that only one pod can serve, because it has their session.
//!
//! Such a *pinned* request waits in a queue of that pod, so it keeps no request from another pod's slots. A slot that
//! both kinds of request could use goes to the older request.
//!
//! A pinned request reaches a pod that is suspended, ejected or removed. A removed pod is kept while one waits for it.

use super::{Admission, PodKey, Refused, Slot, Ticket, Verdict};
use crate::admission::list::Key;
use crate::admission::queue::Outcome;
use model::moment::Moment;

impl Admission {
    /// Like [`Admission::ask`], for a slot at `pod` alone. Returns `None` if that pod is gone.
    #[doc(hidden)]
    pub fn ask_pinned(&mut self, pod: PodKey, now: Moment) -> Option<Verdict> {
        self.now = self.now.max(now);
        let has_slot = self.pods.get(pod.0)?.has_slot();
        let seq = self.take_seq();
        if has_slot {
            return Some(Verdict::Go(Slot { is_pinned: true, ..self.occupy_slot(pod, seq, now) }));
        }
        if !self.has_room_for(1) {
            return Some(Verdict::Refuse(Refused::QueueFull));
        }
        Some(Verdict::Wait(Ticket(self.queue.push_pinned(pod, seq, now))))
    }

    /// Takes the first slot of a pod that serves only pinned requests. The pod counts as removed from the start.
    #[doc(hidden)]
    pub fn pin_to_new_pod(&mut self, capacity: Option<u32>, now: Moment) -> Slot {
        let pod = PodKey(self.pods.insert(super::Pod::new(capacity, 0)));
        let seq = self.take_seq();
        let slot = self.occupy_slot(pod, seq, now);
        self.remove_pod(pod);
        Slot { is_pinned: true, ..slot }
    }

    /// Like [`Admission::hand_back`], but the request waits for the same pod again.
    #[doc(hidden)]
    pub fn hand_back_pinned(&mut self, slot: Slot, woken: &mut Vec<Ticket>) -> Ticket {
        let key = self.queue.push_pinned(slot.pod, slot.seq, slot.arrived);
        self.release(slot, woken);
        Ticket(key)
    }

    #[doc(hidden)]
    pub fn is_pinned(&self, ticket: Ticket) -> bool {
        self.queue.get(ticket.0).is_some_and(|waiter| waiter.pod.is_some())
    }

    /// Grants a slot to a pinned request whose turn it is. Returns `None` if there is no such request.
    pub(super) fn grant_pinned_slot(&mut self, woken: &mut Vec<Ticket>) -> Option<()> {
        let (pod, key) = self.queue.oldest_of_each_pod().find(|(pod, key)| self.has_turn(*pod, *key))?;
        self.grant(key, pod, woken)
    }

    fn has_turn(&self, pod: PodKey, key: Key) -> bool {
        let Some(pod) = self.pods.get(pod.0).filter(|pod| pod.has_slot()) else { return false };
        let serves_others = pod.is_free() && !pod.is_ejected();
        !serves_others || self.queue.oldest().is_none_or(|other| self.queue.seq(key) < self.queue.seq(other))
    }

    pub(super) fn refuse_pinned(&mut self, why: Refused, woken: &mut Vec<Ticket>) {
        loop {
            let Some((_, key)) = self.queue.oldest_of_each_pod().next() else { return };
            self.queue.settle(key, Outcome::Refused(why));
            woken.push(Ticket(key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Bounds, Claim};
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
