//! People, operators and releases that set the replicas too.

use super::simulation::{Simulation, deployment, scaled_service, service};
use super::*;
use kube_api::names::LAST_APPLIED_ANNOTATION;

/// How often we undo a controller that puts `replicas` back every second, within 130 s.
fn rounds(mut model: Model, replicas: i64) -> usize {
    for _ in 0..130 {
        model = model.scaled_by_hand(replicas).run(1);
    }
    model.log.iter().filter(|(_, write)| write.starts_with("replicas")).count()
}

/// Runs `pods` pods, and was adopted with three.
fn running(pods: u32) -> Simulation {
    let mut simulation = Simulation::new(deployment(0), service());
    simulation.order.0 = pods;
    simulation.create("web", scaled_service());
    simulation.settle();
    simulation.patch("web", &json!({"status": {"binding": {"originalReplicas": 3}}}));
    simulation.settle();
    simulation
}

/// Applies a manifest with these replicas, as `kubectl apply` does.
fn apply(simulation: &mut Simulation, replicas: i64) {
    let mut new = simulation.deployment.clone();
    new["spec"]["replicas"] = replicas.into();
    new["metadata"]["annotations"][LAST_APPLIED_ANNOTATION] =
        json!({"spec": {"replicas": replicas}}).to_string().into();
    simulation.update_deployment(new);
}

#[test]
fn a_raise_stays_for_the_idle_time_and_load_can_add_to_it() {
    let asleep = Model::at(0, Activator);
    let raised = |scaling: Value| asleep.clone().spec(json!({"scaling": scaling})).scaled_by_hand(2);
    for (case, model, expected) in [
        ("by default", raised(json!({})), "60: replicas 0"),
        ("with a retention", raised(json!({"window": "10s", "retention": "25s"})), "35: replicas 0"),
        ("with a short window", raised(json!({"window": "6s"})), "20: replicas 0"),
        ("under load", raised(json!({})).run(1).order(3, Activator), "0: replicas 3"),
        ("withdrawn", raised(json!({})).run(1).overruled(1), "0: replicas 0"),
        ("withdrawn under load", raised(json!({})).run(1).order(2, Activator).overruled(1), ""),
        ("after a lowering", asleep.clone().overruled(1).run(1).scaled_by_hand(2), "60: replicas 0"),
        ("before a pause", raised(json!({})).run(1).spec(json!({"pausedReplicas": 0})), "0: replicas 0"),
    ] {
        assert_eq!(model.timeline(), expected, "{case}");
    }
    let waiting = raised(json!({})).run(9);
    assert_eq!(waiting.object["status"]["lastDecision"]["desiredReplicas"], 2);
    let object = &from_value(waiting.object.clone()).unwrap();
    let scaled = &*entry::<Scaled>("web", waiting.object.clone());
    let plan = replicas::plan(&waiting.inputs(object, scaled), &waiting.latest(), Some(2), true);
    assert_eq!(plan.outcome.recheck_after(), Some(Duration::from_secs(51)), "no event ends the wait");
}

#[test]
fn a_controller_that_insists_is_undone_only_now_and_then() {
    let paused = Model::at(0, Activator).spec(json!({"pausedReplicas": 0}));
    assert_eq!(rounds(Model::at(0, Activator), 1), 2, "against a sleep");
    // These take two rounds in each 20 s, because only the second shows that it is no person.
    assert_eq!(rounds(Model::at(3, Activator), 1), 11, "against the load");
    assert_eq!(rounds(paused, 1), 11, "against a pause");
    assert_eq!(Model::at(3, Activator).scaled_by_hand(1).timeline(), "0: replicas 3", "a person");
}

#[test]
fn our_own_write_that_seemed_to_fail_is_no_outside_change() {
    let timed_out = Model::at(1, Activator).order(3, Activator).with(|model| model.failing.0 = 1..2).run(1);
    assert_eq!(timed_out.replicas, 1);
    assert_eq!(timed_out.scaled_by_hand(3).order(1, Activator).run(1).replicas, 1);
}

#[test]
fn only_an_owner_that_controls_the_workload_is_named() {
    for (controller, reason) in [(true, "ControllingOwner"), (false, "NoWarnings")] {
        let owner =
            json!({"apiVersion": "a/v1", "kind": "Grafana", "name": "main", "uid": "1", "controller": controller});
        let owned =
            Model::at(1, Activator).with(|it| it.deployment["metadata"]["ownerReferences"] = json!([owner])).run(1);
        assert_eq!(owned.condition("Compatible").0, reason);
        assert_eq!(owned.condition("Compatible").1.starts_with("Grafana main controls Deployment web"), controller);
    }
}

#[tokio::test]
async fn an_operators_second_attempt_changes_nothing_that_would_cause_a_third() {
    let mut simulation = running(3);
    apply(&mut simulation, 1);
    let first = simulation.deployment.clone();
    simulation.skip(1);
    apply(&mut simulation, 1);
    assert_eq!(simulation.deployment, first);
    simulation.skip(10);
    apply(&mut simulation, 1);
    assert_ne!(simulation.deployment, first, "a later release is noted");
}

#[tokio::test]
async fn a_release_that_deletes_the_scaled_service_leaves_its_own_replicas() {
    for (pods, asked_for) in [(0, 1), (0, 4), (1, 1), (1, 2), (2, 0), (2, 1), (4, 2), (4, 5)] {
        for order in ["apply delete", "apply tick delete", "delete apply", "delete tick tick apply"] {
            let mut simulation = running(pods);
            for step in order.split(' ') {
                match step {
                    "apply" => apply(&mut simulation, asked_for),
                    "delete" => simulation.delete("web"),
                    _ => simulation.tick(),
                }
            }
            simulation.settle();
            assert_eq!(simulation.replicas(), asked_for, "{order}, with {pods} pods");
        }
    }
}

#[test]
fn a_slow_deletion_still_obeys_the_release() {
    let mut model =
        Model::at(3, Activator).overruled(1).run(50).deleted().with(|model| model.progress.settled_at = None);
    for _ in 0..70 {
        model = model.with(|model| model.pods = [0; 2]).run(1);
    }
    assert_eq!(model.replicas, 1);
}

#[tokio::test]
async fn a_release_that_renames_the_scaled_service_stops_no_pod() {
    let mut simulation = running(4);
    let before = simulation.serving();
    simulation.create("shop", scaled_service());
    apply(&mut simulation, 1);
    simulation.delete("web");
    simulation.settle();
    assert_eq!(simulation.serving(), before);
}
