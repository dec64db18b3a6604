//! The queue's order under overload, and ejection for server errors.

use super::*;
use std::collections::VecDeque;
use std::time::Duration;

const LARGE: Bounds = Bounds { waiting_max: 1000, places_max: usize::MAX };

fn at(millis: i64) -> Moment {
    Moment::from_unix_millis(millis)
}

fn client(number: u64) -> IpAddr {
    IpAddr::from([10, 0, 0, number as u8])
}

fn with_pods(count: usize, capacity: u32) -> (Admission, Vec<PodKey>) {
    let mut state = Admission::new(LARGE, Rule::FirstFree);
    let pods = (0..count).map(|_| state.add_pod(Some(capacity), &mut Vec::new())).collect();
    (state, pods)
}

/// Stands for the slot of a request that was not pinned.
fn any_slot() -> Slot {
    with_pods(1, 1).0.try_take(at(0), 0).unwrap()
}

/// A linear congruential generator.
fn below(seed: &mut u64, bound: u64) -> u64 {
    *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*seed >> 33) % bound
}

/// Random arrivals, ends, handbacks and timeouts. `is_plain`: there are neither wasted slots nor two clients of which one
/// has many requests.
fn run_history(mut seed: u64, is_plain: bool) {
    let clients = if below(&mut seed, 2) == 0 { 1 } else { 8 };
    let (mut state, _) = with_pods(2, 2);
    // In the order of arrival.
    let mut waiting: VecDeque<(Ticket, u64, i64)> = VecDeque::new();
    let mut running: Vec<(Slot, u64, i64)> = Vec::new();
    for step in 0..2000 {
        let mut woken = Vec::new();
        state.advance(at(step * 50), &mut woken);
        let of = below(&mut seed, clients);
        let may_wait = |of| !is_plain || clients == 1 || waiting.iter().filter(|it| it.1 == of).count() < 4;
        match below(&mut seed, 10) {
            0..=4 if may_wait(of) => match state.ask_for(client(of), at(step * 50), 0, &mut woken) {
                Verdict::Go(slot) => running.push((slot, of, step)),
                Verdict::Wait(ticket) => waiting.push_back((ticket, of, step)),
                Verdict::Refuse(why) => panic!("{why:?}"),
            },
            5..=7 if !running.is_empty() => {
                let (slot, _, arrived) = running.swap_remove(0);
                if !is_plain && below(&mut seed, 4) > 0 {
                    state.note_departure(slot, at(arrived * 50), at(step * 50 - 50), at(step * 50));
                } else {
                    state.note_served(slot);
                }
                state.release(slot, &mut woken);
            }
            8 if running.last().is_some_and(|last| may_wait(last.1)) => {
                let (slot, of, arrived) = running.pop().unwrap();
                let ticket = state.hand_back(slot, &mut woken);
                state.identify(ticket, client(of));
                waiting.insert(waiting.partition_point(|it| it.2 < arrived), (ticket, of, arrived));
            }
            9 if !waiting.is_empty() => {
                let (ticket, ..) = waiting.remove(below(&mut seed, waiting.len() as u64) as usize).unwrap();
                state.abandon(ticket, &mut woken);
            }
            _ => {}
        }
        for ticket in woken {
            let place = waiting.iter().position(|it| it.0 == ticket).unwrap();
            assert!(place == 0 || !is_plain, "step {step}: it overtakes {place}");
            let (_, of, arrived) = waiting.remove(place).unwrap();
            let Claim::Go(slot) = state.claim(ticket) else { panic!("step {step}: no slot") };
            running.push((slot, of, arrived));
        }
        state.check().unwrap();
        assert_eq!((state.waiting(), state.running()), (waiting.len(), running.len()));
        assert_eq!(state.oldest_since(), waiting.front().map(|it| at(it.2 * 50)));
    }
}

#[test]
fn without_wasted_slots_or_a_heavy_client_beside_others_the_order_is_exactly_that_of_arrival() {
    (0..50).for_each(|seed| run_history(seed, true));
}

#[test]
fn reordering_loses_no_request_and_no_slot() {
    (0..50).for_each(|seed| run_history(seed, false));
}

/// A client leaves at `now`, after it has waited 1.6 s and run 0.4 s. The band is then from 1.2 s to 2.5 s.
fn waste(state: &mut Admission, now: i64) {
    state.note_departure(any_slot(), at(now - 2000), at(now - 400), at(now));
}

const WAITS: [i64; 6] = [2600, 2400, 1300, 1100, 500, 0];
const REORDERED: [i64; 6] = [2600, 1100, 500, 0, 1300, 2400];

/// The order in which requests that have waited [`WAITS`] get their slots at `now`, after `history`. One more request
/// waits throughout, and goes first.
fn order(now: i64, history: impl FnOnce(&mut Admission, Ticket)) -> Vec<i64> {
    let (mut state, _) = with_pods(0, 0);
    let Verdict::Wait(first) = state.ask(at(-60_000), 0) else { panic!("there is no pod") };
    history(&mut state, first);
    let verdicts = WAITS.map(|wait| state.ask(at(now - wait), 0));
    let mut woken = Vec::new();
    state.advance(at(now), &mut woken);
    state.add_pod(None, &mut woken);
    let places = woken.iter().filter_map(|ticket| verdicts.iter().position(|it| *it == Verdict::Wait(*ticket)));
    places.map(|place| WAITS[place]).collect()
}

#[test]
fn the_order_changes_only_if_five_of_the_last_eight_slots_were_wasted() {
    for outcomes in 0..1u32 << 10 {
        let mut has_failed = false;
        let order = order(0, |state, _| {
            for index in (0..10).rev() {
                let last_eight = (outcomes >> index) as u8;
                match (last_eight & 1, index % 2) {
                    (1, _) => waste(state, 0),
                    (_, 0) => state.note_served(any_slot()),
                    // This client ran for longer than it waited.
                    _ => state.note_departure(any_slot(), at(-2000), at(-1100), at(0)),
                }
                has_failed |= last_eight & 1 == 1 && last_eight.count_ones() >= 5;
            }
        });
        assert_eq!(order, if has_failed { REORDERED } else { WAITS }, "{outcomes:b}");
    }
}

#[test]
fn the_order_returns_ten_stays_after_the_last_evidence_and_one_more_wasted_slot_changes_nothing() {
    for (served, wasted, now, expected) in
        [(8, 19_000, 19_900, REORDERED), (8, 19_000, 20_100, WAITS), (0, 20_100, 20_100, WAITS)]
    {
        let history = |state: &mut Admission, _| {
            (0..8).for_each(|_| waste(state, 0));
            (0..served).for_each(|_| state.note_served(any_slot()));
            waste(state, wasted);
        };
        assert_eq!(order(now, history), expected, "{served} served, at {now}");
    }
}

#[test]
fn the_order_returns_once_the_queue_is_empty() {
    for wasted_later in [0, 1] {
        let history = |state: &mut Admission, first| {
            (0..8).for_each(|_| waste(state, 0));
            state.abandon(first, &mut Vec::new());
            (0..wasted_later).for_each(|_| waste(state, 0));
            state.advance(at(0), &mut Vec::new());
            assert!(!state.depends_on_time());
        };
        assert_eq!(order(0, history), WAITS);
    }
}

#[test]
fn light_requests_alternate_with_a_client_that_keeps_sending_and_hardly_delay_a_burst() {
    for (keeps_sending, expected) in [(true, [5, 7, 9]), (false, [20, 37, 42])] {
        let (mut state, _) = with_pods(1, 1);
        let mut slot = state.try_take(at(0), 0).unwrap();
        let mut ask = |number| state.ask_for(client(number), at(0), 0, &mut Vec::new());
        (0..40).for_each(|_| _ = ask(1));
        let light = [2, 3, 4].map(&mut ask);
        if keeps_sending {
            ask(1);
        }
        let mut places = Vec::new();
        for place in 0..43 {
            let mut woken = Vec::new();
            state.release(slot, &mut woken);
            places.extend(light.contains(&Verdict::Wait(woken[0])).then_some(place));
            let Claim::Go(next) = state.claim(woken[0]) else { panic!("it was granted") };
            slot = next;
        }
        assert_eq!(places, expected);
    }
}

#[test]
fn each_slot_goes_to_the_oldest_request_outside_of_a_moving_band_or_else_to_the_newest() {
    let mut seed = 1;
    let (mut state, _) = with_pods(1, 1);
    let mut slot = state.try_take(at(0), 0).unwrap();
    let mut waiting = Vec::new();
    (0..8).for_each(|_| waste(&mut state, 0));
    for now in (0..100_000).step_by(50) {
        for _ in 0..=below(&mut seed, 3) {
            let Verdict::Wait(ticket) = state.ask(at(now), 0) else { panic!("the slot is taken") };
            waiting.push((ticket, now));
        }
        let mut woken = Vec::new();
        while waiting.len() > 60 {
            state.abandon(waiting.remove(below(&mut seed, 61) as usize).0, &mut woken);
        }
        let waited = 1000 + 8 * below(&mut seed, 100) as i64;
        state.note_departure(any_slot(), at(now - waited - 401), at(now - 401), at(now));
        state.advance(at(now), &mut woken);
        state.release(slot, &mut woken);
        let is_in_band = |since: i64| waited - 401 <= now - since && 4 * (now - since) < 5 * (waited + 401);
        let expected = waiting.iter().position(|(_, since)| !is_in_band(*since)).unwrap_or(waiting.len() - 1);
        assert_eq!(woken, [waiting.remove(expected).0], "at {now}");
        let Claim::Go(next) = state.claim(woken[0]) else { panic!("it was granted") };
        slot = next;
    }
}

/// Gives `pod` an error every 250 ms from `from` on, while the last pod responds well. Returns the first ejection.
fn fail(state: &mut Admission, pod: PodKey, from: i64, errors: i64) -> Option<Duration> {
    (0..errors).find_map(|number| {
        state.note_success(*state.pod_order.last().unwrap(), &mut Vec::new());
        state.note_error(pod, at(from + 250 * number))
    })
}

/// The slots that requests can get at `now`.
fn usable(state: &mut Admission, now: i64) -> usize {
    state.advance(at(now), &mut Vec::new());
    let slots = Vec::from_iter(std::iter::from_fn(|| state.try_take(at(now), 0)));
    slots.iter().for_each(|slot| _ = state.release(*slot, &mut Vec::new()));
    slots.len()
}

#[test]
fn five_errors_over_a_second_eject_a_pod_for_longer_each_time_until_it_succeeds() {
    let (mut state, pods) = with_pods(2, 1);
    assert_eq!((0..100).find_map(|millis| fail(&mut state, pods[0], millis, 1)), None, "they span no second");
    state.note_success(pods[0], &mut Vec::new());
    assert_eq!(fail(&mut state, pods[0], 1000, 4), None);
    let mut now = 2000;
    for seconds in [1, 2, 4, 8, 10, 10] {
        assert_eq!(fail(&mut state, pods[0], now, 1), Some(Duration::from_secs(seconds)));
        now += 1000 * seconds as i64;
        assert_eq!([usable(&mut state, now - 1), usable(&mut state, now)], [1, 2]);
    }
    assert!(fail(&mut state, pods[0], now, 1).is_some());
    state.note_success(pods[0], &mut Vec::new());
    assert_eq!(usable(&mut state, now), 2);
    assert!(!state.depends_on_time() && !state.has_errors());
}

#[test]
fn errors_eject_at_most_half_of_the_pods_and_none_if_all_fail() {
    let (mut state, pods) = with_pods(5, 1);
    assert_eq!(pods[..4].iter().filter_map(|pod| fail(&mut state, *pod, 0, 5)).count(), 2);
    let (mut state, pods) = with_pods(4, 1);
    assert!((0..200).all(|number| state.note_error(pods[number % 4], at(100 * number as i64)).is_none()));
}

#[test]
fn each_ejection_needs_a_new_good_response_from_another_pod() {
    let (mut state, pods) = with_pods(2, 1);
    state.note_success(pods[1], &mut Vec::new());
    for from in [0, 20_000] {
        assert_eq!(usable(&mut state, from), 2);
        assert_eq!((0..40).find_map(|number| state.note_error(pods[0], at(from + 250 * number))), None);
        assert!(fail(&mut state, pods[0], from + 10_000, 1).is_some());
    }
}

#[test]
fn a_pod_is_not_ejected_while_the_others_give_as_many_errors_as_good_responses() {
    let (mut state, pods) = with_pods(2, 1);
    for number in 0..40 {
        assert_eq!(state.note_error(pods[0], at(250 * number)), None);
        state.note_error(pods[1], at(250 * number));
        state.note_success(pods[1], &mut Vec::new());
    }
    assert!(fail(&mut state, pods[0], 10_000, 1).is_some());
}

#[test]
fn a_request_that_has_waited_a_second_takes_an_ejected_pods_slot_and_a_newer_one_does_not() {
    let (mut state, pods) = with_pods(2, 2);
    assert!(fail(&mut state, pods[0], 0, 5).is_some());
    assert_eq!(usable(&mut state, 2000), 4);
    assert_eq!(fail(&mut state, pods[0], 2000, 1), Some(Duration::from_secs(2)));
    let verdicts = [2000, 2000, 2000, 2500].map(|now| state.ask(at(now), 0));
    let mut woken = Vec::new();
    state.advance(at(2999), &mut woken);
    assert_eq!(woken, []);
    state.advance(at(3000), &mut woken);
    assert_eq!(Vec::from_iter(woken.iter().map(|ticket| Verdict::Wait(*ticket))), [verdicts[2]]);
    assert_eq!(state.in_flight(pods[0]), 1);
}

#[test]
fn an_ejected_pod_returns_at_once_when_the_others_go() {
    let leavings: [fn(&mut Admission, PodKey); 2] = [Admission::suspend_pod, |state, pod| _ = state.remove_pod(pod)];
    for leave in leavings {
        let (mut state, pods) = with_pods(3, 1);
        assert!(fail(&mut state, pods[0], 0, 5).is_some());
        pods[1..].iter().for_each(|pod| leave(&mut state, *pod));
        assert_eq!(usable(&mut state, 1001), 1);
    }
}

#[test]
fn without_a_limit_a_refusing_pod_gets_only_its_turn_and_a_slow_pod_is_still_spared() {
    let mut state = Admission::new(Bounds { waiting_max: 100, places_max: 100 }, Rule::LeastOfTwo);
    let pods @ [refusing, healthy, slow] = [(); 3].map(|()| state.add_pod(None, &mut Vec::new()));
    for pod in [healthy, slow, slow] {
        state.occupy_slot(pod, 0, at(0));
    }
    // These draws select each ordered pair of pods once.
    let shares = |state: &mut Admission| {
        state.advance(at(0), &mut Vec::new());
        let chosen = Vec::from_iter((0..6).map(|pair| state.choose_free_pod((pair % 3) | (pair / 3) << 32).unwrap()));
        pods.map(|pod| chosen.iter().filter(|other| **other == pod).count())
    };
    for _ in 0..3 {
        assert_eq!(shares(&mut state), [4, 2, 0]);
        state.note_refusal(refusing, &mut Vec::new());
    }
    assert_eq!(shares(&mut state), [2, 3, 1]);
    state.note_success(refusing, &mut Vec::new());
    assert_eq!(shares(&mut state), [4, 2, 0]);
    assert!(!state.has_errors());
}

/// Fills a pod of one slot, and queues a request for it.
fn pin_behind_another(state: &mut Admission, pod: PodKey, now: Moment) -> (Slot, Ticket) {
    let Some(Verdict::Go(slot)) = state.ask_pinned(pod, now) else { panic!("the pod is full") };
    let Some(Verdict::Wait(ticket)) = state.ask_pinned(pod, now) else { panic!("the request does not wait") };
    (slot, ticket)
}

#[test]
fn with_a_limit_pods_take_turns_despite_refusals_and_pinned_requests() {
    let woken = &mut Vec::new();
    let mut state = Admission::new(LARGE, Rule::RoundRobin);
    let [refusing, healthy, full] = [(); 3].map(|()| state.add_pod(Some(1), woken));
    pin_behind_another(&mut state, full, at(0));
    for expected in [refusing, healthy].repeat(5) {
        let slot = state.try_take(at(0), 0).unwrap();
        assert_eq!(slot.pod, expected);
        state.note_refusal(refusing, woken);
        state.release(slot, woken);
        state.advance(at(0), woken);
    }
}

#[test]
fn an_ejected_pod_serves_only_its_pinned_requests_however_long_others_are_pinned() {
    let woken = &mut Vec::new();
    let (mut state, pods) = with_pods(2, 1);
    pin_behind_another(&mut state, pods[1], at(0));
    let mut now = at(60_000);
    while state.note_error(pods[0], now).is_none() {
        (0..3).for_each(|_| state.note_success(pods[1], woken));
        now = now + Duration::from_millis(100);
    }
    let Verdict::Wait(unpinned) = state.ask(now, 0) else { panic!("the request does not wait") };
    state.advance(now, woken);
    assert_eq!(state.claim(unpinned), Claim::Pending);
    let (slot, pinned) = pin_behind_another(&mut state, pods[0], now);
    state.release(slot, woken);
    assert_eq!(*woken, [pinned]);
}

#[test]
fn pinned_requests_do_not_change_the_order_of_the_others() {
    let order = |with_pinned: bool| {
        let woken = &mut Vec::new();
        let (mut state, _) = with_pods(1, 4);
        let mut running = VecDeque::from_iter((0..4).map(|_| state.try_take(at(0), 0).unwrap()));
        // Client 0 has many requests, and each of the others has one.
        for number in [0; 30].into_iter().chain(1..30).chain([0; 30]) {
            state.ask_for(client(number), at(0), 0, woken);
        }
        let mut order = Vec::new();
        while let Some(slot) = running.pop_front() {
            if with_pinned {
                let first = state.pin_to_new_pod(Some(1), at(0));
                let Some(Verdict::Wait(ticket)) = state.ask_pinned(first.pod, at(0)) else { panic!("no wait") };
                state.identify(ticket, client(0));
                state.release(first, &mut Vec::new());
                state.abandon(ticket, &mut Vec::new());
            }
            state.release(slot, woken);
            if let Some(Claim::Go(next)) = woken.pop().map(|ticket| state.claim(ticket)) {
                order.push(next.seq);
                running.push_back(next);
            }
        }
        order
    };
    assert_eq!(order(false).len(), 89);
    assert_eq!(order(true), order(false));
}
