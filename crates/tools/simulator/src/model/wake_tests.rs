//! Wake-ups and backlogs, against Knative's algorithm on the same load.

use super::{Outcome, Simulation};
use crate::scenario::{Habits, Scenario};

/// A trickle, so that the first wake-up, which has no history, does not set the peak.
const HISTORY: &str = "0s: 0.5, 70s: 0";

fn run_with(yaml: &str, habits: Habits) -> Outcome {
    Simulation::new(Scenario { habits, ..Scenario::parse(yaml).unwrap() }.into()).finish()
}

fn run(settings: &str, steps: &str, policy: &str) -> Outcome {
    let unit = if settings.contains("closed") { "concurrency" } else { "rps" };
    let yaml = format!(
        "{{policy: {policy}, duration: 330s, max-scale: 0, {settings}, load: {{unit: {unit}, steps: {{{steps}}}}}}}"
    );
    Simulation::new(Scenario::parse(&yaml).unwrap().into()).finish()
}

fn app(limit: u32, request: &str, start: &str) -> String {
    format!("container-concurrency: {limit}, request-duration: {request}, pod-start: {start}")
}

#[test]
fn a_backlog_gets_the_pods_that_its_work_needs() {
    let known = |rest| format!("{HISTORY}, {rest}");
    let closed = |settings| format!("{settings}, clients: closed");
    // The most pods, the pods at the end, and the most waiting relative to Knative's.
    for (kind, settings, steps, most, last, waiting) in [
        ("slow start", app(10, "100ms", "15s"), known("240s: 200"), 10, 3, 1.3),
        ("no history", app(10, "100ms", "2s"), "0s: 0, 240s: 200".into(), 10, 3, 1.3),
        ("slow start without history", app(10, "100ms", "15s"), "0s: 0, 241s: 200".into(), 60, 3, 1.3),
        ("no limit", app(0, "50ms", "15s"), known("240s: 500"), 2, 1, 1.3),
        ("rps", app(10, "20ms", "15s") + ", metric: rps", known("240s: 500"), 4, 4, 1.3),
        ("step while awake", app(10, "100ms", "15s"), "0s: 1, 240s: 400".into(), 18, 6, 1.3),
        (
            "burst that the ready pod clears",
            app(10, "100ms", "15s") + ", initial-pods: 1, profile: {start: 15s}",
            "0s: 1, 240s: 300, 242s: 1".into(),
            1,
            1,
            1.3,
        ),
        ("long jobs", app(1, "60s", "5s"), "0s: 1, 1s: 0, 280s: 20, 282s: 0".into(), 58, 58, 1.3),
        ("long jobs without history", app(1, "100s", "5s"), "0s: 0, 240s: 20, 242s: 0".into(), 58, 58, 1.6),
        ("closed loop", closed(app(10, "100ms", "15s")), "0s: 1, 70s: 0, 240s: 100".into(), 15, 15, 1.3),
        ("closed loop at limit 1", closed(app(1, "100ms", "5s")), "0s: 0, 240s: 50".into(), 72, 72, 1.6),
        ("closed loop while awake", closed(app(10, "10ms", "5s")), "0s: 2, 240s: 100".into(), 15, 15, 1.3),
    ] {
        let [ours, knative] = ["zeroscale", "knative"].map(|policy| run(&settings, &steps, policy));
        let peak = ours.summary.peak_pods;
        let end = ours.timeline.last().unwrap().ready;
        let ratio = ours.summary.wait_seconds / knative.summary.wait_seconds;
        assert!(
            peak <= most && end == last && ratio <= waiting,
            "{kind}: {peak} pods, {end} at the end, {ratio:.2} of the waiting"
        );
        assert_eq!(ours.summary.rejected_requests, 0.0, "{kind}");
    }
}

#[test]
fn a_wake_up_with_history_stays_within_four_times_the_need() {
    let mut random = fastrand::Rng::with_seed(1);
    for _ in 0..100 {
        let mut between = |least: f64, most: f64| least * (most / least).powf(random.f64());
        let rate = between(1.0, 300.0);
        let request = between(0.01, 1.0);
        let start = between(0.5, 25.0);
        let limit = [0, 1, 2, 4, 10, 50][random.usize(..6)];
        let need = (rate * request / (0.7 * f64::from(if limit == 0 { 100 } else { limit }))).ceil();
        let settings = app(limit, &request.to_string(), &start.to_string());
        let steps = format!("{HISTORY}, 270s: {rate}");
        let summary = run(&settings, &steps, "zeroscale").summary;
        let peak = f64::from(summary.peak_pods);
        assert!(peak <= (4.0 * need).max(need + 3.0), "{settings}, {rate} a second: {peak} pods for a need of {need}");
        assert_eq!(summary.rejected_requests, 0.0, "{settings}, {rate} a second");
    }
}

#[test]
fn a_start_of_a_minute_stays_within_four_times_the_need() {
    for (limit, rate) in [(1, 1), (1, 20), (4, 10), (10, 3), (10, 100)] {
        for history in ["0s: 0", "0s: 0.1, 70s: 0"] {
            let need = (f64::from(rate * 2) / (0.7 * f64::from(limit))).ceil() as u32;
            let peak =
                run(&app(limit, "2s", "60s"), &format!("{history}, 200s: {rate}"), "zeroscale").summary.peak_pods;
            assert!(peak <= 4 * need, "limit {limit}, {rate} a second after {history}: {peak} pods for {need}");
        }
    }
}

#[test]
fn pods_for_a_backlog_go_when_it_has_drained_but_for_those_that_its_arrivals_needed() {
    let wanted = |start, steps: &str| {
        let outcome = run(&app(10, "100ms", start), &format!("{HISTORY}, {steps}"), "zeroscale");
        Vec::from_iter(outcome.timeline.iter().map(|state| (state.wanted, state.ready)))
    };
    let drained = wanted("15s", "240s: 200");
    assert_eq!((drained[250].0, drained[272].0), (9, 4));
    let spike = wanted("30s", "150s: 1, 240s: 400, 246s: 1");
    // 400 requests/s need 6 pods, which stay in case the spike comes back.
    assert!(spike[245].0 > 10 && spike[240..].iter().all(|(_, ready)| *ready <= 8), "{:?}", &spike[240..]);
}

#[test]
fn pods_that_start_together_on_a_node_slow_each_other_down() {
    let first_ready = |pods: u32| {
        let settings = format!(
            "replicas: {pods}, initial-pods: 0, pod-start: 2s, pod-start-cpu: 1, cpu-request: 10m, nodes: {{cpu: 2}}"
        );
        run(&settings, "0s: 0", "fixed").timeline.iter().position(|state| state.ready > 0).unwrap()
    };
    for (pods, seconds) in [(1, 2), (2, 2), (10, 10), (100, 100)] {
        // The first step of a start is never delayed.
        assert!((seconds - seconds / 10..=seconds).contains(&first_ready(pods)), "{pods} pods");
    }
}

#[test]
fn a_start_that_is_slower_than_learned_orders_at_most_ten_pods() {
    let settings = format!("{}, profile: {{request: 100ms, start: 1s}}", app(10, "100ms", "15s"));
    assert!(run(&settings, "0s: 0, 10s: 200", "zeroscale").summary.peak_pods <= 10);
}

#[test]
fn paced_clients_get_the_pods_for_their_average_wherever_they_fall_in_the_second() {
    let load = "min-scale: 1, arrivals: even, load: {unit: rps, steps: {0s: 50}}";
    let yaml = format!("{{duration: 5m, {}, {load}}}", app(10, "100ms", "1s"));
    for step in [0, 5, 10, 15, 19] {
        let outcome = run_with(&yaml, Habits { paced_at: Some(step), warm_up: 0.0 });
        // At one pod, 15 requests are in flight on average. The peak of 50 would order eight pods.
        assert!(outcome.summary.peak_pods <= 3, "{step}: {:?}", outcome.events);
    }
}

#[test]
fn at_most_ten_pods_outlast_a_wake_up_with_slow_first_requests() {
    let [early, late] = [40, 50].map(|seconds| {
        let load = "max-scale: 40, profile: {request: 200ms, start: 2s}, load: {unit: rps, steps: {1s: 20}}";
        let yaml = format!("{{duration: {seconds}s, arrivals: even, {}, {load}}}", app(2, "200ms", "2s"));
        run_with(&yaml, Habits { paced_at: None, warm_up: 3.0 }).summary
    });
    assert!(early.peak_pods > 10);
    assert!(late.pod_seconds - early.pod_seconds <= 100.0, "{early:?} {late:?}");
}
