//! ingress-nginx's annotations, where they need the cluster: Secrets, DNS, Events and other namespaces.

use super::networking::{HOST, ingress};
use super::*;

fn annotated(name: &str, annotations: &[(&str, &str)]) -> Value {
    let mut ingress = ingress(name, Some(&format!("{name}.annotated.test")), "web", json!({}));
    let all = annotations.iter().map(|(name, value)| (format!("nginx.ingress.kubernetes.io/{name}"), *value));
    ingress["metadata"]["annotations"] = all.collect();
    ingress
}

fn at(name: &str) -> String {
    format!("-H 'Host: {name}.annotated.test' {HOST}/")
}

#[test]
fn access_checks_are_carried_out_or_close_their_routes() {
    enable();
    let ns = Namespace::new("annotations");
    ns.deploy_plain();
    let (own, activator) = (format!("http://web.{}.svc.cluster.local/", ns.0), replicas("activator").remove(0));
    let metrics = format!("http://{}:9090/metrics", text(&activator["status"]["podIP"]));
    for (name, annotations) in [
        ("basic", &[("auth-type", "basic"), ("auth-secret", "users")][..]),
        ("external", &[("auth-url", &own), ("upstream-hash-by", "$uri")]),
        ("loopback", &[("auth-url", "http://localhost:9090/metrics")]),
        ("reserved", &[("auth-url", &metrics)]),
        ("ranges", &[("whitelist-source-range", "192.0.2.0/24")]),
        ("mutual", &[("auth-tls-verify-client", "on")]),
    ] {
        ns.create("ingresses", &annotated(name, annotations)).unwrap();
    }
    ns.until_event("basic", "RouteClosed", "does not exist");
    ns.until_event("mutual", "RouteClosed", "auth-tls-verify-client");
    ns.until_event("external", "AnnotationIgnored", "upstream-hash-by");
    ns.until_status(&at("external"), 200);
    for (name, reason) in [
        ("basic", "route_closed"),
        ("loopback", "auth_unavailable"),
        ("reserved", "auth_unavailable"),
        ("ranges", "address_denied"),
        ("mutual", "route_closed"),
    ] {
        ns.until_prints(&at(name), reason);
    }
    for (user, status) in [("ann", 200), ("bob", 401)] {
        let users = json!({"stringData": {"auth": format!("{user}:{{PLAIN}}right")}, "spec": null});
        ns.apply(&merged(object("v1", "Secret", "users", Value::Null), users).to_string());
        ns.until_status(&format!("-u ann:right {}", at("basic")), status);
    }
    ns.kubectl("delete secret users");
    ns.until_status(&format!("-u bob:right {}", at("basic")), 503);
}

#[test]
fn another_namespace_cannot_replace_a_hosts_certificate() {
    enable();
    // Equal creation times go by name.
    let (owner, other) = (Namespace::new("a-owner"), Namespace::new("b-other"));
    owner.deploy_plain();
    for (ns, subject) in [(&owner, "owner"), (&other, "other")] {
        ns.apply(&certificate("tls", subject));
        let listed = if subject == "owner" { "*.zeroscale-system" } else { HOST };
        let spec = json!({"tls": [{"hosts": [listed], "secretName": "tls"}]});
        ns.create("ingresses", &ingress("web", Some(HOST), "web", spec)).unwrap();
    }
    other.until_event("web", "HostConflict", &owner.0);
    owner.until_prints(&format!("https://{HOST}/"), "subject: CN=owner");
}
