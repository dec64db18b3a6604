use super::*;
use crate::load::collect::{Collection, Silence};
use crate::scaling::backlog::Backlog;
use crate::scaling::decider::Status;
use crate::scaling::evaluate::{ScaleInputs, ScalerState, evaluate};
use crate::scaling::scale::Memory;
use model::compat::Compat;
use model::service::{Path, PodState};
use std::sync::Arc;

fn second(seconds: i64) -> Moment {
    Moment::from_unix_millis((1000 + seconds) * 1000)
}

fn spec(retention: u64, doze: u64) -> ServiceSpec {
    let mut spec = ServiceSpec { doze: Duration::from_secs(doze), ..ServiceSpec::named("shop") };
    spec.windows.stable = Duration::from_secs(10);
    spec.scale.stable_window = Duration::from_secs(10);
    spec.bounds.retention = Duration::from_secs(retention);
    spec.bounds.grace = Duration::ZERO;
    spec.windows.panic = Duration::from_secs(1);
    spec
}

/// The seconds at which the order changes, with its pods and whether they doze. Pods follow orders at once.
fn changes(spec: &ServiceSpec, activity: Activity, requests: &[i64], lost_at: i64) -> Vec<(i64, u32, bool)> {
    let compat = Compat::Better;
    let mut collection = Collection::new(&spec.windows, Silence::Idle, compat);
    let mut backlog = Backlog::new(&spec.windows);
    let mut memory = Memory::new(&spec.scale, 1, second(0), compat);
    let mut status = Status::initial(&spec.scale, compat);
    let mut zero = ZeroState::restore(activity, Path::Activator, compat);
    let mut ready = 1;
    let mut changes = Vec::new();
    for at in 0..300 {
        let now = second(at);
        let load = f64::from(requests.contains(&at));
        collection.add(now, load, load);
        let present = if at == lost_at { 0 } else { ready };
        let inputs = ScaleInputs { ready: present, starting: 0, pods: present > 0, floor: None, in_path_for: None };
        let collection = &mut collection;
        let backlog = &mut backlog;
        let memory = &mut memory;
        let status = &mut status;
        let state = ScalerState { collection, backlog, memory, status, zero: &mut zero };
        let verdict = evaluate(spec, &inputs, state, compat, now).verdict;
        ready = verdict.order.unwrap_or(ready);
        changes.push((at, ready, is_due(spec, &zero, &verdict, Some(ready), now)));
    }
    changes.dedup_by_key(|(_, pods, dozes)| (*pods, *dozes));
    changes
}

fn running() -> Activity {
    Activity::restore(Active::Yes, second(0), true)
}

#[test]
fn an_idle_service_runs_then_dozes_for_its_time_and_goes_to_zero() {
    assert_eq!(changes(&spec(0, 0), running(), &[0], -1), [(0, 1, false), (10, 0, false)]);
    assert_eq!(changes(&spec(0, 60), running(), &[0], -1), [(0, 1, false), (10, 1, true), (70, 0, false)]);
    assert_eq!(changes(&spec(20, 60), running(), &[0], -1), [(0, 1, false), (30, 1, true), (90, 0, false)]);
}

#[test]
fn a_request_ends_the_doze_and_the_next_one_has_its_full_time() {
    let expected = [(0, 1, false), (10, 1, true), (50, 1, false), (60, 1, true), (120, 0, false)];
    assert_eq!(changes(&spec(0, 60), running(), &[0, 50], -1), expected);
}

#[test]
fn nothing_dozes_without_a_pod_a_route_or_a_successful_start() {
    assert_eq!(changes(&spec(0, 60), running(), &[0], 30), [(0, 1, false), (10, 1, true), (30, 0, false)]);
    let mut unreachable = spec(0, 60);
    unreachable.scale.reachable = false;
    assert_eq!(changes(&unreachable, running(), &[0], -1), [(0, 1, false), (10, 0, false)]);
    let failed = Activity::restore(Active::No(Idle::TimedOut), second(0), true);
    assert_eq!(changes(&spec(0, 60), failed, &[], -1), [(0, 0, false)]);
}

#[test]
fn a_new_autoscaler_continues_a_doze() {
    let mut view = ServiceView::new(Arc::new(spec(20, 60)), second(0));
    view.pods.push(Pod::new("a".into(), ([127, 0, 0, 1], 1).into(), PodState::Ready, second(0)));
    assert_eq!(resumed(&view), None);
    view.pods[0].doze = Some(Arc::new(Doze { since: second(-45), ..Doze::default() }));
    assert_eq!(changes(&view.spec, resumed(&view).unwrap(), &[], -1), [(0, 1, true), (15, 0, false)]);
}

#[test]
fn the_longest_dozing_pods_make_room_and_the_cap_is_never_exceeded() {
    use Room::{Evicted, Fits, Waits};
    assert_eq!(rooms(&[4, 0, 4, 4], 8), [Evicted, Fits, Fits, Waits]);
    for digits in 0..4_u64.pow(5) {
        let pods = Vec::from_iter((0..5).map(|place| (digits >> (2 * place)) & 3));
        let sum =
            |of: &[Room]| pods.iter().zip(rooms(&pods, 5)).filter(|it| of.contains(&it.1)).map(|it| it.0).sum::<u64>();
        assert!(sum(&[Fits, Waits]) <= 5, "{pods:?}");
        assert_eq!(sum(&[Evicted]) == 0, pods.iter().sum::<u64>() <= 5, "{pods:?}");
    }
}

#[test]
fn warm_up_paths_are_checked() {
    let problem = |doze, paths: &[&str]| {
        warm_problem(&ServiceSpec { doze_warm: paths.iter().map(ToString::to_string).collect(), ..spec(0, doze) })
    };
    assert_eq!(problem(60, &["/", "/search?q=a%20b,c&page[size]=1"]), None);
    let long = format!("/{}", "a".repeat(WARM_PATH_BYTES_MAX));
    for paths in [&["health"][..], &[""], &["/a b"], &["/a\r\nHost: b"], &["/é"], &["/a#b"], &[&long], &["/"; 17]] {
        assert!(problem(60, paths).is_some(), "{paths:?}");
    }
    assert!(problem(0, &["/"]).is_some());
}
