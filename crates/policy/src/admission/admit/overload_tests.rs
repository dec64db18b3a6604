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

/// A linear congruential generator.
fn below(seed: &mut u64, bound: u64) -> u64 {
    *seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    (*seed >> 33) % bound
}

/// Random arrivals, ends, handbacks and timeouts. `is_plain`: there are neither departures nor two clients of which one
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
            5..=7 if !running.is_empty() => _ = state.release(running.swap_remove(0).0, &mut woken),
            8 if running.last().is_some_and(|last| may_wait(last.1)) => {
                let (slot, of, arrived) = running.pop().unwrap();
                let ticket = state.hand_back(slot, &mut woken);
                state.identify(ticket, client(of));
                waiting.insert(waiting.partition_point(|it| it.2 < arrived), (ticket, of, arrived));
            }
            9 if !waiting.is_empty() => {
                let (ticket, _, arrived) = waiting.remove(below(&mut seed, waiting.len() as u64) as usize).unwrap();
                state.abandon(ticket, &mut woken);
                if !is_plain {
                    state.note_departure(at(arrived * 50), at(step * 50));
                }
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
fn without_departures_or_a_heavy_client_beside_others_the_order_is_exactly_that_of_arrival() {
    (0..50).for_each(|seed| run_history(seed, true));
}

#[test]
fn reordering_loses_no_request_and_no_slot() {
    (0..50).for_each(|seed| run_history(seed, false));
}

#[test]
fn a_departure_is_remembered_for_twice_its_wait_and_a_short_one_does_not_replace_it() {
    // A client leaves at 0 after 2 s. The oldest of two arrives at `since`, and a slot frees at `now`.
    for (since, now, newest_goes_first) in [(0, 2400, true), (0, 2600, false), (3000, 3900, true), (3000, 4100, false)]
    {
        let (mut state, pods) = with_pods(1, 0);
        state.note_departure(at(-2000), at(0));
        state.note_departure(at(-100), at(0));
        let tickets = [since, since + 1].map(|since| state.ask(at(since), 0));
        let mut woken = Vec::new();
        state.advance(at(now), &mut woken);
        state.resize_pod(pods[0], Some(1), &mut woken);
        assert_eq!(Verdict::Wait(woken[0]), tickets[usize::from(newest_goes_first)], "{since}, {now}");
    }
}

/// Gives `pod` an error every 250 ms from `from` on, and returns the first ejection.
fn fail(state: &mut Admission, pod: PodKey, from: i64, errors: i64) -> Option<Duration> {
    (0..errors).find_map(|number| state.note_error(pod, at(from + 250 * number)))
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
    assert_eq!((0..100).find_map(|millis| state.note_error(pods[0], at(millis))), None, "they span no second");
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
    assert!(!state.depends_on_time());
}

#[test]
fn errors_eject_at_most_half_of_the_pods_and_none_if_all_fail() {
    let (mut state, pods) = with_pods(5, 1);
    assert_eq!(pods[..4].iter().filter_map(|pod| fail(&mut state, *pod, 0, 5)).count(), 2);
    let (mut state, pods) = with_pods(4, 1);
    assert!(pods.iter().all(|pod| fail(&mut state, *pod, 0, 1).is_none()));
    assert!(pods.iter().all(|pod| fail(&mut state, *pod, 250, 50).is_none()));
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
