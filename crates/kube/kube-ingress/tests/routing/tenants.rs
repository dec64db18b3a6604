//! What one namespace writes costs the others nothing.

use crate::annotations::{add, ingress, rules};
use crate::objects::{name, route, store};
use crate::shop::{Shop, put, shop};
use kube_ingress::Options;
use kube_ingress::id::Kind;
use kube_ingress::sources::Local;
use serde_json::json;

const LARGE: &str = "[a-z0-9]{1,1000}";

#[test]
fn an_objects_patterns_are_bounded_and_an_access_check_beyond_the_bound_stays_closed() {
    let mut shop = shop();
    add(&mut shop, ingress("other/small", 1, &format!("shop.test/{LARGE}"), "use-regex=true"));
    let guarded = "whitelist-source-range=192.0.2.0/24";
    // The last one's paths become patterns only because of its neighbour.
    for (annotations, kept) in [("use-regex=true", 128), (&format!("use-regex=true\n{guarded}"), 200), (guarded, 200)] {
        let mut big = ingress("shop/big", 0, "shop.test/", annotations);
        let paths = &mut big["spec"]["rules"][0]["http"]["paths"];
        let numbered = |number| json!({"path": format!("/p{number}/{LARGE}"), "pathType": "Prefix", "backend": paths[0]["backend"]});
        *paths = (0..200).map(numbered).collect();
        add(&mut shop, big);
        let result = format!(
            "{:?}",
            shop.table.route(&Kind::Ingress.id(&name("shop/big"))).map(|big| (&big.invalid, &big.warnings))
        );
        assert!(result.contains("limit of 32 MiB"), "{annotations}: {result:.500}");
        let written = Vec::from_iter(rules(&shop, "big").into_iter().filter(|rule| !rule.is_default));
        assert_eq!(written.len(), kept, "{annotations}");
        assert!(kept < 200 || written.iter().all(|rule| rule.controls_access()), "{annotations}");
        assert!(rules(&shop, "small")[0].matches[0].covers("/abc"));
    }

    let matches = vec![json!({"path": {"type": "RegularExpression", "value": format!("/{LARGE}")}}); 50];
    put(&mut shop, Kind::HttpRoute, "shop/big", route(json!(vec![json!({"matches": matches}); 4])));
    let big = shop.table.route(&Kind::HttpRoute.id(&name("shop/big"))).unwrap();
    assert!(big.invalid.len() == 2 && big.invalid[0].message.contains("limit of 32 MiB"), "{:?}", big.invalid);
}

#[test]
fn after_any_edit_of_a_neighbour_a_host_is_served_as_after_a_restart() {
    let guarded = "whitelist-source-range=192.0.2.0/24";
    let residents = [
        ingress("shop/web", 2, "shop.test/api", "proxy-buffering=off"),
        ingress("shop/admin", 1, "shop.test/admin", guarded),
        ingress("other/blog", 1, "shop.test/blog", ""),
    ];
    let snippet = "server-snippet=add_header X-A 1;";
    let mut versions = Vec::from_iter(
        ["", guarded, "use-regex=true", "canary=true\ncanary-weight=50", "ssl-passthrough=true", snippet]
            .map(|annotations| ingress("shop/edited", 3, "shop.test/api", annotations)),
    );
    versions.push(ingress("shop/edited", 3, "elsewhere.test/api", guarded));
    versions.push(versions[0].clone());
    versions[7]["spec"]["tls"] = json!([{"hosts": ["shop.test"]}]);
    for residents in [&residents[..], &residents[..1], &residents[2..]] {
        let with = |objects: &[&serde_json::Value]| {
            let options = Options::default();
            let mut shop = Shop::empty(options);
            residents.iter().chain(objects.iter().copied()).for_each(|object| add(&mut shop, object.clone()));
            shop
        };
        for (before, after) in versions.iter().flat_map(|before| versions.iter().map(move |after| (before, after))) {
            let edited = with(&[before, after]);
            let mut restarted = Shop { sources: edited.sources.clone(), ..Shop::default() };
            edited.table.routes().for_each(|(id, _)| edited.sources.changes.add(id));
            restarted.update();
            assert_eq!(edited.ports, restarted.ports, "{before} to {after}");
        }
    }
}

#[test]
fn a_neighbour_that_comes_and_goes_during_an_update_leaves_no_trace() {
    let mut shop = shop();
    add(&mut shop, ingress("shop/web", 1, "shop.test/", ""));
    let taken = [Kind::Ingress.id(&name("shop/web"))].into();
    let closing = ingress("shop/closing", 2, "shop.test/other", "ssl-passthrough=true");
    store(&shop.sources, Kind::Ingress, "shop/closing", closing);
    shop.table.apply(taken, &shop.sources, Some(&Local::default()));
    shop.ports = shop.table.ports(Options::default());
    assert!(rules(&shop, "web")[0].controls_access());
    put(&mut shop, Kind::Ingress, "shop/closing", serde_json::Value::Null);
    assert!(!rules(&shop, "web")[0].controls_access());
}
