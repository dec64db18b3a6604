//! Further ports and Services of one workload.

use crate::support::*;

fn two_ports() -> App {
    let ports = json!([{"name": "http", "port": 80, "targetPort": 8080}, {"name": "api", "port": 9090}, {"name": "shut", "port": 81}]);
    App::new("web").service(json!({"ports": ports})).scaled(json!({"service": {"port": "http"}}))
}

#[test]
fn listed_ports_and_services_wake_the_workload_and_share_its_limit() {
    let ns = Namespace::new("further");
    let public =
        App::new("public").service(json!({"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": 8080}]}));
    ns.apply(&public.service.to_string());
    let listed = json!([{"port": "api"}, {"port": 81}, {"service": "public"}]);
    ns.deploy(&two_ports().scaled(json!({"additionalPorts": listed, "containerConcurrency": 0})));
    ns.until_reason("web", "Compatible", "NoWarnings");
    assert_eq!(ns.curl("web:9090")["port"], 9090);
    assert_contains(&ns.exec("curl -si -m 60 web:81"), "connect_failed");
    ns.until_pods("web", 0);
    assert_eq!(ns.curl("public")["port"], 8080);
    assert!(ns.pods("web").iter().all(has_sidecar));

    let limited = json!({"additionalPorts": [{"port": "api"}], "containerConcurrency": 2, "scaling": {"minScale": 1, "maxScale": 1}});
    ns.patch("scaledservices/web", json!({"spec": limited}));
    until("the dropped Service's release", || items(&ns.status("web")["additionalRoutes"]).len() == 1);
    assert_eq!(ns.get("services/public")["spec"]["selector"], json!({"app": "web"}));
    until("kube-proxy", || ns.curl("public")["via"].is_null());
    let report = parse(&ns.exec("fixture burst http://web:9090/100 20"));
    assert_none_lost("a burst on a further port", &report);
    assert_eq!(report["concurrency"], 2);
}

#[test]
fn the_endpoints_object_leads_to_the_app_itself() {
    let ns = Namespace::new("endpoints");
    ns.deploy(&two_ports().scaled(json!({"scaling": {"minScale": 1}})));
    let through_api = |port| request("GET", &path(&ns.0, &format!("services/web:{port}/proxy/")), "");
    until("the API server's proxy", || through_api("api").is_ok());
    let response = parse(&through_api("http").unwrap());
    assert_eq!((&response["port"], &response["via"]), (&json!(8080), &Value::Null));
    assert!(list(&ns.0, "endpointslices", "endpointslice.kubernetes.io/managed-by!=zeroscale.dev").is_empty());
}
