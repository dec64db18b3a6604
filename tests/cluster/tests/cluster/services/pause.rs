//! Maintenance, and changes that are made while a service is at zero.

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
fn a_template_that_changes_at_zero_is_tried_before_any_request() {
    let ns = Namespace::new("trial");
    ns.deploy(&App::new("web"));
    let tried = || ns.status("web")["template"].take();
    let set = |container| ns.patch("deployments/web", json!({"spec": {"template": {"spec": pod_spec(container)}}}));
    set(json!({"image": "localhost/missing:1"}));
    until("the trial's end", || tried()["failure"].is_string() && ns.get("deployments/web")["spec"]["replicas"] == 0);
    assert_contains(&ns.until_reason("web", "Active", "StartFailed"), "ErrImageNeverPull");
    set(json!({}));
    until("a good trial", || tried()["failure"].is_null());
    ns.until_reason("web", "Active", "Idle");
}
