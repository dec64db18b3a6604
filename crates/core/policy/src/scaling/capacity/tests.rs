use super::*;

/// A revision whose pods each report once a second.
struct Rig {
    spec: ServiceSpec,
    capacity: Capacity,
    second: i64,
}

impl Rig {
    fn new() -> Rig {
        let spec = ServiceSpec { learns_capacity: true, ..ServiceSpec::named("app") };
        Rig { capacity: Capacity::new(&spec, Moment::default()), spec, second: 0 }
    }

    fn now(&self) -> Moment {
        Moment::from_unix_millis(self.second * 1000)
    }

    /// `reporting` of the `ready` pods send `each` for so many seconds. Returns the last minimum.
    fn run(&mut self, seconds: u32, (ready, reporting): (u32, u32), each: Responses) -> Option<i32> {
        let mut floor = None;
        for _ in 0..seconds {
            self.second += 1;
            let now = self.now();
            (0..reporting).for_each(|_| self.capacity.report(each, ready, now));
            self.capacity.advance(&self.spec, ready, now);
            floor = self.capacity.min_scale(&self.spec, ready);
        }
        floor
    }

    fn finding(&self, concurrency: f64) -> Option<Finding> {
        self.capacity.finding(&self.spec, concurrency, self.now())
    }

    /// One pod serves 10 of 20 requests a second, ever more slowly, and then none in time.
    fn overload(&mut self) -> Option<i32> {
        assert_eq!(self.run(4, (1, 1), pod(20, 10, 0, 100)), None);
        assert_eq!(self.run(2, (1, 1), pod(20, 10, 0, 1500)), None);
        self.run(8, (1, 1), pod(20, 0, 20, 0))
    }

    fn overloaded() -> Rig {
        let mut rig = Rig::new();
        assert_eq!(rig.overload(), Some(3));
        rig
    }
}

fn pod(arrived: u32, responded: u32, abandoned: u32, quickest_millis: u32) -> Responses {
    Responses { arrived, responded, abandoned, quickest_micros: quickest_millis * 1000 }
}

#[test]
fn slow_requests_cancels_stalls_and_errors_teach_nothing() {
    for each in [
        pod(50, 5, 45, 100),
        pod(50, 0, 50, 0),
        pod(50, 0, 0, 0),
        pod(50, 25, 25, 100),
        pod(50, 1, 1, 100),
        pod(1, 0, 0, 0),
    ] {
        let mut rig = Rig::new();
        rig.run(10, (1, 1), pod(50, 50, 0, 100));
        assert_eq!(rig.run(120, (1, 1), each), None, "{each:?}");
        assert_eq!(rig.finding(50.0), None, "{each:?}");
    }
}

#[test]
fn late_responses_show_an_overload_that_was_too_steep_for_a_slow_one_in_time() {
    for (late_millis, expected) in [(0, None), (100, None), (3000, Some(4))] {
        let mut rig = Rig::new();
        rig.run(2, (1, 1), pod(50, 10, 20, 100));
        assert_eq!(rig.run(10, (1, 1), pod(50, 0, 50, late_millis)), expected);
    }
}

#[test]
fn without_the_setting_an_overload_orders_no_pods_and_gives_advice() {
    let mut rig = Rig::new();
    rig.spec.learns_capacity = false;
    assert_eq!(rig.overload(), None);
    assert_eq!(rig.finding(40.0).map(|finding| (finding.scales, finding.suggested)), Some((false, 1)));
}

#[test]
fn the_capacity_is_forgotten_once_the_first_pods_could_serve_the_arrivals() {
    let mut rig = Rig::overloaded();
    assert_eq!(rig.run(70, (3, 3), pod(3, 3, 0, 100)), None);
    assert_eq!(rig.finding(1.0), None);
    assert_eq!(rig.run(70, (1, 1), pod(50, 50, 0, 100)), None);
}

#[test]
fn a_learned_rate_follows_the_arrivals_of_all_pods_also_if_only_some_report() {
    for reporting in [4, 1] {
        let mut rig = Rig::overloaded();
        assert_eq!(rig.run(70, (4, reporting), pod(3, 3, 0, 100)), Some(2));
        let finding = rig.finding(1.0).unwrap();
        assert!(finding.scales && finding.suggested == 1, "{finding:?}");
    }
}

#[test]
fn pods_that_raise_the_rate_earn_more_and_those_that_do_not_earn_none() {
    for (responded, most) in [(2, 4), (10, 16)] {
        let mut rig = Rig::overloaded();
        assert_eq!(rig.run(60, (4, 4), pod(100, responded, 90, 1500)), Some(most));
    }
}

#[test]
fn the_minimum_ends_with_the_stable_window_and_respects_the_scale_up_rate() {
    let mut rig = Rig::overloaded();
    rig.spec.scale.max_scale_up_rate = 2.0;
    assert_eq!(rig.run(1, (1, 1), pod(20, 0, 20, 0)), Some(2));
    assert_eq!(rig.run(59, (4, 4), Responses::default()), Some(4));
    assert_eq!(rig.run(1, (4, 4), Responses::default()), None);
    rig.run(2, (1, 1), Responses::default());
    assert_eq!(rig.capacity.heap_bytes(), 0);
}

#[test]
fn a_closed_loop_is_named_with_the_number_of_workers_although_a_quick_path_was_seen() {
    for workers in [1, 4] {
        let mut rig = Rig::new();
        rig.run(1, (1, 1), pod(1, 1, 0, 1));
        rig.run(1, (1, 1), pod(1, 1, 0, 100));
        assert_eq!(rig.run(20, (1, 1), pod(10 * workers, 10 * workers, 0, 3000 / workers)), None);
        let finding = rig.finding(30.0).unwrap();
        assert_eq!((finding.scales, finding.suggested), (false, workers));
    }
}

#[test]
fn absurd_reports_neither_panic_nor_grow_the_state() {
    let mut rig = Rig::new();
    let most = Responses { arrived: u32::MAX, responded: 1, abandoned: u32::MAX, quickest_micros: u32::MAX };
    rig.run(1, (1, 1), pod(1, 1, 0, 1000));
    assert_eq!(rig.run(200, (1, 50), most), Some(4));
    assert!(rig.capacity.seconds.len() < 10 && rig.finding(f64::NAN).is_some());
}
