//! Services that a sleep would harm.

use super::simulation::{Simulation, deployment, scaled_service, service};
use super::*;

fn with_volume(mut volume: Value) -> Value {
    volume["name"] = "data".into();
    let app = json!({"name": "app", "ports": [], "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    json!({"template": {"spec": {"volumes": [volume], "containers": [app]}}})
}

fn changed(model: Model, spec: &Value) -> Model {
    model.with(|model| json_patch::merge(&mut model.deployment["spec"], spec))
}

fn partition() -> Value {
    json!({"updateStrategy": {"rollingUpdate": {"partition": 2}}})
}

fn probed() -> Value {
    json!({"template": {"spec": {"containers": [{"name": "app", "readinessProbe": {}}]}}})
}

#[test]
fn each_harm_keeps_the_service_awake_until_the_line_of_its_warning_is_set() {
    let app = Model::at(1, Activator).spec(json!({"acknowledge": ["shared-claim"]}));
    let store = Model::stateful(false).spec(json!({"acknowledge": ["shared-claim"]}));
    let backup = json!({"template": {"metadata": {"annotations": {"backup.velero.io/backup-volumes": "data"}}}});
    for (model, spec, reason) in [
        (&store, json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}), "DeletesClaims"),
        (&store, partition(), "HeldRollout"),
        (&app, json!({"paused": true}), "HeldRollout"),
        (&store, probed(), "OrderedMembers"),
        (&app, with_volume(json!({"emptyDir": {}})), "EphemeralData"),
        (&app, with_volume(json!({"ephemeral": {}})), "EphemeralData"),
        (&app, with_volume(json!({"hostPath": {"path": "/srv"}})), "HostPath"),
        (&app, backup, "PodBackup"),
    ] {
        let idle = changed(model.clone(), &spec).order(0, Activator).run(20);
        let (found, message) = idle.condition("Compatible");
        assert_eq!((idle.replicas, found), (model.replicas, reason));
        assert!(idle.object["status"]["awakeFor"].is_string(), "{reason}");
        let paused = idle.clone().spec(json!({"pausedReplicas": 0})).run(9);
        assert_eq!(paused.replicas == 0, reason != "DeletesClaims", "{reason}");

        let entries = message.rsplit_once("`acknowledge: [").unwrap().1.trim_end_matches("]`");
        assert!(entries.starts_with("shared-claim, "), "{message}");
        let entries = json!({"acknowledge": Vec::from_iter(entries.split(", "))});
        let asleep = idle.spec(entries).run(20);
        assert_eq!((asleep.replicas, asleep.condition("Compatible").0), (0, "NoWarnings"), "{reason}");
        assert_eq!(asleep.object["status"]["awakeFor"], Value::Null);
    }
}

#[test]
fn what_a_sleep_does_not_harm_sleeps() {
    let store = Model::stateful(false);
    let on_delete = json!({"updateStrategy": {"type": "OnDelete"}});
    for (case, model) in [
        ("parallel members", changed(changed(store.clone(), &probed()), &json!({"podManagementPolicy": "Parallel"}))),
        ("one ordered member", changed(store.clone().scaled_by_hand(1).run(3), &probed())),
        ("an ordered Deployment", changed(Model::at(2, Activator), &probed())),
        ("OnDelete with current pods", changed(store.clone(), &on_delete)),
    ] {
        assert_eq!(model.order(0, Activator).run(30).replicas, 0, "{case}");
    }
    let outdated = changed(store.template("new", [3, 1, 3]), &on_delete);
    assert_eq!(outdated.order(0, Activator).run(30).replicas, 3);
}

#[test]
fn only_a_harm_that_can_come_at_zero_starts_a_pod() {
    let asleep = || Model::stateful(false).order(0, Activator).run(20);
    assert_eq!(changed(asleep(), &partition()).run(3).replicas, 3);
    assert_eq!(changed(asleep(), &json!({"paused": true})).run(3).replicas, 0);
    let half_way = changed(Model::at(4, Activator).template("new", [4, 1, 4]), &json!({"paused": true}));
    assert_eq!(half_way.order(1, Activator).run(30).replicas, 4, "a scale-in could end one of the templates");
}

#[tokio::test]
async fn a_partition_that_is_applied_during_a_sleep_comes_with_its_pods() {
    let mut simulation = Simulation::new(deployment(0), service());
    simulation.order.0 = 0;
    simulation.create("web", scaled_service());
    simulation.settle();
    let mut new = simulation.deployment.clone();
    json_patch::merge(&mut new["spec"], &partition());
    simulation.update_deployment(new);
    assert_eq!(simulation.replicas(), 1);
}

#[tokio::test]
async fn a_pod_from_before_the_adoption_is_not_replaced_if_its_data_would_go() {
    for replicas in [1, 2] {
        let mut workload = deployment(replicas);
        json_patch::merge(&mut workload["spec"], &with_volume(json!({"emptyDir": {}})));
        let mut simulation = Simulation::new(workload, service());
        let old = simulation.serving();
        simulation.order.0 = 0;
        simulation.create("web", scaled_service());
        simulation.patch("web", &json!({"spec": {"scaling": {"maxScale": 5}}}));
        (0..30).for_each(|_| simulation.tick());
        assert_eq!(Vec::from_iter(simulation.pods.into_keys()), old);
    }
}
