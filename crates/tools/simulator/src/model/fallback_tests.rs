//! Loads that the profile does not describe, against Knative's algorithm on the same load.

use super::{Outcome, Simulation};
use crate::load::Sample;
use crate::scenario::{Durations, Scenario};
use fastrand::Rng;

fn setup(settings: &str, load: &str, policy: &str) -> Scenario {
    Scenario::parse(&format!("{{policy: {policy}, max-scale: 200, {settings}, load: {{unit: rps, {load}}}}}")).unwrap()
}

fn run(setup: Scenario) -> Outcome {
    Simulation::new(setup.into()).finish()
}

/// The default mode's outcome, and Knative's.
fn both(settings: &str, load: &str) -> [Outcome; 2] {
    ["zeroscale", "knative"].map(|policy| run(setup(settings, load, policy)))
}

fn cases(count: u64) -> impl Iterator<Item = Rng> {
    (0..count).map(Rng::with_seed)
}

fn wanted(outcome: &Outcome) -> Vec<u32> {
    outcome.timeline.iter().map(|state| state.wanted).collect()
}

#[test]
fn pods_that_long_requests_block_get_help_within_seconds_and_in_steps() {
    for mut random in cases(20) {
        let start = random.usize(5..20);
        let limit = random.u32(1..5);
        let rate = random.u32(40..80);
        let long = ["20s", "2m", "open"][random.usize(..3)];
        let settings = format!(
            "duration: 40, container-concurrency: {limit}, pod-start: {start}, profile: {{request: 2ms, start: {start}}}, \
             request-duration: 70% 2ms + 30% {long}"
        );
        let wanted = wanted(&run(setup(&settings, &format!("steps: {{1: {rate}}}"), "zeroscale")));
        let first_step = wanted.iter().find(|pods| **pods > 10).unwrap();
        let knative = rate * start as u32 / limit;
        assert!(wanted[start] <= 4 && *first_step <= (knative / 2).max(40), "{settings}: {wanted:?}");
        assert!(wanted[start + 9] >= knative.min(200), "{settings}: {wanted:?}");
    }
}

#[test]
fn no_request_is_lost_to_a_second_start() {
    for mut random in cases(20) {
        let start = random.u32(10..40);
        let settings = format!(
            "duration: 150, container-concurrency: {}, pod-start: {start}, wait-limit: {}, \
             profile: {{request: 10ms, start: {start}}}, request-duration: 70% 10ms + 30% {}s",
            random.u32(1..11),
            start + random.u32(8..start),
            random.u32(15..30),
        );
        let load = format!("steps: {{1: {}, 60: 0}}", random.u32(8..16));
        let rejected = both(&settings, &load).map(|outcome| outcome.summary.rejected_requests);
        assert_eq!(rejected, [0.0, 0.0], "{settings}, {load}");
    }
}

#[test]
fn open_connections_keep_their_pods_without_a_concurrency_limit() {
    for mut random in cases(10) {
        let start = random.u32(5..20);
        let rate = random.u32(3..10);
        let settings = format!(
            "duration: 80, target: 10, pod-start: {start}, profile: {{request: 20ms, start: {start}}}, request-duration: open"
        );
        let wanted = wanted(&run(setup(&settings, &format!("steps: {{1: {rate}, 21: 0}}"), "zeroscale")));
        assert!(wanted.is_sorted() && wanted[35] >= 2 * rate, "{settings}, {rate} a second: {wanted:?}");
    }
}

#[test]
fn bursts_within_the_stable_window_do_not_each_wait_for_a_start() {
    for mut random in cases(20) {
        let settings = format!(
            "duration: 5m, container-concurrency: {}, pod-start: {}, request-duration: {}ms",
            random.u32(1..5),
            random.u32(5..20),
            random.u32(300..2000),
        );
        let load = format!("bursts: {{value: {}, from: 1, every: {}, for: 1}}", random.u32(30..80), random.u32(25..56));
        let [ours, knative] = both(&settings, &load).map(|outcome| outcome.summary.wait_mean_seconds);
        assert!(ours <= 1.3 * knative + 0.5, "{settings}, {load}: {ours} s against {knative} s");
    }
}

#[test]
fn one_slow_start_does_not_stop_scaling_out() {
    for mut random in cases(10) {
        let jobs = random.u32(20..45);
        let settings = format!(
            "duration: 250, container-concurrency: 1, target-utilization-percentage: 100, request-duration: 1s, \
             pod-start: 1s, first-pod-start: {}",
            random.u32(45..90)
        );
        // The trickle keeps the first pod, and is too thin for a second one.
        let load = format!("steps: {{1: 1, 2: 0, 100: 0.1, 200: {jobs}, 201: 0}}");
        let outcome = run(setup(&settings, &load, "zeroscale"));
        assert_eq!((outcome.timeline[199].ready, outcome.timeline[210].waiting), (1, 0.0), "{settings}, {jobs} jobs");
    }
}

#[test]
fn health_checks_do_not_erase_the_memory_of_jobs() {
    for mut random in cases(10) {
        let job = random.u32(8..40);
        let jobs = random.u32(16..60);
        let checks_end = random.u32(100..300);
        let wake = checks_end + 200;
        let settings = format!("duration: {}, container-concurrency: 1, pod-start: 10s", wake + 10);
        let load = format!("steps: {{1: 2, 2: 0, 60: 2, {checks_end}: 0, {wake}: {jobs}, {}: 0}}", wake + 1);
        let mut setup = setup(&settings, &load, "zeroscale");
        // A second without a sample takes the next one's.
        let samples = [(1, job as f32), (checks_end, 0.005), (wake, job as f32)];
        setup.variation.durations =
            Durations::Traced(samples.map(|(second, duration)| Sample { second, duration }).into());
        let wanted = wanted(&run(setup));
        let (before, after) = wanted.split_at(wake as usize);
        assert!(before.ends_with(&[0]) && after[6] >= jobs, "{jobs} jobs of {job} s: {after:?}");
    }
}

#[test]
fn one_request_wakes_one_pod_and_two_wake_more() {
    for mut random in cases(20) {
        let profile = ["", ", profile: {request: 10ms}", ", profile: {request: 1m}"][random.usize(..3)];
        let settings = format!(
            "duration: 5m, container-concurrency: 1, target-utilization-percentage: {}, pod-start: {}, window: {}, \
             request-duration: {}{profile}",
            random.u32(10..100),
            random.u32(1..30),
            random.u32(6..200),
            ["10ms", "5s", "100s"][random.usize(..3)],
        );
        let peak =
            |requests| run(setup(&settings, &format!("steps: {{1: {requests}, 2: 0}}"), "zeroscale")).summary.peak_pods;
        assert!(peak(1) == 1 && peak(2) > 1, "{settings}: {} and {} pods", peak(1), peak(2));
    }
}
