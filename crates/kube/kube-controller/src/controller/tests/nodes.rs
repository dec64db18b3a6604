//! Activators that come and go, and pods on lost nodes.

use super::*;
use crate::controller::sweep::{restarting, settle};

fn gated(mut change: Value) -> Value {
    json_patch::merge(
        &mut change,
        &json!({"spec": {"readinessGates": [{"conditionType": "zeroscale.dev/InService"}]}}),
    );
    change
}

fn terminating(grace: u32) -> Value {
    json!({"metadata": {"deletionTimestamp": "1970-01-01T00:00:00Z", "deletionGracePeriodSeconds": grace}})
}

fn silent() -> Value {
    let conditions = [("Ready", "True"), ("zeroscale.dev/InService", "False")];
    json!({"status": {"conditions": conditions.map(|(kind, status)| json!({"type": kind, "status": status}))}})
}

#[test]
fn departing_endpoints_stay_listed_as_terminating_and_silent_ones_do_not() {
    let then = |model: Model, first: Value| model.with(|model| model.activators = vec![(1, first), (2, json!({}))]);
    let limited = || Model::at(1, Activator).spec(json!({"containerConcurrency": 1}));
    let alone = Model::at(0, Activator).with(|model| model.activators[0].1 = terminating(920));
    check([
        ("a rollout", then(Model::at(0, Activator), terminating(920)), "0: slice 10.0.1.2 (10.0.1.1)"),
        ("a silent activator", then(Model::at(0, Activator), silent()), "0: slice 10.0.1.2"),
        ("with a limit of 1", then(limited(), silent()), "0: slice 10.0.1.2"),
        ("the last activator", alone, ""),
        ("on the direct path", then(Model::at(1, Direct), silent()), "0: -ours"),
        ("a scale-in", Model::at(2, Direct).pods(&[terminating(30), json!({})]), "0: slice (10.0.0.0) 10.0.0.1"),
    ]);
}

/// [`Model::write`] checks that some endpoint is ready after each write.
#[test]
fn a_service_keeps_a_ready_endpoint_in_whichever_order_the_activators_fail() {
    let crashed = json!({"status": {"conditions": []}});
    let mut states = vec![vec![(1, json!({})), (2, json!({}))]];
    for (up, down) in [(1, 2), (2, 1)] {
        states.push(vec![(up, json!({}))]);
        states.extend([crashed.clone(), silent(), terminating(920)].map(|how| vec![(up, json!({})), (down, how)]));
    }
    for limit in [0, 1] {
        let mut models = vec![Model::at(0, Activator).spec(json!({"containerConcurrency": limit}))];
        for _ in 0..2 {
            let next = |model: &Model, state: &Vec<_>| model.clone().with(|it| it.activators = state.clone()).run(1);
            models = models.iter().flat_map(|model| states.iter().map(|state| next(model, state))).collect();
        }
        for model in models {
            let ready = Vec::from_iter(model.slices.values().flat_map(|slice| addresses(slice, "ready")));
            let serving = activators(&model.activators).ready;
            assert_eq!(ready.len(), if limit == 0 { serving.len() } else { 1 });
            assert!(ready.iter().all(|address| serving.iter().any(|pod| **address == json!(pod.ips[0]))), "{ready:?}");
        }
    }
}

#[test]
fn only_a_change_that_would_lose_requests_is_written_at_once() {
    let up = || gated(json!({}));
    let listed = activators(&[(1, up()), (2, up()), (9, gated(terminating(920)))]);
    for (case, now, seconds) in [
        ("a new one", vec![(1, up()), (2, up()), (3, up())], 5),
        ("one that waits for its signal", vec![(1, gated(terminating(920))), (2, up())], 5),
        ("a terminated one is gone", vec![(1, up()), (2, up())], 30),
        ("one of an earlier release", vec![(1, terminating(620)), (2, up())], 0),
        ("a short grace period", vec![(1, gated(terminating(1))), (2, up())], 0),
        ("a silent one", vec![(1, gated(silent())), (2, up())], 0),
        ("a serving one is gone", vec![(2, up()), (3, up())], 0),
    ] {
        assert_eq!(settle(&listed, &activators(&now)).as_secs(), seconds, "{case}");
    }
    assert_eq!(settle(&Activators::default(), &listed), Duration::ZERO);
}

#[test]
fn only_an_activator_that_restarts_at_once_is_waited_for() {
    let exited = |restarts: u32, mut change: Value| {
        let state = json!({"terminated": {"exitCode": 137, "finishedAt": "1970-01-01T00:00:00Z"}});
        let container = json!({"name": "activator", "restartCount": restarts, "state": state});
        json_patch::merge(&mut change, &json!({"status": {"conditions": [], "containerStatuses": [container]}}));
        change
    };
    let up = |name| pod(name, "10.0.1.1", &json!({}));
    let listed = Activators::of(&[up("a"), up("b")]);
    for (case, change, is_waited_for) in [
        ("a crash", Some(exited(0, json!({}))), true),
        ("a crash loop", Some(exited(1, json!({}))), false),
        ("a crash while it terminates", Some(exited(0, terminating(920))), false),
        ("a failed probe", Some(json!({"status": {"conditions": []}})), false),
        ("a silent one", Some(silent()), false),
        ("a deleted one", None, false),
        ("no failure", Some(json!({})), false),
    ] {
        let pods = Vec::from_iter(change.map(|it| pod("a", "10.0.1.1", &it)).into_iter().chain([up("b")]));
        assert_eq!(restarting(&listed, &pods), is_waited_for.then(|| vec!["a".to_owned()]), "{case}");
    }
}

#[test]
fn a_pod_on_a_lost_node_is_replaced_or_the_status_says_what_it_waits_for() {
    let lost = |change: Value, cause| {
        let conditions = json!([{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]);
        let mut pod = json!({"spec": {"nodeName": "n3"}, "status": {"conditions": conditions}});
        json_patch::merge(&mut pod, &change);
        Model::at(1, Activator).pods(&[pod]).with(|model| model.lost_node = Some(cause))
    };
    let unborn = || json!({"metadata": {"creationTimestamp": "1970-01-01T00:00:40Z"}});
    let beside_another =
        lost(json!({}), Cause::CutOff).order(2, Activator).with(|model| model.pod_changes.push(json!({})));
    check([
        ("a Deployment's", lost(json!({}), Cause::Unreachable), "0: -pod web-0"),
        ("scheduled to a suspect node", lost(unborn(), Cause::Suspect), "3: -pod web-0"),
        ("cut off beside another", beside_another, "0: replicas 2, 2: -pod web-0"),
    ]);
    let owner = json!({"metadata": {"ownerReferences": [{"kind": "StatefulSet", "name": "web", "controller": true}]}});
    let started = json!({"status": {"startTime": "1970-01-01T00:00:10Z"}});
    let running_once = |cause| lost(started.clone(), cause).spec(json!({"scaling": {"maxScale": 1}}));
    for (model, waits_for) in [
        (lost(owner, Cause::Unreachable), "out-of-service"),
        (lost(json!({"spec": {"tolerations": [{"operator": "Exists"}]}}), Cause::Unreachable), "tolerations"),
        (lost(json!({}), Cause::Outage), "most nodes"),
        (lost(json!({}), Cause::CutOff), "still reports"),
        (running_once(Cause::CutOff), "still reports"),
        (running_once(Cause::Unreachable), "runs once"),
    ] {
        let model = model.run(20);
        let (reason, message) = model.condition("Active");
        assert_eq!((reason, &model.log, &model.events), ("NodeUnreachable", &vec![], &vec![reason.to_owned()]));
        assert!(message.starts_with("node n3 of pod web-0 is unreachable") && message.contains(waits_for), "{message}");
    }
}

#[test]
fn a_policy_can_pin_the_path_and_ask_for_a_pod() {
    let pinned = Model::at(1, Activator).order(1, Direct).with(|model| model.access.pins_path = true);
    let unknown = Model::at(0, Activator).with(|model| model.access.needs_pod = true);
    check([("pinned", pinned, ""), ("no labels are known", unknown, "0: replicas 1")]);
}
