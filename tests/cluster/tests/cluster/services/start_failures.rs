//! Pods that do not start.

use crate::support::*;

#[test]
fn held_callers_are_told_no_cause_the_owner_is_and_a_fix_recovers() {
    let ns = Namespace::new("broken");
    let cases = [
        ("pull", json!({"image": "127.0.0.1:1/missing:1", "imagePullPolicy": "Always"}), "ImagePullBackOff"),
        ("crash", json!({"command": ["busybox", "sh", "-c", "exit 3"]}), "CrashLoopBackOff (exit code 3)"),
    ];
    for (app, container, cause) in cases {
        ns.deploy(&App::new(app).container(container));
        let response = ns.exec(&format!("curl -si --max-time 100 {app}"));
        assert_contains(&response, "start_failed");
        assert!(!response.contains(cause), "{response}");
        assert_contains(&ns.until_reason(app, "Active", "StartFailed"), cause);
        ns.patch(&format!("deployments/{app}"), json!({"spec": {"template": {"spec": pod_spec(json!({}))}}}));
        until("recovery", || ns.try_exec(&format!("curl -sf {app}"), b"").is_ok());
    }
}

#[test]
fn an_unschedulable_pod_keeps_callers_waiting_and_why_says_so() {
    let ns = Namespace::new("pending");
    let on_nodes = |selector| json!({"template": {"spec": {"nodeSelector": selector}}});
    ns.deploy(&App::new("web").workload(on_nodes(json!({"pool": "booting"}))));
    std::thread::scope(|scope| {
        let caller = scope.spawn(|| ns.curl("web"));
        ns.until_reason("web", "Active", "Unschedulable");
        assert_contains(&ns.why("web"), "is unschedulable");
        assert!(!caller.is_finished());
        ns.patch("deployments/web", json!({"spec": on_nodes(Value::Null)}));
        assert_eq!(caller.join().unwrap()["port"], 8080);
    });
}

#[test]
fn a_pod_that_the_activators_cannot_reach_is_named_on_several_nodes() {
    let ns = Namespace::new("blocked");
    ns.deploy(&App::new("web").scaled(json!({"scaling": {"minScale": 1, "maxScale": 1}, "timeouts": {"wait": "2s"}})));
    let pod = ns.until_pods("web", 1).remove(0);
    // The policy admits the client, or its copy would stop the requests before they reach an activator.
    let deny = json!({"podSelector": {"matchLabels": {"app": "web"}}, "ingress": [{"from": [{"podSelector": {}}]}]});
    ns.apply(&object("networking.k8s.io/v1", "NetworkPolicy", "deny", deny).to_string());
    // Connections that are open already outlast a policy, so the pod is replaced.
    ns.kubectl(&format!("delete pod {}", name(&pod)));
    until("requests to fail and the status to say why", || {
        ns.try_exec("curl -sf -m 20 web", b"").is_err()
            && condition(&ns.get("scaledservices/web"), "Active")["reason"] == "Unreachable"
    });
    until("why", || ns.why("web").contains("cannot reach pod"));
    ns.kubectl("delete networkpolicy deny");
    ns.until_reason("web", "Active", "Serving");
}
