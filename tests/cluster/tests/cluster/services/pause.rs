//! Maintenance.

use crate::support::*;

#[test]
fn a_pause_holds_the_replicas_and_rejects_requests_at_zero() {
    let ns = Namespace::new("pause");
    ns.deploy(&App::new("web").scaled(json!({"waitingPage": {}})));
    until("the first decision", || ns.status("web")["lastDecision"]["desiredReplicas"] == 0);
    let annotate = |replicas| json!({"metadata": {"annotations": {"autoscaling.keda.sh/paused-replicas": replicas}}});
    ns.patch("scaledservices/web", annotate(json!("0")));
    ns.until_reason("web", "Active", "Paused");
    assert_contains(&ns.exec("curl -si -m 20 -d x web"), "eason: paused");
    assert_contains(&ns.exec("curl -si -m 20 -H Accept:text/html web"), "eason: waiting_page");
    ns.kubectl("scale deployment web --replicas 2");
    ns.until_event("web", "ScaleUndone", "changed to 2");

    ns.patch("scaledservices/web", merged(json!({"spec": {"pausedReplicas": 1}}), annotate(json!("0"))));
    ns.until_pods("web", 1);
    assert_eq!(ns.curl("web")["port"], 8080);
    ns.kubectl("annotate scaledservice web autoscaling.keda.sh/paused-replicas-");
    ns.patch("scaledservices/web", json!({"spec": {"pausedReplicas": null}}));
    until("zero", || ns.get("deployments/web")["spec"]["replicas"] == 0);
}

#[test]
fn a_release_that_sets_zero_and_then_pauses_stops_the_pods() {
    let ns = Namespace::new("stop");
    let app = ns.deploy_two_pods();
    let warning = try_sh(&format!("kubectl -n {} apply -f - 2>&1", ns.0), app.workload.to_string().as_bytes()).unwrap();
    assert_contains(&warning, "pausedReplicas");
    ns.apply(&app.scaled(json!({"paused": true})).scaled.to_string());
    ns.until_pods("web", 0);
    assert_contains(&ns.kubectl("get scaledservice web"), " Paused ");
}
