use super::*;
use crate::load::collect::{Load, Silence};
use crate::load::timeline::{Meter, MeterReport};
use model::compat::Compat;
use model::revision::{Aggregation, Metric, WindowSpec};
use model::service::PodState;
use std::net::{Ipv4Addr, SocketAddr};

fn ms(millis: i64) -> Moment {
    Moment::from_unix_millis(millis)
}

fn load() -> Collection {
    let stable = Duration::from_secs(60);
    let panic = Duration::from_secs(6);
    let windows = WindowSpec { stable, panic, aggregation: Aggregation::Linear };
    Collection::new(&windows, Silence::Unknown, Compat::Better)
}

fn stat(name: &str, inside: f64, proxied: f64) -> Stat {
    Stat {
        pod_name: name.into(),
        average_concurrency: inside,
        average_proxied_concurrency: proxied,
        request_count: inside,
        proxied_request_count: proxied,
    }
}

fn record(all: &mut Reporters, at: Moment, stat: &Stat, urgent: bool, load: &mut Collection) {
    let heard = all.hear(&stat.pod_name, None, at, || None);
    all.record(heard, at, stat, urgent, load).unwrap();
}

fn pods(phases: &[PodState]) -> Vec<Pod> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let pod = |(at, state): (usize, &PodState)| Pod::new(format!("p{at}").into(), address, *state, ms(0));
    phases.iter().enumerate().map(pod).collect()
}

fn panic_load(load: &mut Collection, now: Moment) -> f64 {
    match load.load(Metric::Concurrency, now) {
        Load::Average { panic, .. } => panic,
        none => panic!("{none:?}"),
    }
}

#[test]
fn a_silent_reporter_is_carried_forward_for_a_bounded_time() {
    let mut all = Reporters::default();
    let mut load = load();
    for second in 1..=100 {
        record(&mut all, ms(second * 1000), &stat("a", 0.0, 0.0), false, &mut load);
        if second <= 20 {
            record(&mut all, ms(second * 1000), &stat("b", 6.0, 0.0), false, &mut load);
        }
        all.fill(ms(second * 1000 + 100), &mut load, |_| false);
        let inside = panic_load(&mut load, ms(second * 1000 + 100));
        match second {
            10..=80 => assert!((5.0..=6.0).contains(&inside), "{second}: {inside}"),
            90.. => assert_eq!(inside, 0.0, "{second}"),
            _ => {}
        }
    }
}

#[test]
fn a_late_report_replaces_the_estimate() {
    let mut all = Reporters::default();
    let mut load = load();
    record(&mut all, ms(10_000), &stat("a", 6.0, 0.0), false, &mut load);
    assert_eq!(all.fill(ms(13_100), &mut load, |_| false), 1);
    assert_eq!(load.second(13), Some((6.0, 6.0)));
    for second in 11..=14 {
        record(&mut all, ms(second * 1000), &stat("a", 2.0, 0.0), false, &mut load);
    }
    let seen: Vec<f64> = (10..=14).filter_map(|second| load.second(second)).map(|(inside, _)| inside).collect();
    assert_eq!(seen, [6.0, 2.0, 2.0, 2.0, 2.0]);
    assert_eq!(all.fill(ms(14_100), &mut load, |_| false), 0);
}

#[test]
fn idle_and_removed_reporters_are_not_carried_forward() {
    let mut all = Reporters::default();
    let mut load = load();
    record(&mut all, ms(10_000), &stat("activator", 0.0, 0.0), false, &mut load);
    record(&mut all, ms(10_000), &stat("p1", 5.0, 0.0), false, &mut load);
    all.remove_pod(&"p1".into(), ms(10_100));
    // The pod's final report arrives after its removal.
    record(&mut all, ms(10_500), &stat("p1", 5.0, 0.0), false, &mut load);
    assert_eq!((all.fill(ms(13_000), &mut load, |_| false), all.len()), (0, 0));
}

#[test]
fn an_announcement_adds_to_the_report_that_omits_it() {
    let mut all = Reporters::default();
    let mut load = load();
    record(&mut all, ms(10_300), &stat("activator", 4.0, 0.0), true, &mut load);
    record(&mut all, ms(11_000), &stat("activator", 0.0, 0.0), false, &mut load);
    assert_eq!(all.fill(ms(13_100), &mut load, |_| false), 1);
    assert_eq!(load.second(13), Some((4.0, 4.0)));
}

#[test]
fn an_announcement_after_a_report_is_not_counted_twice() {
    let mut meter = Meter::new();
    let mut all = Reporters::default();
    let mut load = load();
    let mut report = |at: Moment, measured: MeterReport, urgent: bool| {
        let MeterReport { average_concurrency, request_count, .. } = measured;
        let average_proxied_concurrency = 0.0;
        let proxied_request_count = 0.0;
        let stat = Stat {
            pod_name: "activator".into(),
            average_concurrency,
            average_proxied_concurrency,
            request_count,
            proxied_request_count,
        };
        record(&mut all, at, &stat, urgent, &mut load);
        all.list[0].concurrency
    };
    // Two requests arrive just before a tick, and the second is announced just after it.
    assert!(meter.enter(ms(10_980)));
    assert_eq!(report(ms(10_980), MeterReport::ANNOUNCEMENT, true), 1.0);
    assert!(!meter.enter(ms(10_981)));
    let last = report(ms(11_000), meter.tick(ms(11_000)).unwrap(), false);
    assert!((1.9..=2.0).contains(&last), "{last}");
    assert_eq!(report(ms(11_001), meter.announce(0.0, ms(11_001)).unwrap(), true), 2.0);
    // If the activator stalled here, two would be carried forward. It continues, so three are.
    assert!(!meter.enter(ms(11_500)));
    assert_eq!(report(ms(11_500), meter.announce(0.0, ms(11_500)).unwrap(), true), 3.0);
    assert_eq!(report(ms(12_000), meter.tick(ms(12_000)).unwrap(), false), 3.0);
}

#[test]
fn a_short_announced_request_leaves_no_load() {
    let mut all = Reporters::default();
    let mut load = load();
    record(&mut all, ms(10_900), &stat("activator", 1.0, 0.0), true, &mut load);
    record(&mut all, ms(11_000), &stat("activator", 0.0, 0.0), false, &mut load);
    record(&mut all, ms(12_000), &stat("activator", 0.0, 0.0), false, &mut load);
    assert_eq!(all.in_flight(), 0.0);
    assert_eq!((all.fill(ms(20_000), &mut load, |_| false), all.len()), (0, 0));
    // The request counts in its own second, and in no later one.
    assert_eq!(load.second(10), Some((1.0, 1.0)));
    for second in 11..=20 {
        assert_eq!(load.second(second).unwrap_or_default(), (0.0, 0.0), "{second}");
    }
}

#[test]
fn a_scraped_pod_is_not_filled_in() {
    let mut all = Reporters::default();
    let mut load = load();
    for name in ["p1", "activator"] {
        record(&mut all, ms(10_000), &stat(name, 3.0, 0.0), false, &mut load);
    }
    assert_eq!(all.fill(ms(13_100), &mut load, |name| name == "p1"), 1);
    assert_eq!(load.second(13), Some((3.0, 3.0)));
}

#[test]
fn tracked_reporters_are_bounded() {
    let mut all = Reporters::default();
    let mut load = load();
    for n in 0..REPORTERS_MAX + 9 {
        record(&mut all, ms(10_000), &stat(&n.to_string(), 1.0, 0.0), false, &mut load);
    }
    assert_eq!(all.len(), REPORTERS_MAX);
}

#[test]
fn a_pod_counts_as_pushing_after_a_recent_push() {
    let mut all = Reporters::default();
    let mut load = load();
    let pods = pods(&[PodState::Ready]);
    let name = &pods[0].name;
    let pod = || Some(name.clone());
    assert!(all.hear(name, None, ms(10_000), pod).begins && !all.hear(name, None, ms(11_000), pod).begins);
    assert!(all.push("p0", ms(12_000)) && !all.push("p1", ms(12_000)) && !all.push("p0", ms(12_500)));
    assert!(all.hear(name, None, ms(12_500), pod).begins);
    // A pod's last push may arrive after its removal.
    all.set_pods(&pods, &[], ms(13_000));
    assert!(!all.hear(name, None, ms(13_500), || None).begins && all.hear(name, None, ms(15_000), || None).begins);
    assert!(!all.push("p0", ms(15_000)));
    all.fill(ms(73_000), &mut load, |_| false);
    assert_eq!(all.heap_bytes(), 0);
    // A reporter may push before it is known to be a pod.
    record(&mut all, ms(80_000), &stat("p0", 1.0, 0.0), false, &mut load);
    assert!(!all.push("p0", ms(80_000)));
    all.set_pods(&[], &pods, ms(80_500));
    assert!(all.hear(name, None, ms(81_000), || None).begins && all.push("p0", ms(81_000)));
}

#[test]
fn the_index_matches_the_list_and_is_freed_when_empty() {
    let mut all = Reporters::default();
    let mut load = load();
    let mut expected = HashMap::new();
    let mut seed = 7_u32;
    for step in 0..4000_u32 {
        seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        let name = ((seed >> 8) % 64).to_string();
        let at = ms(10_000 + i64::from(step));
        if seed >> 24 < if step < 2000 { 60 } else { 200 } {
            all.remove_pod(&name.as_str().into(), at);
            expected.remove(&name);
            all.removed.clear();
        } else {
            record(&mut all, at, &stat(&name, f64::from(step), 0.0), false, &mut load);
            expected.insert(name, f64::from(step));
        }
        assert_eq!(all.len(), expected.len());
        let right = |(name, inside): (&String, &f64)| all.list[all.index_of(name).unwrap()].in_flight == *inside;
        assert!(expected.iter().all(right), "{step}");
    }
    all.fill(ms(200_000), &mut load, |_| false);
    assert_eq!((all.len(), all.heap_bytes()), (0, 0));
}

#[test]
fn starting_pods_are_removed_first_then_the_least_busy() {
    let pods = pods(&[PodState::Ready, PodState::Ready, PodState::Starting, PodState::Ready, PodState::Terminating]);
    let mut all = Reporters::default();
    let mut load = load();
    for (name, inside) in [("p0", 3.0), ("p1", 0.0), ("p3", 0.5)] {
        record(&mut all, ms(10_000), &stat(name, inside, inside), false, &mut load);
    }
    let names = |count| all.surplus(&pods, count, ms(10_100)).join(" ");
    assert_eq!((names(1), names(3), names(9)), ("p2".into(), "p2 p1 p3".into(), "p2 p1 p3 p0".to_owned()));
}
