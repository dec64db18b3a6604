//! Checks forecasts by feeding the predicted load to the real evaluation.

use super::*;
use crate::load::collect::Silence;
use crate::scaling::evaluate::{Evaluation, ScaleInputs, ScalerState, evaluate};
use model::revision::{Aggregation, Bounds, ScaleSpec, WindowSpec};
use model::service::{Path, ServiceSpec};

/// A deterministic random number generator.
struct Rng(u64);

impl Rng {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        self.0 >> 33
    }

    fn of<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.next() as usize % from.len()]
    }

    fn share(&mut self) -> f64 {
        (self.next() % 1000) as f64 / 1000.0
    }
}

fn second(seconds: i64) -> Moment {
    Moment::from_unix_millis(seconds * 1000)
}

fn spec(rng: &mut Rng) -> ServiceSpec {
    let limit = rng.of(&[0, 0, 1, 10]);
    let total = if limit > 0 { f64::from(limit) } else { rng.of(&[1.0, 10.0, 100.0]) };
    let stable = Duration::from_secs(rng.of(&[6, 10, 30, 60]));
    let min = rng.of(&[0, 0, 0, 2]);
    ServiceSpec {
        container_concurrency: limit,
        scale: ScaleSpec {
            metric: rng.of(&[Metric::Concurrency, Metric::Concurrency, Metric::Rps]),
            target: total * rng.of(&[0.7, 1.0]),
            total,
            target_burst_capacity: rng.of(&[211.0, 0.0, -1.0, 10.0]),
            stable_window: stable,
            max_scale_up_rate: rng.of(&[1000.0, 2.0]),
            scale_down_delay: Duration::from_secs(rng.of(&[0, 0, 10, 40])),
            initial_scale: min.max(rng.of(&[0, 1])),
            activation_scale: rng.of(&[0, 0, 3]),
            ..ScaleSpec::KNATIVE
        },
        windows: WindowSpec {
            stable,
            panic: WindowSpec::panic_of(stable, 10.0),
            aggregation: rng.of(&[Aggregation::Linear, Aggregation::Linear, Aggregation::WeightedExponential]),
        },
        bounds: Bounds {
            min_scale: min,
            max_scale: rng.of(&[0, 0, 10, 3]),
            scale_to_zero: rng.of(&[true, true, false]),
            grace: Duration::from_secs(rng.of(&[0, 30])),
            retention: Duration::from_secs(rng.of(&[0, 0, 45])),
            progress_deadline: Duration::from_secs(60),
        },
        ..ServiceSpec::named("shop")
    }
}

/// A revision that is evaluated 0.1 s into every other second, and whose pods start instantly.
#[derive(Clone)]
struct World<'a> {
    course: Course<'a>,
    second: i64,
    /// The second and pod count of each order.
    orders: Vec<(i64, u32)>,
}

impl World<'_> {
    /// Feeds one second of load at its start, and evaluates every other second.
    fn feed(&mut self, load: (f64, f64), grows: bool) {
        self.second += 1;
        self.course.collection.add(second(self.second), load.0, load.1);
        if self.course.status.poke(load.0, self.course.compat) {
            self.decide(second(self.second), grows);
        }
        if self.second % 2 == 0 {
            self.decide(second(self.second) + Duration::from_millis(100), grows);
        }
    }

    fn decide(&mut self, at: Moment, grows: bool) {
        let course = &mut self.course;
        let inputs = ScaleInputs {
            ready: course.ready,
            starting: course.starting,
            pods: course.ready + course.starting > 0,
            floor: None,
            in_path_for: course.in_path_since.map(|since| at.since(since)),
        };
        let state = ScalerState {
            collection: &mut course.collection,
            backlog: &mut course.backlog,
            memory: &mut course.memory,
            status: &mut course.status,
            zero: &mut course.zero,
        };
        let Evaluation { verdict, .. } = evaluate(course.spec, &inputs, state, course.compat, at);
        if let Some(pods) = verdict.order {
            course.own_order = pods;
            course.starting = course.starting.min(pods.saturating_sub(course.ready));
            course.ready = if grows { pods } else { course.ready.min(pods) };
            course.pods = course.ready > 0;
        }
        course.in_path_since = match (verdict.path, course.in_path_since) {
            (Path::Direct, _) => None,
            (Path::Activator, since) => since.or(Some(at)),
        };
        if self.orders.last().is_none_or(|last| last.1 != course.own_order) {
            self.orders.push((self.second, course.own_order));
        }
    }

    /// The seconds of `load` until the order changes, and the new count; `None` if not within `within`.
    fn first_change(&self, load: f64, latency: f64, within: u32) -> Option<(u32, u32)> {
        let mut ahead = self.clone();
        ahead.orders.clear();
        let before = self.course.own_order;
        let load = match self.course.spec.scale.metric {
            Metric::Concurrency => (load, load / latency),
            Metric::Rps => (load * latency, load),
        };
        for fed in 1..=within {
            ahead.feed(load, false);
            if ahead.course.own_order != before {
                return Some((fed, ahead.course.own_order));
            }
        }
        None
    }
}

fn world<'a>(spec: &'a ServiceSpec, rng: &mut Rng) -> World<'a> {
    let compat = rng.of(&[Compat::Better, Compat::Better, Compat::Strict]);
    let began = second(1000);
    let course = Course {
        spec,
        compat,
        collection: Collection::new(&spec.windows, rng.of(&[Silence::Idle, Silence::Unknown]), compat),
        backlog: Backlog::new(&spec.windows),
        memory: Memory::new(&spec.scale, 0, began, compat),
        status: Status::initial(&spec.scale, compat),
        zero: ZeroState::new(began, compat),
        own_order: 0,
        ready: 0,
        starting: 0,
        pods: false,
        in_path_since: Some(began),
    };
    let mut world = World { course, second: 1000, orders: Vec::new() };
    let mut load = 0.0;
    for at in 0..rng.of(&[3, 20, 70, 150]) {
        if at % 20 == 0 {
            load = rng.of(&[0.0, 0.5, 1.0, 2.5, 7.0, 7.1]) * spec.scale.total * rng.of(&[0.3, 1.0]);
        }
        let noisy = load * (0.9 + 0.2 * rng.share());
        world.feed((noisy, noisy * 2.0), true);
    }
    if rng.of(&[true, false, false]) {
        (0..150).for_each(|_| world.feed((0.0, 0.0), true));
    }
    world
}

#[test]
fn predictions_hold_and_thresholds_are_within_one_percent() {
    let mut seen = [0; 4];
    for seed in 0..200 {
        let mut rng = Rng(seed);
        let spec = spec(&mut rng);
        let world = world(&spec, &mut rng);
        let now = second(world.second) + Duration::from_millis(rng.next() as i64 as u64 % 900 + 101);
        let next = second(world.second + 2 - world.second % 2) + Duration::from_millis(100);
        let beat = Beat { next, every: Duration::from_secs(2) };
        let predicted = forecast(&world.course, beat, |_| None, now);
        let latency = super::latency(&world.course, now);
        assert!(!predicted.cut_short, "{seed}");
        for change in predicted.more.iter().chain(&predicted.fewer) {
            let expected = Some((change.seconds, change.pods));
            let simulate = |load: f64| world.first_change(load, latency, change.seconds);
            let context = || format!("seed {seed}: {change:?} of {predicted:?}\n{:?}", world.course);
            match change.when {
                When::Above(edge) => {
                    assert_eq!(simulate(edge.does), expected, "{}", context());
                    let more = |of: Option<(u32, u32)>| of.is_some_and(|of| of.1 > world.course.own_order);
                    assert!(!more(simulate(edge.does_not)), "{}", context());
                    assert!(edge.does_not == 0.0 || !more(simulate(edge.does * 0.99)), "{}", context());
                    seen[0] += 1;
                }
                When::Below(edge) => {
                    assert_eq!(simulate(edge.does), expected, "{}", context());
                    // Neither a second less nor slightly more load causes the change.
                    assert_eq!(world.first_change(edge.does, latency, change.seconds - 1), None, "{}", context());
                    let less = |of: Option<(u32, u32)>| of.is_some_and(|of| of.1 < world.course.own_order);
                    assert!(!less(simulate(edge.does_not)) && !less(simulate(edge.does * 1.01)), "{}", context());
                    seen[1] += 1;
                }
                When::Nothing if change.pods == 0 => {
                    let mut ahead = world.clone();
                    let mut fed = 0;
                    while ahead.course.own_order > 0 && fed <= change.seconds {
                        ahead.feed((0.0, 0.0), false);
                        fed += 1;
                    }
                    assert_eq!(fed, change.seconds, "{}", context());
                    seen[2] += 1;
                }
                When::Nothing => assert_eq!(simulate(0.0), expected, "{}", context()),
                When::Any => {
                    assert_eq!(
                        simulate(0.0).map(|of| of.1 > world.course.own_order),
                        simulate(1e6).map(|of| of.1 > world.course.own_order),
                        "{}",
                        context()
                    );
                }
                When::FirstRequest => {
                    let mut ahead = world.clone();
                    ahead.course.collection.add(now, 1.0, 1.0);
                    ahead.decide(now, false);
                    assert_eq!(ahead.course.own_order, change.pods, "{}", context());
                    seen[3] += 1;
                }
            }
        }
        if predicted.more.is_empty() {
            let ordered = world.course.own_order;
            assert!(ordered == 0 || world.first_change(1e8, latency, 60).is_none_or(|of| of.1 < ordered), "{seed}");
        }
    }
    let [above, below, zero, first] = seen;
    assert!(above > 100 && below > 50 && zero > 50 && first > 20, "{seen:?}");
}

#[test]
fn the_longest_windows_fit_the_work_budget() {
    let mut rng = Rng(7);
    let mut long = spec(&mut rng);
    long.scale.stable_window = Duration::from_secs(3600);
    long.scale.scale_down_delay = Duration::from_secs(3600);
    long.windows = WindowSpec {
        stable: Duration::from_secs(3600),
        panic: Duration::from_secs(360),
        aggregation: Aggregation::Linear,
    };
    long.bounds.min_scale = 0;
    let mut world = world(&long, &mut rng);
    (0..200).for_each(|_| world.feed((long.scale.target * 1.5, 1.0), true));
    let now = second(world.second) + Duration::from_millis(500);
    let beat = Beat { next: second(world.second + 2) + Duration::from_millis(100), every: Duration::from_secs(2) };
    let predicted = forecast(&world.course, beat, |_| None, now);
    assert!(!predicted.cut_short && !predicted.fewer.is_empty(), "{predicted:?}");
}
