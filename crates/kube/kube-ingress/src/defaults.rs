//! Decides what gets the requests that match no path of an Ingress.
//!
//! In ingress-nginx these *unmatched* requests stay with their host, under the annotations of the host's oldest
//! Ingress. We do the same if an Ingress of the host has an annotation of ingress-nginx or an access check.
//!
//! Paths are placed on [`ListenerId::Ingress`]. A *default* is a route for unmatched requests, and is placed on
//! [`ListenerId::DefaultBackend`] or, without a backend, on [`ListenerId::Unmatched`]. A *catch-all* is an Ingress with
//! only a default backend. A default *prevails* if it beats the default backends of its host. For [`Host::Any`], only a
//! catch-all can prevail.

use crate::id::Id;
use crate::{ListenerId, Placement, Problem, Reason, Translation};
use routes::Host;
use routes::rule::{Route, Rule};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, LazyLock};

/// A placement that is served, with its Ingress.
#[derive(Clone, Copy)]
pub(super) struct Served<'a> {
    pub(super) id: &'a Id,
    pub(super) place: &'a Placement,
    /// Whether the Ingress has only a default backend.
    pub(super) is_catch_all: bool,
}

/// A route of the ports that all Ingresses share.
pub(super) struct SharedRoute<'a> {
    pub(super) id: &'a Id,
    pub(super) host: &'a Host,
    pub(super) route: Arc<Route>,
}

impl<'a> Served<'a> {
    fn shared_route(&self) -> SharedRoute<'a> {
        SharedRoute { id: self.id, host: &self.place.host, route: self.place.route.clone() }
    }
}

pub(super) struct Defaults<'a> {
    /// Oldest first.
    served: Vec<Served<'a>>,
    /// The oldest Ingress with a rule for the host.
    oldest: HashMap<&'a Host, &'a Id>,
    /// The defaults that prevail, because they check or rewrite their host's unmatched requests.
    prevailing: BTreeMap<&'a Host, Served<'a>>,
}

impl<'a> Defaults<'a> {
    pub(super) fn new(served: Vec<Served<'a>>) -> Defaults<'a> {
        let mut oldest = HashMap::new();
        for entry in on_listener(&served, ListenerId::Ingress) {
            oldest.entry(&entry.place.host).or_insert(entry.id);
        }
        let mut prevailing = BTreeMap::new();
        for entry in on_listener(&served, ListenerId::Unmatched) {
            if oldest.get(&entry.place.host) == Some(&entry.id) && checks_or_rewrites(&entry.place.route) {
                prevailing.insert(&entry.place.host, entry);
            }
        }
        if let Some(&catch_all) = served.iter().find(|entry| entry.is_catch_all)
            && catch_all.place.route.rules.iter().any(Rule::controls_access)
        {
            prevailing.insert(&catch_all.place.host, catch_all);
        }
        Defaults { served, oldest, prevailing }
    }

    /// Returns all routes of the shared ports. Between equal matches the first wins, so the order is: the prevailing
    /// defaults, the paths, the default backends, and a 404 for each host that keeps its unmatched requests.
    pub(super) fn routes(&self) -> Vec<SharedRoute<'a>> {
        let mut routes = Vec::from_iter(self.prevailing.values().map(Served::shared_route));
        // ingress-nginx prefers a catch-all even to a rule for `/` without a host. A rule that is marked as a default
        // would lose to that rule, so the mark is removed.
        if let Some(catch_all) = routes.iter_mut().find(|shared| *shared.host == Host::Any) {
            for rule in &mut Arc::make_mut(&mut catch_all.route).rules {
                rule.is_default = false;
            }
        }
        routes.extend(on_listener(&self.served, ListenerId::Ingress).map(|entry| entry.shared_route()));
        routes.extend(self.where_none_prevails(ListenerId::DefaultBackend).map(|entry| entry.shared_route()));
        // Each of these hosts keeps its unmatched requests. Its first entry is that of its oldest Ingress.
        let mut kept_hosts = BTreeMap::new();
        for entry in self.where_none_prevails(ListenerId::Unmatched) {
            kept_hosts.entry(&entry.place.host).or_insert(entry);
        }
        for (host, oldest) in kept_hosts {
            routes.push(SharedRoute { id: oldest.id, host, route: not_found(&oldest.place.route) });
        }
        routes
    }

    fn where_none_prevails(&self, listener: ListenerId) -> impl Iterator<Item = Served<'a>> {
        on_listener(&self.served, listener).filter(|entry| !self.prevailing.contains_key(&entry.place.host))
    }

    /// Whether `place` is a default backend on a host where another Ingress's default prevails.
    pub(super) fn is_overruled(&self, id: &Id, place: &Placement) -> bool {
        place.listener == ListenerId::DefaultBackend
            && self.prevailing.get(&place.host).is_some_and(|winner| winner.id != id)
    }

    /// Returns a problem for each host whose unmatched requests the Ingress has lost to another.
    pub(super) fn problems(&self, id: &Id, ingress: &Translation) -> Vec<Problem> {
        let mut messages = Vec::new();
        for place in &ingress.served.placements {
            let host = &place.host;
            if let Some(winner) = self.prevailing.get(host)
                && (is_root_without_host(place) || self.is_overruled(id, place))
            {
                messages.push(format!("the requests for {host} that match no more specific path go to {}", winner.id));
            }
            let wants_only_unmatched = place.listener == ListenerId::Unmatched
                && checks_or_rewrites(&place.route)
                && !has_path_on(ingress, host);
            if wants_only_unmatched
                && let Some(oldest) = self.oldest.get(host)
                && *oldest != id
            {
                messages
                    .push(format!("it has no path on {host}, whose unmatched requests belong to the older {oldest}"));
            }
        }
        messages.into_iter().map(|message| Problem::new(Reason::RouteConflict, message)).collect()
    }
}

fn on_listener<'a>(served: &[Served<'a>], listener: ListenerId) -> impl Iterator<Item = Served<'a>> {
    served.iter().copied().filter(move |entry| entry.place.listener == listener)
}

/// Returns the route that responds with 404 for a default that does not prevail. As in ingress-nginx, the host's
/// redirect to HTTPS comes first.
fn not_found(default: &Arc<Route>) -> Arc<Route> {
    static NOT_FOUND: LazyLock<Arc<Route>> = LazyLock::new(|| {
        Arc::new(Route { rules: vec![Rule { is_default: true, ..Rule::default() }], ..Route::default() })
    });
    let mut guards = default.rules.iter().filter_map(|rule| rule.guards.as_ref());
    let redirects_to_https = guards.any(|guards| guards.https_redirect.is_some());
    // `default` has no backend, so it can redirect and then respond with 404. But it must not be used if it has a check
    // or a rewrite, because those apply only where their default prevails.
    if redirects_to_https && !checks_or_rewrites(default) { default.clone() } else { NOT_FOUND.clone() }
}

/// Whether the placement has the prefix `/` for any host.
fn is_root_without_host(place: &Placement) -> bool {
    // An Exact `/` has the same text, but covers no other path.
    let is_root_prefix = |rule: &Rule| rule.matches[0].path_text() == "/" && rule.matches[0].covers("/any");
    place.host == Host::Any && place.listener == ListenerId::Ingress && place.route.rules.iter().any(is_root_prefix)
}

fn has_path_on(ingress: &Translation, host: &Host) -> bool {
    let mut places = ingress.served.placements.iter();
    places.any(|place| place.host == *host && place.listener == ListenerId::Ingress && !place.route.rules.is_empty())
}

fn checks_or_rewrites(route: &Route) -> bool {
    route.rules.iter().any(|rule| rule.controls_access() || rule.rewrite.is_some())
}
