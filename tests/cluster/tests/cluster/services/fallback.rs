//! The sidecar is never the reason for an outage.

use crate::support::*;

fn limited(name: &str) -> App {
    let resources = json!({"requests": {"cpu": "50m", "memory": "32Mi"}, "limits": {"cpu": "200m", "memory": "128Mi"}});
    App::new(name).container(json!({"resources": resources}))
}

#[test]
fn it_fits_a_quota_and_is_left_out_where_it_cannot() {
    let ns = Namespace::new("quota");
    let range =
        json!({"limits": [{"type": "Container", "max": {"memory": "128Mi"}, "maxLimitRequestRatio": {"memory": "4"}}]});
    ns.apply(&object("v1", "LimitRange", "team", range).to_string());
    ns.apply(&object("v1", "ResourceQuota", "team", json!({"hard": {"limits.cpu": "4"}})).to_string());
    let greedy = || json!({"sidecarResources": {"limits": {"cpu": "8"}}});
    let mut set = limited("set").scaled(greedy()).scaled(json!({"scaleTargetRef": {"kind": "StatefulSet"}}));
    set.workload["kind"] = "StatefulSet".into();
    let huge = App::new("huge").container(json!({"resources": {"limits": {"cpu": "8"}}}));
    let apps = [limited("web"), limited("greedy").scaled(greedy()), set, huge];
    ns.apply(&apps.iter().map(App::yaml).collect::<String>());
    let ns = &ns;
    std::thread::scope(|scope| {
        for app in ["web", "greedy", "set"] {
            scope.spawn(move || {
                ns.until_routed(app);
                let pod = ns.get(&format!("pods/{}", text(&ns.curl(app)["pod"])));
                assert_eq!(has_sidecar(&pod), app == "web");
            });
        }
        ns.until_routed("huge");
        let response = scope.spawn(|| ns.exec("curl -si --max-time 100 huge"));
        assert_contains(&ns.until_reason("huge", "Active", "ReplicaFailure"), "exceeded quota");
        until("why", || ns.why("huge").contains("exceeded quota"));
        assert_contains(&response.join().unwrap(), "X-Zeroscale-Reason: start_failed");
    });
    assert_contains(&ns.until_reason("greedy", "SidecarInjected", "FellBack"), "exceeded quota");
    ns.until_event("set", "FellBack", "exceeded quota");
}

#[test]
fn it_yields_its_ports_and_leaves_test_pods_and_meshes_alone() {
    let ns = Namespace::new("clash");
    let opens = |name, port| {
        let script = format!("busybox httpd -p {port} && exec fixture");
        App::new(name).container(json!({"command": ["busybox", "sh", "-c", script]}))
    };
    for (app, is_injected) in [(opens("named", "8012"), true), (opens("hidden", "$((8000 + 12))"), false)] {
        ns.deploy(&app);
        let pod = ns.get(&format!("pods/{}", text(&ns.curl(name(&app.scaled))["pod"])));
        assert_eq!(has_sidecar(&pod), is_injected);
    }
    ns.until_reason("hidden", "SidecarInjected", "FellBack");

    let is_injected = |spec: Value| {
        let pod = json!({"metadata": {"name": "probe", "labels": {"app": "named"}}, "spec": spec});
        has_sidecar(&parse(&ns.create("pods?dryRun=All", &pod).unwrap()))
    };
    assert!(is_injected(pod_spec(json!({}))));
    assert!(!is_injected(merged(pod_spec(json!({})), json!({"restartPolicy": "Never"}))));
    assert!(!is_injected(pod_spec(json!({"name": "linkerd-proxy"}))));
}

#[test]
fn it_shares_the_pods_own_resources() {
    let ns = Namespace::new("pod-level");
    let resources = json!({"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"memory": "128Mi"}});
    ns.deploy(&App::new("web").workload(json!({"template": {"spec": {"resources": resources}}})));
    assert_eq!(ns.curl("web")["port"], 8080);
    let pod = ns.pods("web").remove(0);
    assert!(has_sidecar(&pod) && pod["spec"]["resources"] == resources, "{pod}");
}
