//! A Service that worked keeps working, or is refused before anything changes.

use crate::support::*;

#[test]
fn the_check_foresees_the_warnings_of_a_shared_claim_and_of_a_controlling_owner() {
    let ns = Namespace::without_client("foreseen", json!({}));
    let owner = parse(&ns.create("configmaps", &json!({"metadata": {"name": "operator"}})).unwrap());
    let uid = &owner["metadata"]["uid"];
    let mut owned = App::new("owned");
    owned.workload["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "operator", "uid": uid, "controller": true}]);
    for (app, reason, maximum) in [(App::new("web").with_ledger(0), "SharedClaim", 1), (owned, "ControllingOwner", 3)] {
        let report = ns.check(&app.yaml()).unwrap();
        assert_contains(&report, &format!("follow the load from 0 to {maximum}\n"));
        ns.apply(&app.yaml());
        let warning = ns.until_reason(name(&app.scaled), "Compatible", reason);
        assert_contains(&report, &format!("warning    {reason}: {warning}\n"));
    }
    let several = App::new("several").with_ledger(0).scaled(json!({"scaling": {"minScale": 2}}));
    ns.apply_refused(
        &format!("{}\n{}\n{}", several.workload, several.service, several.scaled),
        "several",
        "TargetRunsOnce",
    );
}

#[test]
fn what_would_break_is_refused_untouched_and_the_rest_gets_a_warning() {
    let ns = Namespace::new("checks");
    let port = |port: Value| json!({"ports": [merged(json!({"port": 80, "targetPort": 8080}), port)]});
    let mut argo = App::new("argo");
    argo.service["metadata"]["annotations"] = json!({"argo-rollouts.argoproj.io/managed-by-rollouts": "argo"});
    let refused = [
        (App::new("redis").service(port(json!({"appProtocol": "redis"}))), "InvalidPort"),
        (App::new("tls").service(port(json!({"name": "https"}))), "InvalidPort"),
        (App::new("typo").service(json!({"selector": {"app": "other"}})), "SelectorMismatch"),
        (argo, "ManagedService"),
    ];
    for (app, reason) in &refused {
        ns.apply_refused(&format!("{}\n{}\n{}", app.workload, app.service, app.scaled), name(&app.scaled), reason);
        let [scaled, service] =
            ["scaledservices", "services"].map(|kind| ns.get(&format!("{kind}/{}", name(&app.scaled))));
        assert_eq!((&scaled["metadata"]["finalizers"], &scaled["status"]["binding"]), (&Value::Null, &Value::Null));
        assert_eq!(service["spec"]["selector"], app.service["spec"]["selector"]);
    }

    ns.deploy(&App::new("web"));
    ns.until_reason("web", "Compatible", "NoWarnings");
    ns.apply(&App::new("public").service(json!({"selector": {"app": "web"}})).service.to_string());
    ns.until_event("web", "OtherService", "Service public");
    ns.kubectl("delete service public");
    ns.patch("services/web", json!({"spec": port(json!({"name": "", "appProtocol": "redis"}))}));
    ns.until_reason("web", "Compatible", "InvalidPort");
    assert_eq!(ns.curl("web")["port"], 8080);
}

#[test]
fn a_selector_is_followed_to_one_pod_and_to_another_workload() {
    let ns = Namespace::new("selector");
    let one = json!({"selector": {"statefulset.kubernetes.io/pod-name": "db-1"}});
    let mut db = App::new("db").service(one).scaled(json!({"scaleTargetRef": {"kind": "StatefulSet"}}));
    db = db.workload(json!({"podManagementPolicy": "Parallel"}));
    db.workload["kind"] = "StatefulSet".into();
    ns.deploy(&db);
    ns.deploy(&App::new("web"));
    ns.apply(&App::new("green").workload(json!({"replicas": 1})).workload.to_string());
    ns.until_pods("green", 1);
    for _ in 0..5 {
        assert_eq!(ns.curl("db")["pod"], "db-1");
    }
    ns.patch("services/web", json!({"spec": {"selector": {"app": "green"}}}));
    ns.until_reason("web", "Ready", "SelectorMismatch");
    let reaches =
        |app: &str| ns.try_exec("curl -sf -m 5 web", b"").is_ok_and(|it| text(&parse(&it)["pod"]).starts_with(app));
    until("the other workload", || reaches("green-"));
    ns.patch("services/web", json!({"spec": {"selector": {"app": "web"}}}));
    ns.until_routed("web");
    until("the workload again", || reaches("web-"));
}
