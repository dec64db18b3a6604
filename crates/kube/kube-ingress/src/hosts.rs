//! Decides between namespaces whose Ingresses name the same host.
//!
//! A host's *owner* is the oldest Ingress with a rule that covers it. With `reserveHosts`, only the owner's namespace
//! is served on that host. The host's *provider* is the namespace whose certificate it gets.

use crate::defaults::{Defaults, Served, SharedRoute};
use crate::id::{Id, Kind};
use crate::{ListenerId, Options, Placement, Problem, Reason, Translation};
use routes::config::Listener;
use routes::{Certificate, Host};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// An Ingress that names a host. The older of two claims is the lesser.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim<'a> {
    /// The Ingress's position among all Ingresses, oldest first.
    rank: usize,
    id: &'a Id,
}

pub(super) struct Hosts<'a> {
    ingresses: Vec<(&'a Id, &'a Translation)>,
    options: Options,
    /// The oldest Ingress with a rule for exactly this host or wildcard.
    claims: BTreeMap<&'a Host, Claim<'a>>,
    /// The oldest Ingress that lists a certificate for exactly this host or wildcard.
    first_listers: HashMap<&'a Host, Claim<'a>>,
    /// The certificates that each namespace lists for it.
    certificates: HashMap<&'a Host, HashMap<&'a str, Vec<&'a Arc<Certificate>>>>,
    secret_hosts: SecretHosts<'a>,
}

/// The hosts for which any Ingress names a Secret.
pub(super) struct SecretHosts<'a>(HashSet<&'a Host>);

impl<'a> SecretHosts<'a> {
    pub(super) fn new(routes: impl Iterator<Item = &'a Translation>) -> SecretHosts<'a> {
        let under_tls = routes.flat_map(|route| &route.served.tls_hosts);
        SecretHosts(under_tls.filter(|tls| tls.has_secret).map(|tls| &tls.host).collect())
    }

    /// A default certificate is listed for [`Host::Any`], and so counts for every host.
    pub(super) fn cover(&self, host: &Host) -> bool {
        covering(host).chain([Host::Any]).any(|host| self.0.contains(&host))
    }
}

/// Returns `*.example.com` for `www.example.com`.
pub(super) fn wildcard_of(host: &Host) -> Option<Host> {
    let Host::Exact(name) = host else { return None };
    let (_, domain) = name.split_once('.')?;
    Some(Host::OneLabel(domain.into()))
}

/// Returns the host, and then the wildcard that covers it.
pub(super) fn covering(host: &Host) -> impl Iterator<Item = Host> {
    std::iter::once(host.clone()).chain(wildcard_of(host))
}

fn namespace(id: &Id) -> &str {
    &id.name.namespace
}

impl<'a> Hosts<'a> {
    /// `routes` are sorted by precedence.
    pub(super) fn new(routes: &[(&'a Id, &'a Translation)], options: Options) -> Hosts<'a> {
        let ingresses: Vec<_> = routes.iter().copied().filter(|(id, _)| id.kind == Kind::Ingress).collect();
        let mut claims = BTreeMap::new();
        let mut first_listers = HashMap::new();
        let mut certificates = HashMap::<_, HashMap<_, Vec<_>>>::new();
        for (rank, &(id, ingress)) in ingresses.iter().enumerate() {
            let claim = Claim { rank, id };
            for place in &ingress.served.placements {
                if place.listener == ListenerId::Ingress && place.host != Host::Any {
                    claims.entry(&place.host).or_insert(claim);
                }
            }
            for (host, certificate) in &ingress.served.certificates {
                first_listers.entry(host).or_insert(claim);
                certificates.entry(host).or_default().entry(namespace(id)).or_default().push(certificate);
            }
        }
        let secret_hosts = SecretHosts::new(ingresses.iter().map(|(_, ingress)| *ingress));
        Hosts { ingresses, options, claims, first_listers, certificates, secret_hosts }
    }

    fn owner(&self, host: &Host) -> Option<&'a Id> {
        covering(host).filter_map(|host| self.claims.get(&host)).min().map(|claim| claim.id)
    }

    /// Returns the certificates that one namespace lists for exactly this host or wildcard.
    fn listed_by(&self, provider: &str, host: &Host) -> &[&'a Arc<Certificate>] {
        self.certificates.get(host).and_then(|by_namespace| by_namespace.get(provider)).map_or(&[], Vec::as_slice)
    }

    /// Returns the namespace whose certificate the host gets. That is the owner's namespace if it lists one for the
    /// host, or else the namespace of the oldest Ingress that does.
    fn provider(&self, host: &Host) -> Option<&'a str> {
        if let Some(owner) = self.owner(host)
            && covering(host).any(|host| !self.listed_by(namespace(owner), &host).is_empty())
        {
            return Some(namespace(owner));
        }
        let oldest = covering(host).filter_map(|host| self.first_listers.get(&host)).min()?;
        Some(namespace(oldest.id))
    }

    /// Returns the certificates of the shared HTTPS port. Each host gets only those of its provider.
    pub(super) fn certificates(&self) -> Vec<(Host, Arc<Certificate>)> {
        let mut all = Vec::new();
        for (id, ingress) in &self.ingresses {
            let listed = ingress.served.certificates.iter();
            all.extend(listed.filter(|(host, _)| self.provider(host) == Some(namespace(id))).cloned());
        }
        // If namespaces A and B both list `*.example.com` and A is its provider, the loop above has dropped B's
        // certificate. B may still be the provider of `b.example.com`, so it is added again for that exact host.
        for &host in self.claims.keys() {
            let (Some(wildcard), Some(provider)) = (wildcard_of(host), self.provider(host)) else { continue };
            let lists_none_for_host = self.listed_by(provider, host).is_empty();
            if lists_none_for_host && self.provider(&wildcard) != Some(provider) {
                all.extend(
                    self.listed_by(provider, &wildcard).iter().map(|&certificate| (host.clone(), certificate.clone())),
                );
            }
        }
        all
    }

    /// Returns the owner that keeps this object's rules off the host.
    fn reserved_by(&self, id: &Id, host: &Host) -> Option<&'a Id> {
        if !self.options.reserves_hosts || id.kind != Kind::Ingress {
            return None;
        }
        self.owner(host).filter(|owner| namespace(owner) != namespace(id))
    }

    /// Returns the object's placements, without those on hosts that another namespace has reserved.
    pub(super) fn served_placements<'t>(&self, id: &Id, route: &'t Translation) -> impl Iterator<Item = &'t Placement> {
        route.served.placements.iter().filter(|place| self.reserved_by(id, &place.host).is_none())
    }

    pub(super) fn defaults(&self) -> Defaults<'a> {
        let mut served = Vec::new();
        for &(id, ingress) in &self.ingresses {
            let is_catch_all = ingress.served.is_catch_all;
            served.extend(self.served_placements(id, ingress).map(|place| Served { id, place, is_catch_all }));
        }
        Defaults::new(served)
    }

    /// Returns the warning for an Ingress with a `tls` section, if no Ingress names a Secret for one of its hosts.
    pub(super) fn missing_certificate(&self, route: &Translation) -> Option<Problem> {
        if route.served.tls_hosts.is_empty() {
            return None;
        }
        let under_tls = route.served.tls_hosts.iter().map(|tls| &tls.host);
        let of_rules = route.served.placements.iter().map(|place| &place.host).filter(|host| **host != Host::Any);
        let host = under_tls.chain(of_rules).find(|host| !self.secret_hosts.cover(host))?;
        let text = format!("spec.tls: no Ingress names a Secret for {host}, and there is no default certificate");
        Some(Problem::new(Reason::NoCertificate, format!("{text}; its TLS handshakes fail")))
    }

    /// Returns the listeners of the shared ports. A reserved host has its own listener, so that its unmatched requests
    /// cannot reach another namespace's wildcard.
    pub(super) fn listeners(&self) -> Vec<Listener> {
        let mut routes = self.defaults().routes();
        let mut listeners = Vec::new();
        if self.options.reserves_hosts {
            listeners = self.reserved_listeners(&routes);
            routes.retain(|shared| self.owner(shared.host).is_none());
        }
        let routes = routes.into_iter().map(|shared| (shared.host.clone(), shared.route)).collect();
        listeners.push(Listener { host: Host::Any, routes });
        listeners
    }

    /// Returns a listener for each reserved host, with only the routes of its owner's namespace.
    fn reserved_listeners(&self, routes: &[SharedRoute<'a>]) -> Vec<Listener> {
        let mut by_namespace_and_host = HashMap::<_, Vec<_>>::new();
        for &SharedRoute { id, host, ref route } in routes {
            by_namespace_and_host.entry((namespace(id), host.clone())).or_default().push((host.clone(), route.clone()));
        }
        let mut listeners = Vec::new();
        for &host in self.claims.keys() {
            let Some(owner) = self.owner(host) else { continue };
            let patterns = covering(host).chain([Host::Any]);
            let of_owner = patterns.filter_map(|pattern| by_namespace_and_host.get(&(namespace(owner), pattern)));
            listeners.push(Listener { host: host.clone(), routes: of_owner.flatten().cloned().collect() });
        }
        listeners
    }

    /// Returns what an Ingress has lost to another namespace.
    pub(super) fn problems(&self, id: &Id, ingress: &Translation) -> Vec<Problem> {
        if id.kind != Kind::Ingress {
            return Vec::new();
        }
        let mut messages = Vec::new();
        for Placement { host, .. } in &ingress.served.placements {
            if let Some(owner) = self.reserved_by(id, host) {
                messages
                    .push(format!("{host} is reserved for the namespace of {owner}; its rules here are not served"));
            }
        }
        for (host, certificate) in &ingress.served.certificates {
            let Some(provider) = self.provider(host).filter(|provider| *provider != namespace(id)) else { continue };
            let mut of_provider = covering(host).flat_map(|host| self.listed_by(provider, &host));
            let is_copy = of_provider.any(|listed| listed.chain == certificate.chain);
            // Nothing is lost if the provider has the same certificate, or if a host below this wildcard still gets it.
            if !is_copy && !self.provides_below(id, ingress, host) {
                let secret = &certificate.name;
                messages.push(format!(
                    "{host} has the certificate of namespace {provider}; Secret {secret} is not used for it"
                ));
            }
        }
        messages.dedup();
        messages.into_iter().map(|message| Problem::new(Reason::HostConflict, message)).collect()
    }

    /// Whether the Ingress has a host below `wildcard` whose provider is its own namespace.
    fn provides_below(&self, id: &Id, ingress: &Translation, wildcard: &Host) -> bool {
        let mut hosts = ingress.served.placements.iter().map(|place| &place.host);
        hosts.any(|host| wildcard_of(host).as_ref() == Some(wildcard) && self.provider(host) == Some(namespace(id)))
    }
}
