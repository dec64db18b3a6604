//! No Gateway API object is served that is understood only in part.

use crate::objects::{GATEWAY_PORT, name, route};
use crate::shop::{Shop, put, served, shop};
use kube_ingress::Options;
use kube_ingress::check::check;
use kube_ingress::id::Kind;
use routes::{Host, Target};
use serde_json::{Value, json};

/// The objects of [`shop`], with every supported field and every default that the API server fills in.
fn objects() -> [(Kind, &'static str, Value); 5] {
    let selector = json!({"matchExpressions": [{"key": "a", "operator": "Exists"}]});
    let gateway = json!({
        "gatewayClassName": "ours", "addresses": [{"type": "IPAddress"}], "infrastructure": {}, "tls": {},
        "allowedListeners": {"namespaces": {"from": "None"}}, "defaultScope": "None",
        "listeners": [{
            "name": "http", "port": 80, "protocol": "HTTP",
            "tls": {"mode": "Terminate", "certificateRefs": [{"group": "", "kind": "Secret", "name": "tls"}]},
            "allowedRoutes": {"namespaces": {"from": "All", "selector": selector}, "kinds": [{"kind": "HTTPRoute"}, {"kind": "GRPCRoute"}]},
        }],
    });
    let header = json!({"set": [{"name": "a", "value": "b"}], "add": [{"name": "c", "value": "é"}], "remove": ["e"]});
    let modifier = json!({"type": "RequestHeaderModifier", "requestHeaderModifier": header});
    let backend = json!({"group": "", "kind": "Service", "namespace": "store", "name": "web", "port": 80, "weight": 1, "filters": [modifier]});
    let parent = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "edge", "sectionName": "http", "port": 80});
    let exact = json!([{"type": "Exact", "name": "a", "value": "é"}]);
    let route = |rule| json!({"parentRefs": [parent], "hostnames": ["shop.test"], "useDefaultGateways": "None", "rules": [rule]});
    let http = route(json!({
        "name": "web", "backendRefs": [backend], "timeouts": {"request": "1s"}, "retry": {"attempts": 2},
        "matches": [{"path": {"type": "PathPrefix", "value": "/"}, "method": "GET", "headers": exact, "queryParams": exact}],
        "sessionPersistence": {"type": "Cookie", "cookieConfig": {"lifetimeType": "Session"}},
        "filters": [
            {"type": "ResponseHeaderModifier", "responseHeaderModifier": header},
            {"type": "URLRewrite", "urlRewrite": {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/a"}}},
            {"type": "RequestRedirect", "requestRedirect": {"statusCode": 302, "path": {"type": "ReplaceFullPath", "replaceFullPath": "/"}}},
            {"type": "CORS", "cors": {"allowOrigins": ["*"], "maxAge": 5}},
        ],
    }));
    let method = json!({"type": "Exact", "service": "shop.Cart", "method": "Add"});
    let grpc = route(
        json!({"matches": [{"method": method, "headers": exact}], "filters": [modifier], "backendRefs": [backend]}),
    );
    let from = ["HTTPRoute", "GRPCRoute"]
        .map(|kind| json!({"group": "gateway.networking.k8s.io", "kind": kind, "namespace": "shop"}));
    [
        (Kind::GatewayClass, "/ours", json!({"controllerName": "zeroscale.dev/gateway", "description": "ours"})),
        (Kind::Gateway, "shop/edge", gateway),
        (Kind::HttpRoute, "shop/web", http),
        (Kind::GrpcRoute, "shop/web", grpc),
        (Kind::ReferenceGrant, "store/shop", json!({"from": from, "to": [{"group": "", "kind": "Service"}]})),
    ]
    .map(|(kind, path, spec)| {
        let (namespace, name) = path.split_once('/').unwrap();
        let metadata = json!({"namespace": namespace, "name": name, "novel": 1});
        (kind, path, json!({"apiVersion": "gateway.networking.k8s.io/v1", "kind": kind.name(), "metadata": metadata, "spec": spec, "status": {"novel": 1}}))
    })
}

/// Returns the JSON pointer of each mapping in `value`.
fn levels(value: &Value, pointer: String) -> Vec<String> {
    let inner: Vec<(String, &Value)> = match value {
        Value::Object(fields) => fields.iter().map(|(key, field)| (key.clone(), field)).collect(),
        Value::Array(items) => items.iter().enumerate().map(|(index, item)| (index.to_string(), item)).collect(),
        _ => Vec::new(),
    };
    let below = inner.into_iter().flat_map(|(key, value)| levels(value, format!("{pointer}/{key}")));
    below.chain(value.is_object().then(|| pointer.clone())).collect()
}

/// Returns the names of the routes that can reach a backend, and all that the statuses would say.
fn outcome(objects: &[(Kind, &str, Value)]) -> (Vec<String>, String) {
    let mut shop = shop();
    put(&mut shop, Kind::Service, "store/web", json!({"spec": {"ports": [{"port": 80}]}}));
    for (kind, path, object) in objects {
        put(&mut shop, *kind, path, object.clone());
    }
    let mut open = if shop.ports.contains_key(&GATEWAY_PORT) { served(&shop) } else { Vec::new() };
    open.retain(|route| {
        let mut backends = route.rules.iter().filter(|rule| !rule.controls_access()).flat_map(|rule| &rule.backends);
        backends.any(|backend| backend.target != Target::Unresolved)
    });
    (open.iter().map(|route| route.name.to_string()).collect(), problems(&shop))
}

fn problems(shop: &Shop) -> String {
    let gateway = shop.table.gateway(&name("shop/edge")).unwrap();
    let of_listeners = Vec::from_iter(gateway.listeners.iter().map(|listener| &listener.rejected));
    let of_routes = Vec::from_iter(shop.table.routes().map(|(_, route)| (&route.invalid, &route.unresolved)));
    format!("{of_listeners:?} {of_routes:?}")
}

#[test]
fn an_unknown_field_with_a_value_is_refused_by_name_at_every_level() {
    let mut tried = 0;
    for (index, (kind, _, object)) in objects().iter().enumerate() {
        for level in levels(&object["spec"], "/spec".to_owned()) {
            let valued = [json!("on"), json!(false), json!({"login": [{}]})].map(|value| (value, true));
            let empty = [json!(null), json!(""), json!([]), json!({"a": {}})].map(|value| (value, false));
            for (value, is_named) in valued.into_iter().chain(empty) {
                // Sessions control no access.
                let is_refused = is_named && !level.contains("sessionPersistence");
                let mut all = objects();
                all[index].2.pointer_mut(&level).unwrap()["future"] = value.clone();
                let (open, status) = outcome(&all);
                let case = format!("{value} in {kind:?} {level}: {open:?}, {status}");
                let expected_open = match kind {
                    _ if !is_refused => 2,
                    Kind::HttpRoute | Kind::GrpcRoute => 1,
                    _ => 0,
                };
                assert_eq!((open.len(), status.contains("future: is unknown")), (expected_open, is_refused), "{case}");
                if *kind != Kind::GatewayClass {
                    let report = check(&all.map(|(_, _, object)| object), Options::default());
                    let verdict = (report.is_any_refused, report.text.contains("future: is unknown"));
                    assert_eq!(verdict, (is_refused, is_named), "{case}\n{}", report.text);
                }
            }
            tried += 1;
        }
    }
    assert!(tried > 50, "{tried}");
}

#[test]
fn no_wider_listener_or_rule_takes_over_what_is_refused() {
    let mut shop = shop();
    let any = json!({"name": "any", "port": 80, "protocol": "HTTP"});
    let admin = json!({"name": "admin", "port": 80, "protocol": "HTTP", "hostname": "admin.test", "login": true});
    put(
        &mut shop,
        Kind::Gateway,
        "shop/edge",
        json!({"spec": {"gatewayClassName": "ours", "listeners": [any, admin]}}),
    );
    let listeners = shop.ports[&GATEWAY_PORT].listeners.iter();
    let routes = Vec::from_iter(listeners.map(|listener| (listener.host.clone(), listener.routes.is_empty())));
    assert_eq!(routes, [(Host::Any, false), (Host::Exact("admin.test".into()), true)]);

    let rule =
        json!({"matches": [{"path": {"value": "/admin"}}], "filters": [{"type": "Login", "login": {"realm": "a"}}]});
    put(&mut shop, Kind::HttpRoute, "shop/admin", route(json!([rule])));
    assert!(served(&shop).iter().any(|route| route.name.ends_with("admin") && route.rules[0].controls_access()));
}

#[test]
fn a_retry_is_served_only_if_every_rule_retries_so() {
    for (retry, refusal) in [
        (json!({}), None),
        (json!({"attempts": 3, "codes": [], "backoff": "0s"}), None),
        (json!({"codes": [503]}), Some("retry.codes")),
        (json!({"backoff": "100ms"}), Some("retry.backoff")),
        (json!({"attempts": 0}), Some("retry.attempts")),
    ] {
        let mut all = objects();
        all[2].2["spec"]["rules"][0]["retry"] = retry;
        let (open, status) = outcome(&all);
        assert!(open.len() == 2 - usize::from(refusal.is_some()) && status.contains(refusal.unwrap_or("")), "{status}");
    }
}
