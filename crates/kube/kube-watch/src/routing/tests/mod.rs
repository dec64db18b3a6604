mod knative;
#[path = "../../../../kube-ingress/tests/routing/objects.rs"]
mod objects;

use super::Publisher;
use crate::cluster::scaled::Scaled;
use kube_api::cache::Entry;
use kube_api::resource::spec::PortRef;
use kube_ingress::Options;
use kube_ingress::id::Kind;
use objects::{GATEWAY_PORT, name, route, shop_objects, slice, store, to_web};
use routes::Target;
use routes::rule::Route;
use serde_json::{Value, json};
use std::sync::Arc;

fn put(publisher: &mut Publisher, kind: Kind, path: &str, object: Value) {
    store(&publisher.sources, kind, path, object);
    publisher.update();
}

fn shop() -> Publisher {
    let mut shop = Publisher::new(Arc::default(), true);
    for (kind, path, object) in shop_objects() {
        put(&mut shop, kind, &path, object);
    }
    shop
}

fn served(publisher: &Publisher) -> Vec<Arc<Route>> {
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

#[tokio::test]
async fn endpoints_are_published_while_routes_are_being_translated() {
    for (manager, is_published) in [("other", true), ("zeroscale.dev", false)] {
        let mut shop = shop();
        put(&mut shop, Kind::EndpointSlice, "shop/web-1", slice("other", "10.0.0.1"));
        let (sender, published) = tokio::sync::watch::channel(Default::default());
        shop.publish(&sender);
        let sources = shop.sources.clone();
        let translating = async {
            store(&sources, Kind::EndpointSlice, "shop/web-1", slice(manager, "10.0.0.2"));
            // The publisher runs while this yields.
            tokio::task::yield_now().await;
            format!("{:?}", published.borrow().upstreams)
        };
        let meanwhile = shop.follow_endpoints_during(translating, &sender).await;
        assert_eq!(meanwhile.contains("10.0.0.2"), is_published, "{meanwhile}");
        shop.update_aside(&sender).await;
        assert_eq!(endpoints(&shop), "[10.0.0.2:8080]");
    }
}
