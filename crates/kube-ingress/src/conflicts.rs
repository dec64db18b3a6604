//! The problems that show only between objects.

use crate::canary::Usage;
use crate::defaults::Defaults;
use crate::hosts::Hosts;
use crate::id::{Id, Kind};
use crate::{ListenerId, Options, Problem, Reason, Translation};
use kube_api::cache::Key;
use routes::PathMatch;
use routes::overlap::{Overlap, Placed, overlaps, unserved_auth_paths};
use routes::rule::Match;
use std::collections::HashMap;

type Found = HashMap<Id, Vec<Problem>>;

/// `routes` are by precedence.
pub(super) fn find(routes: &[(&Id, &Translation)], options: Options) -> Found {
    let hosts = Hosts::new(routes, options);
    let defaults = hosts.defaults();
    let mut found = Found::new();
    shadowed(routes, &hosts, &defaults, &mut found);
    idle_canaries(routes, &mut found);
    for (id, route) in routes {
        let problems = hosts.problems(id, route).into_iter().chain(defaults.problems(id, route));
        problems.chain(hosts.missing_certificate(route)).for_each(|problem| add(&mut found, id, problem));
    }
    incomplete_checks(routes, &hosts, &mut found);
    found
}

fn add(found: &mut Found, id: &Id, problem: Problem) {
    let all = found.entry(id.clone()).or_default();
    all.extend(Some(problem).filter(|problem| !all.contains(problem)));
}

/// Each object's first match that never wins, because an equal one takes precedence.
fn shadowed(routes: &[(&Id, &Translation)], hosts: &Hosts<'_>, defaults: &Defaults<'_>, found: &mut Found) {
    let everything = [Match::default()];
    let mut winners = HashMap::new();
    for &(id, route) in routes {
        let places = route.served.placements.iter().filter(|at| hosts.reserved_by(id, &at.host).is_none());
        let places = places.filter(|at| !defaults.is_overruled(id, at));
        let rules = places.flat_map(|at| at.route.rules.iter().map(move |rule| (at, rule)));
        // Nobody wrote the other defaults.
        let rules = rules.filter(|(at, rule)| !rule.is_default || at.listener == ListenerId::DefaultBackend);
        for (number, (at, rule)) in rules.enumerate() {
            for condition in if rule.matches.is_empty() { &everything[..] } else { &rule.matches } {
                let Match { path, method, headers, query, patterns } = condition;
                let text = if let PathMatch::Prefix(text) = path { text.trim_end_matches('/') } else { path.text() };
                let key = Key::new((
                    &at.listener,
                    &at.host,
                    std::mem::discriminant(path),
                    text,
                    method,
                    headers,
                    query,
                    patterns,
                ));
                let winner = *winners.entry(key).or_insert((id, number));
                // Knative may repeat a host within one KIngress.
                if winner != (id, number)
                    && !(winner.0 == id && id.kind == Kind::KnativeIngress)
                    && !found.contains_key(id)
                {
                    let path = condition.path_text();
                    let message = format!("an equal match for {}{path} in {} takes precedence", at.host, winner.0);
                    add(found, id, Problem::new(Reason::RouteConflict, message));
                }
            }
        }
    }
}

/// The access checks that another route leads around, or whose auth request nothing serves.
fn incomplete_checks(routes: &[(&Id, &Translation)], hosts: &Hosts<'_>, found: &mut Found) {
    let mut all = Vec::new();
    for &(id, route) in routes {
        let places = route.served.placements.iter().filter(|at| hosts.reserved_by(id, &at.host).is_none());
        all.extend(places.map(|at| {
            let port = if id.kind == Kind::Ingress { &ListenerId::Ingress } else { &at.listener };
            Placed { port, host: &at.host, route: &at.route, source: id }
        }));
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

fn idle_canaries(routes: &[(&Id, &Translation)], found: &mut Found) {
    let usages = || routes.iter().filter_map(|(id, route)| Some((*id, route.canaries.as_deref()?)));
    let mut taken = HashMap::<_, usize>::new();
    for (name, problem) in usages().flat_map(|(_, usage)| if let Usage::Takes(all) = usage { &all[..] } else { &[] }) {
        *taken.entry(name).or_default() += 1;
        problem.iter().for_each(|problem| add(found, &Kind::Ingress.id(name), problem.clone()));
    }
    for (id, usage) in usages() {
        if matches!(usage, Usage::Offers(paths) if *paths > taken.get(&id.name).copied().unwrap_or(0)) {
            let text = "a path has no main Ingress with the same host and path in this namespace, or an older canary";
            add(found, id, Problem::new(Reason::CanaryNotServed, text));
        }
    }
}
