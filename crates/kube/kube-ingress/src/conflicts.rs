//! The problems that show only between objects.

use crate::canary::Pairing;
use crate::defaults::Defaults;
use crate::hosts::Hosts;
use crate::id::{Id, Kind};
use crate::{ListenerId, Options, Placement, Problem, Reason, Translation};
use kube_api::cache::Key;
use routes::PathMatch;
use routes::overlap::{Overlap, Placed, overlaps, unserved_auth_paths};
use routes::rule::{Match, Rule};
use std::collections::HashMap;

type Found = HashMap<Id, Vec<Problem>>;

/// Returns each object's problems. `routes` are sorted by precedence.
pub(super) fn find(routes: &[(&Id, &Translation)], options: Options) -> Found {
    let hosts = Hosts::new(routes, options);
    let defaults = hosts.defaults();
    let mut found = Found::new();
    // `report_shadowed` comes first, because it skips the objects that already have a problem in `found`.
    report_shadowed(routes, &hosts, &defaults, &mut found);
    report_canaries(routes, &mut found);
    for (id, route) in routes {
        let problems = hosts.problems(id, route).into_iter().chain(defaults.problems(id, route));
        for problem in problems.chain(hosts.missing_certificate(route)) {
            add(&mut found, id, problem);
        }
    }
    report_incomplete_checks(routes, &hosts, &mut found);
    found
}

fn add(found: &mut Found, id: &Id, problem: Problem) {
    let all = found.entry(id.clone()).or_default();
    if !all.contains(&problem) {
        all.push(problem);
    }
}

/// Reports each object's first match that never wins, because an equal one takes precedence.
fn report_shadowed(routes: &[(&Id, &Translation)], hosts: &Hosts<'_>, defaults: &Defaults<'_>, found: &mut Found) {
    // A rule without matches takes every request.
    let everything = [Match::default()];
    // For each match, the first object that has it, and the number of its rule.
    let mut winners = HashMap::new();
    for &(id, route) in routes {
        let places = hosts.served_placements(id, route).filter(|place| !defaults.is_overruled(id, place));
        for (number, (place, rule)) in places.flat_map(written_rules).enumerate() {
            let matches = if rule.matches.is_empty() { &everything[..] } else { &rule.matches };
            for condition in matches {
                let (winner, winning_rule) = *winners.entry(match_key(place, condition)).or_insert((id, number));
                // A rule can lose to one of its own object, except in a KIngress, where Knative may repeat a host.
                let wins = winner == id && (winning_rule == number || id.kind == Kind::KnativeIngress);
                if !wins && !found.contains_key(id) {
                    let path = condition.path_text();
                    let message = format!("an equal match for {}{path} in {winner} takes precedence", place.host);
                    add(found, id, Problem::new(Reason::RouteConflict, message));
                }
            }
        }
    }
}

/// Returns the rules without the defaults that we have added ourselves.
fn written_rules(place: &Placement) -> impl Iterator<Item = (&Placement, &Rule)> {
    let rules =
        place.route.rules.iter().filter(|rule| !rule.is_default || place.listener == ListenerId::DefaultBackend);
    rules.map(move |rule| (place, rule))
}

/// Returns a key that is equal for matches that take the same requests.
fn match_key(place: &Placement, condition: &Match) -> Key {
    let Match { path, method, headers, query, patterns } = condition;
    let text = if let PathMatch::Prefix(text) = path { text.trim_end_matches('/') } else { path.text() };
    Key::new((&place.listener, &place.host, std::mem::discriminant(path), text, method, headers, query, patterns))
}

/// Reports the access checks that a client can bypass through another route, or whose auth request no rule serves.
fn report_incomplete_checks(routes: &[(&Id, &Translation)], hosts: &Hosts<'_>, found: &mut Found) {
    let mut all = Vec::new();
    for &(id, route) in routes {
        for place in hosts.served_placements(id, route) {
            // An Ingress's paths and defaults have different listener IDs, but are served on the same ports.
            let port = if id.kind == Kind::Ingress { &ListenerId::Ingress } else { &place.listener };
            all.push(Placed { port, host: &place.host, route: &place.route, source: id });
        }
    }
    for Overlap { guarded, open, path } in overlaps(&all) {
        let message =
            format!("{} serves {}{path} from the same backend without an access check", open.source, open.host);
        add(found, guarded.source, Problem::new(Reason::UnguardedPath, message));
    }
    for (guarded, path) in unserved_auth_paths(&all) {
        let message = format!("no rule for {} serves the auth request to {path}; requests get 503", guarded.host);
        add(found, guarded.source, Problem::new(Reason::NoAuthRoute, message));
    }
}

/// Reports the canaries with a path that no main Ingress has taken, and the problems that their main Ingresses found.
fn report_canaries(routes: &[(&Id, &Translation)], found: &mut Found) {
    let mut paired_paths = HashMap::<_, usize>::new();
    for usage in routes.iter().filter_map(|(_, route)| route.canaries.as_ref()) {
        for Pairing { canary, problem } in &usage.pairings {
            *paired_paths.entry(canary).or_default() += 1;
            if let Some(problem) = problem {
                add(found, &Kind::Ingress.id(canary), problem.clone());
            }
        }
    }
    for (id, route) in routes {
        let Some(usage) = &route.canaries else { continue };
        if usage.offered_paths > paired_paths.get(&id.name).copied().unwrap_or(0) {
            let text = "a path has no main Ingress with the same host and path in this namespace, or an older canary";
            add(found, id, Problem::new(Reason::CanaryNotServed, text));
        }
    }
}
