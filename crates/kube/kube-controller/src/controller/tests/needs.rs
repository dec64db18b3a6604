//! A workload whose first pod waits for others.

use super::simulation::{Simulation, deployment, scaled_service, service};
use super::*;
use kube_watch::holds;
use model::service::StartFailureKind;

fn waiting(model: &mut Model) {
    model.object["spec"]["needs"] = json!([{"name": "db", "ready": true}]);
    model.startup.waiting_for = vec!["db".into()];
}

fn active(model: &Model) -> (&str, &str) {
    let conditions = model.object["status"]["conditions"].as_array().unwrap();
    let active = conditions.iter().find(|condition| condition["type"] == "Active").unwrap();
    (active["reason"].as_str().unwrap(), active["message"].as_str().unwrap())
}

fn has_scaled(model: &Model) -> bool {
    model.log.iter().any(|(_, write)| write.starts_with("replicas"))
}

#[test]
fn the_first_pod_waits_and_the_status_says_for_what() {
    let model = Model::at(0, Activator).with(waiting).order(1, Activator).run(5);
    assert!(!has_scaled(&model));
    assert_eq!(active(&model), ("WaitingForNeeds", "Waiting for db to be ready"));

    let failure = "it needs db, which cannot start: no such image";
    let model =
        model.with(|model| model.startup.failure = Some((StartFailureKind::StartFailed, failure.into()))).run(1);
    assert_eq!(active(&model), ("StartFailed", failure));

    let model = model.with(|model| model.startup = Startup::default()).run(1);
    assert_eq!(model.replicas, 1);
}

#[test]
fn a_needed_worker_gets_no_pod_beside_its_old_one() {
    let worker = Model::new().spec(json!({"service": null})).with(|model| {
        model.resolved.as_mut().unwrap().route = None;
        model.is_dependency = true;
    });
    let asleep = worker.order(0, Activator).run(20).with(|model| model.log.clear());
    let model = asleep.order(1, Activator).run_with_stopping_pod(5);
    assert!(!has_scaled(&model));
    assert_eq!(active(&model), ("Starting", "Waiting until the old pod web-0 has stopped"));
    assert_eq!(model.run(1).replicas, 1);
}

#[test]
fn the_trial_of_a_template_wakes_the_dependencies_and_waits_for_them() {
    let model = Model::at(0, Activator).with(waiting).run(2);
    assert_eq!(model.object["status"]["keptAwake"], Value::Null);
    let model = model.template("new", [0; 3]).run(5);
    assert_eq!(model.object["status"]["keptAwake"], true);
    assert!(!has_scaled(&model));
    assert_eq!(model.with(|model| model.startup = Startup::default()).run(1).replicas, 1);
}

#[tokio::test]
async fn a_dependency_that_has_just_been_scaled_to_zero_is_not_ready_although_its_pod_still_is() {
    let mut simulation = Simulation::new(deployment(0), service());
    simulation.create("web", scaled_service());
    simulation.settle();
    let context = simulation.context();
    let spec = json!({"scaleTargetRef": {"name": "front"}, "needs": [{"name": "web", "ready": true}]});
    let front = entry::<Scaled>("front", json!({"metadata": {}, "spec": spec}));
    context.cluster.scaled.set(&front.name, Some((*front).clone()), |_, _| {});
    assert!(!context.startup(&front, &[]).is_held());

    simulation.order = (0, Activator);
    for _ in 0..30 {
        simulation.tick();
        if simulation.deployment["spec"]["replicas"] == 0 {
            break;
        }
    }
    assert_eq!(simulation.serving().len(), 1);
    assert_eq!(context.startup(&front, &[]).waiting_for.join(" "), "web");
}

#[tokio::test]
async fn a_refused_dependant_an_annotated_pod_and_a_person_hold_a_service() {
    let mut simulation = Simulation::new(deployment(0), service());
    simulation.create("web", scaled_service());
    let cluster = &simulation.context().cluster;
    let at = |second| Timestamp::from_second(second).unwrap();
    let holder = |second| {
        let scaled = cluster.scaled.get(&Name::new("shop", "web")).unwrap();
        holds::of(cluster, &scaled, |_| false, at(second)).map(|hold| hold.by.to_string()).unwrap_or_default()
    };
    let put = |change: Value| {
        let pod = pod("job", "10.0.0.9", &change);
        cluster.pods.set(&pod.name, Some((*pod).clone()), |_, _| {});
    };
    let exit = json!([{"name": "app", "state": {"terminated": {"finishedAt": at(100)}}}]);
    for (names, phase, second, expected) in [
        ("web", "Pending", 0, "pod job"),
        ("[\"db\", 'web']", "Running", 0, "pod job"),
        ("- db\n- web\n", "Running", 0, "pod job"),
        ("db,webs", "Running", 0, ""),
        ("web", "Succeeded", 101, ""),
        ("web", "Failed", 159, "pod job"),
        ("web", "Failed", 160, ""),
    ] {
        let status = json!({"phase": phase, "containerStatuses": exit});
        put(json!({"metadata": {"annotations": {"zeroscale.dev/needs": names}}, "status": status}));
        assert_eq!(holder(second), expected, "{names}, {phase}");
    }

    simulation.patch("web", &json!({"metadata": {"annotations": {"zeroscale.dev/awake-until": at(300)}}}));
    assert_eq!([holder(299), holder(300)], ["`zeroscale wake`", ""]);

    simulation.create("front", json!({"scaleTargetRef": {"name": "front"}, "needs": [{"name": "web"}]}));
    assert_eq!(holder(300), "");
    put(json!({"metadata": {"ownerReferences": [{"kind": "Deployment", "name": "front", "controller": true}]}}));
    assert_eq!(holder(300), "front");
}
