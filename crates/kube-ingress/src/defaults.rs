//! Decides what gets the requests that match no path of an Ingress.
//!
//! In ingress-nginx they stay with their host, under the annotations of its oldest Ingress. We do the
//! same for a host that has any of its annotations or an access check.

use crate::id::Id;
use crate::{ListenerId, Placement, Problem, Reason, Translation};
use routes::Host;
use routes::rule::{Route, Rule};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock};

/// A placement that is served, with its Ingress.
pub(super) type Served<'a> = (&'a Id, &'a Translation, &'a Placement);

pub(super) struct Defaults<'a> {
    /// Oldest first.
    served: Vec<Served<'a>>,
    /// The oldest Ingress with a rule for the host.
    oldest: HashMap<&'a Host, &'a Id>,
    /// The defaults that beat older ones, because their requests must not go elsewhere.
    prevailing: BTreeMap<&'a Host, Served<'a>>,
}

impl<'a> Defaults<'a> {
    pub(super) fn new(served: Vec<Served<'a>>) -> Defaults<'a> {
        let mut oldest = HashMap::new();
        for (id, _, place) in served.iter().filter(|(_, _, place)| place.listener == ListenerId::Ingress) {
            oldest.entry(&place.host).or_insert(*id);
        }
        let of_hosts = served.iter().filter(|(id, _, place)| {
            place.listener == ListenerId::Unmatched && oldest.get(&place.host) == Some(id) && has_effect(&place.route)
        });
        let catch_all = served.iter().find(|(_, ingress, _)| ingress.served.is_catch_all);
        let catch_all = catch_all.filter(|(_, _, place)| place.route.rules.iter().any(Rule::controls_access));
        let prevailing = of_hosts.chain(catch_all).map(|entry| (&entry.2.host, *entry)).collect();
        Defaults { served, oldest, prevailing }
    }

    /// All routes of the shared ports. Between equal matches the first wins.
    pub(super) fn routes(&self) -> Vec<(&'a Id, &'a Host, Arc<Route>)> {
        static NOT_FOUND: LazyLock<Arc<Route>> = LazyLock::new(|| {
            Arc::new(Route { rules: vec![Rule { is_default: true, ..Rule::default() }], ..Route::default() })
        });
        let on = |listener: ListenerId| self.served.iter().filter(move |(_, _, place)| place.listener == listener);
        let entry = |(id, _, place): &Served<'a>| (*id, &place.host, place.route.clone());
        let mut routes = Vec::new();
        for (id, _, place) in self.prevailing.values() {
            let mut route = place.route.clone();
            if place.host == Host::Any {
                // ingress-nginx also prefers it to a rule for `/` without a host.
                Arc::make_mut(&mut route).rules.iter_mut().for_each(|rule| rule.is_default = false);
            }
            routes.push((*id, &place.host, route));
        }
        routes.extend(on(ListenerId::Ingress).map(entry));
        let is_open = |(_, _, place): &&Served<'a>| !self.prevailing.contains_key(&place.host);
        routes.extend(on(ListenerId::DefaultBackend).filter(is_open).map(entry));
        let kept: BTreeMap<_, _> = on(ListenerId::Unmatched).filter(is_open).map(|it| (&it.2.host, it.0)).collect();
        routes.extend(kept.into_iter().map(|(host, id)| (id, host, NOT_FOUND.clone())));
        routes
    }

    /// True for a default backend that another Ingress's annotations keep from its host.
    pub(super) fn is_overruled(&self, id: &Id, place: &Placement) -> bool {
        place.listener == ListenerId::DefaultBackend && self.prevailing.get(&place.host).is_some_and(|it| it.0 != id)
    }

    /// What an Ingress has lost of the unmatched requests.
    pub(super) fn problems(&self, id: &Id, ingress: &Translation) -> Vec<Problem> {
        let mut messages = Vec::new();
        for place @ Placement { listener, host, route } in &ingress.served.placements {
            let is_root = |rule: &Rule| rule.matches[0].path_text() == "/" && rule.matches[0].covers("/any");
            let loses_root = *host == Host::Any && *listener == ListenerId::Ingress && route.rules.iter().any(is_root);
            if let Some((other, ..)) = self.prevailing.get(host)
                && (loses_root || self.is_overruled(id, place))
            {
                messages.push(format!("the requests for {host} that match no longer path go to {other}"));
            }
            let mut own = ingress.served.placements.iter().filter(|other| other.host == *host);
            let is_idle = *listener == ListenerId::Unmatched
                && has_effect(route)
                && !own.any(|other| other.listener == ListenerId::Ingress && !other.route.rules.is_empty());
            match self.oldest.get(host) {
                Some(oldest) if is_idle && *oldest != id => messages
                    .push(format!("it has no path on {host}, whose unmatched requests belong to the older {oldest}")),
                _ => {}
            }
        }
        messages.into_iter().map(|message| Problem::new(Reason::RouteConflict, message)).collect()
    }
}

/// True if a route without backends does more than respond with 404.
fn has_effect(route: &Route) -> bool {
    route.rules.iter().any(|rule| rule.controls_access() || rule.rewrite.is_some())
}
