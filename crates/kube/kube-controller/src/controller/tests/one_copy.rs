//! Which workloads get only one pod, and what their status says. `twin_with_claim` has the races.

use super::simulation::{Simulation, deployment, scaled_service, service, with_claim};
use super::*;

/// `spec` is merged into the ScaledService's.
fn adopted(deployment: Value, spec: Value) -> Simulation {
    let mut simulation = Simulation::new(deployment, service());
    let mut merged = scaled_service();
    json_patch::merge(&mut merged, &spec);
    simulation.create("web", merged);
    simulation.settle();
    simulation
}

/// Adopted without a claim, which a release adds while `pods` are running.
fn with_later_claim(spec: Value, pods: u32) -> Simulation {
    let mut simulation = adopted(deployment(0), spec);
    under_load(&mut simulation, pods);
    simulation.update_deployment(with_claim(simulation.deployment.clone()));
    simulation.settle();
    simulation
}

/// The replicas once the autoscaler has ordered so many.
fn under_load(simulation: &mut Simulation, pods: u32) -> i64 {
    simulation.wake(pods);
    simulation.settle();
    simulation.replicas()
}

impl Model {
    /// Adopted with one replica, and at rest with one pod.
    fn single() -> Model {
        let model = Model::new().with(|model| {
            model.resolved.as_mut().unwrap().original_replicas = 1;
            model.deployment["spec"] = deployment(1)["spec"].take();
            model.replicas = 1;
            model.pods = [1; 2];
        });
        model.order(1, Activator).run(40).with(|model| model.log.clear())
    }
}

#[tokio::test]
async fn one_replica_stays_one_until_the_spec_asks_for_several() {
    let cron = json!({"type": "cron", "metadata": {"start": "0 8 * * *", "end": "0 9 * * *", "desiredReplicas": "3", "timezone": "UTC"}});
    for (spec, most) in [
        (json!({}), 1),
        (json!({"containerConcurrency": 1, "scaling": {"minScale": 1, "activationScale": 1, "target": 1}}), 1),
        (json!({"triggers": [cron]}), 1),
        (json!({"acknowledge": ["shared-claim"]}), 1),
        (json!({"scaling": {"maxScale": 10}}), 10),
        (json!({"scaling": {"maxScale": 0}}), 0),
        (json!({"scaling": {"minScale": 2}}), 10),
        (json!({"scaling": {"minScale": 12}}), 12),
        (json!({"scaling": {"activationScale": 2}}), 10),
    ] {
        for replicas in [0, 1, 2] {
            let mut simulation = adopted(deployment(replicas), spec.clone());
            let is_single = most == 1 && replicas <= 1;
            assert_eq!(under_load(&mut simulation, 4), if is_single { 1 } else { 4 }, "{spec}");
            let scaled = entry::<Scaled>("web", simulation.objects["web"].clone());
            assert_eq!(scaled.settings.revision.bounds.max_scale, if most == 1 && !is_single { 10 } else { most });
            assert_eq!(simulation.condition("Ready").contains("`scaling: {maxScale: 5}`"), is_single, "{spec}");
        }
    }
}

#[tokio::test]
async fn one_replica_with_a_claim_stays_one_until_its_owner_lifts_the_rule() {
    for replicas in [0, 1] {
        let mut simulation = adopted(with_claim(deployment(replicas)), json!({"scaling": {"maxScale": 5}}));
        assert_eq!(under_load(&mut simulation, 4), 1);
        let warning = simulation.condition("Compatible");
        for part in ["SharedClaim", "only one pod", "claim data", "`acknowledge: [shared-claim]`"] {
            assert!(warning.contains(part), "{warning}");
        }
        let scaled = entry::<Scaled>("web", simulation.objects["web"].clone());
        assert_eq!(scaled.settings.revision.bounds.max_scale, 1, "the autoscaler's limit");

        simulation.patch("web", &json!({"spec": {"acknowledge": ["shared-claim"]}}));
        assert_eq!(under_load(&mut simulation, 4), 4);
        assert!(simulation.condition("Compatible").contains("NoWarnings"));
        assert_eq!(simulation.objects["web"]["status"]["sharedClaim"], Value::Null);
    }
}

#[tokio::test]
async fn the_rule_follows_the_template_and_spares_a_workload_that_had_several_replicas() {
    let mut several = adopted(with_claim(deployment(2)), json!({}));
    assert_eq!(under_load(&mut several, 4), 4);
    assert!(several.condition("Compatible").contains("NoWarnings"));

    let mut later = adopted(deployment(0), json!({"scaling": {"maxScale": 5}}));
    later.update_deployment(with_claim(later.deployment.clone()));
    assert_eq!(under_load(&mut later, 4), 1);
    later.update_deployment(deployment(1));
    assert_eq!(under_load(&mut later, 4), 4);
}

#[tokio::test]
async fn a_spec_that_needs_several_pods_is_refused() {
    for field in ["minScale", "activationScale"] {
        let spec = json!({"scaling": {field: 2}});
        let new = adopted(with_claim(deployment(1)), spec.clone());
        assert_eq!(new.objects["web"]["status"]["binding"], Value::Null);
        let mut edited = adopted(with_claim(deployment(0)), json!({}));
        edited.patch("web", &json!({"spec": spec}));
        for mut simulation in [new, edited] {
            assert_eq!(under_load(&mut simulation, 2), 1);
            let ready = simulation.condition("Ready");
            assert!(ready.contains("TargetRunsOnce") && ready.contains(field), "{ready}");
        }
    }
    let paused = adopted(with_claim(deployment(0)), json!({"pausedReplicas": 2}));
    assert_eq!(paused.replicas(), 1);
    assert!(paused.condition("Paused").contains("SharedClaim"));
}

#[tokio::test]
async fn a_service_that_gets_a_claim_keeps_the_pods_that_it_has_and_gains_none() {
    for scaling in
        [json!({"minScale": 2}), json!({"activationScale": 2}), json!({"maxScale": 5}), json!({"maxScale": 0})]
    {
        let mut busy = with_later_claim(json!({"scaling": scaling}), 3);
        assert_eq!([3, 4, 2, 4].map(|pods| under_load(&mut busy, pods)), [3, 3, 2, 2], "{scaling}");
        assert!(busy.condition("Compatible").contains("no further pod"), "{scaling}");
        assert_eq!(under_load(&mut with_later_claim(json!({"scaling": scaling}), 1), 4), 1, "{scaling}");
    }
}

#[tokio::test]
async fn a_release_that_adds_a_claim_and_replicas_is_not_cut() {
    let mut simulation = adopted(deployment(0), json!({"scaling": {"maxScale": 5}}));
    simulation.wake(3);
    simulation.update_deployment(with_claim(deployment(3)));
    assert_eq!([3, 4].map(|pods| under_load(&mut simulation, pods)), [3, 3]);
}

#[tokio::test]
async fn withdrawing_the_acknowledgement_takes_no_pod_away() {
    let spec = json!({"acknowledge": ["shared-claim"], "scaling": {"minScale": 3}});
    let mut simulation = adopted(with_claim(deployment(0)), spec);
    under_load(&mut simulation, 3);
    simulation.patch("web", &json!({"spec": {"acknowledge": null}}));
    assert_eq!(under_load(&mut simulation, 4), 3);
    assert!(simulation.condition("Compatible").contains("no further pod"));
}

#[test]
fn a_refusal_keeps_the_replicas_that_the_owner_has_set() {
    let with_claim = Model::single().with(|model| model.deployment = with_claim(model.deployment.take())).run(2);
    let raised = with_claim.scaled_by_hand(3);
    assert_eq!(raised.clone().run(70).replicas, 1);
    assert_eq!(raised.spec(json!({"scaling": {"minScale": 3}})).run(70).replicas, 3);
}

#[tokio::test]
async fn a_pod_from_before_the_adoption_gets_no_spare_and_sleeps_unaided() {
    let mut recreated = deployment(1);
    recreated["spec"]["strategy"]["type"] = "Recreate".into();
    let several = json!({"scaling": {"maxScale": 5}});
    for (workload, spec) in
        [(deployment(1), json!({})), (with_claim(deployment(1)), several.clone()), (recreated, several)]
    {
        let mut simulation = adopted(workload, spec);
        let old = simulation.serving();
        assert!(!simulation.condition("Compatible").contains("before the adoption"));
        simulation.order.0 = 0;
        for _ in 0..10 {
            simulation.tick();
            assert!(simulation.pods.keys().all(|pod| old.contains(pod)));
        }
        assert!(simulation.pods.is_empty());
        assert_eq!(under_load(&mut simulation, 1), 1);
    }
}

#[tokio::test]
async fn a_wake_up_waits_for_the_stopping_pod_only_with_a_maximum_of_one() {
    for (max_scale, most_pods) in [(None, 1), (Some(1), 1), (Some(2), 2)] {
        let mut simulation = adopted(deployment(0), json!({"scaling": {"maxScale": max_scale}}));
        simulation.stop_ticks = 6;
        assert_eq!(under_load(&mut simulation, 0), 0);
        simulation.wake(1);
        let mut peak = 0;
        for _ in 0..9 {
            simulation.tick();
            peak = peak.max(simulation.pods.len());
        }
        assert_eq!((peak, simulation.serving().len()), (most_pods, 1));
    }
}

#[tokio::test]
async fn a_pod_that_the_next_must_wait_for_has_a_short_grace_period() {
    let mut recreated = deployment(0);
    recreated["spec"]["strategy"] = json!({"type": "Recreate"});
    for (workload, spec, seconds) in [
        (recreated, json!({"scaling": {"maxScale": 5}}), 50),
        (with_claim(deployment(0)), json!({"scaling": {"maxScale": 5}}), 50),
        (with_claim(deployment(0)), json!({"acknowledge": ["shared-claim"], "scaling": {"maxScale": 5}}), 335),
        (deployment(0), json!({}), 50),
        (deployment(0), json!({"timeouts": {"total": "60s"}}), 110),
        (deployment(0), json!({"scaling": {"maxScale": 5}}), 335),
    ] {
        let woken = adopted(workload.clone(), spec.clone());
        let mut applied_together = Simulation::new(workload, service());
        applied_together.create("web", woken.objects["web"]["spec"].clone());
        applied_together.store_replicas(1);
        applied_together.tick();
        for simulation in [woken, applied_together] {
            let pod = simulation.pods.values().next().unwrap();
            assert_eq!(pod["spec"]["terminationGracePeriodSeconds"], seconds, "{spec}");
        }
    }
}

#[test]
fn a_wake_up_also_waits_for_a_pod_that_kubernetes_has_yet_to_stop() {
    let mut model = Model::single().order(0, Activator).run(1).order(1, Activator);
    for _ in 0..30 {
        model = model.with(|model| model.pods = [1, 0]).run(1);
        assert_eq!(model.replicas, 0);
    }
    assert_eq!(model.run(1).replicas, 1);
}

#[test]
fn a_pod_that_wakes_on_a_full_node_gets_no_second_one() {
    let record = json!({"uid": "web-0", "since": "1970-01-01T00:00:00.000000Z", "original": {}, "replace": true});
    let cramped = [json!({"metadata": {"annotations": {"zeroscale.dev/doze": record.to_string()}}})];
    assert_eq!(Model::at(1, Activator).pods(&cramped).run(1).replicas, 2);
    assert_eq!(Model::single().pods(&cramped).run(1).replicas, 1);
}

#[test]
fn a_pod_on_a_lost_node_is_left_to_kubernetes_and_blocks_nothing_once_it_is_evicted() {
    let mut pod =
        json!({"spec": {"nodeName": "n3"}, "status": {"conditions": [], "startTime": "1970-01-01T00:00:00Z"}});
    let lost =
        Model::single().pods(std::slice::from_ref(&pod)).with(|model| model.lost_node = Some(Cause::Unreachable));
    let lost = lost.run(1);
    let (reason, message) = lost.condition("Active");
    assert!(reason == "NodeUnreachable" && message.contains("until Kubernetes evicts it"), "{message}");
    assert_eq!(lost.clone().order(0, Activator).timeline(), "");

    pod["metadata"]["deletionTimestamp"] = json!(lost.time());
    let evicted = lost.pods(&[pod]).with(|model| (model.replicas, model.progress.settled_at) = (0, Some(0)));
    assert_eq!(evicted.clone().run(1).replicas, 1);
    assert_eq!(evicted.with(|model| model.lost_node = Some(Cause::CutOff)).run(1).replicas, 0, "it still reports");
}
