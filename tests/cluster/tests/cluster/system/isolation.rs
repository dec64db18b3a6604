//! One tenant's objects must not stop the programs or delay another tenant.

use crate::support::*;
use std::time::Instant;

/// Go accepts this time, but our types end a day earlier.
const LATE: &str = "9999-12-31T23:59:59Z";
const GROUP: &str = "down.zeroscale.test";
const API_SERVICES: &str = "/apis/apiregistration.k8s.io/v1/apiservices";

/// An API group that responds with 503. No namespace can be deleted while it exists.
struct UnavailableApi;

impl UnavailableApi {
    fn new() -> UnavailableApi {
        let spec = json!({
            "group": GROUP, "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
            "service": {"namespace": "default", "name": "missing"},
        });
        let api = object("apiregistration.k8s.io/v1", "APIService", &format!("v1.{GROUP}"), spec);
        request("POST", API_SERVICES, &api.to_string()).unwrap();
        UnavailableApi
    }
}

impl Drop for UnavailableApi {
    fn drop(&mut self) {
        let _ = request("DELETE", &format!("{API_SERVICES}/v1.{GROUP}"), "");
    }
}

/// In seconds.
fn wake(ns: &Namespace, app: &str) -> f64 {
    let response = parse(&ns.exec(&format!("fixture once http://{app}")));
    ns.until_pods(app, 1);
    response["received"].as_f64().unwrap() - response["sent"].as_f64().unwrap()
}

#[test]
fn odd_pods_and_an_unavailable_api_harm_no_other_service() {
    until_settled();
    let ns = Namespace::new("odd");
    let app = |name| App::new(name).scaled(json!({"scaling": {"window": "10m"}}));
    ns.apply(&["usual", "later", "odd"].map(|name| app(name).yaml()).concat());
    ["usual", "later", "odd"].iter().for_each(|app| ns.until_routed(app));
    let usual = wake(&ns, "usual");

    // It is never scheduled, so no kubelet corrects its status.
    let pod = |name, metadata| {
        let spec = merged(pod_spec(json!({})), json!({"schedulerName": "none"}));
        parse(&ns.create("pods", &merged(object("v1", "Pod", name, spec), json!({"metadata": metadata}))).unwrap())
    };
    let fields = json!([{
        "manager": "odd", "operation": "Update", "apiVersion": "v1", "time": LATE,
        "fieldsType": "FieldsV1", "fieldsV1": {"f:metadata": {"f:labels": {"f:odd": {}}}},
    }]);
    let odd = pod("odd", json!({"labels": {"app": "odd"}, "managedFields": fields}));
    assert_contains(&odd["metadata"]["managedFields"].to_string(), LATE);
    assert!(has_sidecar(&odd));
    pod("undecodable", json!({"annotations": {"password": "hunter2"}}));
    ns.patch("pods/undecodable/status", json!({"status": {"startTime": LATE}}));

    let _api = UnavailableApi::new();
    for index in 0..8 {
        let target = json!({"scaleTargetRef": {"apiVersion": format!("{GROUP}/v1"), "kind": "Thing"}});
        let scaled = App::new(&format!("down{index}")).scaled(target).scaled(json!({"service": {"name": "usual"}}));
        ns.create("scaledservices", &scaled.scaled).unwrap();
    }
    ns.until_reason("down7", "Ready", "TargetUnavailable");

    let began = Instant::now();
    sh(&format!("kubectl -n {SYSTEM} delete pods --all --grace-period 1"));
    until_settled();
    ns.until_routed("later");
    let restart = began.elapsed().as_secs_f64();
    let later = wake(&ns, "later");
    println!(
        "figure: beside odd objects: ready and routing in {restart:.1} s, wake-up {later:.2} s, usually {usual:.2} s"
    );
    assert_eq!(condition(&ns.get("scaledservices/odd"), "SidecarInjected")["reason"], "Injected");
    for replica in list(SYSTEM, "pods", "") {
        assert!(metric(&replica, r#"zeroscale_kubernetes_undecodable_objects_total{kind="Pod"}"#) >= 1.0);
        let log = sh(&format!("kubectl -n {SYSTEM} logs {}", name(&replica)));
        assert_contains(&log, &format!("{}/undecodable", ns.0));
        assert!(!log.contains("has no effect"), "the chart sets what the program does not read: {log}");
        assert!(!log.contains("hunter2") && !log.contains(LATE), "{log}");
    }
    if is_full() {
        assert!(later <= usual + 2.0);
    }
}
