use super::*;
use kube_api::cache::Entry;
use serde_json::{Value, json};
use std::cell::RefCell;

#[derive(Default)]
struct Namespace {
    all: Cache<Scaled>,
    graphs: Graphs,
    notified: RefCell<Vec<String>>,
}

impl Namespace {
    fn put(&self, name: &str, labels: Value, needs: Value) {
        let spec = json!({"scaleTargetRef": {"name": name}, "needs": needs});
        let object = serde_json::from_value(json!({"metadata": {"labels": labels}, "spec": spec})).unwrap();
        self.set(name, Some(Scaled::new(Name::new("shop", name), object, None)));
    }

    fn set(&self, name: &str, scaled: Option<Scaled>) {
        self.all.set(&Name::new("shop", name), scaled, |name, _| self.graphs.note_change(name, &self.all));
    }

    fn links(&self, name: &str) -> Arc<Links> {
        let notify = |name: &Name| self.notified.borrow_mut().push(name.name.to_string());
        self.graphs.links(&Name::new("shop", name), &self.all, notify)
    }

    /// An awaited name ends in `!`.
    fn needs(&self, name: &str) -> String {
        let links = self.links(name);
        let names =
            links.needs.iter().map(|it| format!("{}{}", it.revision.name, if it.is_awaited { "!" } else { "" }));
        names.collect::<Vec<_>>().join(" ")
    }

    fn errors(&self, name: &str) -> Vec<String> {
        self.links(name).invalid.iter().map(ToString::to_string).collect()
    }

    fn take_notified(&self) -> String {
        let mut names = self.notified.take();
        names.sort();
        names.join(" ")
    }
}

#[test]
fn the_last_valid_needs_stay_while_an_entry_is_invalid() {
    let ns = Namespace::default();
    ns.put("db", json!({}), json!([]));
    for (entry, expected) in [(json!([{"name": "bd"}]), "db"), (json!([]), "")] {
        let spec = json!({"scaleTargetRef": {"name": "web"}, "needs": entry});
        let object = json!({"metadata": {}, "spec": spec, "status": {"needs": [{"name": "db", "ready": true}]}});
        ns.set("web", Some(Scaled::new(Name::new("shop", "web"), serde_json::from_value(object).unwrap(), None)));
        assert_eq!(ns.needs("web"), expected);
    }
}

#[test]
fn names_and_selectors_follow_the_namespace_and_only_those_concerned_are_notified() {
    let ns = Namespace::default();
    ns.put("web", json!({}), json!([{"selector": {}}, {"name": "api", "ready": true}]));
    assert_eq!(ns.errors("web"), ["spec.needs[1].name: the namespace has no ScaledService api"]);
    ns.put("api", json!({}), json!([{"selector": {"matchLabels": {"tier": "data"}}, "ready": true}]));
    ns.put("db", json!({"tier": "data"}), json!([]));
    ns.put("cache", json!({}), json!([]));
    assert_eq!([ns.needs("web"), ns.needs("api")], ["api! cache db", "db!"]);
    assert_eq!(ns.errors("web"), [""; 0]);
    assert_eq!(ns.graphs.awaiting(&Name::new("shop", "db")), ["api", "web"].map(|it| Name::new("shop", it)).into());

    ns.take_notified();
    ns.put("cache", json!({"tier": "data"}), json!([]));
    assert_eq!(ns.needs("api"), "cache! db!");
    assert_eq!(ns.take_notified(), "api cache");

    ns.set("web", None);
    ns.put("api", json!({}), json!([]));
    assert!(!ns.links("db").is_dependency());
    assert!(ns.take_notified().contains("cache db"));
}

#[test]
fn a_cycle_of_waiting_entries_is_an_error_and_its_members_start_together() {
    let ns = Namespace::default();
    ns.put("a", json!({}), json!([{"name": "db", "ready": true}, {"name": "b", "ready": true}]));
    ns.put("b", json!({}), json!([{"name": "a", "ready": true}]));
    ns.put("db", json!({}), json!([{"name": "a"}]));
    assert_eq!([ns.needs("a"), ns.needs("b"), ns.needs("db")], ["b db!", "a", "a"]);
    let error = "spec.needs[1].ready: a and b would wait for each other; remove a `ready` from the cycle";
    assert_eq!(ns.errors("a"), [error]);
    assert_eq!(ns.errors("db"), [""; 0]);
}

#[test]
fn each_invalid_entry_and_each_bound_names_its_field() {
    let ns = Namespace::default();
    (0..300).for_each(|number| ns.put(&format!("app-{number:03}"), json!({}), json!([])));
    let without_values = json!({"matchExpressions": [{"key": "tier", "operator": "In"}]});
    for (needs, start) in [
        (json!([{}]), "spec.needs[0]: set either"),
        (json!([{"name": "app-001", "selector": {}}]), "spec.needs[0]: set either"),
        (json!([{"name": "web"}]), "spec.needs[0].name: a service cannot need itself"),
        (json!([{"selector": without_values}]), "spec.needs[0].selector: "),
        (json!([{"name": "app-299"}, {"selector": {}}]), "spec.needs[1]: makes it more than 256 services"),
    ] {
        ns.put("web", json!({}), needs);
        assert!(matches!(&ns.errors("web")[..], [error] if error.starts_with(start)), "{:?}", ns.errors("web"));
    }
    assert_eq!(ns.links("web").needs.len(), 256);

    let unmatched = vec![json!({"selector": {"matchLabels": {"no": "one"}}}); 256];
    (0..4).for_each(|number| ns.put(&format!("app-{number:03}"), json!({}), json!(unmatched)));
    assert_eq!(ns.errors("web"), ["spec.needs[1].selector: the namespace has more than 1024 selectors"]);
}
