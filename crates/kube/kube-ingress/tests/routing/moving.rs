//! What those who come from another controller rely on, and whether `check` tells them the truth.

use crate::annotations::{add, ingress, rules};
use crate::objects::slice;
use crate::shop::{Shop, put, shop};
use kube_ingress::Options;
use kube_ingress::check::check;
use kube_ingress::id::Kind;
use routes::Target;
use routes::guards::HttpsRedirect::{self, Always, ExceptChallenges, Never, WithCertificate};
use serde_json::{Value, json};

const REDIRECTING: Options = Options { redirects_to_https: true, reserves_hosts: false };
const NOT_REDIRECTING: Options = Options { redirects_to_https: false, ..REDIRECTING };

fn with_tls(mut ingress: Value, host: &str) -> Value {
    ingress["spec"]["tls"] = json!([{"hosts": [host], "secretName": "absent"}]);
    ingress
}

fn redirecting() -> Shop {
    Shop::empty(REDIRECTING)
}

fn redirect_of_web(shop: &Shop) -> Option<HttpsRedirect> {
    rules(shop, "web")[0].guards.as_ref()?.https_redirect
}

#[test]
fn any_tls_section_of_a_host_decides_its_redirect() {
    for (path, annotations, without_tls, expected) in [
        ("/", "", None, Some(ExceptChallenges)),
        ("/", "ssl-redirect=true", None, Some(ExceptChallenges)),
        ("/", "ssl-redirect=false", None, None),
        ("/", "zeroscale.dev/guards=httpsRedirect: false", Some(Never), Some(Never)),
        ("/", "ssl-redirect=false\nforce-ssl-redirect=true", Some(Always), Some(Always)),
        ("/", "auth-url=http://a", None, Some(Always)),
        ("/", "auth-type=basic\nauth-secret=users\nssl-redirect=false", Some(Never), Some(Never)),
        ("/.well-known/acme-challenge/x", "", None, None),
    ] {
        let web = ingress("shop/web", 0, &format!("a.x{path}"), annotations);
        let mut shop = redirecting();
        add(&mut shop, web.clone());
        let waits_for_certificate = expected != without_tls;
        let if_unlisted = if waits_for_certificate { Some(WithCertificate) } else { expected };
        for neighbour in ["a.x/api", "*.x/"] {
            for (listed, expected) in [("*.x", expected), ("unrelated", if_unlisted)] {
                add(&mut shop, with_tls(ingress("other/api", 0, neighbour, ""), listed));
                assert_eq!(redirect_of_web(&shop), expected, "{annotations} beside {neighbour} with {listed}");
            }
            put(&mut shop, Kind::Ingress, "other/api", Value::Null);
            assert_eq!(redirect_of_web(&shop), without_tls, "{annotations}");
        }
        add(&mut shop, with_tls(web.clone(), "unrelated"));
        assert_eq!(redirect_of_web(&shop), if_unlisted, "{annotations}");
        add(&mut shop, with_tls(web, "a.x"));
        assert_eq!(redirect_of_web(&shop), expected, "{annotations}");
    }
    for (mut shop, annotations, expected) in [
        (shop(), "", Some(ExceptChallenges)),
        (Shop::empty(NOT_REDIRECTING), "", None),
        (Shop::empty(NOT_REDIRECTING), "ssl-redirect=true", Some(WithCertificate)),
    ] {
        add(&mut shop, with_tls(ingress("shop/web", 0, "a.x/", annotations), "a.x"));
        assert_eq!(redirect_of_web(&shop), expected, "{annotations}");
    }
}

#[test]
fn a_canary_inherits_tls_and_a_scaled_service_gets_none() {
    let mut shop = redirecting();
    add(&mut shop, ingress("shop/web", 5, "h/", "backend-protocol=HTTPS"));
    add(&mut shop, ingress("shop/new", 0, "h/", "canary=true\ncanary-weight=5"));
    let backends = rules(&shop, "web").remove(0).backends;
    assert_eq!(backends.len(), 2);
    for backend in backends {
        assert!(matches!(&backend.target, Target::Upstream(id) if shop.upstream(id).unwrap().tls), "{backend:?}");
    }
    put(&mut shop, Kind::EndpointSlice, "shop/ours", slice(kube_api::names::MANAGER, "10.0.0.2"));
    assert_eq!(rules(&shop, "web")[0].backends[0].target, Target::Unresolved);
}

#[test]
fn a_server_snippets_headers_reach_the_whole_host_unless_a_newcomer_adds_them() {
    for (name, age, count) in [("shop/api", 0, 1), ("other/api", 9, 1), ("other/api", 0, 0)] {
        let mut shop = shop();
        add(&mut shop, ingress("shop/web", 5, "h/", ""));
        add(&mut shop, ingress(name, age, "h/api", "server-snippet=more_set_headers 'A: é';"));
        assert_eq!(rules(&shop, "web")[0].filters.response_headers.set.len(), count, "{name} {age}");
    }
}

/// Checks the verdict on `shop/web`, and the start of its first problem.
#[track_caller]
fn assert_verdict(objects: &[Value], options: Options, expected: &str) {
    let report = check(objects, options);
    let verdict = report.text.split_once(" shop/web: ").unwrap().1.replace("\n  ", ", ");
    assert!(verdict.starts_with(expected), "{expected} is not in:\n{}", report.text);
    assert_eq!(report.is_any_refused, expected.starts_with("refused"), "{}", report.text);
}

#[test]
fn check_reports_what_ingress_nginx_does_unasked() {
    let web = |annotations| with_tls(ingress("shop/web", 0, "a.x/", annotations), "a.x");
    let config_map = |app: &str, data: Value| json!({"kind": "ConfigMap", "metadata": {"name": "x", "labels": {"app.kubernetes.io/name": app}}, "data": data});
    let global = |key: &str, value: &str| config_map("ingress-nginx", json!({key: value}));
    let scaled =
        json!({"kind": "ScaledService", "metadata": {"namespace": "shop"}, "spec": {"service": {"name": "web"}}});
    let (same, loses_check, differs) =
        ("served as written", "served with warnings, GuardsIgnored", "served with warnings, RedirectDiffers");

    assert_verdict(&[web("")], NOT_REDIRECTING, differs);
    assert_verdict(&[web("ssl-redirect=true")], NOT_REDIRECTING, same);
    assert_verdict(&[web("ssl-redirect=false")], NOT_REDIRECTING, same);
    assert_verdict(&[web(""), global("ssl-redirect", "false")], NOT_REDIRECTING, same);
    for (objects, expected) in [
        (vec![web("")], same),
        (vec![web(""), global("ssl-redirect", "false")], differs),
        (vec![ingress("shop/web", 0, "a.x/", ""), global("force-ssl-redirect", "true")], differs),
        (vec![web(""), global("whitelist-source-range", "10.0.0.1")], loses_check),
        (vec![web("allowlist-source-range=10.0.0.2"), global("whitelist-source-range", "10.0.0.1")], same),
        (vec![web(""), global("global-auth-url", "http://a")], loses_check),
        (vec![web("enable-global-auth=false"), global("global-auth-url", "http://a")], same),
        (vec![web(""), ingress("shop/api", 0, "b.x/", "enable-global-auth=false")], loses_check),
        (vec![web(""), global("http-snippet", "allow 10.0.0.0/8; deny all;")], loses_check),
        (
            vec![web(""), config_map("ingress-nginx-internal", json!({"whitelist-source-range": "10.0.0.1"}))],
            loses_check,
        ),
        (vec![web(""), global("enable-modsecurity", "false")], same),
        (vec![web(""), global("allow-snippet-annotations", "true")], same),
        (vec![web(""), config_map("wiki", json!({"whitelist-source-range": "10.0.0.1"}))], same),
        (vec![with_tls(web(""), "x")], "served with warnings, NoCertificate"),
        (vec![with_tls(web(""), "*.x")], same),
        (vec![web("backend-protocol=HTTPS"), scaled], "refused, UnsupportedProtocol"),
    ] {
        assert_verdict(&objects, REDIRECTING, expected);
    }
}

#[test]
fn check_judges_the_gateway_api_and_names_foreign_policies() {
    let object = |kind: &str, name: &str, spec: Value| {
        let metadata = json!({"namespace": "shop", "name": name, "labels": {"team": "a"}});
        json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind, "metadata": metadata, "spec": spec})
    };
    let route = |mut rule: Value| {
        rule["backendRefs"] = json!([{"name": "web", "port": 80}]);
        object("HTTPRoute", "web", json!({"parentRefs": [{"name": "edge", "sectionName": "main"}], "rules": [rule]}))
    };
    let gateway = |section: &str, addresses: Value| {
        let listener =
            json!({"name": section, "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "tls"}]}});
        object("Gateway", "edge", json!({"gatewayClassName": "envoy", "listeners": [listener], "addresses": addresses}))
    };
    let policy = |spec: Value| json!({"kind": "SecurityPolicy", "metadata": {"namespace": "shop", "name": "login"}, "spec": spec});
    let selecting =
        |team: &str| policy(json!({"targetSelectors": [{"kind": "HTTPRoute", "matchLabels": {"team": team}}]}));
    let web = || route(json!({}));
    let mut selective = gateway("main", json!([]));
    let selector = json!({"matchExpressions": [{"key": "stage", "operator": "In", "values": ["live"]}]});
    selective["spec"]["listeners"][0]["allowedRoutes"] =
        json!({"namespaces": {"from": "Selector", "selector": selector}});
    let unlabelled = json!({"kind": "Namespace", "metadata": {"name": "shop"}});
    let mut with_plugin = web();
    with_plugin["metadata"]["annotations"] = json!({"konghq.com/plugins": "key-auth"});
    let ignored = "served with warnings, PolicyIgnored: SecurityPolicy shop/login";
    for (objects, expected) in [
        (vec![web()], "served as written"),
        (vec![web(), gateway("main", json!([]))], "served as written"),
        (vec![web(), selective.clone()], "served as written"),
        (vec![web(), selective, unlabelled], "refused, NotAllowedByListeners"),
        (vec![web(), gateway("other", json!([]))], "refused, NoMatchingParent"),
        (vec![web(), gateway("main", json!([{"value": "192.0.2.1"}]))], "refused, Invalid: Gateway shop/edge"),
        (vec![route(json!({"filters": [{"type": "ExtensionRef"}]}))], "refused, InvalidKind"),
        (vec![route(json!({"sessionPersistence": {}}))], "served as written"),
        (vec![route(json!({"sessionPersistence": {"idleTimeout": "1m"}}))], "served with warnings, SessionIgnored"),
        (vec![route(json!({"sessionPersistence": {"cookie": {"later": 1}}}))], "served with warnings, SessionIgnored"),
        (vec![route(json!({"matches": 1}))], "refused, Invalid: spec.rules[0].matches"),
        (vec![object("TCPRoute", "web", json!({}))], "refused, Invalid: kind"),
        (vec![web(), policy(json!({"targetRefs": [{"kind": "HTTPRoute", "name": "web"}]}))], ignored),
        (vec![web(), policy(json!({"targetRef": {"kind": "Gateway", "name": "edge"}}))], ignored),
        (vec![web(), policy(json!({"targetRef": {"kind": "Service", "name": "web"}}))], ignored),
        (vec![with_plugin], "served with warnings, PolicyIgnored: HTTPRoute shop/web has the annotation"),
        (vec![web(), selecting("a")], ignored),
        (vec![web(), selecting("b")], "served as written"),
    ] {
        assert_verdict(&objects, Options::default(), expected);
    }
}
