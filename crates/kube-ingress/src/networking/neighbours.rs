//! What all Ingresses of a host decide together, as they do in ingress-nginx's server for that host.

use super::IngressInfo;
use super::spec::PathType;
use crate::ListenerId;
use crate::sources::Lookup;
use routes::Host;
use std::collections::HashSet;
use std::sync::Arc;

/// A host as one of its Ingresses sees it. Canaries add no paths, and do not count.
pub(super) struct Neighbours<'a> {
    /// The Ingress whose view this is.
    own: &'a IngressInfo,
    host: &'a Host,
    /// The Ingresses with an access check, regular expressions or a server snippet, oldest first.
    influential: Vec<Arc<IngressInfo>>,
    /// All Ingresses of the host, oldest first. The list is read only if one of them has an access check, and is empty
    /// otherwise, so that most Ingresses do not depend on each other.
    all_if_checked: Vec<Arc<IngressInfo>>,
}

impl<'a> Neighbours<'a> {
    pub(super) fn new(own: &'a IngressInfo, host: &'a Host, lookup: &mut Lookup<'_>) -> Neighbours<'a> {
        let reserves_hosts = lookup.sources.options.reserves_hosts;
        let relevant_oldest_first = |mut peers: Vec<Arc<IngressInfo>>| {
            peers.retain(|peer| {
                peer.annotations().canary.is_none() && (!reserves_hosts || peer.shares_namespace(&own.id))
            });
            peers.sort_by(|a, b| a.precedence().cmp(&b.precedence()));
            peers
        };
        let influential = relevant_oldest_first(lookup.influential_ingresses(host));
        let has_check = influential.iter().any(|peer| peer.annotations().controls_access());
        let all_if_checked = if has_check { relevant_oldest_first(lookup.ingresses(host)) } else { Vec::new() };
        Neighbours { own, host, influential, all_if_checked }
    }

    /// Whether any Ingress of the host has an access check.
    pub(super) fn has_check(&self) -> bool {
        !self.all_if_checked.is_empty()
    }

    /// Returns the Ingresses that make the host's paths regular expressions.
    pub(super) fn regex_sources(&self) -> impl Iterator<Item = &IngressInfo> {
        self.influential.iter().map(Arc::as_ref).filter(|peer| self.has_regex_path(peer))
    }

    /// Whether `peer` makes one of its paths a regular expression. On a host with an access check, a path does not
    /// count if an older Ingress has it too.
    fn has_regex_path(&self, peer: &IngressInfo) -> bool {
        let mut paths = peer.paths(self.host);
        paths.any(|(text, kind)| {
            peer.annotations().asks_for_regex(text) && self.older_with(peer, (text, kind)).is_none()
        })
    }

    /// Whether we read the paths of `own` as regular expressions. Only an Ingress in its namespace can cause that,
    /// because other namespaces must not widen its paths.
    pub(super) fn is_regex_for_us(&self) -> bool {
        self.regex_sources().any(|source| source.shares_namespace(&self.own.id))
    }

    /// Whether ingress-nginx may take the host's paths for regular expressions, as it does when a rewrite's target
    /// differs from a path. ingress-nginx also compares paths that it adds by itself. `/` stands for all of those
    /// here, so the result errs towards true.
    pub(super) fn may_be_regex_in_nginx(&self) -> bool {
        self.influential.iter().any(|peer| {
            let paths = peer.paths(self.host).map(|(text, _)| text);
            paths.chain(["/"]).any(|text| peer.annotations().asks_for_regex(text))
        })
    }

    /// Returns the older Ingress with the same path, for which ingress-nginx drops the path of `own`. Always `None` on
    /// a host without an access check.
    pub(super) fn taken_by(&self, path: (&str, PathType)) -> Option<&IngressInfo> {
        self.older_with(self.own, path).map(|older| &**older)
    }

    /// True if an Ingress with an access check has this path.
    pub(super) fn is_guarded(&self, path: (&str, PathType)) -> bool {
        let mut guarded = self.all_if_checked.iter().filter(|peer| peer.annotations().controls_access());
        guarded.any(|peer| peer.paths(self.host).any(|other| other == path))
    }

    /// Returns the oldest Ingress that has `path` and is older than `ingress`. Always `None` on a host without an
    /// access check.
    fn older_with(&self, ingress: &IngressInfo, path: (&str, PathType)) -> Option<&Arc<IngressInfo>> {
        let mut older = self.all_if_checked.iter().take_while(|peer| peer.precedence() < ingress.precedence());
        older.find(|peer| peer.paths(self.host).any(|other| other == path))
    }

    /// Returns the exact paths of all Ingresses. Always empty on a host without an access check.
    pub(super) fn exact_paths(&self) -> HashSet<&str> {
        let paths = self.all_if_checked.iter().flat_map(|peer| peer.paths(self.host));
        paths.filter(|(_, kind)| *kind == PathType::Exact).map(|(text, _)| text).collect()
    }

    /// Whether another Ingress's access check would get the requests that merely start like `path`, such as `/api-keys`
    /// for `/api`.
    pub(super) fn is_checked_around(&self, path: &str) -> bool {
        let mut guarded =
            self.all_if_checked.iter().filter(|peer| peer.id != self.own.id && peer.annotations().controls_access());
        guarded.any(|peer| {
            // ingress-nginx applies the oldest Ingress's annotations to the requests that match no path.
            let is_oldest = peer.id == self.all_if_checked[0].id;
            let gets_unmatched = is_oldest || peer.has_rules_at(&ListenerId::DefaultBackend, self.host);
            // A path such as `/` that `/api` starts with is also the start of `/api-keys`.
            let has_prefix = peer.paths(self.host).any(|(text, _)| path.starts_with(text.trim_end_matches('/')));
            gets_unmatched || has_prefix
        })
    }

    /// Whether an Ingress lists the host under `tls`, with or without a certificate. Always false on a host without an
    /// access check.
    pub(super) fn has_tls(&self) -> bool {
        self.all_if_checked.iter().flat_map(|peer| &peer.spec).any(|spec| spec.lists_under_tls(self.host))
    }
}
