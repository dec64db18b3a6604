//! `zeroscale check --kube` says what the controller then does.

use super::*;

#[test]
fn each_refusal_is_foreseen_in_the_controllers_words() {
    install();
    let ns = namespace("refusals");
    adopt(&ns, &App::new("taken"));
    let scaling =
        json!({"maxReplicas": 3, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "hpa"}});
    ns.apply(&object("autoscaling/v2", "HorizontalPodAutoscaler", "hpa", scaling).to_string());
    let two_ports = json!({"ports": [{"name": "a", "port": 80}, {"name": "b", "port": 81}]});
    let target = |target: Value| json!({"scaleTargetRef": target});
    for (app, reason) in [
        (App::new("hpa"), "TargetHasHPA"),
        (App::new("rival").scaled(json!({"service": {"name": "taken"}})), "Conflict"),
        (App::new("lost").scaled(json!({"service": {"name": "missing"}})), "ServiceNotFound"),
        (App::new("gone").scaled(target(json!({"name": "missing"}))), "TargetNotFound"),
        (App::new("daemon").scaled(target(json!({"kind": "DaemonSet"}))), "TargetNotScalable"),
        (App::new("ports").service(two_ports), "InvalidPort"),
        (App::new("typo").service(json!({"selector": {"app": "other"}})), "SelectorMismatch"),
        (App::new("zero").scaled(json!({"timeouts": {"total": "0s"}})), "InvalidSpec"),
    ] {
        ns.apply_refused(&format!("{}\n{}\n{}", app.workload, app.service, app.scaled), name(&app.scaled), reason);
    }
    let mistyped = App::new("key").scaled(json!({"scaling": {"maxscale": 1}}));
    assert_contains(&ns.check(&mistyped.yaml()).unwrap_err(), "refused    spec.scaling.maxscale: unknown field");
    assert_contains(
        &try_sh("kubectl create -f -", mistyped.scaled.to_string().as_bytes()).unwrap_err(),
        "unknown field",
    );
}

#[test]
fn a_namespace_shows_what_adoption_would_change_also_to_its_tenant() {
    install();
    let ns = Namespace::without_client("preview", json!({}));
    let mut app = App::new("web");
    app.service["metadata"]["annotations"] = json!({"service.kubernetes.io/topology-mode": "Auto"});
    ns.apply(&format!("{}\n{}\n{}", app.service, app.workload, App::new("worker").workload));
    let report = ns.check("").unwrap();
    println!("{report}");
    for part in [
        "web, with Service web\n  ok         it would be accepted",
        "change     the selector of Service web moves",
        "change     the replicas of Deployment web, now 0, follow the load from 0",
        "new pods get no sidecar until",
        "worker\n  skipped",
        "warning    with fewer than 3 nodes",
        "ok         trustedRanges covers",
    ] {
        assert_contains(&report, part);
    }
    assert!(list(&ns.0, "scaledservices", "").is_empty() && ns.get("services/web")["spec"]["selector"].is_object());

    ns.kubectl("create rolebinding tenant --clusterrole reader --user tenant");
    let of_tenant = ns.check_as("tenant", "").unwrap();
    assert_contains(&of_tenant, "unchecked  you may not read nodes");
    ns.apply(&app.scaled.to_string());
    let warning = ns.until_reason("web", "Compatible", "TopologyIgnored");
    for report in [report, of_tenant] {
        assert_contains(&report, &format!("warning    TopologyIgnored: {warning}\n"));
    }
}

#[test]
fn a_file_gets_the_same_findings_as_its_objects_do_once_they_are_applied() {
    install();
    let ns = namespace("defaults");
    let own = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": ns.0}});
    let two_ports = json!({"ports": [{"name": "a", "port": 80}, {"name": "b", "port": 81}]});
    let deny = json!({"podSelector": {"matchLabels": {"app": "closed"}}});
    let deny = object("networking.k8s.io/v1", "NetworkPolicy", "deny", deny);
    for (app, other, expected) in [
        (App::new("plain"), &own, None),
        (App::new("empty").service(json!({"type": "NodePort", "clusterIP": ""})), &own, None),
        (App::new("ports").service(two_ports).scaled(json!({"service": {"port": 80}})), &own, Some("at port 81 of")),
        (App::new("closed"), &deny, Some("PolicyBlocksActivators")),
    ] {
        let findings = |manifests: &str| {
            let report = ns.check(manifests).unwrap_or_else(|refusal| refusal);
            let lines = report.lines().take_while(|line| !line.is_empty());
            String::from_iter(lines.filter(|line| line.starts_with("  warning") || line.starts_with("  refused")))
        };
        let objects = format!("{other}\n{}\n{}", app.workload, app.service);
        let of_file = findings(&format!("{objects}\n{}", app.scaled));
        assert!(expected.map_or(of_file.is_empty(), |part| of_file.contains(part)), "{of_file}");
        ns.apply(&objects);
        assert_eq!(of_file, findings(&app.scaled.to_string()));
    }
}
