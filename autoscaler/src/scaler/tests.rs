//! The decisions that a reconciler gets.

use super::*;
use model::revision::{RevisionId, ScaleSpec};
use model::service::{Path, Pod, PodState, ServiceSpec, ServiceView, Snapshot};
use model::stat::{Stat, StatBatch};
use policy::load::collect::Silence;
use policy::load::scrape::ScrapeError;
use policy::scaling::active::{Active, Activity, Idle};
use policy::scaling::decider::Status;
use policy::scaling::reconciler::Takeover;
use std::time::Duration;

struct Recorder {
    takeover: Takeover,
    desired: Mutex<Option<i32>>,
}

impl Reconciler for Recorder {
    fn takeover(&self, _: &RevisionId) -> Option<Takeover> {
        Some(self.takeover)
    }

    fn decided(&self, _: &RevisionId, decision: Status) {
        *self.desired.lock() = Some(decision.desired);
    }

    fn scraped(&self, _: &RevisionId, _: Option<ScrapeError>) {}
}

fn at(seconds: i64) -> Moment {
    Moment::from_unix_millis((1_000 + seconds) * 1000)
}

fn id() -> RevisionId {
    RevisionId::new("default", "shop-00001")
}

/// Takes over a revision with Knative's defaults, whose silence counts as no load.
fn take_over(compat: Compat, active: Active, replicas: u32, ready: u32) -> (Autoscaler, Arc<Recorder>) {
    let mut spec = ServiceSpec { scale: ScaleSpec::KNATIVE, ..ServiceSpec::named("shop") };
    spec.bounds.grace = Duration::ZERO;
    let pod = |number| Pod::new(format!("shop-{number}").into(), ([127, 0, 0, 1], 1).into(), PodState::Ready, at(-600));
    let view = ServiceView { pods: (0..ready).map(pod).collect(), ..ServiceView::new(Arc::new(spec), at(-600)) };
    let takeover = Takeover { activity: Activity::restore(active, at(-600), true), path: Path::Activator, replicas };
    let recorder = Arc::new(Recorder { takeover, desired: Mutex::default() });
    let config = Config { compat, silence: Silence::Idle, ..Config::default() };
    let autoscaler = Autoscaler::new(config).with_reconciler(recorder.clone());
    autoscaler.apply(&Snapshot { revisions: [(id(), Arc::new(view))].into(), ..Snapshot::default() }, at(0));
    (autoscaler, recorder)
}

fn stat(reporter: &str, load: f64) -> Stat {
    Stat {
        pod_name: reporter.into(),
        average_concurrency: load,
        average_proxied_concurrency: 0.0,
        request_count: load,
        proxied_request_count: 0.0,
    }
}

fn tick(autoscaler: &Autoscaler, now: Moment) {
    autoscaler.tick();
    autoscaler.evaluate_due(usize::MAX, now, |order| panic!("a reconciler gets no orders: {order:?}"));
}

#[test]
fn only_pods_beyond_min_scale_make_a_service_start_in_panic() {
    for (ready, panics) in [(2, false), (3, true)] {
        let mut spec = ServiceSpec::named("shop");
        spec.bounds.min_scale = 2;
        let pod = |number| Pod::new(format!("p{number}").into(), ([127, 0, 0, 1], 1).into(), PodState::Ready, at(0));
        let view = ServiceView { pods: (0..ready).map(pod).collect(), ..ServiceView::new(Arc::new(spec), at(0)) };
        let autoscaler = Autoscaler::new(Config { silence: Silence::Idle, ..Config::default() });
        autoscaler.apply(&Snapshot { revisions: [(id(), Arc::new(view))].into(), ..Snapshot::default() }, at(0));
        assert_eq!(autoscaler.deciders.lock().get_mut(&id()).unwrap().is_in_panic(), panics);
    }
}

#[test]
fn a_takeover_keeps_ready_and_starting_pods_for_one_stable_window() {
    for (compat, replicas) in [(Compat::Better, 1), (Compat::Better, 5), (Compat::Strict, 1), (Compat::Strict, 5)] {
        let (autoscaler, recorder) = take_over(compat, Active::Yes, replicas, 1);
        for second in (0..=60).step_by(2) {
            tick(&autoscaler, at(second));
            assert_eq!(*recorder.desired.lock(), Some(replicas.cast_signed()), "{compat:?} after {second} s");
        }
        tick(&autoscaler, at(62));
        assert_eq!(*recorder.desired.lock(), Some(0), "{compat:?}");
    }
}

#[test]
fn a_restart_keeps_ready_and_starting_pods_for_one_stable_window() {
    let snapshot = |ready: u32, starting: u32| {
        let mut spec = ServiceSpec { container_concurrency: 1, ..ServiceSpec::named("shop") };
        spec.scale.initial_scale = 0;
        spec.bounds.max_scale = 0;
        let pod = |number| {
            let state = if number < ready { PodState::Ready } else { PodState::Starting };
            Pod::new(format!("shop-{number}").into(), ([127, 0, 0, 1], 1).into(), state, at(-5))
        };
        let pods = (0..ready + starting).map(pod).collect();
        let view = ServiceView { pods, ..ServiceView::new(Arc::new(spec), at(-5)) };
        Snapshot { revisions: [(id(), Arc::new(view))].into(), ..Snapshot::default() }
    };
    for (ready, starting, held, has_state) in [
        (0, 1, 0.0, false),
        (1, 0, 0.0, false),
        (0, 20, 0.0, false),
        (0, 20, 5.0, false),
        (3, 20, 9.0, false),
        (0, 20, 5.0, true),
        (3, 20, 0.0, true),
    ] {
        let autoscaler = Autoscaler::new(Config::default());
        if has_state {
            // It was saved before the pods were ordered.
            let earlier = Autoscaler::new(Config::default());
            earlier.apply(&snapshot(0, 0), at(-9));
            autoscaler.restore(earlier.save(at(-8)));
        }
        autoscaler.apply(&snapshot(ready, starting), at(0));
        let mut orders = Vec::new();
        for second in 0..60 {
            // A sidecar reports before the activator has reconnected.
            let mut stats = vec![(id(), stat("shop-0", 0.0))];
            if second >= 3 {
                stats.push((id(), Stat { request_count: 0.0, ..stat("activator", held) }));
            }
            orders.extend(autoscaler.record_stats(&StatBatch { at: at(second), stats, poke: false }, at(second)));
            autoscaler.tick();
            autoscaler.evaluate_due(usize::MAX, at(second), |order| orders.push(order));
        }
        let fewest = orders.iter().map(|order| order.wanted).min();
        assert_eq!(fewest, Some(ready + starting), "{ready} ready, {starting} starting, {held} held, {has_state}");
    }
}

#[test]
fn a_burst_at_zero_needs_no_tick_unless_strict() {
    for (compat, expected) in [(Compat::Better, 6), (Compat::Strict, 1)] {
        let (autoscaler, recorder) = take_over(compat, Active::No(Idle::NoTraffic), 0, 0);
        tick(&autoscaler, at(0));
        for average_concurrency in [1.0, 399.0] {
            let batch =
                StatBatch { at: at(1), stats: vec![(id(), stat("activator", average_concurrency))], poke: false };
            assert_eq!(autoscaler.record_stats(&batch, at(1)), []);
        }
        assert_eq!(*recorder.desired.lock(), Some(expected), "{compat:?}");
    }
}

#[test]
fn a_pod_dozes_however_late_its_first_stats_come() {
    for first_stats in [0, 30, 70, 200] {
        let mut spec = ServiceSpec { doze: Duration::from_secs(3600), ..ServiceSpec::named("shop") };
        spec.scale.initial_scale = 0;
        let pods = vec![Pod::new("shop-0".into(), ([127, 0, 0, 1], 1).into(), PodState::Ready, at(0))];
        let view = Arc::new(ServiceView { pods, ..ServiceView::new(Arc::new(spec), at(0)) });
        let autoscaler = Autoscaler::new(Config::default());
        let mut last = None;
        autoscaler.apply(&Snapshot { revisions: [(id(), view)].into(), ..Snapshot::default() }, at(0));
        for second in 0..400 {
            if second >= first_stats {
                let stats = vec![(id(), stat("shop-0", 0.0))];
                autoscaler.record_stats(&StatBatch { at: at(second), stats, poke: false }, at(second));
            }
            autoscaler.tick();
            autoscaler.evaluate_due(usize::MAX, at(second), |order| last = Some((order.wanted, order.doze)));
        }
        assert_eq!(last, Some((1, true)), "first stats after {first_stats} s");
    }
}
