use super::*;
use kube_api::cache::Entry;
use kube_api::name::Name;
use serde_json::{Value, json};

fn scaled() -> Scaled {
    with_conditions(json!([]))
}

fn with_conditions(conditions: Value) -> Scaled {
    let binding = json!({
        "target": {"name": "web"}, "resource": "deployments", "selector": "app=web", "originalReplicas": 1,
        "service": "web", "port": {"name": "", "targetPort": 8080}, "activatorPort": 20000,
    });
    let spec = json!({"scaleTargetRef": {"name": "web"}, "service": {"name": "web"}});
    let object = json!({"metadata": {}, "spec": spec, "status": {"binding": binding, "conditions": conditions}});
    Scaled::new(Name::new("shop", "web"), serde_json::from_value(object).unwrap(), None)
}

/// An injected pod after each of these changes in turn.
fn pod(changes: &[Value]) -> Arc<PodInfo> {
    let mut object = json!({
        "metadata": {"uid": "1", "labels": {"app": "web", "pod-template-hash": "5d"}, "annotations": {"zeroscale.dev/sidecar": ""}},
        "spec": {"containers": [{"name": "queue-proxy"}, {"name": "app"}]},
    });
    let info = changes.iter().fold(None, |previous, change| {
        json_patch::merge(&mut object, change);
        Some(PodInfo::new(
            Name::new("shop", "web-1"),
            serde_json::from_value(object.clone()).unwrap(),
            previous.as_ref(),
        ))
    });
    Arc::new(info.unwrap())
}

fn status(ip: &str, ready: &str) -> Value {
    json!({"status": {"podIPs": [{"ip": ip}], "conditions": [{"type": "Ready", "status": ready}]}})
}

fn waiting(reason: &str) -> Value {
    json!({"status": {"containerStatuses": [{"name": "app", "state": {"waiting": {"reason": reason, "message": "secret"}}}]}})
}

#[test]
fn an_announcement_counts_until_the_api_says_otherwise() {
    use PodState::{Ready, Starting, Terminating};
    let scaled = scaled();
    let none = "127.0.0.1:0";
    let bare = json!({"spec": {"containers": [{"name": "app"}]}});
    for (changes, phase, address) in [
        (vec![json!({})], Ready, "10.0.0.1:8012"),
        (vec![status("10.0.0.1", "False")], Ready, "10.0.0.1:8012"),
        (vec![status("10.0.0.2", "False")], Starting, "10.0.0.2:8012"),
        (vec![status("fd00::2", "True")], Ready, "[fd00::2]:8012"),
        (vec![status("10.0.0.1", "True"), status("10.0.0.1", "False")], Starting, none),
        (vec![waiting("CrashLoopBackOff")], Starting, none),
        (vec![json!({"spec": {"readinessGates": [{"conditionType": "x"}]}})], Starting, none),
        (vec![json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}})], Terminating, none),
        (vec![bare.clone(), status("10.0.0.1", "False")], Starting, none),
        (vec![bare, status("10.0.0.1", "True")], Ready, "10.0.0.1:8080"),
    ] {
        let inputs = Inputs {
            scaled: &scaled,
            pods: &[pod(&changes)],
            activators: &[],
            announced: &|_| "10.0.0.1".parse().ok(),
            start_failure: None,
            paused: false,
            needs: Arc::default(),
            held_by: None,
            probes: true,
        };
        let view = inputs.view(None, Moment::default());
        assert_eq!((view.pods[0].state, view.pods[0].address), (phase, address.parse().unwrap()), "{changes:?}");
        assert_eq!(inputs.view(Some(&view), Moment::from_unix_millis(1000)), view);
    }
}

/// Without announcements.
fn inputs<'a>(scaled: &'a Scaled, pods: &'a [Arc<PodInfo>], probes: bool) -> Inputs<'a> {
    let needs = Arc::default();
    Inputs {
        scaled,
        pods,
        activators: &[],
        announced: &|_| None,
        start_failure: None,
        paused: false,
        needs,
        held_by: None,
        probes,
    }
}

#[test]
fn a_start_that_was_given_up_is_reported_and_refuses_no_request() {
    for (reason, expected) in [("LastStartFailed", Some("exceeded quota")), ("Idle", None)] {
        let scaled = with_conditions(json!([{
            "type": "Active", "status": "False", "reason": reason, "message": "exceeded quota",
            "lastTransitionTime": "2026-01-01T00:00:00Z", "observedGeneration": 1,
        }]));
        let view = inputs(&scaled, &[], false).view(None, Moment::default());
        assert_eq!((view.failed_start.as_deref(), &view.start_failure), (expected, &None));
    }
}

#[test]
fn a_pod_on_a_node_that_is_down_is_not_starting_but_activators_still_probe_it() {
    let conditions = json!([{"type": "Ready", "status": "False"}, {"type": "ContainersReady", "status": "True"}]);
    let pods = &[pod(&[status("10.0.0.1", "True"), json!({"status": {"conditions": conditions}})])];
    let seen = [false, true].map(|probes| inputs(&scaled(), pods, probes).view(None, Moment::default()).pods.remove(0));
    assert!(seen[0].is_leaving() && seen[1].is_starting());
    assert_eq!(seen[1].address.to_string(), "10.0.0.1:8012");
}

#[test]
fn requests_are_rejected_only_when_no_pod_can_start() {
    let stall = |pods: &[&Value]| {
        let pods: Vec<_> = pods.iter().map(|change| pod(std::slice::from_ref(change))).collect();
        stall(&pods, Duration::from_secs(60), false, "2026-01-01T00:01:01Z".parse().unwrap())
    };
    let failing = waiting("ErrImagePull");
    let creating = waiting("ContainerCreating");
    let pending = json!({"status": {"conditions": [{"type": "PodScheduled", "status": "False"}]}});
    let late = json!({"status": {"startTime": "2026-01-01T00:00:00Z"}});
    let cause = "container app cannot start: ImagePullBackOff".to_owned();
    assert_eq!(stall(&[&failing]), Some(Stall::Failed(StartFailureKind::StartFailed, cause)));
    assert!(matches!(stall(&[&late]), Some(Stall::Failed(StartFailureKind::StartTimeout, _))));
    assert_eq!(stall(&[&json!({"status": {"startTime": "9999-12-30T22:00:00Z"}})]), None);
    assert!(matches!(stall(&[&pending]), Some(Stall::Unschedulable(_))));
    assert_eq!((stall(&[]), stall(&[&failing, &creating])), (None, None));
}

#[test]
fn pods_of_other_workloads_with_the_same_labels_are_not_owned() {
    for (kind, name, owned) in
        [("ReplicaSet", "web-5d", true), ("ReplicaSet", "web-canary-5d", false), ("Job", "web", false)]
    {
        let owner = json!({"metadata": {"ownerReferences": [{"kind": kind, "name": name, "controller": true}]}});
        assert_eq!(scaled().owns(&pod(&[owner])), owned, "{kind} {name}");
    }
    assert!(!scaled().owns(&pod(&[json!({"spec": {"restartPolicy": "Never"}})])));
    assert!(!scaled().owns(&pod(&[json!({"status": {"phase": "Failed"}})])));
}

#[test]
fn a_pod_that_may_doze_is_counted_while_its_replacement_is_due() {
    let ready = [pod(&[status("10.0.0.1", "True")])];
    let states = |keeps_a_pod, probes, steps: &[&[Arc<PodInfo>]]| {
        let mut scaled = scaled();
        scaled.keeps_a_pod = keeps_a_pod;
        let last = steps.iter().fold(None, |previous, pods| {
            Some(inputs(&scaled, pods, probes).view(previous.as_ref(), Moment::default()))
        });
        Vec::from_iter(last.unwrap().pods.iter().map(|pod| pod.state))
    };
    assert_eq!(states(true, false, &[&ready, &[], &[]]), [PodState::Starting]);
    assert_eq!(states(true, false, &[&ready, &[], &ready]), [PodState::Ready]);
    assert_eq!(states(true, false, &[&[], &[]]), [], "a wake-up from zero");
    assert_eq!(states(false, false, &[&ready, &[]]), [], "scaled to zero");
    assert_eq!(states(true, true, &[&ready, &[]]), [], "an activator");
}

#[test]
fn an_activator_sends_nothing_to_a_pod_that_a_step_to_zero_will_stop_without_a_drain() {
    use PodState::{Ready, Terminating};
    let created = |second: u8| json!({"metadata": {"creationTimestamp": format!("2030-01-01T00:00:0{second}Z")}});
    let bare = json!({"spec": {"containers": [{"name": "app"}]}});
    let mut scaled = scaled();
    scaled.status.sleep_announced = Some("2030-01-01T00:00:05Z".to_owned());
    for (case, changes, probes, state) in [
        ("without a sidecar", [bare.clone(), created(5)], true, Terminating),
        ("for the autoscaler", [bare.clone(), created(5)], false, Ready),
        ("started since", [bare, created(6)], true, Ready),
        ("with a sidecar", [json!({}), created(5)], true, Ready),
    ] {
        let pods = [pod(&[&changes[..], &[status("10.0.0.1", "True")]].concat())];
        assert_eq!(inputs(&scaled, &pods, probes).view(None, Moment::default()).pods[0].state, state, "{case}");
    }
}
