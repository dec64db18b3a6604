mod annotations;
mod knative;
mod moving;
mod tenants;
mod unknown;

use super::Publisher;
use crate::cluster::scaled::Scaled;
use kube_api::cache::{Cache, Entry};
use kube_api::name::Name;
use kube_api::resource::spec::PortRef;
use kube_ingress::id::Kind;
use kube_ingress::sources::Sources;
use kube_ingress::*;
use routes::Host;
use routes::Target;
use routes::rule::Route;
use serde_json::{Value, json};
use std::sync::Arc;

const GATEWAY_PORT: u16 = 10_000;

pub(super) fn name(text: &str) -> Name {
    let (namespace, name) = text.split_once('/').unwrap();
    Name::new(namespace, name)
}

/// Stores the object as a watch would, or with `null` deletes it.
pub(super) fn put(publisher: &mut Publisher, kind: Kind, path: &str, object: Value) {
    fn set<T: Entry>(all: &Sources, cache: &Cache<T>, (kind, name, object): (Kind, Name, Value)) {
        let object: Option<T::Object> = serde_json::from_value(object).unwrap();
        let entry = object.map(|object| T::new(name.clone(), object, cache.get(&name).as_deref()));
        cache.set(&name, entry, |name, entry| all.changed(kind, name, entry));
    }
    let all = &publisher.sources;
    let change = (kind, name(path), object);
    match kind {
        Kind::GatewayClass => set(all, &all.classes, change),
        Kind::Gateway => set(all, &all.gateways, change),
        Kind::HttpRoute => set(all, &all.http_routes, change),
        Kind::GrpcRoute => set(all, &all.grpc_routes, change),
        Kind::Ingress => set(all, &all.ingresses, change),
        Kind::KnativeIngress => set(all, &all.knative, change),
        Kind::ReferenceGrant => set(all, &all.grants, change),
        Kind::Namespace => set(all, &all.namespaces, change),
        Kind::Secret => set(all, &all.secrets, change),
        Kind::Service => set(all, &all.services, change),
        Kind::EndpointSlice => set(all, &all.slices, change),
    }
    publisher.update();
}

fn gateway(listener: Value) -> Value {
    let mut base = json!({"name": "http", "port": 80, "protocol": "HTTP"});
    json_patch::merge(&mut base, &listener);
    json!({"spec": {"gatewayClassName": "ours", "listeners": [base]}})
}

pub(super) fn route(rules: Value) -> Value {
    json!({"spec": {"parentRefs": [{"namespace": "shop", "name": "edge"}], "rules": rules}})
}

fn to_web() -> Value {
    route(json!([{"backendRefs": [{"name": "web", "port": 80}]}]))
}

pub(super) fn slice(manager: &str, ip: &str) -> Value {
    let labels = json!({"kubernetes.io/service-name": "web", "endpointslice.kubernetes.io/managed-by": manager});
    json!({"metadata": {"labels": labels}, "ports": [{"port": 8080}], "endpoints": [{"addresses": [ip]}]})
}

/// A Gateway, a Service and a route between them.
pub(super) fn shop() -> Publisher {
    let mut shop = Publisher::new(Arc::default(), true);
    let service = json!({"spec": {"ports": [{"port": 80, "targetPort": GATEWAY_PORT}]}});
    put(&mut shop, Kind::HttpRoute, "shop/web", to_web());
    put(&mut shop, Kind::Gateway, "shop/edge", gateway(json!({})));
    put(&mut shop, Kind::GatewayClass, "/ours", json!({"spec": {"controllerName": "zeroscale.dev/gateway"}}));
    put(&mut shop, Kind::Service, &format!("/{}", gateway::service_name(&name("shop/edge"))), service.clone());
    put(&mut shop, Kind::Service, "shop/web", service);
    shop
}

pub(super) fn served(publisher: &Publisher) -> Vec<Arc<Route>> {
    publisher.config.ports[&GATEWAY_PORT].listeners[0].routes.iter().map(|(_, route)| route.clone()).collect()
}

fn target(publisher: &Publisher) -> Target {
    served(publisher)[0].rules[0].backends[0].target.clone()
}

fn endpoints(publisher: &Publisher) -> String {
    let Target::Upstream(name) = target(publisher) else { panic!("not an upstream") };
    format!("{:?}", publisher.config.upstreams[&name].endpoints)
}

#[test]
fn a_change_replaces_only_what_depends_on_it() {
    let mut shop = shop();
    let before = shop.config.clone();
    let first = served(&shop).remove(0);
    let mut with_status = to_web();
    with_status["status"] = json!({"parents": [{"controllerName": "zeroscale.dev/gateway"}]});
    put(&mut shop, Kind::HttpRoute, "shop/web", with_status);
    assert!(Arc::ptr_eq(&before, &shop.config));
    put(&mut shop, Kind::EndpointSlice, "shop/web-1", slice("other", "10.0.0.1"));
    assert_eq!(endpoints(&shop), "[10.0.0.1:8080]");
    assert!(Arc::ptr_eq(&before.ports[&GATEWAY_PORT], &shop.config.ports[&GATEWAY_PORT]));
    put(&mut shop, Kind::HttpRoute, "shop/www", to_web());
    assert!(Arc::ptr_eq(&first, &served(&shop)[0]));
    assert_eq!(
        shop.table.conflicts(Options::default()).into_keys().collect::<Vec<_>>(),
        [Kind::HttpRoute.id(&name("shop/www"))]
    );
    for route in ["shop/web", "shop/www"] {
        put(&mut shop, Kind::HttpRoute, route, Value::Null);
    }
    assert!(served(&shop).is_empty() && shop.config.upstreams.is_empty());
}

#[test]
fn a_released_service_stays_a_revision_until_kubernetes_lists_its_pods() {
    let mut shop = shop();
    let revision = name("shop/scaled");
    let binding = json!({
        "target": {"name": "web"}, "resource": "deployments", "selector": "app=web", "originalReplicas": 1,
        "service": "web", "port": {"name": "", "targetPort": GATEWAY_PORT}, "activatorPort": 20000,
    });
    let spec = json!({"scaleTargetRef": {"name": "web"}, "service": {"name": "web"}});
    let object = json!({"metadata": {}, "spec": spec, "status": {"binding": binding}});
    let mut scaled = Scaled::new(revision.clone(), serde_json::from_value(object).unwrap(), None);
    for target in [PortRef::Number(1), PortRef::Name("old".to_owned())] {
        let mut outdated = scaled.clone();
        outdated.status.binding.as_mut().unwrap().route.as_mut().unwrap().port.target_port = target;
        shop.set_scaled(&revision, Some(&outdated));
        put(&mut shop, Kind::EndpointSlice, "shop/ours", slice("zeroscale.dev", "10.0.0.8"));
        assert_eq!(endpoints(&shop), "[10.0.0.8:8080]", "the Service has another target than the binding");
    }
    for deleting in [false, true] {
        scaled.deleting = deleting;
        shop.set_scaled(&revision, Some(&scaled));
        put(&mut shop, Kind::EndpointSlice, "shop/ours", slice("zeroscale.dev", "10.0.0.9"));
        assert_eq!(target(&shop), Target::Revision(revision.clone()));
    }
    put(&mut shop, Kind::EndpointSlice, "shop/web-1", slice("other", "10.0.0.1"));
    assert_eq!(endpoints(&shop), "[10.0.0.1:8080]");
}

#[test]
fn a_route_moves_to_an_external_name_once_it_has_resolved() {
    let mut shop = shop();
    let before = target(&shop);
    put(&mut shop, Kind::Service, "shop/far", json!({"spec": {"type": "ExternalName", "externalName": "far.test"}}));
    put(&mut shop, Kind::HttpRoute, "shop/web", route(json!([{"backendRefs": [{"name": "far", "port": 81}]}])));
    assert_eq!(target(&shop), before);
    for outcome in [Some(vec![[10, 0, 0, 7].into()]), None] {
        shop.set_addresses("far.test".into(), outcome);
        shop.update();
        assert_eq!(endpoints(&shop), "[10.0.0.7:81]");
    }
}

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
    assert_eq!(target(&shop), Target::Unresolved);
    assert_eq!(served(&shop)[0].rules.iter().map(|rule| rule.backends.len()).collect::<Vec<_>>(), [1, 0, 1]);

    let mut mutual = gateway(json!({"protocol": "HTTPS"}));
    mutual["spec"]["tls"] = json!({"frontend": {}});
    put(&mut shop, Kind::Gateway, "shop/edge", mutual);
    assert!(!shop.config.ports.contains_key(&GATEWAY_PORT));
}

#[test]
fn a_default_backend_comes_after_the_rules_of_every_ingress() {
    let mut shop = shop();
    let backend = json!({"service": {"name": "web", "port": {"number": 80}}});
    let rules = json!([{"host": "*.shop.test", "http": {"paths": [{"backend": backend}]}}]);
    put(
        &mut shop,
        Kind::Ingress,
        "shop/a",
        json!({"spec": {"ingressClassName": "zeroscale", "defaultBackend": backend}}),
    );
    put(&mut shop, Kind::Ingress, "shop/b", json!({"spec": {"ingressClassName": "zeroscale", "rules": rules}}));
    put(&mut shop, Kind::Ingress, "shop/c", json!({"spec": {"ingressClassName": "other", "rules": rules}}));
    let routes = shop.config.ports[&8080].listeners[0].routes.iter().map(|(host, route)| (host.clone(), &*route.name));
    let expected = [(Host::OneLabel("shop.test".into()), "Ingress shop/b"), (Host::Any, "Ingress shop/a")];
    assert_eq!(routes.collect::<Vec<_>>(), expected);
}

#[test]
fn an_upstream_never_has_a_reserved_address_whichever_comes_first() {
    use crate::cluster::reserved::{Owner, Reserved};
    for (owner, is_served) in [
        (Owner::Activator, false),
        (Owner::Autoscaler, false),
        (Owner::Tenant("bank".into()), false),
        (Owner::Tenant("shop".into()), true),
        (Owner::Ingress, true),
    ] {
        let mut shop = shop();
        // Anybody can give a slice our label.
        put(&mut shop, Kind::EndpointSlice, "shop/web", slice("zeroscale.dev", "10.0.0.1"));
        assert_eq!(endpoints(&shop), "[10.0.0.1:8080]");
        shop.forbidden.set_reserved(Reserved([("10.0.0.1".parse().unwrap(), owner.clone())].into()));
        shop.update();
        assert_eq!(endpoints(&shop) != "[]", is_served, "{owner:?}");
        put(&mut shop, Kind::EndpointSlice, "shop/web", slice("other", "::ffff:10.0.0.1"));
        assert_eq!(endpoints(&shop) != "[]", is_served, "{owner:?}");
    }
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
