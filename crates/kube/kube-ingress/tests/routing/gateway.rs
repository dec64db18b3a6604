//! Gateways and their routes.

use crate::objects::{GATEWAY_PORT, gateway, route};
use crate::shop::{put, served, shop};
use kube_ingress::id::Kind;
use routes::Target;
use serde_json::json;

#[test]
fn a_namespace_selector_follows_the_labels() {
    let mut shop = shop();
    let namespaces = json!({"from": "Selector", "selector": {"matchLabels": {"public": "yes"}}});
    put(&mut shop, Kind::Gateway, "shop/edge", gateway(json!({"allowedRoutes": {"namespaces": namespaces}})));
    for (value, routes) in [("yes", 1), ("no", 0)] {
        put(&mut shop, Kind::Namespace, "/shop", json!({"metadata": {"labels": {"public": value}}}));
        assert_eq!(served(&shop).len(), routes);
    }
}

#[test]
fn an_unsupported_check_is_never_skipped() {
    let mut shop = shop();
    let web = json!([{"name": "web", "port": 80}]);
    let guarded =
        |filter| json!({"matches": [{"path": {"value": "/admin"}}], "filters": [{"type": filter}], "backendRefs": web});
    let rules = json!([guarded("ExtensionRef"), guarded("ExternalAuth"), {"backendRefs": web}]);
    put(&mut shop, Kind::HttpRoute, "shop/web", route(rules));
    assert_eq!(served(&shop)[0].rules[0].backends[0].target, Target::Unresolved);
    assert_eq!(served(&shop)[0].rules.iter().map(|rule| rule.backends.len()).collect::<Vec<_>>(), [1, 0, 1]);

    let mut mutual = gateway(json!({"protocol": "HTTPS"}));
    mutual["spec"]["tls"] = json!({"frontend": {}});
    put(&mut shop, Kind::Gateway, "shop/edge", mutual);
    assert!(!shop.ports.contains_key(&GATEWAY_PORT));
}

#[test]
fn gateway_matches_may_be_patterns_and_an_invalid_one_does_not_open_a_guarded_rule() {
    let mut shop = shop();
    let rule = |path: &str| {
        let pattern = |name: &str, value: &str| json!({"type": "RegularExpression", "name": name, "value": value});
        let matches = json!([{"path": pattern("", path), "headers": [pattern("X-A", "v.")], "queryParams": [pattern("q", "[0-9]+")]}]);
        let cors = json!({"type": "CORS", "cors": {"allowOrigins": ["*"], "allowCredentials": true}});
        json!({"matches": matches, "filters": [cors], "backendRefs": [{"name": "web", "port": 80}]})
    };
    let mut web = route(json!([rule("/a/.+"), rule("/b/(?!x)")]));
    put(&mut shop, Kind::HttpRoute, "shop/web", web.clone());
    let [only] = &served(&shop)[0].rules[..] else { panic!("the invalid rule is dropped") };
    let values = [&b"/a/b"[..], b"v1", b"12"];
    assert!(
        only.matches[0]
            .patterns
            .iter()
            .zip(values)
            .all(|((_, it), value)| it.is_match(value) && !it.is_match(&[b"x", value].concat()))
    );
    assert_eq!(
        only.guards.as_ref().unwrap().cors.as_ref().unwrap().headers(Some(b"https://a"), None)[0].1,
        "https://a"
    );

    web["metadata"] = json!({"annotations": {"zeroscale.dev/guards": "allow: 192.0.2.0/24"}});
    put(&mut shop, Kind::HttpRoute, "shop/web", web);
    let guards: Vec<_> = served(&shop)[0].rules.iter().map(|rule| rule.guards.clone().unwrap()).collect();
    assert!(guards[0].allow.is_some() && guards[0].cors.is_some() && guards[1].closed);
}

#[test]
fn both_forms_of_a_session_are_served_and_one_that_is_unsupported_costs_only_the_session() {
    let sessions = |persistence: serde_json::Value| {
        let mut shop = shop();
        let rule = json!({"sessionPersistence": persistence, "backendRefs": [{"name": "web", "port": 80}]});
        put(&mut shop, Kind::HttpRoute, "shop/web", route(json!([rule])));
        let rule = served(&shop)[0].rules[0].clone();
        assert!(rule.backends.len() == 1 && rule.guards.is_none(), "{persistence}");
        rule.sessions
    };
    let permanent = json!({"lifetimeType": "Permanent"});
    for (old, new) in [
        (json!({"sessionName": "cart"}), json!({"cookie": {"name": "cart", "path": "/", "lifetimeType": "Session"}})),
        (json!({"type": "Header", "sessionName": "cart"}), json!({"type": "Header", "header": {"name": "cart"}})),
        (
            json!({"absoluteTimeout": "1h", "cookieConfig": permanent}),
            json!({"absoluteTimeout": "1h", "cookie": permanent}),
        ),
    ] {
        assert_eq!(Some(sessions(old).unwrap()), sessions(new));
    }
    for unsupported in [json!({"absoluteTimeout": "1h"}), json!({"type": "Later"}), json!({"later": true})] {
        assert_eq!(sessions(unsupported), None);
    }
}
