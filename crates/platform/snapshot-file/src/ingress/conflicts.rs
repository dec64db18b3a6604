//! The problems that show only between routes.

use routes::config::RouteConfig;
use routes::overlap::{Overlap, Placed, overlaps, unserved_auth_paths};
use std::collections::{BTreeSet, HashMap};

pub(super) fn find(config: &RouteConfig, problems: &mut BTreeSet<String>) {
    let mut all = Vec::new();
    for (number, port) in &config.ports {
        let routes = port.listeners.iter().flat_map(|listener| &listener.routes);
        all.extend(routes.map(|(host, route)| Placed { port: *number, host, route, source: &*route.name }));
    }
    duplicates(&all, problems);
    for Overlap { guarded, open, path } in overlaps(&all) {
        problems.insert(format!(
            "routes[{}]: its access check does not cover {}{path} on port {}, where route {} serves the same backend",
            guarded.source, open.host, open.port, open.source
        ));
    }
    for (guarded, path) in unserved_auth_paths(&all) {
        problems.insert(format!(
            "routes[{}]: no rule for {} serves its auth request to {path}, so its requests get 503",
            guarded.source, guarded.host
        ));
    }
}

#[allow(clippy::mutable_key_type, reason = "a pattern is hashed by its text, not by its cache")]
fn duplicates(all: &[Placed<'_, u16, &str>], problems: &mut BTreeSet<String>) {
    let mut owners = HashMap::new();
    for Placed { port, host, route, source: name } in all {
        for conditions in route.rules.iter().flat_map(|rule| &rule.matches) {
            let owner = *owners.entry((port, host, conditions)).or_insert(name);
            if owner != name {
                problems.insert(format!("routes[{name}]: route {owner} has the same match and comes first"));
            }
        }
    }
}
