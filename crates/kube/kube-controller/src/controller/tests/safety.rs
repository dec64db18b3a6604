//! A service that worked keeps working, or its status says why not.

use super::*;

impl Model {
    pub(super) fn condition(&self, kind: &str) -> (&str, &str) {
        let mut all = self.object["status"]["conditions"].as_array().unwrap().iter();
        let condition = all.find(|condition| condition["type"] == kind).unwrap();
        (condition["reason"].as_str().unwrap(), condition["message"].as_str().unwrap())
    }

    pub(super) fn spec(self, change: Value) -> Model {
        self.with(|model| json_patch::merge(&mut model.object["spec"], &change))
    }

    pub(super) fn pods(self, changes: &[Value]) -> Model {
        self.with(|model| model.pod_changes = changes.to_vec())
    }

    /// Runs while one pod takes all of that time to stop.
    pub(super) fn run_with_stopping_pod(self, seconds: u64) -> Model {
        let stopping = json!({"metadata": {"deletionTimestamp": self.time()}});
        let mut model = self.pods(&[stopping]);
        for _ in 0..seconds {
            model = model.with(|model| model.pods = [1, 0]).run(1);
        }
        model.pods(&[json!({})])
    }

    /// A new template, whose rollout has this many pods, updated pods and available pods.
    pub(super) fn template(self, image: &str, [all, updated, ready]: [i64; 3]) -> Model {
        let status = json!({"replicas": all, "updatedReplicas": updated, "availableReplicas": ready});
        let change = json!({"spec": {"template": {"spec": image}}, "status": status});
        self.with(|model| json_patch::merge(&mut model.deployment, &change))
    }

    fn selector(self, selector: Value) -> Model {
        self.with(|model| {
            model.service["metadata"]["annotations"]["zeroscale.dev/selector"] = selector.to_string().into()
        })
    }
}

/// A pod that is not ready, with these states of the sidecar and the app.
pub(super) fn unready(sidecar: Value, app: Value) -> Value {
    let status = |name, mut status: Value| {
        json_patch::merge(&mut status, &json!({"name": name}));
        status
    };
    json!({"status": {"conditions": [], "containerStatuses": [status("queue-proxy", sidecar), status("app", app)]}})
}

pub(super) fn running() -> Value {
    json!({"ready": true, "state": {"running": {"startedAt": "1970-01-01T00:00:40Z"}}})
}

pub(super) fn waiting(reason: &str) -> Value {
    json!({"restartCount": i32::from(reason == "CrashLoopBackOff"), "state": {"waiting": {"reason": reason}}})
}

#[test]
fn a_pause_holds_the_replicas_whatever_is_ordered() {
    let at = |replicas: u32| json!({"pausedReplicas": replicas});
    check([
        (
            "at zero under load",
            Model::at(2, Direct).spec(at(0)),
            "0: -ours, 0: slice 10.0.1.1, 0: slice (10.0.0.0) (10.0.0.1), 2: replicas 0, 4: -ours",
        ),
        ("above zero", Model::at(0, Activator).spec(at(3)), "0: replicas 3"),
        ("as it is", Model::at(1, Activator).spec(json!({"paused": true})).order(0, Activator), ""),
        ("no wake-up", Model::at(0, Activator).spec(json!({"paused": true})).order(1, Activator), ""),
        (
            "deleted",
            Model::at(0, Activator).spec(at(0)).deleted(),
            "0: replicas 2, 2: +selector, 3: -ours, 5: -finalizer",
        ),
    ]);
    assert_eq!(Model::at(2, Direct).spec(at(0)).run(9).condition("Active").0, "Paused");
}

#[test]
fn only_a_change_by_hand_that_is_undone_leaves_an_event() {
    let is_noted = |model: Model| model.run(70).events.contains(&"ScaleUndone".to_owned());
    let by_hand = |replicas| Model::at(1, Activator).with(|model| model.replicas = replicas);
    assert!(is_noted(by_hand(3)) && !is_noted(by_hand(0)));
    assert!(!is_noted(by_hand(3).spec(json!({"paused": true}))));
    assert!(!is_noted(Model::at(1, Activator).order(3, Activator).run(1).order(0, Activator)));
    assert!(!is_noted(Model::new().order(0, Activator)));
}

#[test]
fn a_template_that_changes_at_zero_is_tried_with_one_pod() {
    let tried = || Model::at(0, Activator).template("new", [0; 3]).run(5);
    assert_eq!(tried().replicas, 1);
    let good = tried().template("new", [1; 3]).run(5);
    assert_eq!((good.replicas, good.condition("Active").0), (0, "Idle"));

    let failing = unready(running(), waiting("ErrImagePull"));
    let bad = tried().pods(std::slice::from_ref(&failing)).template("new", [1, 1, 0]).run(69);
    assert_eq!((bad.replicas, bad.condition("Active").0), (0, "StartFailed"));
    assert_eq!(bad.template("fixed", [0; 3]).pods(&[json!({})]).run(1).replicas, 1);

    // At zero, only the new template would come back.
    let stuck = Model::at(2, Activator).pods(&[json!({}), failing]).template("new", [2, 1, 1]);
    assert_eq!(stuck.order(0, Activator).run(30).replicas, 1);
    let paused = Model::at(0, Activator).with(|model| model.deployment["spec"]["paused"] = true.into());
    assert_eq!(paused.template("new", [0; 3]).timeline(), "");
}

#[test]
fn a_sidecar_that_ends_again_is_left_out_only_for_its_own_crash_loop() {
    // The last two columns say whether the pod is replaced before, and after, the kubelet reports its back-off.
    for (code, reason, seconds, at_exit, at_back_off) in [
        (1, "Error", 1, true, true),
        (137, "OOMKilled", 1, true, true),
        (1, "Error", 30, false, true),
        (137, "Error", 5, false, false),
        (255, "Unknown", 30, false, false),
        (0, "Completed", 30, false, false),
    ] {
        let exit = json!({"terminated": {
            "exitCode": code, "reason": reason,
            "startedAt": "1970-01-01T00:01:00Z", "finishedAt": format!("1970-01-01T00:01:{seconds:02}Z"),
        }});
        let exited = json!({"restartCount": 1, "state": exit});
        let mut backing_off = waiting("CrashLoopBackOff");
        backing_off["lastState"] = exit;
        for (sidecar, is_replaced) in [(exited, at_exit), (backing_off, at_back_off)] {
            let timeline = Model::at(1, Activator).pods(&[unready(sidecar.clone(), running())]).timeline();
            assert_eq!(timeline.contains("-pod"), is_replaced, "{sidecar}");
        }
    }
}

#[test]
fn pods_that_may_fail_because_of_their_sidecar_are_replaced_without_one() {
    let with_probe = |mut pod: Value| {
        pod["spec"] = json!({"containers": [{"name": "queue-proxy"}, {"name": "app", "readinessProbe": {}}]});
        pod
    };
    let offline = |mut pod: Value| {
        pod["metadata"] = json!({"annotations": {"zeroscale.dev/injected": null}});
        pod
    };
    let unpulled = unready(waiting("ErrImagePull"), running());
    let crashing = unready(running(), waiting("CrashLoopBackOff"));
    let one = |pod: &Value| Model::at(1, Activator).pods(std::slice::from_ref(pod));
    check([
        ("its image", one(&unpulled), "1: -pod web-0"),
        ("its port", one(&crashing).template("new", [1, 1, 0]), "1: -pod web-0"),
        ("a template that has worked with it", one(&crashing), ""),
        ("no database", one(&crashing).template("new", [1, 1, 0]).with(|it| it.startup.lacks_dependency = true), ""),
        ("its probe", one(&with_probe(unready(running(), running()))), "16: -pod web-0"),
        ("a slow app", one(&unready(running(), running())), ""),
        ("the app's image", one(&unready(running(), waiting("ErrImagePull"))), ""),
        ("a template with the sidecar", one(&offline(unpulled.clone())), ""),
        ("another pod works", Model::at(2, Activator).pods(&[json!({}), crashing]), ""),
    ]);
    let fell_back = one(&unpulled).run(3);
    assert_eq!((fell_back.condition("SidecarInjected").0, fell_back.condition("Active").0), ("FellBack", "Serving"));
    assert!(!fell_back.events.contains(&"StartFailed".to_owned()), "held requests were rejected");
    for over in [fell_back.clone().template("new", [1; 3]), fell_back.with(|model| model.second += 3600)] {
        assert_eq!(over.run(1).condition("SidecarInjected").0, "Missing");
    }
}

#[test]
fn a_crash_turns_the_sidecar_off_for_long_only_after_it_has_been_shown_to_help() {
    let crashing = [unready(running(), waiting("CrashLoopBackOff"))];
    let suspected = Model::at(1, Activator).pods(&crashing).template("new", [1, 1, 0]).run(3);
    let is_off = |model: &Model| model.condition("SidecarInjected").0 == "FellBack";
    assert!(is_off(&suspected));

    let mut bare = crashing[0].clone();
    bare["spec"] = json!({"containers": []});
    assert!(!is_off(&suspected.clone().pods(&[bare]).run(1)), "the app crashes without it too");

    let retried = suspected.run(120);
    assert!(!is_off(&retried));
    assert!(is_off(&retried.pods(&crashing).run(3).with(|model| model.second += 3000).run(1)));
}

#[test]
fn a_denial_of_all_pods_is_not_blamed_on_a_sidecar_that_has_worked() {
    let failure = json!([{"type": "ReplicaFailure", "reason": "FailedCreate", "message": "change freeze"}]);
    let denied = Model::at(0, Activator).order(1, Activator).with(|it| it.deployment["status"]["conditions"] = failure);
    let after = |seconds| (0..seconds).fold(denied.clone(), |model, _| model.with(|model| model.pods = [0; 2]).run(1));
    assert_eq!(after(50).condition("SidecarInjected").0, "NoPods");
    assert_eq!(after(70).condition("SidecarInjected").0, "FellBack");
}

#[test]
fn active_names_what_the_pods_do_not_show() {
    let failure = json!([{"type": "ReplicaFailure", "reason": "FailedCreate", "message": "exceeded quota"}]);
    let denied = Model::at(0, Activator)
        .order(1, Activator)
        .with(|model| model.deployment["status"]["conditions"] = failure)
        .run(1);
    assert_eq!(denied.condition("Active"), ("ReplicaFailure", "exceeded quota"));
    assert_eq!(denied.condition("SidecarInjected").0, "FellBack");

    let slow = |seconds| Model::at(1, Activator).pods(&[unready(running(), running())]).run(seconds);
    assert_eq!((slow(25).condition("Active").0, slow(35).condition("Active").0), ("Starting", "ProbeFailing"));

    let blocked =
        |pods| Model::at(pods, Activator).with(|model| model.unreachable = vec![Name::new("shop", "web-0")]).run(1);
    assert_eq!((blocked(1).condition("Active").0, blocked(2).condition("Active").0), ("Unreachable", "Serving"));
    assert!(blocked(2).condition("Active").1.contains("web-0 on port 8012"));
}

#[test]
fn a_narrow_selector_is_honoured_and_its_pods_are_kept() {
    let labelled = |key: &str, value: &str| [json!({}), json!({"metadata": {"labels": {key: value}}})];
    let narrow =
        |model: Model, key, value| model.pods(&labelled(key, value)).selector(json!({"app": "web", key: value}));
    let primary = narrow(Model::at(2, Direct), "role", "primary");
    let ordinal = "statefulset.kubernetes.io/pod-name";
    check([
        ("by a label", primary.clone(), "0: slice 10.0.0.1"),
        ("idle", primary.clone().order(0, Activator), "0: -ours, 0: slice 10.0.1.1, 0: slice (10.0.0.1)"),
        ("by ordinal", narrow(Model::at(0, Activator), ordinal, "web-1").order(1, Activator), "0: replicas 2"),
        ("a contradiction", Model::at(2, Direct).selector(json!({"app": "typo"})), ""),
    ]);
    let unmatched = Model::at(2, Direct).selector(json!({"app": "web", "role": "gone"}));
    check([("no pod has it", unmatched, "0: -ours, 0: slice 10.0.1.1")]);
    let new = Model::new().pods(&labelled("role", "primary"));
    let new = new.with(|model| model.service["spec"]["selector"]["role"] = "primary".into()).run(3);
    assert!(new.object["status"]["serviceSelector"].is_object() && !new.slices.contains_key(OURS));
    let primary = primary.run(2);
    assert_eq!(primary.object["status"]["serviceSelector"]["role"], "primary");
    assert_eq!(primary.condition("Compatible").0, "NarrowSelector");
}

#[test]
fn a_bound_service_gets_one_warning_for_each_cause_and_keeps_running() {
    let annotated = |key: &str, value: &str| json!({"metadata": {"annotations": {key: value}}});
    for (change, reason) in [
        (annotated("argo-rollouts.argoproj.io/managed-by-rollouts", "web"), "ManagedService"),
        (annotated("zeroscale.dev/guards", "allow: 192.0.2.1"), "RouteClosed"),
        (json!({"spec": {"trafficDistribution": "PreferClose"}}), "TopologyIgnored"),
        (annotated("service.kubernetes.io/topology-mode", "Auto"), "TopologyIgnored"),
    ] {
        let model = Model::at(1, Activator).with(|model| json_patch::merge(&mut model.service, &change)).run(9);
        assert_eq!((model.condition("Compatible").0, model.condition("Ready").0), (reason, "Managed"));
        assert_eq!(model.events, [reason]);
    }
}

#[test]
fn an_annotation_of_keda_that_is_not_carried_out_gets_a_warning() {
    for (name, value, warns) in
        [("paused-scale-out", "true", true), ("force-activation", "false", false), ("paused", "0", false)]
    {
        let annotations = json!({format!("autoscaling.keda.sh/{name}"): value});
        let model = Model::at(1, Activator).with(|model| model.object["metadata"]["annotations"] = annotations).run(9);
        assert_eq!(model.condition("Compatible").0 == "AnnotationIgnored", warns, "{name}");
    }
}

#[test]
fn a_selector_that_reappears_is_merged_only_if_it_is_a_patch_of_one_key() {
    let saved = json!({"app": "web", "color": "blue"});
    for (given, applied, expected) in [
        (json!({"color": "green"}), &saved, json!({"app": "web", "color": "green"})),
        (json!({"app": "web", "tier": "front"}), &saved, json!({"app": "web", "tier": "front"})),
        (json!({"app": "web"}), &saved, json!({"app": "web"})),
        (json!({"color": "blue"}), &saved, saved.clone()),
        (json!({"name": "web"}), &json!({"name": "web"}), json!({"name": "web"})),
    ] {
        let annotations = json!({
            "zeroscale.dev/selector": saved.to_string(),
            "kubectl.kubernetes.io/last-applied-configuration": json!({"spec": {"selector": applied}}).to_string(),
        });
        let service =
            entry::<ServiceInfo>("web", json!({"metadata": {"annotations": annotations}, "spec": {"selector": given}}));
        assert_eq!(json!(service.meant_selector), expected);
    }
}

#[test]
fn client_affinity_keeps_the_activators_in_the_path_and_yields_to_the_specs_own() {
    let sticky = Model::at(2, Direct).with(|model| model.service["spec"]["sessionAffinity"] = "ClientIP".into());
    let own = sticky.clone().spec(json!({"affinity": {"cookie": "id"}}));
    for (model, cookie, reason) in [(sticky, None, "NoWarnings"), (own, Some("id"), "SessionAffinity")] {
        let model = model.run(2);
        let settings = &entry::<Scaled>("web", model.object.clone()).settings;
        let affinity = settings.rules.as_ref().unwrap().affinity.as_ref().unwrap();
        assert_eq!((affinity.cookie.as_deref(), settings.revision.scale.target_burst_capacity), (cookie, -1.0));
        assert_eq!(model.condition("Compatible").0, reason);
    }
}

#[test]
fn the_endpoints_object_lists_the_apps_own_port_and_is_not_mirrored() {
    let endpoints = Model::at(2, Activator).endpoints.unwrap();
    assert_eq!(endpoints["metadata"]["labels"]["endpointslice.kubernetes.io/skip-mirror"], "true");
    assert_eq!(endpoints["subsets"][0]["ports"][0]["port"], 80);
    assert_eq!(endpoints["subsets"][0]["addresses"][1]["targetRef"]["name"], "web-1");
    assert_eq!(Model::at(0, Activator).endpoints.unwrap()["subsets"], json!([]));
    assert_eq!(Model::at(2, Direct).run(9).calls, 0, "writes at rest");
}

#[test]
fn uninstalling_restores_the_workload_and_keeps_the_object() {
    let refused = |model: Model, reason| {
        model.with(|model| {
            model.resolved = None;
            model.refusal = reason;
        })
    };
    let no_selector = Model::at(2, Direct).with(|model| model.service["metadata"]["annotations"] = json!({}));
    let restored = "0: replicas 2, 2: +selector, 3: -ours, 5: binding, 6: -finalizer";
    let at_once = "0: +selector, 1: -ours, 1: -ours, 3: binding, 4: -finalizer";
    check([
        ("at zero", refused(Model::at(0, Activator), Reason::Uninstalling), restored),
        ("no selector", refused(no_selector, Reason::Uninstalling), at_once),
        (
            "a switch to other pods",
            refused(Model::at(2, Direct).selector(json!({"app": "green"})), Reason::SelectorMismatch),
            at_once,
        ),
    ]);
    assert_eq!(refused(Model::at(0, Activator), Reason::Uninstalling).run(9).ready(), "Uninstalling");
}

#[test]
fn a_release_does_not_wait_for_a_pod_that_cannot_be_created() {
    let failure = json!([{"type": "ReplicaFailure", "reason": "FailedCreate", "message": "exceeded quota"}]);
    let over_quota = Model::at(0, Activator).with(|model| model.deployment["status"]["conditions"] = failure);
    for model in [over_quota, Model::at(0, Activator).with(|model| model.namespace_is_terminating = true)] {
        let released = (0..2).fold(model.deleted(), |model, _| model.with(|model| model.pods = [0; 2]).run(1));
        assert_eq!(released.log.last().unwrap().1, "-finalizer");
    }
}

#[test]
fn a_deletion_that_is_denied_a_write_says_so_and_ends_after_a_minute() {
    let denied = Model::at(0, Activator).with(|model| model.failing.1 = 403).deleted();
    assert_eq!(denied.clone().run(2).condition("Ready"), ("WriteDenied", "denied"));
    assert_eq!(denied.clone().timeline(), "60: +selector, 60: -ours, 60: -finalizer");
    assert_eq!(denied.run(70).events.last().unwrap(), "RestoreFailed");
}

#[test]
fn no_binding_defaults_to_loopback_after_a_rollback() {
    assert_eq!(Model::at(1, Direct).object["status"]["appAddress"], "pod");
    let released = Model::at(1, Direct).with(|model| model.object["status"]["appAddress"] = Value::Null);
    assert_eq!(released.run(1).object["status"]["appAddress"], "pod");
}

#[test]
fn a_silent_pod_ends_the_direct_path_and_gets_a_condition_if_that_lasts() {
    let mut model = Model::at(2, Direct);
    for (has_lasted, path, reason) in
        [(Some(false), "activator", "Serving"), (Some(true), "activator", "StatsMissing"), (None, "direct", "Serving")]
    {
        let silent_pod = has_lasted.map(|has_lasted| model::service::SilentPod {
            name: "web-0".into(),
            has_lasted,
            is_awaited: false,
        });
        model.progress.order.as_mut().unwrap().silent_pod = silent_pod;
        model = model.run(1);
        let status = &model.object["status"];
        assert_eq!((&status["path"], &status["state"]), (&json!(path), &json!("Awake")));
        assert_eq!(model.condition("Active").0, reason);
    }
}

#[test]
fn a_standby_lists_the_activators_only_where_a_listed_pod_has_stopped() {
    let stopping = json!({"metadata": {"deletionTimestamp": "2027-01-01T00:00:00Z"}});
    for (path, change, expected) in
        [(Direct, json!({}), "10.0.0.0"), (Direct, stopping.clone(), "10.0.1.1"), (Activator, stopping, "10.0.1.1")]
    {
        let mut model = Model::at(2, path).with(|model| model.pod_changes = vec![json!({}), change.clone()]);
        let object = &from_value(model.object.clone()).unwrap();
        let scaled = &*entry::<Scaled>("web", model.object.clone());
        let writes = route::without_leader(&model.inputs(object, scaled));
        assert_eq!(writes.is_empty(), path == Activator || change == json!({}), "{path:?} {change}");
        model.carry_out(|_| Plan::of(writes)).unwrap();
        assert_eq!(model.slices.values().flat_map(|slice| addresses(slice, "ready")).next().unwrap(), expected);
    }
}

#[test]
fn a_standby_whose_pods_are_behind_leaves_the_slices_alone() {
    type Lag = fn(&mut Inputs<'_>);
    for path in [Direct, Activator] {
        let model = Model::at(2, path);
        let object = &from_value(model.object.clone()).unwrap();
        let scaled = &*entry::<Scaled>("web", model.object.clone());
        let lags: [(&str, Lag); 3] = [
            ("a new pod", |inputs| inputs.pods.all.truncate(1)),
            ("a pod's readiness", |inputs| Arc::make_mut(&mut inputs.pods.all[1]).ready = false),
            ("a new activator", |inputs| {
                Arc::make_mut(&mut inputs.activators.chosen[0]).uid = "earlier".to_owned();
                inputs.activators.all = inputs.activators.chosen.clone();
            }),
        ];
        for (missed, lag) in lags {
            let mut inputs = model.inputs(object, scaled);
            lag(&mut inputs);
            assert!(route::without_leader(&inputs).is_empty(), "{path:?}: it has missed {missed}");
        }
    }
}

#[test]
fn a_pod_whose_first_stat_is_awaited_leaves_the_path_as_it_is() {
    for (path, expected) in [(Activator, "activator"), (Direct, "direct")] {
        let mut model = Model::at(2, path).order(2, Direct);
        let pod = model::service::SilentPod { name: "web-0".into(), has_lasted: false, is_awaited: true };
        model.progress.order.as_mut().unwrap().silent_pod = Some(pod);
        assert_eq!(model.run(2).object["status"]["path"], expected);
    }
}

#[test]
fn a_recent_event_of_the_workload_says_why_its_pods_are_missing() {
    let mut model = Model::at(0, Activator);
    let object = &from_value(model.object.clone()).unwrap();
    let scaled = &*entry::<Scaled>("web", model.object.clone());
    let inputs = &model.inputs(object, scaled);
    let target = &from_value(json!({"kind": "Rollout", "name": "web"})).unwrap();
    for (second, replicas, needs_events) in [(40, 1, false), (43, 0, false), (50, 1, false), (53, 1, true)] {
        model.second = second;
        model.carry_out(|latest| creation::plan(inputs, latest, Some(replicas))).unwrap();
        assert_eq!(creation::needs_events(target, &model.latest()), needs_events, "at {second} s");
    }
    for (kind, name, second, counts) in [
        ("Rollout", "web", 44, true),
        ("Rollout", "web", 43, false),
        ("ReplicaSet", "web-5d", 52, true),
        ("ReplicaSet", "web-canary-5d", 52, false),
    ] {
        let time = Timestamp::from_second(second).unwrap();
        let event = json!({"metadata": {}, "involvedObject": {"kind": kind, "name": name}, "lastTimestamp": time, "message": "over quota"});
        let failure = creation::failure_among(vec![from_value(event).unwrap()], target, &model.latest());
        assert_eq!(failure.as_deref(), counts.then_some("over quota"), "{name} at {second} s");
    }
}
