//! Gives the canaries of a host their share of its main rules.

use super::IngressInfo;
use crate::annotations::Annotations;
use crate::canary::Usage;
use crate::sources::Lookup;
use crate::{ListenerId, Problem, Reason, Translation};
use routes::rule::Route;
use routes::{Host, Target};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Splits each rule of `main`'s route with the oldest canary for its path.
pub(super) fn split(
    main: &IngressInfo,
    (listener, host): (&ListenerId, &Host),
    route: &mut Arc<Route>,
    lookup: &mut Lookup<'_>,
    result: &mut Translation,
) {
    let mut peers = lookup.influences(host);
    peers.retain(|peer| peer.annotations().canary.is_some() && peer.is_beside(&main.id));
    peers.sort_by(|a, b| a.precedence().cmp(&b.precedence()));
    let mut is_split = BTreeSet::new();
    for peer in &peers {
        let Some(canary) = &peer.annotations().canary else { continue };
        for rules in peer.spec.iter().flat_map(|spec| spec.at(listener, host)) {
            let mut own = Translation::default();
            for offer in &rules.template.resolve(&peer.id, lookup, &mut own).rules {
                let path = offer.matches[0].path_text();
                let found = route
                    .rules
                    .iter()
                    .position(|rule| rule.matches[0].path_text() == path && rule.is_default == offer.is_default);
                let Some(index) = found else { continue };
                if !is_split.insert(path.to_owned()) {
                    continue;
                }
                if !peer.annotations().checks_more_than(main.annotations()) {
                    for backend in offer.backends.iter().filter(|it| can_serve(&it.target, &own, lookup)) {
                        let rules = canary.split(&route.rules[index], backend);
                        Arc::make_mut(route).rules.splice(index..=index, rules);
                    }
                }
                if let Usage::Takes(all) = &mut **result.canaries.get_or_insert(Box::new(Usage::Takes(Vec::new()))) {
                    all.push((peer.id.name.clone(), problem(peer.annotations(), main)));
                }
            }
            result.served.upstreams.append(&mut own.served.upstreams);
        }
    }
}

/// As in ingress-nginx, a canary without pods gets nothing. One that we scale is woken instead.
fn can_serve(target: &Target, canary: &Translation, lookup: &mut Lookup<'_>) -> bool {
    match target {
        Target::Upstream(id) => {
            let backend = canary.served.upstreams.iter().find(|backend| backend.id == *id);
            backend.is_some_and(|backend| !backend.upstream(lookup).endpoints.is_empty())
        }
        other => *other != Target::Unresolved,
    }
}

/// A canary's requests are treated as its main Ingress says.
fn problem(canary: &Annotations, main: &IngressInfo) -> Option<Problem> {
    let id = &main.id;
    if canary.checks_more_than(main.annotations()) {
        Some(Problem::new(Reason::CanaryNotServed, format!("its access checks differ from those of {id}")))
    } else if canary.adds_nothing_to(main.annotations()) {
        None
    } else {
        let text = format!("only the canary's own annotations count; the rest are those of {id}");
        Some(Problem::new(Reason::AnnotationIgnored, text))
    }
}
