//! The decisions that a reconciler gets.

use super::*;
use policy::active::{Active, Activity, Idle};
use policy::decider::Status;
use policy::reconciler::Takeover;
use policy::revision::{Aggregation, Bounds, NO_LIMIT, RevisionSpec, ScaleSpec, Timeouts, WindowSpec};
use policy::scrape::ScrapeError;
use policy::stat::Stat;
use policy::world::{Network, Path, Pod, PodPhase, RevisionView};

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
    let (scale, zero) = (ScaleSpec::KNATIVE, Duration::ZERO);
    let spec = RevisionSpec {
        service: "shop".into(),
        configuration: "shop".into(),
        container_concurrency: 0,
        timeouts: Timeouts { total: NO_LIMIT, response_start: None, idle: None, upgrade: None },
        scale,
        windows: WindowSpec {
            stable: scale.stable_window,
            panic: Duration::from_secs(6),
            aggregation: Aggregation::Linear,
        },
        bounds: Bounds {
            min_scale: 0,
            max_scale: 0,
            scale_to_zero: true,
            grace: zero,
            retention: zero,
            progress_deadline: NO_LIMIT,
        },
    };
    let pod = |number| Pod {
        name: format!("shop-{number}").into(),
        address: ([127, 0, 0, 1], 1).into(),
        phase: PodPhase::Ready,
        since: at(-600),
        start_took: None,
    };
    let view = RevisionView {
        spec: Arc::new(spec),
        pods: (0..ready).map(pod).collect(),
        path: Path::Activator,
        path_since: at(-600),
        trouble: None,
        without_room: 0,
        network: Network::default(),
    };
    let takeover = Takeover { activity: Activity::restore(active, at(-600), true), path: Path::Activator, replicas };
    let recorder = Arc::new(Recorder { takeover, desired: Mutex::default() });
    let config = Config { compat, silence: Silence::Idle, ..Config::default() };
    let autoscaler = Autoscaler::new(config).with_reconciler(recorder.clone());
    autoscaler.follow(&Snapshot { revisions: [(id(), Arc::new(view))].into(), ..Snapshot::default() }, at(0));
    (autoscaler, recorder)
}

fn tick(autoscaler: &Autoscaler, now: Moment) {
    autoscaler.tick();
    autoscaler.decide(usize::MAX, now, |order| panic!("a reconciler gets no orders: {order:?}"));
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
fn a_burst_at_zero_needs_no_tick_unless_strict() {
    for (compat, expected) in [(Compat::Better, 6), (Compat::Strict, 1)] {
        let (autoscaler, recorder) = take_over(compat, Active::No(Idle::NoTraffic), 0, 0);
        tick(&autoscaler, at(0));
        for average_concurrency in [1.0, 399.0] {
            let stat = Stat {
                pod_name: "activator".into(),
                average_concurrency,
                average_proxied_concurrency: 0.0,
                request_count: average_concurrency,
                proxied_request_count: 0.0,
            };
            let batch = StatBatch { at: at(1), stats: vec![(id(), stat)], poke: false };
            assert_eq!(autoscaler.ingest(&batch, at(1)), []);
        }
        assert_eq!(*recorder.desired.lock(), Some(expected), "{compat:?}");
    }
}
