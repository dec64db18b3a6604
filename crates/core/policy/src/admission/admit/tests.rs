//! Slot assignment, queue order and slot accounting.

use super::*;

const NOW: Moment = Moment::from_unix_millis(1_000);
const LARGE: Bounds = Bounds { waiting_max: 100, places_max: usize::MAX };

fn go(verdict: Verdict) -> Slot {
    match verdict {
        Verdict::Go(slot) => slot,
        other => panic!("expected a slot, got {other:?}"),
    }
}

fn wait(verdict: Verdict) -> Ticket {
    match verdict {
        Verdict::Wait(ticket) => ticket,
        other => panic!("expected a place in the queue, got {other:?}"),
    }
}

fn claimed(state: &mut Admission, ticket: Ticket) -> Slot {
    match state.claim(ticket) {
        Claim::Go(slot) => slot,
        other => panic!("expected a granted slot, got {other:?}"),
    }
}

fn with_pods(capacities: &[Option<u32>]) -> (Admission, Vec<PodKey>) {
    let mut state = Admission::new(LARGE, Rule::FirstFree);
    let pods = capacities.iter().map(|&capacity| state.add_pod(capacity, &mut Vec::new())).collect();
    (state, pods)
}

#[test]
fn a_freed_slot_goes_to_the_oldest_waiter_and_no_newcomer_overtakes() {
    let (mut state, _) = with_pods(&[Some(1)]);
    let slot = go(state.ask(NOW, 0));
    let first = wait(state.ask(NOW, 0));
    let second = wait(state.ask(NOW, 0));
    let mut woken = Vec::new();
    state.release(slot, &mut woken);
    assert_eq!(woken, [first]);
    // The slot is already the first waiter's, though it has not claimed it.
    let third = wait(state.ask(NOW, 0));
    assert!(state.try_take(NOW, 0).is_none());
    let slot = claimed(&mut state, first);
    woken.clear();
    state.release(slot, &mut woken);
    assert_eq!(woken, [second]);
    assert_eq!(state.claim(third), Claim::Pending);
    state.check().unwrap();
}

#[test]
fn a_waiter_that_leaves_after_being_granted_passes_its_slot_on() {
    let (mut state, _) = with_pods(&[Some(1)]);
    let slot = go(state.ask(NOW, 0));
    let first = wait(state.ask(NOW, 0));
    let second = wait(state.ask(NOW, 0));
    let mut woken = Vec::new();
    state.release(slot, &mut woken);
    woken.clear();
    state.abandon(first, &mut woken);
    assert_eq!(woken, [second]);
    let slot = claimed(&mut state, second);
    state.release(slot, &mut Vec::new());
    assert_eq!((state.running(), state.waiting()), (0, 0));
}

#[test]
fn a_new_pod_takes_as_many_waiters_as_it_has_slots() {
    let (mut state, _) = with_pods(&[]);
    let tickets: Vec<Ticket> = (0..5).map(|_| wait(state.ask(NOW, 0))).collect();
    let mut woken = Vec::new();
    state.add_pod(Some(3), &mut woken);
    assert_eq!(woken, tickets[..3]);
    assert_eq!((state.running(), state.waiting()), (3, 2));
    state.check().unwrap();
}

#[test]
fn places_max_bounds_running_and_queued_requests_together() {
    let mut state = Admission::new(Bounds { waiting_max: 100, places_max: 11 }, Rule::FirstFree);
    state.add_pod(Some(1), &mut Vec::new());
    go(state.ask(NOW, 0));
    for _ in 0..10 {
        wait(state.ask(NOW, 0));
    }
    assert_eq!(state.ask(NOW, 0), Verdict::Refuse(Refused::QueueFull));
}

#[test]
fn a_lowered_capacity_lets_running_requests_end_and_grants_nothing_before() {
    let (mut state, pods) = with_pods(&[Some(3)]);
    let slots: Vec<Slot> = (0..3).map(|_| go(state.ask(NOW, 0))).collect();
    let ticket = wait(state.ask(NOW, 0));
    let mut woken = Vec::new();
    state.resize_pod(pods[0], Some(1), &mut woken);
    state.release(slots[0], &mut woken);
    state.release(slots[1], &mut woken);
    assert!(woken.is_empty());
    state.release(slots[2], &mut woken);
    assert_eq!(woken, [ticket]);
}

#[test]
fn a_request_handed_back_finds_its_old_place_and_not_the_suspended_pod() {
    let (mut state, pods) = with_pods(&[Some(1), Some(1)]);
    let oldest = go(state.ask(NOW, 0));
    let other = go(state.ask(NOW, 0));
    let late = wait(state.ask(NOW, 0));
    let mut woken = Vec::new();
    state.suspend_pod(pods[0]);
    let again = state.hand_back(oldest, &mut woken);
    assert!(woken.is_empty());
    state.release(other, &mut woken);
    assert_eq!(woken, [again]);
    assert_eq!(claimed(&mut state, again).pod, pods[1]);
    woken.clear();
    state.resume_pod(pods[0], &mut woken);
    assert_eq!(woken, [late]);
    state.check().unwrap();
}

#[test]
fn a_pod_filled_by_other_activators_gets_only_its_reported_share() {
    let (mut state, pods) = with_pods(&[Some(3)]);
    let one = go(state.ask(NOW, 0));
    let two = go(state.ask(NOW, 0));
    let mut woken = Vec::new();
    // The pod accepted only one of the two.
    state.note_full(pods[0]);
    let back = state.hand_back(two, &mut woken);
    assert!(woken.is_empty() && state.is_worth_asking(pods[0]));
    let later: Vec<Ticket> = (0..3).map(|_| wait(state.ask(NOW, 0))).collect();
    // When our own request ends, the next takes its slot.
    state.release(one, &mut woken);
    assert_eq!(woken, [back]);
    let two = claimed(&mut state, back);
    // The other activators have freed one slot.
    woken.clear();
    state.note_free(pods[0], 1, &mut woken);
    assert_eq!(woken, [later[0]]);
    assert!(state.is_worth_asking(pods[0]));
    woken.clear();
    state.note_free(pods[0], 9, &mut woken);
    assert_eq!(woken, [later[1]], "never beyond its capacity");
    assert!(!state.is_worth_asking(pods[0]));
    woken.clear();
    state.release(two, &mut woken);
    assert_eq!(woken, [later[2]]);
    state.check().unwrap();
}

#[test]
fn a_removed_pod_is_dropped_with_its_last_request() {
    let (mut state, pods) = with_pods(&[Some(2)]);
    let one = go(state.ask(NOW, 0));
    let two = go(state.ask(NOW, 0));
    let ticket = wait(state.ask(NOW, 0));
    assert!(!state.remove_pod(pods[0]));
    assert!(!state.release(one, &mut Vec::new()));
    assert!(state.release(two, &mut Vec::new()));
    assert_eq!(state.claim(ticket), Claim::Pending);
    assert_eq!((state.running(), state.pod_count()), (0, 0));
    let (mut idle, pods) = with_pods(&[Some(2)]);
    assert!(idle.remove_pod(pods[0]));
}

#[test]
fn a_restored_pod_keeps_its_requests() {
    let (mut state, pods) = with_pods(&[Some(2)]);
    let one = go(state.ask(NOW, 0));
    let two = go(state.ask(NOW, 0));
    let first = wait(state.ask(NOW, 0));
    state.suspend_pod(pods[0]);
    let mut woken = Vec::new();
    assert!(!state.restore_pod(pods[0], Some(2), &mut woken), "it is there");
    assert!(!state.remove_pod(pods[0]));
    assert!(state.restore_pod(pods[0], Some(2), &mut woken) && woken.is_empty(), "it is full");
    assert!(!state.release(one, &mut woken));
    assert_eq!(woken, [first]);
    let first = claimed(&mut state, first);
    assert!(!state.release(two, &mut Vec::new()) && !state.release(first, &mut Vec::new()));
    assert!(state.remove_pod(pods[0]) && !state.restore_pod(pods[0], Some(2), &mut woken), "it was dropped");
    state.check().unwrap();
}

#[test]
fn pods_are_picked_in_the_arranged_order() {
    let (mut state, pods) = with_pods(&[Some(1), Some(1), Some(1)]);
    state.arrange(&[pods[2], pods[0]]);
    let chosen: Vec<PodKey> = (0..3).map(|_| go(state.ask(NOW, 0)).pod).collect();
    assert_eq!(chosen, [pods[2], pods[0], pods[1]]);
}

#[test]
fn a_removed_pod_is_dropped_when_its_last_slot_is_abandoned() {
    let (mut state, pods) = with_pods(&[Some(1)]);
    let slot = go(state.ask(NOW, 0));
    let granted = wait(state.ask(NOW, 0));
    assert!(!state.release(slot, &mut Vec::new()));
    assert!(!state.remove_pod(pods[0]) && state.holds(pods[0]));
    assert_eq!(state.abandon(granted, &mut Vec::new()), Some(pods[0]));
    assert!(!state.holds(pods[0]));
    assert_eq!(state.abandon(granted, &mut Vec::new()), None);
}

#[test]
fn a_removed_pod_is_dropped_when_its_last_request_is_handed_back() {
    let (mut state, pods) = with_pods(&[Some(2)]);
    let one = go(state.ask(NOW, 0));
    let two = go(state.ask(NOW, 0));
    assert!(!state.remove_pod(pods[0]));
    state.hand_back(one, &mut Vec::new());
    assert!(state.holds(pods[0]));
    state.hand_back(two, &mut Vec::new());
    assert!(!state.holds(pods[0]));
}

#[test]
fn requests_that_were_handed_back_wait_beyond_the_bounds() {
    let mut state = Admission::new(Bounds { waiting_max: 1, places_max: usize::MAX }, Rule::FirstFree);
    let pod = state.add_pod(Some(2), &mut Vec::new());
    let one = go(state.ask(NOW, 0));
    let two = go(state.ask(NOW, 0));
    wait(state.ask(NOW, 0));
    state.suspend_pod(pod);
    state.hand_back(one, &mut Vec::new());
    state.hand_back(two, &mut Vec::new());
    assert_eq!((state.running(), state.waiting()), (0, 3));
    state.check().unwrap();
    assert_eq!(state.ask(NOW, 0), Verdict::Refuse(Refused::QueueFull));
}

#[test]
fn without_a_limit_all_go_and_the_direct_path_is_counted_too() {
    let mut state = Admission::new(LARGE, Rule::LeastOfTwo);
    assert!(state.take_beyond_limit(NOW, 3).is_none());
    let pod = state.add_pod(None, &mut Vec::new());
    for draw in 0..50 {
        go(state.ask(NOW, draw));
    }
    assert!(state.take_beyond_limit(NOW, 3).is_some());
    assert_eq!(state.in_flight(pod), 51);
    assert_eq!(state.capacity(), None);
}

#[test]
fn refuse_all_rejects_every_waiter() {
    let (mut state, _) = with_pods(&[]);
    let tickets: Vec<Ticket> = (0..3).map(|_| wait(state.ask(NOW, 0))).collect();
    let mut woken = Vec::new();
    state.refuse_all(Refused::StartFailed, &mut woken);
    assert_eq!(woken, tickets);
    assert_eq!(state.claim(tickets[1]), Claim::Refused(Refused::StartFailed));
    assert_eq!(state.waiting(), 0);
}
