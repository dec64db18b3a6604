use crate::routing::Publisher;
use crate::routing::knative::Progress;
use crate::routing::tests::{name, put, slice};
use kube_api::names::{self, INGRESS_HTTP_PORT, INGRESS_HTTPS_PORT, PRIVATE_HTTP_PORT};
use kube_ingress::id::Kind;
use kube_ingress::knative::*;
use kube_ingress::sources::Sources;
use model::service::Protocol;
use routes::rule::Rule;
use routes::{Backend, Target};
use serde_json::{Value, json};
use std::sync::Arc;

fn ingress(spec: Value) -> Value {
    json!({"metadata": {"annotations": {CLASS_ANNOTATION: names::KNATIVE_INGRESS_CLASS}}, "spec": spec})
}

fn rule(host: &str, visibility: &str, paths: Value) -> Value {
    json!({"hosts": [host], "visibility": visibility, "http": {"paths": paths}})
}

fn to(service: &str) -> Value {
    json!({"splits": [{"serviceNamespace": "shop", "serviceName": service, "servicePort": 80}]})
}

/// The plain Service `web` without endpoints, and the h2c revision `web-1`.
fn shop() -> Publisher {
    let mut shop = Publisher::for_knative(Arc::new(Sources { namespace: "system".into(), ..Sources::default() }));
    std::sync::Arc::make_mut(&mut shop.local).revisions.insert(name("shop/web-1"));
    put(&mut shop, Kind::Service, "shop/web", json!({"spec": {"ports": [{"port": 80}]}}));
    put(&mut shop, Kind::Service, "shop/web-1", json!({"spec": {"ports": [{"name": "http2", "port": 81}]}}));
    shop
}

fn apply(shop: &mut Publisher, path: &str, spec: Value) -> Progress {
    put(shop, Kind::KnativeIngress, path, ingress(spec));
    progress(shop, path)
}

fn progress(shop: &Publisher, path: &str) -> Progress {
    shop.states(&shop.table.conflicts(Default::default()))[&name(path)].1.clone()
}

fn rules(shop: &Publisher, port: u16) -> Vec<&Rule> {
    shop.config.ports[&port].listeners[0].routes.iter().flat_map(|(_, route)| &route.rules).collect()
}

#[test]
fn cluster_local_rules_stay_off_the_public_ports() {
    let mut shop = shop();
    let spec = json!({"rules": [rule("web.shop", "ClusterLocal", json!([to("web-1")]))]});
    assert_eq!(apply(&mut shop, "shop/web", spec), Progress::Served);
    assert!(rules(&shop, INGRESS_HTTP_PORT).is_empty() && rules(&shop, INGRESS_HTTPS_PORT).is_empty());
    let backend = &rules(&shop, PRIVATE_HTTP_PORT)[0].backends[0];
    assert_eq!(backend.target, Target::Revision(name("shop/web-1")));
    assert_eq!((backend.weight, backend.filters.protocol), (100, Some(Protocol::H2c)));
}

#[test]
fn only_public_clear_text_is_redirected_and_never_an_acme_challenge() {
    let mut shop = shop();
    let mut challenge = to("web");
    challenge["path"] = json!("/.well-known/acme-challenge/token");
    let rule = rule("a.example", "ExternalIP", json!([challenge, to("web-1")]));
    apply(&mut shop, "shop/web", json!({"httpOption": "Redirected", "rules": [rule]}));
    let redirects = |port| rules(&shop, port).iter().map(|rule| rule.redirect.is_some()).collect::<Vec<_>>();
    assert_eq!(redirects(INGRESS_HTTP_PORT), [false, true]);
    assert_eq!([redirects(INGRESS_HTTPS_PORT), redirects(PRIVATE_HTTP_PORT)], [[false; 2]; 2]);
}

#[test]
fn a_domain_mapping_is_routed_again_without_leaving_the_process() {
    let mut shop = shop();
    let external = "zeroscale-ingress-internal.system.svc.cluster.local";
    put(&mut shop, Kind::Service, "shop/route", json!({"spec": {"type": "ExternalName", "externalName": external}}));
    let mut path = to("route");
    path["rewriteHost"] = json!("route.shop.svc.cluster.local");
    path["splits"][0]["appendHeaders"] = json!({"K-Original-Host": "a.example"});
    let spec = json!({"rules": [rule("a.example", "ExternalIP", json!([path]))]});
    assert_eq!(apply(&mut shop, "shop/a.example", spec), Progress::Served);
    let Backend { target, filters, .. } = &rules(&shop, INGRESS_HTTP_PORT)[0].backends[0];
    assert_eq!(*target, Target::Port { number: PRIVATE_HTTP_PORT, host: Some("route.shop.svc.cluster.local".into()) });
    assert_eq!(filters.host.as_ref().unwrap(), "a.example");
    assert!(filters.request_headers.set.is_empty());
}

#[test]
fn it_is_served_once_its_backends_have_endpoints() {
    let mut shop = shop();
    let spec = |service| json!({"rules": [rule("a.example", "ExternalIP", json!([to(service)]))]});
    assert!(matches!(apply(&mut shop, "shop/web", spec("missing")), Progress::Unresolved(_)));
    assert!(matches!(apply(&mut shop, "shop/web", spec("web")), Progress::NoEndpoints(_)));
    put(&mut shop, Kind::EndpointSlice, "shop/web-x", slice("kubernetes", "10.0.0.1"));
    assert_eq!(progress(&shop, "shop/web"), Progress::Served);
    assert!(matches!(apply(&mut shop, "shop/web2", spec("web-1")), Progress::Rejected(_)), "its host is taken");
    assert_eq!(progress(&shop, "shop/web"), Progress::Served);
}

#[test]
fn an_invalid_part_is_named_and_the_rest_is_served() {
    for (change, field) in [
        (json!({"path": "relative"}), "paths[0].path"),
        (json!({"rewriteHost": "a b"}), "paths[0].rewriteHost"),
        (json!({"appendHeaders": {"a b": "c"}}), "paths[0].appendHeaders"),
        (json!({"splits": [{"percent": 30}, {"percent": 30}]}), "paths[0].splits: the percentages add up to 60"),
        (json!({"splits": [{"serviceNamespace": "other"}]}), "paths[0].splits[0].serviceNamespace"),
    ] {
        let mut shop = shop();
        let mut path = to("web-1");
        json_patch::merge(&mut path, &change);
        let spec = json!({"rules": [rule("a.example", "ExternalIP", json!([path, to("web-1")]))]});
        let Progress::Rejected(problem) = apply(&mut shop, "shop/web", spec) else { panic!("{change}") };
        assert!(problem.message.starts_with(&format!("spec.rules[0].http.{field}")), "{problem:?}");
        assert_eq!(rules(&shop, INGRESS_HTTP_PORT).len(), 1);
    }
}

#[test]
fn another_class_is_neither_served_nor_reported() {
    let mut shop = shop();
    let spec = json!({"rules": [rule("a.example", "ExternalIP", json!([to("web-1")]))]});
    put(&mut shop, Kind::KnativeIngress, "shop/web", json!({"spec": spec}));
    assert!(shop.states(&Default::default()).is_empty() && rules(&shop, PRIVATE_HTTP_PORT).is_empty());
}
