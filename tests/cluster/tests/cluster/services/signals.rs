//! Triggers, and leaving the replicas to KEDA.

use crate::support::*;

#[test]
fn a_trigger_with_a_secret_scales_a_worker() {
    let ns = Namespace::new("worker");
    let backlog = |jobs: u32| {
        let write = "busybox sh -c 'busybox cat >/tmp/next && busybox mv /tmp/next /tmp/backlog'";
        ns.try_exec(write, json!({"jobs": jobs}).to_string().as_bytes()).unwrap();
    };
    backlog(20);
    ns.exec("busybox sh -c 'echo /:worker:hunter2 >/tmp/auth; busybox httpd -p 8000 -h /tmp -c /tmp/auth'");
    let url = format!("http://{}:8000/backlog", text(&ns.get("pods/client")["status"]["podIP"]));
    let trigger = json!({
        "type": "metrics-api",
        "metadata": {"url": url, "valueLocation": "jobs", "targetValue": 10, "authMode": "basic"},
        "authenticationRef": {"name": "queue"},
    });
    let app = App::new("worker")
        .scaled(json!({"service": null, "triggers": [trigger], "pollingInterval": 1, "cooldownPeriod": 1}));
    ns.kubectl("create secret generic queue --from-literal username=worker --from-literal password=hunter2");
    ns.apply(&format!("{}\n{}", app.workload, app.scaled));
    ns.until_reason("worker", "Ready", "Managed");
    assert_contains(&ns.until_reason("worker", "SignalsHealthy", "SignalFailed"), "triggers.credentials.namespaces");
    ns.kubectl(&format!(
        "create rolebinding credentials --clusterrole zeroscale-credentials --serviceaccount {SYSTEM}:zeroscale-autoscaler"
    ));
    assert!(!ns.until_pods("worker", 2).iter().any(has_sidecar));
    ns.until_reason("worker", "SignalsHealthy", "Read");

    // After a bad edit the last valid trigger stays in force.
    ns.patch("scaledservices/worker", json!({"spec": {"triggers": [{"type": "kafka"}]}}));
    assert_contains(&ns.until_reason("worker", "Ready", "InvalidSpec"), "spec.triggers[0].type");
    backlog(0);
    ns.until_pods("worker", 0);
    assert!(!ns.kubectl("get scaledservices,events -o yaml").contains("hunter2"));
}

#[test]
fn own_node_sees_no_replica_write_for_a_service_that_keda_scales() {
    let ns = Namespace::new("keda");
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"});
    let hpa = json!({"scaleTargetRef": target, "maxReplicas": 3});
    ns.apply(&object("autoscaling/v2", "HorizontalPodAutoscaler", "keda-hpa-web", hpa).to_string());
    ns.deploy(&App::new("web").scaled(json!({"scaledBy": "keda", "scaling": {"targetBurstCapacity": 0}})));
    let scale = |replicas: u32| ns.patch("deployments/web", json!({"spec": {"replicas": replicas}}));
    let report = ns.during_load("web", || {
        ns.until_reason("web", "Active", "Starting");
        assert_eq!(ns.get("deployments/web")["spec"]["replicas"], 0);
        scale(2);
        ns.until_pods("web", 2);
        // As when a ScaledObject is paused: the pods go without notice, and requests are held again.
        scale(0);
        until("no ready pod", || ns.status("web")["readyReplicas"] == 0);
        scale(1);
        until("a ready pod", || ns.status("web")["readyReplicas"] == 1);
    });
    assert_none_lost("replicas written by another", &report);
    assert_eq!(report["proxied"], report["ok"]);
    ns.kubectl("delete scaledservice web");
    let ours: Vec<Value> = writes().into_iter().filter(|write| write["objectRef"]["namespace"] == ns.0).collect();
    assert!(!ours.is_empty() && ours.iter().all(|write| write["objectRef"]["resource"] != "deployments"), "{ours:?}");
}
