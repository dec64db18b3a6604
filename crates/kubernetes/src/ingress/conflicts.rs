//! The problems that show only between objects.

use super::canary::Usage;
use super::hosts::{self, Hosts};
use super::sources::{Id, Kind};
use super::{Options, Problem, Translation};
use crate::cluster::cache::Key;
use routes::PathMatch;
use routes::internal::Match;
use std::collections::HashMap;

type Found = HashMap<Id, Vec<Problem>>;

/// `routes` are by precedence.
pub(super) fn find(routes: &[(&Id, &Translation)], options: Options) -> Found {
    let (hosts, mut found) = (Hosts::new(routes, options), Found::new());
    shadowed(routes, &hosts, &mut found);
    idle_canaries(routes, &mut found);
    for (id, route) in routes {
        hosts.problems(id, route).into_iter().for_each(|problem| add(&mut found, id, problem));
    }
    found
}

fn add(found: &mut Found, id: &Id, problem: Problem) {
    let all = found.entry(id.clone()).or_default();
    all.extend(Some(problem).filter(|problem| !all.contains(problem)));
}

/// Each object's first match that never wins, because an equal one takes precedence.
fn shadowed(routes: &[(&Id, &Translation)], hosts: &Hosts<'_>, found: &mut Found) {
    let (everything, mut winners) = ([Match::default()], HashMap::new());
    for &(id, route) in routes {
        let places = route.served.placements.iter().filter(|at| hosts.reserved_by(id, &at.host).is_none());
        for (number, (at, rule)) in places.flat_map(|at| at.route.rules.iter().map(move |rule| (at, rule))).enumerate()
        {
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
                    let (host, path) = (hosts::text(&at.host), condition.path_text());
                    let message = format!("an equal match for {host}{path} in {} takes precedence", winner.0);
                    add(found, id, Problem::new("RouteConflict", message));
                }
            }
        }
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
            add(found, id, Problem::new("CanaryNotServed", text));
        }
    }
}
