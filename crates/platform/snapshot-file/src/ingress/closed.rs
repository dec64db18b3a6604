//! What stands in for a route whose edit cannot be applied. Its last version would keep letting in
//! whom the edit was meant to keep out, and without any version another route could serve its requests.

use super::route::{self, Attached, Hosts};
use routes::rule::{Route, Rule};
use routes::text::Text;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// The guards that keep nobody out.
const HARMLESS: [&str; 5] = ["cors", "httpsRedirect", "maxBodySize", "maxConnections", "rateLimit"];

/// The closed route for an entry; `None` if its `last` version may stay, because the edit takes no access away.
pub(super) fn stand_in(name: &str, entry: &Value, last: Option<&Attached>) -> Option<Attached> {
    let access = access(entry);
    if access.is_null() || last.is_some_and(|last| last.access == access) {
        return None;
    }
    // What cannot be read of its hosts, ports and matches counts as all.
    let mut hosts = Hosts::deserialize(&entry["hosts"]).unwrap_or_default();
    let mut ports: Vec<_> =
        Vec::<Text<u16>>::deserialize(&entry["ports"]).into_iter().flatten().map(|port| port.0).collect();
    let close = |rule: &Value| Rule::closed(route::matches(&rule["matches"]).unwrap_or_default());
    let mut rules: Vec<_> = rules(entry).iter().map(close).collect();
    // The mistake may be in the hosts or matches, so what was guarded stays covered too.
    if let Some(last) = last.filter(|last| last.route.rules.iter().any(Rule::controls_access)) {
        add_missing(&mut hosts.0, last.hosts.0.iter().cloned());
        add_missing(&mut rules, last.route.rules.iter().map(|rule| Rule::closed(rule.matches.clone())));
        if ports.is_empty() || last.ports.is_empty() {
            ports.clear();
        } else {
            add_missing(&mut ports, last.ports.iter().copied());
        }
    }
    let route = Arc::new(Route { name: name.into(), rules, probe_hash: None });
    Some(Attached { hosts, ports, route, access: Value::Null })
}

/// All of an entry that decides who is kept out of what; null if it has nothing like an access check.
pub(super) fn access(entry: &Value) -> Value {
    let of_route = checks(entry);
    if of_route.is_empty() && rules(entry).iter().all(|rule| checks(rule).is_empty()) {
        return Value::Null;
    }
    let of_rules: Vec<_> = rules(entry).iter().map(|rule| json!([rule["matches"], checks(rule)])).collect();
    json!([entry["hosts"], entry["ports"], of_route, of_rules])
}

fn rules(entry: &Value) -> &[Value] {
    entry["rules"].as_array().map_or(std::slice::from_ref(&entry["rules"]), Vec::as_slice)
}

/// The fields of a route or rule that may be meant to keep clients out, also misspelled or misplaced ones.
fn checks(object: &Value) -> Map<String, Value> {
    let mut checks = Map::new();
    for (key, value) in object.as_object().into_iter().flatten() {
        let is_guards = key == "guards" || input::closest(key, ["guards"]).is_some();
        match value.as_object() {
            Some(guards) if is_guards => {
                let named = guards.iter().filter(|(name, _)| !HARMLESS.contains(&name.as_str()));
                checks.extend(named.map(|(name, value)| (format!("{key}.{name}"), value.clone())));
            }
            _ if is_guards || ["allow", "deny", "basicAuth", "externalAuth"].contains(&key.as_str()) => {
                checks.insert(key.clone(), value.clone());
            }
            _ => {}
        }
    }
    checks
}

fn add_missing<T: PartialEq>(list: &mut Vec<T>, more: impl Iterator<Item = T>) {
    for item in more {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}
