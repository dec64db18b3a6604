use super::*;

fn run(yaml: &str) -> Outcome {
    Simulation::new(Scenario::parse(yaml).unwrap().into()).finish()
}

fn events(outcome: &Outcome, word: &str) -> Vec<String> {
    let texts = outcome.events.iter().map(|event| format!("{} {}", event.at.as_secs(), event.kind));
    texts.filter(|text| text.contains(word)).collect()
}

#[test]
fn a_constant_load_settles_at_load_over_target_whatever_the_request_duration() {
    for duration in ["2ms", "70ms", "1s", "20s"] {
        for extra in ["policy: zeroscale", "policy: knative", "clients: closed", "arrivals: fluid"] {
            let yaml = format!(
                "duration: 5m\ncontainer-concurrency: 10\ninitial-pods: 5\nrequest-duration: {duration}\n{extra}\nload: {{constant: 31}}"
            );
            assert_eq!(run(&yaml).timeline.last().unwrap().ready, 5, "{yaml}");
        }
    }
}

#[test]
fn each_sparse_request_is_a_cold_start_that_waits_for_the_pod() {
    let yaml = "duration: 30m\npod-start: 3s\nload: {unit: rps, bursts: {value: 1, every: 10m, for: 1s}}\n";
    let Summary { cold_starts, requests, wait_seconds, wait_max_seconds, pod_seconds, .. } = run(yaml).summary;
    assert_eq!((cold_starts, requests, wait_seconds, wait_max_seconds), (3, 3.0, 9.0, 3.0));
    assert!((180.0..240.0).contains(&pod_seconds), "about a window each: {pod_seconds}");
    for warm in ["min-scale: 1", "policy: hpa"] {
        let warm = run(&format!("{yaml}{warm}")).summary;
        assert_eq!((warm.cold_starts, warm.wait_seconds, warm.pod_seconds), (0, 0.0, 1800.0));
    }
}

/// One slot and Poisson arrivals are an M/D/1 queue, whose mean wait is ρs / 2(1 − ρ).
#[test]
fn the_mean_wait_agrees_with_queueing_theory() {
    let yaml = "duration: 6h\npolicy: fixed\nreplicas: 1\ncontainer-concurrency: 1\nrequest-duration: 1s\n\
        arrivals: poisson\nload: {unit: rps, constant: 0.5}";
    let summary = run(yaml).summary;
    assert!((summary.wait_mean_seconds - 0.5).abs() < 0.05, "{summary:?}");
    assert_ne!(run(&format!("{yaml}\nseed: 1")).summary, summary);
}

/// With any durations, the mean wait is λE[s²] / 2(1 − ρ).
#[test]
fn the_mean_wait_of_varying_durations_agrees_with_queueing_theory() {
    for (durations, mean_square) in [("90% 500ms + 10% 5.5s", 3.25), ("1ms..2s", 4.0 / 3.0)] {
        let yaml = format!(
            "duration: 8h\npolicy: fixed\nreplicas: 1\ncontainer-concurrency: 1\nrequest-duration: {durations}\n\
             arrivals: poisson\nload: {{unit: rps, constant: 0.5}}"
        );
        let wait = run(&yaml).summary.wait_mean_seconds;
        assert!((wait / (mean_square / 2.0) - 1.0).abs() < 0.15, "{durations}: {wait} s");
    }
}

#[test]
fn varying_durations_keep_the_concurrency_at_any_rate() {
    for durations in ["90% 5ms + 10% 200ms", "p50=20ms p99=200ms", "1s..3s"] {
        for clients in ["open", "closed"] {
            let yaml = format!(
                "duration: 200\ninitial-pods: 5\nrequest-duration: {durations}\nclients: {clients}\nload: {{constant: 315}}"
            );
            assert_eq!(run(&yaml).timeline.last().unwrap().ready, 5, "{yaml}");
        }
    }
}

#[test]
fn open_connections_hold_their_slots_to_the_end() {
    let yaml = "duration: 2h\npolicy: fixed\nreplicas: 2\ncontainer-concurrency: 10\nrequest-duration: open\n\
        load: {unit: rps, steps: {0: 1, 20: 0, 110m: 1, 111m: 0}}";
    let Summary { requests, rejected_requests, .. } = run(yaml).summary;
    assert_eq!((requests, rejected_requests), (80.0, 60.0));
}

#[test]
fn starts_vary_and_all_wait_for_a_slow_first_one() {
    let ready = |settings: &str| {
        let yaml =
            format!("duration: 1m\npolicy: fixed\nreplicas: 100\ninitial-pods: 0\n{settings}\nload: {{constant: 0}}");
        Vec::from_iter(run(&yaml).timeline.iter().map(|state| state.ready))
    };
    let varied = ready("pod-start: 10s..20s");
    assert!(varied[9] == 0 && (35..=65).contains(&varied[14]) && varied[20] == 100, "{varied:?}");
    assert_eq!(ready("pod-start: 1s\nfirst-pod-start: 45s")[44..46], [0, 100]);
}

#[test]
fn initial_pods_stay_for_the_load_that_is_there() {
    for pods in 1..4 {
        let yaml = format!("duration: 50\ninitial-pods: {pods}\npod-start: 60s\nload: {{unit: rps, constant: 12}}");
        assert!(run(&yaml).timeline.iter().all(|state| state.ready == pods), "{pods} pods");
    }
}

#[test]
fn requests_beyond_the_wait_limit_or_the_queue_are_rejected() {
    let yaml = "duration: 100s\npolicy: fixed\nreplicas: 0\nload: {unit: rps, steps: {0: 10, 10: 0}}\n";
    let timed_out = run(&format!("{yaml}wait-limit: 30s")).summary;
    assert_eq!((timed_out.requests, timed_out.rejected_requests, timed_out.wait_max_seconds), (100.0, 100.0, 30.0));
    let full = run(&format!("{yaml}held-max: 40"));
    assert_eq!((full.summary.rejected_requests, full.timeline[99].waiting), (60.0, 40.0));
}

#[test]
fn a_request_at_zero_nodes_waits_for_the_scan_the_boot_and_the_pod() {
    let outcome = run("duration: 20m\nnodes: {cpu: 4, min: 0}\nload: {unit: rps, steps: {5: 1, 6: 0}}");
    let nodes = ["10 cluster autoscaler: node group 0 -> 1 for 1 unschedulable pods", "70 node-1 ready"];
    assert_eq!(events(&outcome, "node")[..2], nodes);
    assert_eq!((outcome.summary.wait_max_seconds.ceil(), outcome.timeline.last().unwrap().nodes), (67.0, 0));
}

const HPA: &str = "policy: hpa\nmetric: cpu\ntarget: 50\ncpu-request: 500m\npod-start: 10s\nmax-scale: 40\n";

#[test]
fn booting_nodes_count_as_room() {
    let outcome = run(&format!("{HPA}duration: 70\ninitial-pods: 4\nnodes: {{cpu: 2}}\nload: {{constant: 1500m}}"));
    assert_eq!(events(&outcome, "node group").len(), 1, "{:?}", outcome.events);
}

#[test]
fn a_scan_drains_many_empty_nodes_but_only_one_with_pods() {
    let nodes = |pods| {
        format!("duration: 11m\npolicy: fixed\nreplicas: {pods}\nnodes: {{cpu: 4, initial: 4}}\nload: {{constant: 0}}")
    };
    assert_eq!(
        events(&run(&nodes(0)), "draining"),
        ["620 node-1 draining", "620 node-2 draining", "620 node-3 draining"]
    );
    // The first evicted pod lands on node 2, which is then half full and needed again.
    assert_eq!(events(&run(&nodes(4)), "draining"), ["620 node-1 draining", "630 node-3 draining"]);
    let mut simulation = Simulation::new(Scenario::parse(&nodes(4)).unwrap().into());
    while simulation.step() {}
    assert!(simulation.events().contains(&Event { at: Duration::from_secs(630), kind: EventKind::NodeNeededAgain(2) }));
}

#[test]
fn cpu_scaling_wakes_from_zero_follows_the_load_and_returns_to_zero() {
    let yaml =
        "duration: 10m\nmetric: cpu\ntarget: 50\ncpu-per-request: 20ms\nload: {unit: rps, steps: {10: 95, 5m: 0}}";
    let ready: Vec<u32> = run(yaml).timeline.iter().map(|state| state.ready).collect();
    assert_eq!((ready[5], ready[290], ready[599]), (0, 4, 0), "{ready:?}");
}

#[test]
fn random_scenarios_keep_the_invariants() {
    for seed in 0..40 {
        let mut random = fastrand::Rng::with_seed(seed);
        let steps: Vec<String> =
            (0..6).map(|at| format!("{}: {}", at * 50, random.u32(..3) * random.u32(..40))).collect();
        let yaml = format!(
            "duration: 400\npolicy: {}\narrivals: {}\ncontainer-concurrency: 5\nwindow: 10\npod-start: {}\npod-stop: {}\n\
             request-duration: {}ms\nwait-limit: 20\nload: {{steps: {{{}}}}}\nnodes: {{cpu: 3, min: 0, max: 3, boot: {}, \
             scale-down-unneeded-time: 10, scale-down-delay-after-add: 10}}",
            ["zeroscale", "knative", "hpa", "fixed"][seed as usize % 4],
            ["even", "poisson", "fluid"][random.usize(..3)],
            random.u32(..9),
            random.u32(..4),
            random.u32(1..2000),
            steps.join(", "),
            random.u32(..30),
        );
        let outcome = run(&yaml);
        for state in &outcome.timeline {
            assert_eq!(state.pending + state.starting + state.ready, state.wanted, "{yaml}");
            assert!(state.wanted <= 10 && state.nodes <= 3 && state.waiting >= 0.0, "{yaml}");
            assert!(state.starting + state.ready <= state.ready_nodes * 3, "{yaml}");
        }
        let summary = &outcome.summary;
        assert!(summary.wait_max_seconds <= 20.0 && summary.rejected_requests <= summary.requests, "{yaml}");
        assert_eq!(run(&yaml), outcome, "{yaml}");
    }
}

#[test]
fn near_a_pod_boundary_the_count_changes_no_more_often_than_in_knative() {
    for (rate, arrivals) in [(52, "even"), (54, "even"), (52, "poisson"), (54, "poisson")] {
        let [ours, knative] = ["zeroscale", "knative"].map(|policy| {
            let yaml = format!(
                "duration: 10m\ncontainer-concurrency: 10\nwindow: 20s\nrequest-duration: 500ms\npolicy: {policy}\n\
                 arrivals: {arrivals}\nload: {{unit: rps, constant: {rate}, bursts: {{value: 8, every: 5s, for: 1s}}}}"
            );
            let settled = |event: &&Event| event.at.as_secs() >= 30 && event.kind.to_string().contains("replicas");
            run(&yaml).events.iter().filter(settled).count()
        });
        assert!(ours <= knative, "{rate} requests/s, {arrivals}: {ours} changes against {knative}");
    }
}

/// One pod serves four requests at a time, and the others wait in the proxy, in the app, or in both.
#[test]
fn a_wait_counts_the_same_wherever_it_queues() {
    let closed = "clients: closed\nload: {constant: 32}";
    let overload = "load: {unit: rps, constant: 80}";
    let impatient = format!("{overload}\nclient-timeout: 2s\napp-cancels: true");
    // The overload's queue grows for ever. Half of its requests still wait at the end, and count with their wait so far.
    for (load, mean, waiting) in [(closed, 0.7, 28.0), (overload, 15.0, 2400.0), (&impatient, 1.9, 156.0)] {
        for queue in ["container-concurrency: 4", "app-workers: 4", "container-concurrency: 8\napp-workers: 4"] {
            let yaml = format!("duration: 1m\npolicy: knative\nmin-scale: 1\nmax-scale: 1\n{queue}\n{load}");
            let Outcome { summary, timeline, .. } = run(&yaml);
            assert!((summary.wait_mean_seconds / mean - 1.0).abs() < 0.05, "{yaml}: {summary:?}");
            assert!((timeline[59].waiting / waiting - 1.0).abs() < 0.05, "{yaml}: {:?}", timeline[59]);
            assert!(summary.waited_requests > 0.99 * summary.requests, "{yaml}: {summary:?}");
        }
    }
}

/// An M/D/1 queue again, whose waits are shorter than a step.
#[test]
fn a_short_wait_for_a_worker_counts() {
    let yaml = "duration: 10m\npolicy: fixed\nreplicas: 1\napp-workers: 1\nrequest-duration: 10ms\n\
        arrivals: poisson\nload: {unit: rps, constant: 50}";
    let summary = run(yaml).summary;
    assert!((summary.wait_mean_seconds - 0.005).abs() < 0.0005, "{summary:?}");
    assert!((summary.waited_requests / summary.requests - 0.5).abs() < 0.05, "{summary:?}");
}

#[test]
fn a_request_that_waits_for_a_pod_and_then_for_a_worker_waits_once() {
    let yaml = "duration: 1m\npod-start: 3s\napp-workers: 1\nrequest-duration: 2s\n\
        load: {unit: rps, steps: {0s: 2, 1s: 0}}";
    let Summary { waited_requests, wait_seconds, wait_max_seconds, .. } = run(yaml).summary;
    assert_eq!((waited_requests, wait_seconds, wait_max_seconds), (2.0, 7.5, 4.5));
}
