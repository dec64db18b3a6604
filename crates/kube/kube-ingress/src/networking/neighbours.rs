//! A host as one of its Ingresses sees it.

use super::IngressInfo;
use super::host_facts::{Checked, HostFacts, Server, TlsSection};
use super::spec::PathType;
use crate::id::Id;
use crate::sources::{Lookup, influential_key, ingresses_key};
use routes::Host;
use std::sync::Arc;

pub(super) struct Neighbours<'a> {
    /// The Ingress whose view this is.
    own: &'a IngressInfo,
    pub(super) facts: Arc<HostFacts>,
    server: Arc<Server>,
}

impl<'a> Neighbours<'a> {
    pub(super) fn new(own: &'a IngressInfo, host: &Host, lookup: &mut Lookup<'_>) -> Neighbours<'a> {
        let facts = lookup.host(host, own);
        let server = facts.server_of(own);
        lookup.depend_on_ingresses(influential_key(host));
        if server.checked.is_some() {
            lookup.depend_on_ingresses(ingresses_key(host));
        }
        Neighbours { own, facts, server }
    }

    /// Without an access check on the host, each question that needs this is answered with no.
    fn checked(&self) -> Option<&Checked> {
        self.server.checked.as_ref()
    }

    /// Whether any Ingress of the host has an access check.
    pub(super) fn has_check(&self) -> bool {
        self.checked().is_some()
    }

    /// Returns the oldest Ingress that makes the host's paths regular expressions. On a host with an access check, a
    /// path does not count if an older Ingress has it too.
    pub(super) fn regex_source(&self) -> Option<&Id> {
        self.server.regex_source.as_ref()
    }

    /// Whether we read the paths of `own` as regular expressions. Only an Ingress in its namespace can cause that,
    /// because other namespaces must not widen its paths.
    pub(super) fn is_regex_for_us(&self) -> bool {
        self.server.regex_namespaces.contains(&self.own.id.name.namespace)
    }

    /// Whether ingress-nginx may take the host's paths for regular expressions, as it does when a rewrite's target
    /// differs from a path.
    pub(super) fn may_be_regex_in_nginx(&self) -> bool {
        self.server.may_be_regex_in_nginx
    }

    /// Returns the older Ingress with the same path, for which ingress-nginx drops the path of `own`.
    pub(super) fn taken_by(&self, path: (&str, PathType)) -> Option<&IngressInfo> {
        self.checked()?.older_with(self.own, path)
    }

    /// True if an Ingress with an access check has this path.
    pub(super) fn is_guarded(&self, path: (&str, PathType)) -> bool {
        self.checked().is_some_and(|checked| checked.is_guarded(path))
    }

    /// Whether any Ingress has this `Exact` path.
    pub(super) fn has_exact(&self, text: &str) -> bool {
        self.checked().is_some_and(|checked| checked.has_exact(text))
    }

    /// Whether another Ingress's access check would get the requests that merely start like `path`, such as `/api-keys`
    /// for `/api`.
    pub(super) fn is_checked_around(&self, path: &str) -> bool {
        self.checked().is_some_and(|checked| checked.is_start_guarded(path, &self.own.id))
    }

    /// Whether the host has an access check, and an Ingress lists it under `tls`, with or without a certificate.
    pub(super) fn has_tls(&self) -> bool {
        self.has_check() && self.server.tls == TlsSection::ListsHost
    }
}
