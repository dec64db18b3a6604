//! Routes that lead back to Zeroscale.

use super::*;

#[test]
fn a_route_reaches_none_of_our_ports_and_a_loop_ends() {
    enable();
    let ns = Namespace::new("loops");
    let entrance = format!("zeroscale-ingress.{SYSTEM}.svc.cluster.local");
    for (name, target, port, status) in [
        ("metrics", format!("zeroscale-activator.{SYSTEM}.svc.cluster.local"), 9090, 503),
        ("stats", format!("zeroscale-autoscaler.{SYSTEM}.svc.cluster.local"), 8081, 503),
        ("webhook", format!("zeroscale-webhook.{SYSTEM}.svc.cluster.local"), 443, 503),
        ("again", entrance.clone(), 80, 508),
    ] {
        let service = object("v1", "Service", name, json!({"type": "ExternalName", "externalName": target}));
        ns.create("services", &service).unwrap();
        let backend = json!({"service": {"name": name, "port": {"number": port}}});
        let paths = json!([{"path": "/", "pathType": "Prefix", "backend": backend}]);
        let spec = json!({"ingressClassName": "zeroscale", "rules": [{"host": name, "http": {"paths": paths}}]});
        ns.create("ingresses", &object("networking.k8s.io/v1", "Ingress", name, spec)).unwrap();
        ns.until_status(&format!("-H host:{name} {entrance}/status"), status);
    }
    let log = sh(&format!("kubectl -n {SYSTEM} logs {}", name(&replicas("activator")[0])));
    for service in ["metrics", "stats", "webhook"] {
        let is_refusal = |line: &str| line.contains(&format!("{}/{service}", ns.0)) && line.contains("Zeroscale's own");
        assert!(log.lines().any(is_refusal), "{service}");
    }
}
