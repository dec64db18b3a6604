//! Decides between namespaces whose Ingresses name the same host.
//!
//! A host is owned by the namespace of the oldest Ingress with a rule that covers it.

use crate::defaults::Defaults;
use crate::id::{Id, Kind};
use crate::{ListenerId, Options, Placement, Problem, Reason, Translation};
use routes::config::Listener;
use routes::host::covers as covers_host;
use routes::rule::Route;
use routes::{Certificate, Host};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// An Ingress, and its position by age.
type Claim<'a> = (usize, &'a Id);

pub(super) struct Hosts<'a> {
    ingresses: Vec<(&'a Id, &'a Translation)>,
    options: Options,
    /// The oldest Ingress with a rule for just this pattern.
    rules: BTreeMap<&'a Host, Claim<'a>>,
    certificates: HashMap<&'a Host, Vec<(Claim<'a>, &'a Arc<Certificate>)>>,
}

/// The host, and the wildcard that covers it.
fn covering(host: &Host) -> impl Iterator<Item = Host> {
    let parent = if let Host::Exact(name) = host { name.split_once('.') } else { None };
    [Some(host.clone()), parent.map(|(_, domain)| Host::OneLabel(domain.into()))].into_iter().flatten()
}

fn namespace(id: &Id) -> &str {
    &id.name.namespace
}

impl<'a> Hosts<'a> {
    /// `routes` are by precedence.
    pub(super) fn new(routes: &[(&'a Id, &'a Translation)], options: Options) -> Hosts<'a> {
        let ingresses: Vec<_> = routes.iter().copied().filter(|(id, _)| id.kind == Kind::Ingress).collect();
        let mut rules = BTreeMap::new();
        let mut certificates = HashMap::<_, Vec<_>>::new();
        for (age, (id, Translation { served, .. })) in ingresses.iter().copied().enumerate() {
            for place in
                served.placements.iter().filter(|it| it.listener == ListenerId::Ingress && it.host != Host::Any)
            {
                rules.entry(&place.host).or_insert((age, id));
            }
            served
                .certificates
                .iter()
                .for_each(|(host, pair)| certificates.entry(host).or_default().push(((age, id), pair)));
        }
        Hosts { ingresses, options, rules, certificates }
    }

    fn owner(&self, host: &Host) -> Option<&'a Id> {
        covering(host).filter_map(|host| self.rules.get(&host)).min().map(|(_, id)| *id)
    }

    /// The certificates that are listed for the host, the most specific first.
    fn listed(&self, host: &Host) -> impl Iterator<Item = &(Claim<'a>, &'a Arc<Certificate>)> {
        covering(host).filter_map(|host| self.certificates.get(&host)).flatten()
    }

    /// Whose certificate the host gets: its owner's, or if that has none, the oldest.
    fn provider(&self, host: &Host) -> Option<&'a str> {
        let has_one = |owner: &&str| self.listed(host).any(|((_, id), _)| namespace(id) == *owner);
        let oldest = || self.listed(host).map(|(claim, _)| claim).min().map(|(_, id)| namespace(id));
        self.owner(host).map(namespace).filter(has_one).or_else(oldest)
    }

    /// For the shared HTTPS port. Only its provider's are left for each host.
    pub(super) fn certificates(&self) -> Vec<(Host, Arc<Certificate>)> {
        let mut all = Vec::new();
        for (id, route) in &self.ingresses {
            let is_provider = |(host, _): &&(Host, _)| self.provider(host) == Some(namespace(id));
            all.extend(route.served.certificates.iter().filter(is_provider).cloned());
        }
        // Several namespaces may list one wildcard, each for its own hosts.
        for (host, wildcard) in self.rules.keys().filter_map(|host| Some((*host, covering(host).nth(1)?))) {
            let provider = self.provider(host);
            let of_provider = |host: &Host| {
                self.certificates
                    .get(host)
                    .into_iter()
                    .flatten()
                    .filter(move |((_, id), _)| Some(namespace(id)) == provider)
            };
            if of_provider(host).next().is_none() && self.provider(&wildcard) != provider {
                all.extend(of_provider(&wildcard).map(|(_, pair)| (host.clone(), Arc::clone(pair))));
            }
        }
        all
    }

    /// The owner that keeps this Ingress's rules off the host.
    pub(super) fn reserved_by(&self, id: &Id, host: &Host) -> Option<&'a Id> {
        let owner = (self.options.reserves_hosts && id.kind == Kind::Ingress).then(|| self.owner(host))?;
        owner.filter(|owner| namespace(owner) != namespace(id))
    }

    pub(super) fn defaults(&self) -> Defaults<'a> {
        let all = self.ingresses.iter().flat_map(|(id, it)| it.served.placements.iter().map(|place| (*id, *it, place)));
        Defaults::new(all.filter(|(id, _, place)| self.reserved_by(id, &place.host).is_none()).collect())
    }

    /// The warning for a host under `tls` that no Ingress names a Secret for.
    pub(super) fn missing_certificate(&self, route: &Translation) -> Option<Problem> {
        let has_secret = |host: &Host| {
            let mut listed = self.ingresses.iter().flat_map(|(_, other)| &other.served.tls_hosts);
            listed.any(|(other, has_secret)| *has_secret && covers_host(other, host))
        };
        let (host, _) = route.served.tls_hosts.iter().find(|(host, is_named)| !is_named && !has_secret(host))?;
        let text = format!("spec.tls: no Ingress names a Secret for {host}, and there is no default certificate");
        Some(Problem::new(Reason::NoCertificate, format!("{text}; its TLS handshakes fail")))
    }

    /// For the shared ports. A reserved host has a listener of its own, so that not even another
    /// namespace's wildcard gets the requests which its rules leave.
    pub(super) fn listeners(&self) -> Vec<Listener> {
        let all = self.defaults().routes();
        let entry = |(_, host, route): &(&Id, &Host, Arc<Route>)| (Host::clone(host), route.clone());
        if !self.options.reserves_hosts {
            return vec![Listener { host: Host::Any, routes: all.iter().map(entry).collect() }];
        }
        let mut own = HashMap::<_, Vec<(Host, Arc<Route>)>>::new();
        all.iter().for_each(|route| own.entry((namespace(route.0), route.1.clone())).or_default().push(entry(route)));
        let reserved = self.rules.keys().filter_map(|host| {
            let owner = namespace(self.owner(host)?);
            let routes = covering(host).chain([Host::Any]).filter_map(|host| own.get(&(owner, host))).flatten();
            Some(Listener { host: Host::clone(host), routes: routes.cloned().collect() })
        });
        let routes = all.iter().filter(|(_, host, _)| self.owner(host).is_none()).map(entry);
        reserved.chain([Listener { host: Host::Any, routes: routes.collect() }]).collect()
    }

    /// What an Ingress has lost to another namespace.
    pub(super) fn problems(&self, id: &Id, route: &Translation) -> Vec<Problem> {
        let mut messages = Vec::new();
        for Placement { host, .. } in &route.served.placements {
            let message =
                |owner| format!("{host} is reserved for the namespace of {owner}; its rules here are not served");
            messages.extend(self.reserved_by(id, host).map(message));
        }
        let certificates = if id.kind == Kind::Ingress { &route.served.certificates[..] } else { &[] };
        for (host, pair) in certificates {
            let Some(provider) = self.provider(host).filter(|provider| *provider != namespace(id)) else { continue };
            let is_copy =
                self.listed(host).any(|((_, id), other)| namespace(id) == provider && other.chain == pair.chain);
            let is_used =
                |own: &Host| covering(own).nth(1).as_ref() == Some(host) && self.provider(own) == Some(namespace(id));
            if !is_copy && !route.served.placements.iter().any(|place| is_used(&place.host)) {
                messages.push(format!(
                    "{host} has the certificate of namespace {provider}; Secret {} is not used for it",
                    pair.name
                ));
            }
        }
        messages.dedup();
        messages.into_iter().map(|message| Problem::new(Reason::HostConflict, message)).collect()
    }
}
