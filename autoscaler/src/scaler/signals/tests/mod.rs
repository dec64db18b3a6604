//! Scaling on triggers and CPU, through the autoscaler's public methods.

mod rig;

use crate::diagnostics::why::tests::id;
use crate::diagnostics::why::words;
use crate::scaler::journal::Extent;
use crate::{Autoscaler, Config};
use jiff::tz::TimeZone;
use model::compat::Compat;
use model::moment::Moment;
use model::service::{Path, Snapshot};
use policy::hpa::{Behavior, Policy, PolicyKind, Resource, ResourceTarget, Rules, Select};
use policy::load::collect::Silence;
use policy::signal::{
    Fallback, FallbackBehavior, MetricType, Reading, Requests, ResourceSpec, SignalSpec, TriggerSpec, TriggerValue,
    Usage,
};
use rig::{Rig, queue};
use runtime::clock;
use runtime::shutdown::Shutdown;
use std::time::Duration;
use tokio::sync::{mpsc, watch};

const SECOND: Duration = Duration::from_secs(1);

fn scale_down(scale_down: Rules) -> Behavior {
    Behavior { scale_down, ..Behavior::default() }
}

fn stabilized(seconds: u32) -> Behavior {
    scale_down(Rules { stabilization_window: Some(seconds * SECOND), ..Rules::default() })
}

fn worker() -> SignalSpec {
    let triggers = vec![TriggerSpec::new("jobs", "redis", SECOND)];
    SignalSpec { requests: Requests::Never, triggers, cooldown: 10 * SECOND, ..SignalSpec::default() }
}

fn service() -> SignalSpec {
    SignalSpec { requests: Requests::Scale, behavior: stabilized(0), ..worker() }
}

fn on_cpu() -> SignalSpec {
    let cpu = ResourceSpec { resource: Resource::Cpu, container: None, target: ResourceTarget::Utilization(50) };
    SignalSpec { requests: Requests::Wake, resources: vec![cpu], behavior: stabilized(20), ..SignalSpec::default() }
}

/// A rig that its queue has scaled to `pods` pods.
fn running(signals: SignalSpec, pods: usize) -> Rig {
    let mut rig = Rig::new(signals);
    rig.queue = Some(Ok(5.0 * pods as f64));
    assert_eq!(rig.run(40).last(), Some(&pods));
    rig.record();
    rig
}

fn why(rig: &Rig, at: Option<Moment>) -> String {
    let text = words::explain(&rig.autoscaler.explanations("shop", at, rig.now).unwrap(), &TimeZone::UTC);
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "{part:?} is not in:\n{text}"));
}

#[test]
fn a_worker_follows_its_queue_from_zero_and_back_after_the_cooldown() {
    let mut rig = Rig::new(worker());
    rig.queue = Some(Ok(0.0));
    assert_eq!(rig.run(10), [0]);
    rig.queue = Some(Ok(60.0));
    assert_eq!(rig.run(1), [0, 5], "it wakes between two ticks");
    assert_eq!(rig.run(39), [5, 10, 12]);
    assert!(rig.autoscaler.targets(rig.now).is_empty(), "a worker is not scraped");
    rig.queue = Some(Ok(0.0));
    assert_eq!(rig.run(9), [12]);
    assert_eq!(rig.run(1), [12, 0]);
}

#[test]
fn spare_capacity_takes_a_service_to_the_direct_path_but_never_a_worker() {
    for (signals, path) in [(service(), Path::Direct), (worker(), Path::Activator)] {
        let mut rig = running(signals, 4);
        rig.spec.scale.target_burst_capacity = 1.0;
        rig.publish();
        rig.requests = 1.0;
        rig.run(10);
        rig.autoscaler.tick();
        let mut paths = Vec::new();
        rig.autoscaler.evaluate_due(usize::MAX, rig.now, |order| paths.push(order.path));
        assert_eq!(paths, [path]);
    }
}

#[test]
fn the_largest_demand_wins_and_either_source_keeps_the_service_from_zero() {
    let mut rig = running(service(), 2);
    rig.requests = 40.0;
    assert_eq!(rig.run(130).last(), Some(&6));
    rig.queue = Some(Ok(45.0));
    assert_eq!(rig.run(4), [6, 9]);
    rig.queue = Some(Ok(0.0));
    assert_eq!(rig.run(60), [9, 6]);
    rig.end_requests();
    rig.queue = Some(Ok(1.0));
    assert_eq!(rig.run(200).last(), Some(&1));
    rig.queue = Some(Ok(0.0));
    assert_eq!(rig.run(12), [1, 0]);
}

#[test]
fn a_failing_stale_or_invalid_trigger_holds_the_pods() {
    for queue in [Some(Err("connection refused")), None, Some(Ok(f64::NAN))] {
        let mut rig = running(service(), 4);
        rig.queue = queue;
        assert_eq!(rig.run(400), [4], "{queue:?}");
        rig.queue = Some(Ok(0.0));
        assert_eq!(rig.run(2), [4, 0]);
        rig.queue = queue;
        assert_eq!(rig.run(60), [0], "{queue:?} wakes nothing");
    }
}

#[test]
fn a_working_trigger_scales_up_but_not_down_while_another_fails() {
    let mut signals = service();
    signals.triggers.push(TriggerSpec::new("other", "prometheus", SECOND));
    let mut rig = running(signals, 3);
    rig.queue = Some(Ok(25.0));
    assert_eq!(rig.run(4), [3, 5]);
    rig.queue = Some(Ok(5.0));
    assert_eq!(rig.run(30), [5]);
    rig.poll("other", Ok(queue(10.0)));
    assert_eq!(rig.run(2), [5, 2]);
}

#[test]
fn the_fallback_applies_after_more_failures_than_its_threshold() {
    let expected = [[3, 3, 3], [0, 2, 4], [3, 3, 4], [0, 2, 3]];
    for (behavior, expected) in FallbackBehavior::ALL.into_iter().zip(expected) {
        for (before, after) in [0, 2, 4].into_iter().zip(expected) {
            let fallback = Some(Fallback { failure_threshold: 4, replicas: 3, behavior });
            let mut rig = running(SignalSpec { fallback, ..service() }, before);
            rig.queue = Some(Err("timed out"));
            assert_eq!(rig.run(4), [before]);
            assert_eq!(rig.run(100).last(), Some(&after), "{behavior:?} from {before}");
        }
    }
}

#[test]
fn a_pushed_activation_wakes_even_if_a_poll_follows_before_the_decision() {
    let mut rig = running(worker(), 0);
    rig.autoscaler.observe(&id(), &Reading::Activated { name: "jobs".into() }, rig.now);
    rig.poll("jobs", Ok(queue(0.0)));
    assert_eq!(rig.decide(), 1);
    assert_eq!(rig.run(9), [1]);
    assert_eq!(rig.run(2), [1, 0]);
}

#[test]
fn one_reading_of_a_value_target_does_not_compound() {
    let mut rig = running(service(), 2);
    rig.queue = None;
    rig.poll("jobs", Ok(TriggerValue { metric_type: MetricType::Value, ..queue(7.5) }));
    assert_eq!(rig.run(12), [2, 3]);
}

#[test]
fn scale_down_policies_apply_on_the_way_to_zero_unless_disabled() {
    let policies = vec![Policy { kind: PolicyKind::Pods, value: 1, period: 20 * SECOND }];
    for (select, expected) in [(Select::Max, &[3, 2, 1, 0][..]), (Select::Disabled, &[3, 0])] {
        let behavior = scale_down(Rules { select, policies: policies.clone(), ..Rules::default() });
        let mut rig = running(SignalSpec { behavior, ..worker() }, 3);
        rig.queue = Some(Ok(0.0));
        assert_eq!(rig.run(60), expected);
    }
}

#[test]
fn the_bounds_and_the_activation_scale_hold() {
    let mut rig = Rig::new(service());
    rig.spec.scale.activation_scale = 3;
    rig.spec.bounds.max_scale = 4;
    rig.publish();
    rig.queue = Some(Ok(1.0));
    assert_eq!(rig.run(10), [0, 3]);
    rig.queue = Some(Ok(500.0));
    assert_eq!(rig.run(60), [3, 4]);
    assert_has(&why(&rig, None), &["signal 0 -> 100", "max-scale 100 -> 4"]);
    rig.spec.bounds.min_scale = 2;
    rig.publish();
    rig.queue = Some(Ok(0.0));
    assert_eq!(rig.run(60), [4, 3, 2]);
}

#[test]
fn cpu_sets_the_count_and_requests_decide_on_zero() {
    let mut rig = Rig::new(on_cpu());
    rig.cores = Some(0.4);
    assert_eq!(rig.run(10), [0]);
    rig.requests = 500.0;
    assert_eq!(rig.run(20), [0, 1], "request load asks for one pod only");
    rig.record();
    rig.cores = Some(2.0);
    assert_eq!(rig.run(30), [1, 4]);
    assert_has(&why(&rig, None), &["recent requests keep 1 pod", "cpu 50% of the request / target 50% = 4 pods"]);
    assert_eq!(rig.replayed(&["target=25"]).last(), Some(&8));
    rig.cores = Some(0.9);
    assert_eq!(rig.run(18), [4]);
    assert_eq!(rig.run(4), [4, 2]);
    rig.end_requests();
    assert_eq!(rig.run(58), [2]);
    assert_eq!(rig.run(4), [2, 0]);
}

#[test]
fn missing_samples_are_a_failure_only_once_the_pods_are_old_enough() {
    let mut rig = Rig::new(on_cpu());
    rig.requests = 1.0;
    for (seconds, expected) in [(10, "cpu not read yet"), (120, "cpu failing [no ready pod has a sample]")] {
        rig.run(seconds);
        let usage = Usage { metrics: Vec::new(), ..rig.usage(0.0) };
        rig.autoscaler.observe(&id(), &Reading::Usage(Ok(usage.into())), rig.now);
        rig.run(2);
        assert_has(&why(&rig, None), &[&format!("signals {expected}")]);
    }
}

#[test]
fn a_restarted_autoscaler_keeps_the_pods_until_it_has_readings() {
    for silence in [Silence::Idle, Silence::Unknown] {
        let config = Config { silence, ..Config::default() };
        for pods in [1, 6] {
            let mut rig = Rig::with(config.clone(), worker(), pods);
            assert_eq!(rig.run(400), [pods]);
            let mut rig = Rig::with(config.clone(), worker(), pods);
            rig.queue = Some(Ok(0.0));
            assert_eq!(rig.run(9), [pods], "a cooldown may have been running");
            assert_eq!(rig.run(3), [pods, 0]);
            assert_eq!(Rig::with(config.clone(), on_cpu(), pods).run(58), [pods]);
        }
    }
}

#[test]
fn pods_that_report_no_request_load_are_not_taken_for_idle() {
    let mut rig = Rig::with(Config::default(), service(), 3);
    rig.queue = Some(Ok(0.0));
    assert_eq!(rig.run(200), [3]);
    rig.queue = Some(Ok(25.0));
    assert_eq!(rig.run(2), [3, 5]);
}

#[test]
fn signals_and_readings_outlast_an_absence_from_the_snapshot() {
    let mut rig = running(worker(), 0);
    rig.autoscaler.apply(&Snapshot::default(), rig.now);
    rig.poll("jobs", Ok(queue(10.0)));
    rig.publish();
    assert_eq!(rig.decide(), 2);
    rig.autoscaler.set_signals(&id(), None, rig.now);
    rig.queue = Some(Ok(10.0));
    assert_eq!(rig.run(130).last(), Some(&0));
    rig.autoscaler.set_signals(&id(), Some(worker().into()), rig.now);
    assert_eq!(rig.run(2), [0, 2]);
}

#[test]
fn strict_mode_and_replaced_revisions_ignore_triggers() {
    let mut strict = Rig::with(Config { compat: Compat::Strict, ..Config::default() }, service(), 0);
    strict.queue = Some(Ok(50.0));
    assert_eq!(strict.run(20), [0]);
    let mut rig = running(service(), 3);
    rig.spec.scale.reachable = false;
    rig.publish();
    assert_eq!(rig.run(60).last(), Some(&0));
}

#[test]
fn a_replay_takes_other_settings_for_the_signals() {
    let mut rig = running(worker(), 4);
    rig.run(4);
    rig.queue = Some(Ok(0.0));
    rig.run(30);
    assert_eq!(rig.replayed(&[]), [4, 0]);
    assert_eq!(rig.replayed(&["target.jobs=2.5"]), [8, 0]);
    assert_eq!(rig.replayed(&["cooldown-period=1m"]), [4]);
    assert_eq!(rig.replayed(&["cooldown-period=1m", "scale-down-stabilization=5s"]), [4, 1]);
}

#[test]
fn diagnostics_show_each_signal_now_and_in_a_stored_history() {
    let mut rig = running(service(), 4);
    let then = rig.now;
    rig.queue = Some(Err("no \x1b[31mroute\nto host"));
    rig.run(4);
    let failing = "jobs (redis) failing, 4 failures in a row [no [31mroute to host]";
    let text = why(&rig, None);
    assert_has(&text, &[failing, "unknown-signal 0 -> 4", "the cooldown ends in 6 s"]);
    assert!(!text.contains("what if") && !text.contains('\x1b'), "{text}");
    let working = "jobs (redis) active, 20 / target 5 per pod = 4 pods";
    assert_has(&rig.autoscaler.report("")[0].status.decisions[1].why, &[working, "signal 0 -> 4"]);
    let status = serde_json::to_value(rig.autoscaler.report("")).unwrap();
    assert_eq!(status[0]["signals"]["sources"][0]["state"], "failing");
    let series = r#"signal_failing{revision="default/shop-00001",signal="jobs",type="redis"} 1"#;
    assert_has(&rig.autoscaler.own_exposition(), &[series]);

    let mut file = Vec::new();
    rig.autoscaler.write_histories(Extent::Whole, &mut Default::default(), &mut file).unwrap();
    rig.autoscaler = Autoscaler::new(Config::default());
    rig.autoscaler.read_history(&file[..], rig.now).unwrap();
    rig.publish();
    assert_has(&why(&rig, Some(then)), &[&format!("signals {working}"), failing]);
}

#[tokio::test]
async fn a_reading_wakes_the_running_decision_loop() {
    let autoscaler = Autoscaler::new(Config { tick: 3600 * SECOND, ..Config::default() });
    autoscaler.set_signals(&id(), Some(worker().into()), clock::now());
    let (_sender, snapshots) = watch::channel(Rig::new(worker()).snapshot().into());
    let (orders, mut ordered) = mpsc::channel::<model::service::Order>(8);
    let (_stats, stats) = runtime::telemetry::stats::link();
    tokio::spawn(crate::scaler::task::run(
        autoscaler.clone(),
        crate::scaler::task::Links { snapshots, orders, stats: Some(stats) },
        Shutdown::new(),
    ));
    while autoscaler.decisions() == 0 {
        tokio::task::yield_now().await;
    }
    autoscaler.observe(&id(), &Reading::Trigger { name: "jobs".into(), value: Ok(queue(12.0)) }, clock::now());
    let woken = async { while ordered.recv().await.unwrap().wanted != 3 {} };
    tokio::time::timeout(60 * SECOND, woken).await.unwrap();
}
