//! Gateways and HTTPRoutes.

use super::*;

#[test]
fn gateways_share_no_routes_and_a_grant_can_be_taken_back() {
    enable();
    let (shop, blog) = (Namespace::new("shop"), Namespace::new("blog"));
    let [at_shop, at_blog] = [&shop, &blog].map(|ns| ns.gateway(&[http_listener()]) + "/");
    shop.deploy_plain();
    let parents = json!({"parentRefs": [{"name": "edge"}, {"name": "edge", "namespace": blog.0}]});
    shop.create("httproutes", &http_route("web", parents)).unwrap();
    shop.until_route("web", "Accepted", "NotAllowedByListeners");
    shop.until_status(&at_shop, 200);
    shop.until_status(&at_blog, 404);

    let rules = json!({"rules": [{"backendRefs": [{"namespace": shop.0, "name": "web", "port": 80}]}]});
    blog.create("httproutes", &http_route("web", rules)).unwrap();
    blog.until_route("web", "ResolvedRefs", "RefNotPermitted");
    let grant = json!({
        "from": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "namespace": blog.0}],
        "to": [{"group": "", "kind": "Service"}],
    });
    shop.apply(&object("gateway.networking.k8s.io/v1beta1", "ReferenceGrant", "blog", grant).to_string());
    blog.until_status(&at_blog, 200);
    shop.kubectl("delete referencegrant blog");
    blog.until_status(&at_blog, 500);

    blog.kubectl("delete gateway edge");
    until("its Service to go", || !get(SYSTEM, "services").to_string().contains(&blog.0));
    until("its status entry to go", || blog.get("httproutes/web")["status"]["parents"] == json!([]));
}

#[test]
fn bad_routes_report_themselves_and_foreign_statuses_stay() {
    enable();
    let ns = Namespace::new("routes");
    let address = ns.gateway(&[http_listener()]);
    ns.deploy_plain();
    ns.create("httproutes", &http_route("a-web", json!({}))).unwrap();
    ns.until_status(&format!("{address}/"), 200);
    let report = ns.under_load_at(&address, || {
        for host in ["", "shop.test:80", "Shop.test"] {
            let error = ns.create("httproutes", &http_route("host", json!({"hostnames": [host]}))).unwrap_err();
            assert_contains(&error, "spec.hostnames[0]");
        }
        let absent = json!({"backendRefs": [{"name": "absent", "port": 80}]});
        let regex = json!({"matches": [{"path": {"type": "RegularExpression", "value": "/(?!admin)"}}]});
        for (name, spec, kind, reason) in [
            ("equal", json!({"rules": [absent]}), "zeroscale.dev/Shadowed", "RouteConflict"),
            ("no-backend", json!({"hostnames": ["a.test"], "rules": [absent]}), "ResolvedRefs", "BackendNotFound"),
            ("regex", json!({"rules": [regex]}), "Accepted", "UnsupportedValue"),
            ("half", json!({"hostnames": ["b.test"], "rules": [regex, {}]}), "PartiallyInvalid", "UnsupportedValue"),
        ] {
            ns.create("httproutes", &http_route(name, spec)).unwrap();
            ns.until_route(name, kind, reason);
        }
        ns.apply(&tls_secret("garbage", "not", "PEM"));
        let listeners = [http_listener(), https_listener(443, "absent"), https_listener(444, "garbage")];
        ns.patch("gateways/edge", json!({"spec": {"listeners": listeners}}));
        for (index, part) in [(1, "does not exist"), (2, "cannot be used")] {
            ns.until_event("edge", "InvalidCertificateRef", part);
            let listener = json!({"status": ns.get("gateways/edge")["status"]["listeners"][index]});
            assert_contains(text(&condition(&listener, "ResolvedRefs")["message"]), part);
        }
    });
    assert_none_lost("bad HTTPRoutes and listeners", &report);

    let parents = || ns.get("httproutes/a-web")["status"]["parents"].take();
    let foreign = merged(parents()[0].take(), json!({"controllerName": "example.com/other"}));
    ns.patch("httproutes/a-web/status", json!({"status": {"parents": [foreign]}}));
    until("our entry beside the other", || items(&parents()).len() == 2);
    ns.patch("httproutes/a-web", json!({"spec": {"parentRefs": [{"name": "another"}]}}));
    until("the other entry alone", || parents() == json!([foreign]));
}
