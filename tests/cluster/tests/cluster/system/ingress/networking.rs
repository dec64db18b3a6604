//! `networking.k8s.io/v1` Ingresses.

use super::*;

pub(super) const HOST: &str = "zeroscale-ingress.zeroscale-system";

pub(super) fn ingress(name: &str, host: Option<&str>, service: &str, spec: Value) -> Value {
    let path =
        json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": service, "port": {"number": 80}}}});
    let base = json!({"ingressClassName": "zeroscale", "rules": [{"host": host, "http": {"paths": [path]}}]});
    object("networking.k8s.io/v1", "Ingress", name, merged(base, spec))
}

fn tls(secret: &str) -> Value {
    json!({"tls": [{"secretName": secret}]})
}

#[test]
fn bad_ingresses_report_themselves_and_harm_no_traffic() {
    enable();
    let ns = Namespace::new("ingress");
    ns.deploy_plain();
    ns.apply(&certificate("good", "first"));
    let in_clear_too = json!({"metadata": {"annotations": {"zeroscale.dev/guards": "{httpsRedirect: false}"}}});
    ns.create("ingresses", &merged(ingress("a-web", Some(HOST), "web", tls("good")), in_clear_too)).unwrap();
    ns.until_status(&format!("https://{HOST}/"), 200);
    let address =
        |name: &str| ns.get(&format!("ingresses/{name}"))["status"]["loadBalancer"]["ingress"][0]["ip"].clone();
    until("the address", || address("a-web") == get(SYSTEM, "services/zeroscale-ingress")["spec"]["clusterIP"]);
    let forwarded = ns.curl(&format!("-H 'X-Forwarded-For: 192.0.2.1' {HOST}"))["forwardedFor"].take();
    assert!(!text(&forwarded).contains("192.0.2.1"), "{forwarded}");

    let report = ns.under_load_at(HOST, || {
        for host in ["shop.test:80", "Shop.test"] {
            let error = ns.create("ingresses", &ingress("host", Some(host), "web", json!({}))).unwrap_err();
            assert_contains(&error, "spec.rules[0].host");
        }
        for (name, host, service, spec, reason, part) in [
            ("no-host", None, "web", json!({}), "NoHost", "spec.rules[0]"),
            ("equal", Some(HOST), "absent", json!({}), "RouteConflict", "a-web"),
            ("no-backend", Some("a.test"), "absent", json!({}), "BackendNotFound", "absent"),
            ("no-secret", Some("b.test"), "web", tls("absent"), "InvalidCertificateRef", "spec.tls[0].secretName"),
        ] {
            ns.create("ingresses", &ingress(name, host, service, spec)).unwrap();
            ns.until_event(name, reason, part);
        }
        ns.apply(&tls_secret("good", "not", "PEM"));
        ns.until_event("a-web", "InvalidCertificateRef", "cannot be used");
        ns.until_status(&format!("-H 'Host: A.test:80' {HOST}/"), 500);
        ns.until_prints(&format!("https://{HOST}/"), "subject: CN=first");

        let external = json!({"type": "ExternalName", "externalName": format!("web.{}.svc.cluster.local", ns.0)});
        ns.create("services", &object("v1", "Service", "absent", external)).unwrap();
        ns.until_status(&format!("-H 'Host: a.test' {HOST}/"), 200);

        ns.until_status(&format!("-H 'Host: other.test' {HOST}/"), 200);
        ns.patch("ingresses/no-host", json!({"spec": {"ingressClassName": "other"}}));
        ns.until_status(&format!("-H 'Host: other.test' {HOST}/"), 404);
        until("our address to go", || address("no-host").is_null());
    });
    assert_none_lost("bad Ingresses", &report);
}

#[test]
fn adopting_and_releasing_a_backend_loses_nothing() {
    enable();
    let ns = Namespace::new("handover");
    let app = ns.deploy_plain().scaled(json!({"scaling": {"maxScale": 1}}));
    ns.create("ingresses", &ingress("web", Some(HOST), "web", json!({}))).unwrap();
    ns.until_status(&format!("{HOST}/"), 200);
    let report = ns.under_load_at(HOST, || {
        for _ in 0..count(1, 5) {
            ns.create("scaledservices", &app.scaled).unwrap();
            ns.until_routed("web");
            assert_eq!(ns.curl(HOST)["via"], "activator");
            ns.kubectl("delete scaledservice web");
        }
    });
    assert_none_lost("adoption and release behind an Ingress", &report);
}
