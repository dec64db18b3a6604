//! Creating, breaking and deleting ScaledServices.

use crate::support::*;

#[test]
fn deletion_at_zero_restores_the_service_and_the_replicas() {
    let ns = Namespace::new("delete");
    let app = App::new("web").workload(json!({"replicas": 2}));
    ns.apply(&app.service.to_string());
    let original = ns.get("services/web");
    ns.deploy(&app);
    until("zero", || ns.get("deployments/web")["spec"]["replicas"] == 0);
    ns.until_pods("web", 0);
    ns.kubectl("delete scaledservice web --timeout 100s");
    let restored = ns.get("services/web");
    for field in ["/spec", "/metadata/labels", "/metadata/annotations"] {
        assert_eq!(restored.pointer(field), original.pointer(field));
    }
    assert_eq!(ns.curl("web")["port"], 8080);
    assert!(!ns.until_pods("web", 2).iter().any(has_sidecar));
    assert!(list(&ns.0, "endpointslices", "endpointslice.kubernetes.io/managed-by=zeroscale.dev").is_empty());
}

#[test]
fn a_deleted_pod_finishes_a_request_that_outlasts_its_quiet_time() {
    let ns = Namespace::new("long");
    ns.deploy(&App::new("web").scaled(json!({"scaling": {"minScale": 1}})));
    let pod = ns.until_pods("web", 1).remove(0);
    std::thread::scope(|scope| {
        let caller = scope.spawn(|| ns.curl("web/25000"));
        until("the request to reach the app", || ns.curl("web")["concurrency"] == 2);
        ns.kubectl(&format!("delete pod {}", name(&pod)));
        assert_eq!(caller.join().unwrap()["pod"], name(&pod));
    });
}

#[test]
fn an_invalid_object_names_its_field_and_harms_no_other() {
    let ns = Namespace::new("invalid");
    ns.deploy(&App::new("web"));
    let hpa =
        json!({"maxReplicas": 2, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "hpa"}});
    ns.apply(&object("autoscaling/v2", "HorizontalPodAutoscaler", "hpa", hpa).to_string());
    let two_ports = json!({"ports": [{"name": "a", "port": 80}, {"name": "b", "port": 81}]});
    let external = json!({"type": "ExternalName", "externalName": "db.example"});
    let cases = [
        (App::new("headless").service(json!({"clusterIP": "None"})), "HeadlessService", "spec.service.name"),
        (App::new("external").service(external), "ExternalNameService", "spec.service.name"),
        (App::new("hpa"), "TargetHasHPA", "spec.scaleTargetRef"),
        (App::new("several").service(two_ports), "InvalidPort", "spec.service.port"),
        (App::new("huge").scaled(json!({"service": {"port": 1_u64 << 40}})), "InvalidPort", "spec.service.port"),
        (App::new("typo").scaled(json!({"service": {"name": "no"}})), "ServiceNotFound", "spec.service.name"),
        (
            App::new("lost").scaled(json!({"scaleTargetRef": {"name": "no"}})),
            "TargetNotFound",
            "spec.scaleTargetRef.name",
        ),
        (
            App::new("kind").scaled(json!({"scaleTargetRef": {"kind": "DaemonSet"}})),
            "TargetNotScalable",
            "spec.scaleTargetRef.kind",
        ),
        (App::new("thief").scaled(json!({"service": {"name": "web"}})), "Conflict", "spec.service.name"),
        (App::new("rival").scaled(json!({"scaleTargetRef": {"name": "web"}})), "Conflict", "spec.scaleTargetRef"),
        (App::new("zero").scaled(json!({"timeouts": {"total": "0s"}})), "InvalidSpec", "spec.timeouts.total"),
    ];
    ns.apply(&cases.iter().map(|(app, ..)| app.yaml()).collect::<String>());
    for (app, reason, field) in &cases {
        let app = name(&app.scaled);
        assert_contains(&ns.until_reason(app, "Ready", reason), field);
        assert_eq!(ns.get(&format!("services/{app}"))["spec"]["selector"], json!({"app": app}));
    }
    ns.kubectl("delete scaledservices thief rival");
    ns.patch("scaledservices/typo", json!({"spec": {"service": {"name": "typo"}}}));
    ns.until_reason("typo", "Ready", "Managed");

    // A bad edit at zero leaves the last valid binding in force.
    ns.patch("scaledservices/web", json!({"spec": {"service": {"port": 81}}}));
    ns.until_reason("web", "Ready", "InvalidPort");
    assert_eq!(ns.curl("web")["pod"], name(&ns.pods("web")[0]));
}

#[test]
fn the_schema_fills_in_defaults_and_rejects_contradictions() {
    let ns = Namespace::new("schema");
    let spec = &parse(&ns.kubectl("create -f deploy/examples/web.yaml --dry-run=server -o json"))["spec"];
    assert_eq!((text(&spec["scaleTargetRef"]["kind"]), text(&spec["timeouts"]["wait"])), ("Deployment", "300s"));
    assert!(spec["timeouts"]["total"].is_null(), "a default would look like the user's own timeout: {spec}");
    ns.kubectl("create -f deploy/examples/cpu.yaml -f deploy/examples/worker.yaml --dry-run=server");
    let create = |spec| ns.create("scaledservices?dryRun=All", &App::new("web").scaled(spec).scaled);
    create(json!({"scaling": null, "containerConcurrency": null})).unwrap();
    create(json!({"scaling": {"target": 2.5, "window": "1m30s"}})).unwrap();
    create(json!({"scaling": {"metric": "cpu", "target": 50, "behavior": {"scaleUp": {"tolerance": 0.05}}}})).unwrap();
    for (spec, field) in [
        (json!({"scaling": {"minScale": 4}}), "minScale"),
        (json!({"scaling": {"target": 11}}), "scaling.target"),
        (json!({"scaling": {"window": "1s"}}), "spec.scaling.window"),
        (json!({"timeouts": {"idle": "soon"}}), "spec.timeouts.idle"),
        (json!({"containerConcurrency": 1_u64 << 40}), "spec.containerConcurrency"),
        (json!({"scaleTargetRef": {"name": "../../other/deployments/web"}}), "spec.scaleTargetRef.name"),
    ] {
        assert_contains(&create(spec).unwrap_err(), field);
    }
}
