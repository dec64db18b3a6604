//! When an order names a silent pod, in simulated time.

use super::{Autoscaler, Config};
use fastrand::Rng;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::{Order, OwnPort, Path, Pod, PodState, ServiceSpec, ServiceView, Snapshot};
use model::stat::{Stat, StatBatch};
use policy::load::collect::Silence;
use std::sync::Arc;

const PODS: usize = 10;
const STEP_MILLIS: i64 = 100;
const TICK_MILLIS: i64 = 2000;

fn at(millis: i64) -> Moment {
    Moment::from_unix_millis(1_000_000 + millis)
}

/// Returns the time and the order of each tick. `pushes` says whether a pod's stat arrives at a time, and
/// `is_paused` whether the autoscaler stands still.
fn orders(
    seconds: i64,
    mut pushes: impl FnMut(usize, i64) -> bool,
    is_paused: impl Fn(i64) -> bool,
) -> Vec<(i64, Order)> {
    let id = RevisionId::new("default", "shop");
    let mut spec = ServiceSpec::named("shop");
    spec.bounds.min_scale = PODS as _;
    spec.bounds.max_scale = PODS as _;
    let pod = |number| Pod {
        has_sidecar: Some(true),
        ..Pod::new(format!("shop-{number}").into(), ([127, 0, 0, 1], 1).into(), PodState::Ready, at(0))
    };
    let view = Arc::new(ServiceView {
        pods: (0..PODS).map(pod).collect(),
        path: Path::Direct,
        port: Some(OwnPort { uid: "uid".into(), number: 20_000 }),
        ..ServiceView::new(Arc::new(spec), at(0))
    });
    let autoscaler = Autoscaler::new(Config { silence: Silence::Idle, ..Config::default() });
    autoscaler.apply(&Snapshot { revisions: [(id.clone(), view.clone())].into(), ..Snapshot::default() }, at(0));

    let mut orders = Vec::new();
    for millis in (0..seconds * 1000).step_by(STEP_MILLIS as usize).filter(|millis| !is_paused(*millis)) {
        // A tick comes first, so that one after a pause finds all stats overdue.
        if millis % TICK_MILLIS == 0 {
            autoscaler.tick();
            autoscaler.evaluate_due(usize::MAX, at(millis), |order| orders.push((millis, order)));
        }
        for (index, pod) in view.pods.iter().enumerate().filter(|(index, _)| pushes(*index, millis)) {
            // Every other pod is idle.
            let load = if index.is_multiple_of(2) { 5.0 } else { 0.0 };
            let stat = Stat {
                pod_name: pod.name.clone(),
                average_concurrency: load,
                average_proxied_concurrency: 0.0,
                request_count: load,
                proxied_request_count: 0.0,
            };
            autoscaler
                .record_stats(&StatBatch { at: at(millis), stats: vec![(id.clone(), stat)], poke: false }, at(millis));
        }
    }
    orders
}

fn each_second(millis: i64) -> bool {
    millis % 1000 == 0
}

#[test]
fn an_hour_with_late_stats_and_pauses_of_the_autoscaler_stays_on_the_direct_path() {
    let mut random = Rng::with_seed(1);
    // The sidecars find a new autoscaler at different times.
    let mut due: Vec<i64> = (0..PODS).map(|_| random.i64(0..35_000)).collect();
    let pushes = |pod: usize, millis| {
        let is_due = millis >= due[pod];
        if is_due {
            // One stat in a hundred is lost, or as late as its call's timeout and the backoff allow.
            due[pod] = millis + if random.u8(..100) == 0 { random.i64(2000..4000) } else { 1000 };
        }
        is_due
    };
    let orders = orders(3600, pushes, |millis| (290_000..300_000).contains(&(millis % 300_000)));
    let settled = Vec::from_iter(orders.iter().filter(|(millis, _)| *millis > 10_000));
    assert!(settled.len() > 1500);
    for (millis, order) in settled {
        let silent_pod = order.silent_pod.as_ref().filter(|pod| !pod.is_awaited || *millis > 36_000);
        assert_eq!((order.path, silent_pod), (Path::Direct, None), "after {millis} ms");
    }
}

#[test]
fn a_pod_that_stops_pushing_is_named_within_seconds_and_until_it_pushes_again() {
    for (dark, name) in [(2, "shop-2"), (3, "shop-3")] {
        let is_dark = |pod, millis| pod == dark && (60_000..180_000).contains(&millis);
        for (millis, order) in orders(200, |pod, millis| each_second(millis) && !is_dark(pod, millis), |_| false) {
            let named = order.silent_pod.as_ref().map(|pod| (&*pod.name, pod.has_lasted));
            match millis / 1000 {
                2..=63 | 182.. => assert_eq!(named, None, "{millis}"),
                66..=79 => assert_eq!(named, Some((name, false)), "{millis}"),
                82..=180 => assert_eq!(named, Some((name, true)), "{millis}"),
                _ => {}
            }
        }
    }
}

#[test]
fn a_pod_that_has_never_pushed_is_named_too() {
    let (_, last) = orders(60, |pod, millis| each_second(millis) && pod != 3, |_| false).pop().unwrap();
    assert_eq!(last.silent_pod.map(|pod| pod.name), Some("shop-3".into()));
}
