//! The routes that a revision's own `hosts` and `fallback` stand for.
//!
//! Such a host is exact, so it outranks a listed route for a wildcard or for all hosts. It must not
//! take the revision out of that route's access checks.

use super::route::Attached;
use model::revision::RevisionId;
use model::service::Routes;
use routes::host::covers as covers_host;
use routes::rule::{Route, Rule};
use routes::{Backend, Filters, Host, Target};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An entry of the file, and its route with the users of its basic auth.
pub(super) type Listed<'a> = (&'a Attached, &'a Arc<Route>);

/// What follows the `listed` routes on this port.
pub(super) fn routes(
    own: &Routes,
    listed: &[Listed<'_>],
    port: u16,
    problems: &mut BTreeSet<String>,
) -> Vec<(Host, Arc<Route>)> {
    let checked: Vec<_> = listed.iter().filter(|(_, route)| route.rules.iter().any(Rule::controls_access)).collect();
    let mut all = Vec::new();
    for (name, id) in &own.hosts {
        let host = Host::Exact(name.clone());
        let covers = |entry: &Attached| entry.hosts.0.iter().any(|pattern| covers_host(pattern, &host));
        let is_outranked = |entry: &Attached| entry.is_on(port) && covers(entry) && !entry.hosts.0.contains(&host);
        let is_listed_here = || {
            let mut here = listed.iter().filter(|(entry, _)| entry.is_on(port) && covers(entry));
            here.any(|(_, route)| route.rules.iter().any(|rule| leads_to(rule, id)))
        };
        let mut routes = Vec::new();
        let mut takes_listed_routes = false;
        for (entry, route) in checked.iter().filter(|(entry, _)| covers(entry)) {
            let mut checks = route.rules.iter().filter(|rule| guards(rule, id)).peekable();
            if checks.peek().is_none() {
                continue;
            }
            if is_outranked(entry) {
                routes.push(Arc::clone(route));
                takes_listed_routes = true;
            } else if !entry.is_on(port) && !is_listed_here() {
                let rules = checks.map(|rule| Rule::closed(rule.matches.clone())).collect();
                routes.push(Arc::new(Route { name: route.name.clone(), rules, probe_hash: None }));
                problems.insert(format!(
                    "routes[{}].ports: it guards revision {id} only on other ports, so {host} is closed on {port}; \
                     add the port, or a route for it",
                    route.name
                ));
            }
        }
        routes.push(all_to(id, Rule::default()));
        if takes_listed_routes {
            // The exceptions from the checks, and the routes of their auth servers.
            let others = listed.iter().filter(|(entry, route)| is_outranked(entry) && !routes.contains(route));
            routes.extend(others.map(|(_, route)| Arc::clone(route)).collect::<Vec<_>>());
        }
        all.extend(routes.into_iter().map(|route| (host.clone(), route)));
    }
    all.extend(own.fallback.iter().map(|id| (Host::Any, all_to(id, Rule { is_default: true, ..Rule::default() }))));
    all
}

fn leads_to(rule: &Rule, revision: &RevisionId) -> bool {
    rule.backends.iter().any(|backend| matches!(&backend.target, Target::Revision(id) if id == revision))
}

/// A closed rule has no backends, so it may stand in for one that guards any revision.
fn guards(rule: &Rule, revision: &RevisionId) -> bool {
    rule.guards.as_ref().is_some_and(|guards| guards.closed || guards.controls_access() && leads_to(rule, revision))
}

fn all_to(revision: &RevisionId, rule: Rule) -> Arc<Route> {
    let backends = vec![Backend { target: Target::Revision(revision.clone()), weight: 1, filters: Filters::default() }];
    Arc::new(Route { name: revision.to_string().into(), rules: vec![Rule { backends, ..rule }], probe_hash: None })
}
