//! Taking over a workload that already serves, and refusing to.

use super::simulation::{Simulation, deployment, scaled_service, service};
use super::*;

fn adopted(deployment: Value) -> Simulation {
    let mut simulation = Simulation::new(deployment, service());
    simulation.order = (0, Activator);
    simulation.create("web", scaled_service());
    simulation
}

fn hpa() -> Option<Value> {
    Some(json!({"spec": {"maxReplicas": 2, "scaleTargetRef": {"kind": "Deployment", "name": "web"}}}))
}

#[tokio::test]
async fn a_pod_from_before_goes_only_when_another_can_take_its_clients() {
    for replicas in 1..=4 {
        let mut simulation = adopted(deployment(replicas));
        simulation.patch("web", &json!({"spec": {"scaling": {"maxScale": 5}}}));
        let mut old = simulation.serving();
        for _ in 0..60 {
            let before = old.len();
            simulation.tick();
            let serving = simulation.serving();
            // The autoscaler's limit on the rate of scaling in.
            simulation.order.0 = serving.len() as u32 / 2;
            old.retain(|pod| serving.contains(pod));
            assert!(before - old.len() <= 1, "several went at once");
            assert!(old.len() == before || serving.len() > old.len(), "one went without a new pod");
            assert!(serving.len() <= replicas as usize + 1);
        }
        assert!(simulation.pods.is_empty(), "{replicas} idle pods do not reach zero");
        assert!(simulation.objects["web"]["status"]["adoptedPods"].is_null());
    }
}

#[tokio::test]
async fn the_load_that_a_replaced_pod_had_keeps_its_successors() {
    let mut simulation = adopted(deployment(3));
    let mut old = simulation.serving();
    for _ in 0..60 {
        simulation.tick();
        old.retain(|pod| simulation.serving().contains(pod));
        simulation.order.0 = 3 - old.len() as u32;
        assert!(simulation.serving().len() >= 3);
    }
    assert_eq!((old.len(), simulation.serving().len()), (0, 3));
}

#[tokio::test]
async fn where_no_spare_may_run_several_old_pods_stay_until_their_owner_replaces_them() {
    let mut recreated = deployment(2);
    recreated["spec"]["strategy"]["type"] = "Recreate".into();
    let mut simulation = adopted(recreated);
    let old = simulation.serving();
    (0..30).for_each(|_| simulation.tick());
    assert_eq!(Vec::from_iter(simulation.pods.keys().cloned()), old);
    assert!(simulation.condition("Compatible").contains("`kubectl rollout restart deployment/web`"));
    old.iter().for_each(|pod| simulation.delete_pod(pod));
    (0..10).for_each(|_| simulation.tick());
    assert!(simulation.pods.is_empty() && simulation.condition("Compatible").contains("NoWarnings"));
}

#[tokio::test]
async fn all_refusals_come_at_once_and_change_nothing() {
    let mut argo = service();
    argo["metadata"]["annotations"] = json!({"argo-rollouts.argoproj.io/managed-by-rollouts": "web"});
    argo["spec"]["ports"][0]["name"] = "redis".into();
    let mut simulation = Simulation::new(deployment(1), argo);
    let before = simulation.service.clone();
    simulation.add(|context| &context.caches.hpas, hpa());
    simulation.add(
        |context| &context.caches.policies,
        Some(json!({"spec": {"podSelector": {}, "policyTypes": ["Ingress"]}})),
    );
    let mut spec = scaled_service();
    spec["timeouts"] = json!({"total": "0s"});
    spec["affinity"] = json!({});
    spec["additionalPorts"] = json!([{"service": "typo"}]);
    simulation.create("web", spec);
    simulation.settle();
    let ready = simulation.condition("Ready");
    let causes =
        "spec.timeouts.total affinity ManagedService InvalidPort ServiceNotFound TargetHasHPA PolicyBlocksActivators";
    causes.split(' ').for_each(|cause| assert!(ready.contains(cause), "{cause} is not in {ready}"));
    assert_eq!(simulation.service, before);
    assert_eq!(simulation.objects["web"]["metadata"]["finalizers"], json!([]));
}

#[tokio::test]
async fn a_paused_object_becomes_ready_beside_an_hpa() {
    let mut simulation = adopted(deployment(2));
    simulation.add(|context| &context.caches.hpas, hpa());
    simulation.settle();
    assert!(simulation.condition("Ready").contains("TargetHasHPA"));
    simulation.patch("web", &json!({"spec": {"paused": true}}));
    simulation.settle();
    assert!(simulation.condition("Ready").contains("Managed"));
    assert_eq!(simulation.serving().len(), 2);
}

#[tokio::test]
async fn a_workload_that_moves_from_an_hpa_or_keda_keeps_its_maximum() {
    for (written, most) in [(None, 2), (Some(7), 7)] {
        let mut simulation = adopted(deployment(1));
        simulation.add(|context| &context.caches.hpas, hpa());
        simulation.patch("web", &json!({"spec": {"paused": true, "scaling": {"maxScale": written}}}));
        simulation.settle();
        simulation.add(|context| &context.caches.hpas, None);
        simulation.patch("web", &json!({"spec": {"paused": null}}));
        simulation.settle();
        let scaled = entry::<Scaled>("web", simulation.objects["web"].clone());
        assert_eq!(scaled.settings.revision.bounds.max_scale, most);
    }
}

#[tokio::test]
async fn a_budget_is_named_if_the_lowest_scale_would_exhaust_it() {
    for (app, scaling, is_named) in [
        ("web", json!({}), true),
        ("web", json!({"minScale": 2}), false),
        ("web", json!({"activationScale": 2}), false),
        ("other", json!({}), false),
    ] {
        let mut simulation = adopted(deployment(0));
        simulation.patch("web", &json!({"spec": {"scaling": scaling}}));
        let budget = json!({"spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": app}}}});
        simulation.add(|context| &context.caches.budgets, Some(budget));
        simulation.settle();
        assert_eq!(simulation.condition("Compatible").contains("PodDisruptionBudget web"), is_named);
    }
}
