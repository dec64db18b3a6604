//! Checks each forecast by feeding the autoscaler the load that it names.

use crate::diagnostics::why::{Refused, Why};
use crate::scaler::journal::Extent;
use crate::{Autoscaler, Config};
use model::moment::Moment;
use model::revision::{Bounds, Metric, RevisionId, ScaleSpec};
use model::service::{Pod, PodState, ServiceSpec, ServiceView, Snapshot};
use model::stat::{Stat, StatBatch};
use policy::load::collect::Silence;
use std::sync::Arc;
use std::time::Duration;

const BEGAN: i64 = 1_000;

fn second(seconds: i64) -> Moment {
    Moment::from_unix_millis(seconds * 1000)
}

pub(crate) fn id() -> RevisionId {
    RevisionId::new("default", "shop-00001")
}

pub(crate) fn spec(limit: u32, metric: Metric) -> ServiceSpec {
    let mut spec = ServiceSpec { container_concurrency: limit, ..ServiceSpec::named("shop") };
    spec.scale = ScaleSpec { metric, target: 7.0, total: 10.0, initial_scale: 0, ..ScaleSpec::KNATIVE };
    spec.bounds =
        Bounds { max_scale: 5, grace: Duration::ZERO, progress_deadline: Duration::from_secs(60), ..spec.bounds };
    spec
}

/// An autoscaler with a platform that follows each order at once.
struct Rig {
    autoscaler: Autoscaler,
    spec: Arc<ServiceSpec>,
    second: i64,
    pods: u32,
    /// The second and the new pod count of each change.
    orders: Vec<(i64, u32)>,
}

impl Rig {
    fn new(spec: &ServiceSpec) -> Rig {
        let config = Config { silence: Silence::Idle, ..Config::default() };
        let mut rig = Rig {
            autoscaler: Autoscaler::new(config),
            spec: Arc::new(spec.clone()),
            second: BEGAN,
            pods: 0,
            orders: Vec::new(),
        };
        rig.follow();
        rig
    }

    fn follow(&mut self) {
        let address = ([127, 0, 0, 1], 1).into();
        let since = second(BEGAN);
        let pod = |number: u32| Pod::new(format!("shop-00001-{number}").into(), address, PodState::Ready, since);
        let view =
            ServiceView { pods: (0..self.pods).map(pod).collect(), ..ServiceView::new(self.spec.clone(), since) };
        let snapshot = Snapshot { revisions: [(id(), Arc::new(view))].into(), ..Snapshot::default() };
        self.autoscaler.apply(&snapshot, second(self.second));
    }

    /// Reports one second of load, and ticks every other second.
    fn feed(&mut self, load: f64, arrived: f64) {
        self.second += 1;
        let at = second(self.second);
        let stat = Stat {
            pod_name: "activator".into(),
            average_concurrency: load,
            average_proxied_concurrency: 0.0,
            request_count: arrived,
            proxied_request_count: 0.0,
        };
        let mut orders = self.autoscaler.record_stats(&StatBatch { at, stats: vec![(id(), stat)], poke: false }, at);
        if self.second % 2 == 0 {
            self.autoscaler.tick();
            self.autoscaler.evaluate_due(100, at + Duration::from_millis(100), |order| orders.push(order));
        }
        for order in orders {
            if order.wanted != self.pods {
                self.pods = order.wanted;
                self.orders.push((self.second, order.wanted));
                self.follow();
            }
        }
    }

    fn fed(spec: &ServiceSpec, loads: &[f64]) -> Rig {
        let mut rig = Rig::new(spec);
        loads.iter().for_each(|&load| rig.feed(load, load));
        rig
    }

    fn why(&self) -> Why {
        let now = second(self.second) + Duration::from_millis(500);
        self.autoscaler.explanations("shop", None, now).unwrap().remove(0).why
    }

    /// The seconds of `load` until the pod count changes, and the new count.
    fn first_change(mut self, load: f64, within: u32) -> Option<(u32, u32)> {
        let before = self.pods;
        (1..=within).find_map(|fed| {
            self.feed(load, load);
            (self.pods != before).then_some((fed, self.pods))
        })
    }
}

#[test]
fn forecast_thresholds_are_accurate_to_one_percent() {
    let shapes: [(&str, Vec<f64>); 6] = [
        ("steady", vec![9.0; 130]),
        ("a jump", [vec![3.0; 100], vec![30.0; 5]].concat()),
        ("a fall", [vec![20.0; 130], vec![4.0; 20]].concat()),
        ("after panic", [vec![3.0; 100], vec![30.0; 10], vec![6.0; 61]].concat()),
        ("the first seconds", vec![2.0; 5]),
        ("the top", vec![90.0; 90]),
    ];
    let mut checked = 0;
    for (name, loads) in &shapes {
        for (limit, metric) in [(0, Metric::Concurrency), (10, Metric::Concurrency), (0, Metric::Rps)] {
            let spec = spec(limit, metric);
            let rig = || Rig::fed(&spec, loads);
            let why = rig().why();
            let pods = rig().pods;
            let changes = why.changes.as_ref().unwrap();
            assert_eq!(why.decision.as_ref().unwrap().wanted, Some(pods));
            let describe =
                |of: &super::Change| format!("{name} {limit} {metric:?}, {pods} pods: {of:?} of {changes:#?}");
            for change in &changes.list {
                let expected = Some((change.seconds, change.pods));
                let ask = |load| rig().first_change(load, change.seconds);
                let way = |of: Option<(u32, u32)>| of.map(|of| of.1.cmp(&pods));
                match (change.when.as_str(), change.does, change.does_not) {
                    ("above" | "below", Some(does), Some(does_not)) => {
                        assert_eq!(ask(does), expected, "{}", describe(change));
                        let off = if change.when == "above" { 0.99 } else { 1.01 };
                        for load in [does_not, does * off] {
                            assert_ne!(way(ask(load)), way(expected), "{load} {}", describe(change));
                        }
                    }
                    ("nothing", None, None) if change.pods > 0 => {
                        assert_eq!(ask(0.0), expected, "{}", describe(change))
                    }
                    ("nothing", None, None) => {
                        let mut ahead = rig();
                        let fed = (1..).find(|_| {
                            ahead.feed(0.0, 0.0);
                            ahead.pods == 0
                        });
                        assert_eq!(fed, Some(change.seconds), "{}", describe(change));
                    }
                    ("any", None, None) => assert_eq!(way(ask(0.0)), way(expected), "{}", describe(change)),
                    _ => panic!("{}", describe(change)),
                }
                checked += 1;
            }
            let then = changes.then.as_ref().map(|then| (then.seconds, then.pods));
            let within = then.map_or(120, |then| then.0);
            assert_eq!(rig().first_change(changes.as_now, within), then, "{name} {limit} {metric:?} {changes:#?}");
        }
    }
    assert!(checked > 50, "{checked}");
}

#[test]
fn the_forecast_names_the_limit_at_either_bound() {
    let spec = spec(10, Metric::Concurrency);
    let top = Rig::fed(&spec, &[90.0; 90]).why();
    assert_eq!(top.changes.unwrap().more_held.as_deref(), Some("max-scale"));
    let acted = top.decision.unwrap().limits;
    let setting = acted.last().unwrap().setting.clone().unwrap();
    assert_eq!((acted.last().unwrap().to, setting.name.as_str(), setting.value.as_str()), (5, "max-scale", "5"));
    let places = [
        "annotation autoscaling.knative.dev/max-scale",
        "config-autoscaler max-scale",
        "--max-scale",
        "scale.max",
        "ScaledService spec.scaling.maxScale",
    ];
    assert_eq!(setting.places, places);

    let mut zero = Rig::fed(&spec, &[2.0; 70]);
    (0..70).for_each(|_| zero.feed(0.0, 0.0));
    assert_eq!(zero.pods, 0);
    let changes = zero.why().changes.unwrap();
    assert_eq!(changes.list.len(), 1);
    assert_eq!(changes.list[0].words, "a request arrives: 1 pod");

    let mut warm = spec.clone();
    warm.bounds.min_scale = 2;
    let warm = Rig::fed(&warm, &[0.0; 70]).why().changes.unwrap();
    assert_eq!(warm.fewer_held.as_deref(), Some("min-scale"));
}

#[test]
fn a_backlog_shows_its_sum_and_gets_no_forecast() {
    let mut spec = spec(10, Metric::Concurrency);
    spec.bounds.max_scale = 0;
    let mut rig = Rig::new(&spec);
    (0..100).for_each(|_| rig.feed(2.0, 20.0));
    let text = |rig: &Rig| {
        let now = second(rig.second) + Duration::from_millis(500);
        super::words::explain(&rig.autoscaler.explanations("shop", None, now).unwrap(), &jiff::tz::TimeZone::UTC)
    };
    assert!(text(&rig).contains("what if") && !text(&rig).contains("backlog"), "{}", text(&rig));
    rig.feed(110.0, 200.0);
    rig.feed(210.0, 200.0);
    let text = text(&rig);
    for part in ["rate 200/s x duration 100 ms = 20 slots", "queue 200, and", "to drain it in 1.5 s", "work: 5 pods"] {
        assert!(text.contains(part), "{part:?} is not in\n{text}");
    }
    assert!(!text.contains("what if"), "{text}");
}

#[test]
fn inputs_are_the_windows_second_by_second() {
    let loads: Vec<f64> = (0..20).map(f64::from).collect();
    let why = Rig::fed(&spec(0, Metric::Concurrency), &loads).why();
    let inputs = why.inputs.unwrap();
    assert_eq!((inputs.stable.samples.len(), inputs.panic.samples.len()), (60, 6));
    assert_eq!(inputs.stable.samples.iter().flatten().copied().collect::<Vec<f64>>(), loads);
    assert_eq!(inputs.panic.samples[5], Some(19.0));
    assert_eq!((inputs.stable.average, inputs.panic.average), (9.5, 16.5));
}

#[test]
fn a_past_time_gets_the_decision_then_in_effect() {
    let rig = Rig::fed(&spec(0, Metric::Concurrency), &[vec![3.0; 100], vec![30.0; 20]].concat());
    let now = second(rig.second) + Duration::from_millis(500);
    let ask = |at: i64| {
        rig.autoscaler
            .explanations("default/shop-00001", Some(second(at)), now)
            .map(|all| Vec::from_iter(all.into_iter().map(|one| one.why)))
    };
    let (risen, to) = *rig.orders.iter().find(|order| order.1 > 1).unwrap();
    let before = ask(risen - 1).unwrap().remove(0);
    assert_eq!(before.decision.as_ref().unwrap().wanted, Some(1));
    assert!(before.after.is_some() && before.inputs.is_none() && before.changes.is_none() && !before.undecided);
    let then = ask(risen + 1).unwrap().remove(0);
    assert_eq!(then.decision.unwrap().wanted, Some(to));
    assert_eq!(then.before.unwrap().wanted, Some(1));

    match ask(BEGAN - 1) {
        Err(Refused::TooEarly { revision, since: Some(since) }) => {
            assert_eq!((revision.as_str(), since.unix_seconds() / 10), ("default/shop-00001", BEGAN / 10));
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(ask(rig.second + 5), Err(Refused::Future));
    assert_eq!(rig.autoscaler.explanations("shpo", None, now), Err(Refused::Unknown(vec!["shop".to_owned()])));
    assert_eq!(
        rig.autoscaler.explanations("other/shop-00001", None, now),
        Err(Refused::Unknown(vec!["shop".to_owned(), "shop-00001".to_owned()]))
    );

    // Without later decisions, the last one is shown and marked as `undecided`.
    let much_later = now + Duration::from_secs(100);
    let why = rig.autoscaler.explanations("shop", None, much_later).unwrap().remove(0).why;
    assert!(why.undecided && why.decision.is_some());
}

#[test]
fn the_history_survives_a_restart() {
    let rig = Rig::fed(&spec(0, Metric::Concurrency), &[vec![3.0; 100], vec![30.0; 20]].concat());
    let mut written = Vec::new();
    rig.autoscaler.write_histories(Extent::Whole, &mut Default::default(), &mut written).unwrap();
    let mut next = Rig::new(&spec(0, Metric::Concurrency));
    let now = second(rig.second + 60);
    // The history survives both before and after a snapshot lists the revision.
    let other = Autoscaler::new(Config::default());
    assert_eq!(other.read_history(written.as_slice(), now).unwrap(), 1);
    let mut again = Vec::new();
    other.write_histories(Extent::Whole, &mut Default::default(), &mut again).unwrap();
    assert_eq!(again, written);
    next.autoscaler = other;
    next.second = rig.second + 60;
    next.pods = 5;
    next.follow();
    (0..6).for_each(|_| next.feed(30.0, 30.0));
    let now = second(next.second) + Duration::from_millis(500);
    let old = next.autoscaler.explanations("shop", Some(second(BEGAN + 50)), now).unwrap().remove(0).why;
    assert_eq!(old.decision.unwrap().wanted, Some(1));
    let away = next.autoscaler.explanations("shop", Some(second(rig.second + 30)), now).unwrap().remove(0).why;
    assert!(away.undecided && away.after.is_some());
    let (history, _) = next.autoscaler.bytes();
    assert!(history > 0 && history < 4096, "{history}");
}
