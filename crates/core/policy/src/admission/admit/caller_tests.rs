//! Pinned requests, direct callers and offers beside each other, at few pods and at many.

use super::*;
use fastrand::Rng;
use std::collections::BTreeMap;
use std::time::Duration;

fn at(millis: i64) -> Moment {
    Moment::from_unix_millis(millis)
}

fn client(number: u8) -> IpAddr {
    IpAddr::from([10, 0, 0, number])
}

fn with_pods(count: usize, capacity: u32, rule: Rule) -> (Admission, Vec<PodKey>) {
    let mut state = Admission::new(Bounds { waiting_max: 40, places_max: usize::MAX }, rule);
    let pods = (0..count).map(|_| state.add_pod(Some(capacity), &mut Vec::new())).collect();
    (state, pods)
}

/// The requests of a history, by the step at which they arrived.
#[derive(Default)]
struct Requests {
    waiting: BTreeMap<i64, Ticket>,
    running: Vec<(i64, Slot)>,
    /// Each request that has got a slot, or the negative of one that was refused.
    log: Vec<i64>,
}

impl Requests {
    fn add(&mut self, step: i64, verdict: Verdict) {
        match verdict {
            Verdict::Go(slot) => self.running.push((step, slot)),
            Verdict::Wait(ticket) => _ = self.waiting.insert(step, ticket),
            Verdict::Refuse(_) => self.log.push(-step),
        }
    }

    fn claim(&mut self, state: &mut Admission) {
        self.waiting.retain(|step, ticket| {
            match state.claim(*ticket) {
                Claim::Pending => return true,
                Claim::Go(slot) => self.running.push((*step, slot)),
                Claim::Refused(_) => self.log.push(-step),
            }
            self.log.push(*step);
            false
        });
    }
}

/// An overload of one pod, with a heavy client, wasted slots and a full queue.
fn overload(seed: u64, is_pinned: bool) -> Vec<i64> {
    let mut random = Rng::with_seed(seed);
    let (mut state, pods) = with_pods(1, 2, Rule::RoundRobin);
    let mut requests = Requests::default();
    let woken = &mut Vec::new();
    for step in 1..1500 {
        let now = at(step * 50);
        if state.depends_on_time() {
            state.advance(now, woken);
        }
        let of = client(if random.bool() { 0 } else { random.u8(..) });
        match random.u8(..10) {
            0..6 if is_pinned => requests.add(step, state.ask_pinned_for(|| Some(of), pods[0], now, woken).unwrap()),
            0..6 => requests.add(step, state.ask_for(of, now, 0, woken)),
            6..9 if !requests.running.is_empty() => {
                let (arrived, slot) = requests.running.remove(0);
                match random.u8(..4) {
                    0 => state.note_served(slot),
                    _ => state.note_departure(slot, at(arrived * 50), at(step * 50 - 50), now),
                }
                state.advance(now, woken);
                state.release(slot, woken);
            }
            _ => _ = requests.waiting.pop_first().map(|(_, ticket)| state.abandon(ticket, woken)),
        }
        requests.claim(&mut state);
        assert_eq!(state.check(), Ok(()), "seed {seed}");
    }
    requests.log
}

#[test]
fn pinned_requests_are_served_and_refused_in_the_same_order_as_any_others() {
    for seed in 0..20 {
        let order = overload(seed, false);
        assert!(order.iter().any(|step| *step < 0) && !order.iter().filter(|step| **step > 0).is_sorted());
        assert_eq!(overload(seed, true), order, "seed {seed}");
    }
}

#[test]
fn no_history_of_pods_and_callers_loses_a_slot_a_request_or_a_poll() {
    for seed in 0..60 {
        let mut random = Rng::with_seed(seed);
        let rule = random.choice([Rule::LeastOfTwo, Rule::RoundRobin, Rule::FirstFree]).unwrap();
        let (mut state, mut pods) = with_pods(random.choice([1, 3, 70]).unwrap(), 1, rule);
        let mut requests = Requests::default();
        let mut polled = BTreeSet::new();
        let woken = &mut Vec::new();
        for step in 1..600 {
            let now = at(step * 50);
            state.advance(now, woken);
            // Most events meet the same few pods, which are in different words of the groups.
            let pod = pods[random.choice([0, 1, 69, pods.len() - 1]).unwrap() % pods.len()];
            let of = client(random.u8(..3));
            match random.u8(..40) {
                0 => _ = state.remove_pod(pod),
                1 if state.holds(pod) => _ = state.restore_pod(pod, Some(2), woken),
                1 => pods.push(state.add_pod(Some(1), woken)),
                2 => state.suspend_pod(pod),
                3 => state.resume_pod(pod, woken),
                4 => state.arrange(&[pod]),
                5..9 => _ = state.note_error(pod, now),
                9..14 => state.note_success(pods[pods.len() / 2], woken),
                14 => state.note_free(pod, random.u32(..2), woken),
                15..21 => requests.add(step, state.ask_for(of, now, random.u64(..), woken)),
                21..28 => {
                    state.ask_pinned_for(|| Some(of), pod, now, woken).into_iter().for_each(|it| requests.add(step, it))
                }
                _ if requests.running.is_empty() => {}
                event => {
                    let (arrived, slot) = requests.running.swap_remove(random.usize(..requests.running.len()));
                    if event < 31 {
                        state.note_full(slot.pod);
                        let ticket = state.requeue(slot, slot.is_pinned.then_some(slot.pod), woken);
                        requests.waiting.insert(arrived, ticket);
                    } else {
                        state.note_departure(slot, at(arrived * 50), now, now);
                        state.release(slot, woken);
                    }
                }
            }
            requests.claim(&mut state);
            polled.retain(|pod| state.continue_polling(*pod, now).is_some());
            assert!(state.begin_polling().into_iter().all(|pod| polled.insert(pod)), "seed {seed}: polled twice");
            let worth_asking = pods.iter().copied().filter(|pod| state.is_worth_asking(*pod));
            assert_eq!(polled, worth_asking.collect(), "seed {seed}, step {step}");
            assert_eq!(state.check(), Ok(()), "seed {seed}, step {step}");
            assert_eq!((state.waiting(), state.running()), (requests.waiting.len(), requests.running.len()));
        }
    }
}

#[test]
fn a_few_free_pods_among_many_get_equal_shares_wherever_they_stand() {
    for rule in [Rule::RoundRobin, Rule::LeastOfTwo] {
        let (mut state, pods) = with_pods(1000, 1, rule);
        let free = [0, 1, 2, 500, 999].map(|index| pods[index]);
        pods.iter().filter(|pod| !free.contains(pod)).for_each(|pod| _ = state.ask_pinned(*pod, at(0)));
        let mut random = Rng::with_seed(1);
        let chosen = Vec::from_iter((0..2000).map(|_| state.choose_free_pod(random.u64(..)).unwrap()));
        let shares = free.map(|pod| chosen.iter().filter(|other| **other == pod).count());
        assert!(shares.iter().all(|share| (340..460).contains(share)), "{rule:?}: {shares:?}");
    }
}

#[test]
fn an_offer_queues_only_if_it_has_waited_longer_than_the_direct_requests() {
    let (mut state, _) = with_pods(1, 1, Rule::FirstFree);
    let has_turn =
        |state: &Admission| [999, 1001].map(|millis| state.is_turn_of(Duration::from_millis(millis), at(1000)));
    let mut slot = state.try_take(at(0), 0).unwrap();
    assert_eq!(has_turn(&state), [false; 2], "activators alone");
    let direct = [0, 500].map(|now| state.ask(at(now), 0));
    assert_eq!(has_turn(&state), [false, true]);
    let offers = [(); 2].map(|()| state.ask_first(at(1000)));
    assert_eq!(has_turn(&state), [false, true], "offers do not count");
    for verdict in offers.into_iter().chain(direct) {
        let mut woken = Vec::new();
        state.release(slot, &mut woken);
        assert_eq!(Verdict::Wait(woken[0]), verdict);
        let Claim::Go(next) = state.claim(woken[0]) else { panic!("it was granted") };
        slot = next;
    }
}

#[test]
fn offers_alternate_with_a_direct_client_that_keeps_many_requests_waiting() {
    let (mut state, _) = with_pods(1, 1, Rule::FirstFree);
    let mut slot = state.try_take(at(0), 0).unwrap();
    let mut offers_served = 0;
    for step in 0..60 {
        let mut woken = Vec::new();
        while state.waiting() < 20 {
            state.ask_for(client(1), at(0), 0, &mut woken);
        }
        while state.is_turn_of(Duration::from_millis(1), at(1000)) {
            state.ask_first(at(1000));
        }
        state.release(slot, &mut woken);
        let Claim::Go(next) = state.claim(woken[0]) else { panic!("it was granted") };
        offers_served += usize::from(step >= 20 && next.arrived == at(1000));
        slot = next;
    }
    assert_eq!(offers_served, 20);
}
