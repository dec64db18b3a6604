//! Gives the canaries of a host their share of its main rules.

use super::IngressInfo;
use super::host_facts::HostFacts;
use crate::annotations::Annotations;
use crate::canary::Pairing;
use crate::sources::Lookup;
use crate::template::Template;
use crate::{ListenerId, Problem, Reason, Translation};
use routes::rule::{Route, Rule};
use routes::{Host, Target};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Splits each rule of `route` with the oldest canary for its path. `main` is the Ingress that the route comes from.
pub(super) fn split(
    main: &IngressInfo,
    facts: &HostFacts,
    listener: &ListenerId,
    host: &Host,
    route: &mut Arc<Route>,
    lookup: &mut Lookup<'_>,
    result: &mut Translation,
) {
    let peers = facts.canaries_for(&main.id, route.rules.iter().map(|rule| rule.matches[0].path_text()));
    let mut paired_paths = BTreeSet::new();
    for peer in &peers {
        let Some(canary) = &peer.annotations().canary else { continue };
        // Only the upstreams are kept from this scratch translation. The canary reports the same problems when it is
        // translated itself.
        let mut scratch = Translation::default();
        let mut canary_rules = Vec::new();
        for rules in peer.rules_at(listener, host) {
            let template = with_tls_of(main, &rules.template);
            canary_rules.extend_from_slice(&template.resolve(&peer.id, lookup, &mut scratch).rules);
        }
        for canary_rule in &canary_rules {
            let Some(index) = route.rules.iter().position(|rule| has_same_path(rule, canary_rule)) else { continue };
            // The oldest canary keeps its path even while it gets no requests, so that a newer one does not come and go.
            let is_first_for_path = paired_paths.insert(canary_rule.matches[0].path_text().to_owned());
            if !is_first_for_path {
                continue;
            }
            // A canary's requests pass only the guards of `main`, so one with further checks must get none.
            let would_skip_checks = peer.annotations().checks_more_than(main.annotations());
            if !would_skip_checks
                && let Some(backend) = canary_rule.backends.first()
                && can_serve(&backend.target, &scratch, lookup)
            {
                let replacement = canary.split(&route.rules[index], backend);
                Arc::make_mut(route).rules.splice(index..=index, replacement);
            }
            // The pairing is recorded even without a split, so that the canary's problem is reported.
            let pairing = Pairing { canary: peer.id.name.clone(), problem: problem(peer.annotations(), main) };
            result.canaries.get_or_insert_default().pairings.push(pairing);
        }
        result.served.upstreams.append(&mut scratch.served.upstreams);
    }
}

/// Returns a canary's template. As in ingress-nginx, a canary need not repeat that its backend speaks TLS.
fn with_tls_of(main: &IngressInfo, template: &Template) -> Template {
    let mut template = template.clone();
    let protocol = main.annotations().protocol;
    if protocol.has_tls() {
        template.set_protocol(protocol);
    }
    template
}

fn has_same_path(one: &Rule, other: &Rule) -> bool {
    one.matches[0].path_text() == other.matches[0].path_text() && one.is_default == other.is_default
}

/// Whether the canary's backend can take requests. As in ingress-nginx, a plain upstream needs an endpoint. A backend
/// that we scale needs none, because a request wakes it.
fn can_serve(target: &Target, of_canary: &Translation, lookup: &mut Lookup<'_>) -> bool {
    match target {
        Target::Upstream(id) => {
            let backend = of_canary.served.upstreams.iter().find(|backend| backend.id == *id);
            backend.is_some_and(|backend| !backend.upstream(lookup).endpoints.is_empty())
        }
        other => *other != Target::Unresolved,
    }
}

/// Returns what to report on a canary that asks for more than `main` does. Its requests are served under the
/// annotations of `main`, so its additions cannot take effect.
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
