//! Every kind of caller wakes the right service, and only that one.

use crate::support::*;

fn awake(name: &str) -> App {
    App::new(name).scaled(json!({"scaling": {"window": "10m"}}))
}

#[test]
fn the_address_decides_and_no_header_does() {
    let (ns, other) = (Namespace::new("callers"), Namespace::new("twin"));
    other.deploy(&awake("short"));
    ["short", "full", "ip", "foreign"].iter().for_each(|name| ns.deploy(&awake(name)));
    let twin = format!("short.{}.svc.cluster.local", other.0);
    let full = format!("full.{}.svc.cluster.local", ns.0);
    let ip = text(&ns.get("services/ip")["spec"]["clusterIP"]).to_owned();
    let forged = format!(
        "-H Host:{twin} -H Knative-Serving-Namespace:{} -H Knative-Serving-Revision:short -H K-Original-Host:x foreign",
        other.0
    );
    for (app, arguments, host) in
        [("short", "short", "short"), ("full", &full, &full), ("ip", &ip, &ip), ("foreign", &forged, &twin)]
    {
        assert!(ns.pods(app).is_empty(), "{app}");
        let response = ns.curl(arguments);
        assert_eq!((text(&response["pod"]), text(&response["host"])), (name(&ns.pods(app)[0]), host));
    }
    assert!(other.pods("short").is_empty());
    assert_eq!(ns.curl(&twin)["pod"], name(&other.pods("short")[0]));
}

#[test]
fn a_second_port_of_a_service_without_a_selector_leads_to_the_pods() {
    let ns = Namespace::new("ports");
    let ports = json!([{"name": "metrics", "port": 9090}, {"name": "http", "port": 80, "targetPort": 8080}]);
    let app =
        awake("web").service(json!({"selector": null, "ports": ports})).scaled(json!({"service": {"port": "http"}}));
    ns.apply(&app.service.to_string());
    let original = ns.get("services/web");
    ns.deploy(&app);
    assert_eq!(ns.curl("web")["port"], 8080);
    until("the second port", || ns.try_exec("curl -sS web:9090", b"").is_ok());
    let response = ns.curl("web:9090");
    assert_eq!((&response["port"], &response["via"]), (&json!(9090), &Value::Null));
    assert_eq!(ns.get("services/web"), original);
}

#[test]
fn traefik_wakes_a_service_through_its_endpoint_slices() {
    let ns = Namespace::new("traefik");
    ns.deploy(&awake("web"));
    ns.kubectl("create role traefik --verb list,watch --resource services,secrets,endpointslices,ingresses");
    ns.kubectl(&format!("create rolebinding traefik --role traefik --serviceaccount {}:default", ns.0));
    ns.kubectl("create ingress web --rule 'shop.example/*=web:80'");
    let command = json!([
        "traefik",
        "--global.checkNewVersion=false",
        "--global.sendAnonymousUsage=false",
        "--entryPoints.web.address=:8080",
        "--providers.kubernetesIngress.disableClusterScopeResources",
        format!("--providers.kubernetesIngress.namespaces={}", ns.0),
    ]);
    ns.apply(
        &App::new("traefik")
            .workload(json!({"replicas": 1}))
            .container(json!({"command": command}))
            .workload
            .to_string(),
    );
    let ingress = ns.until_pods("traefik", 1).remove(0);
    assert!(!has_sidecar(&ingress) && ns.pods("web").is_empty());
    let request = format!("curl -s -H Host:shop.example {}:8080", text(&ingress["status"]["podIP"]));
    let mut response = String::new();
    until("Traefik's route", || {
        response = ns.try_exec(&request, b"").unwrap_or_default();
        !response.is_empty() && !response.starts_with("404")
    });
    assert_eq!(parse(&response)["pod"], name(&ns.pods("web")[0]));
}
