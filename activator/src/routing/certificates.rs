//! Chooses among the certificates of an ingress port.

use super::hosts::{HostMap, Names};
use routes::{Certificate, Host};
use runtime::tls::CertifiedKey;
use runtime::tls::pem;
use runtime::tls::pem::dns_names;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Certificates {
    /// By the hosts that they are listed for, and then by their own names.
    by_host: HostMap<HostMap<Arc<Parsed>>>,
    /// By name: the pair seen last, and the last one that was valid.
    pairs: Names<(Arc<Certificate>, Option<Arc<Parsed>>)>,
}

struct Parsed {
    key: Arc<CertifiedKey>,
    /// The hosts that clients accept it for.
    names: Vec<Host>,
}

impl Certificates {
    pub(super) fn new(listed: &[(Host, Arc<Certificate>)], previous: &Certificates) -> Certificates {
        let mut pairs = Names::default();
        let mut by_host = HashMap::<&Host, Vec<_>>::new();
        for (host, pair) in listed {
            if let (_, Some(valid)) =
                pairs.entry(pair.name.clone()).or_insert_with(|| (pair.clone(), previous.load(pair)))
            {
                by_host.entry(host).or_default().push(valid.clone());
            }
        }
        let by_host = by_host.into_iter().map(|(host, candidates)| (host.clone(), by_own_names(&candidates)));
        Certificates { by_host: by_host.collect(), pairs }
    }

    /// Parses a changed pair, and falls back on this version of it.
    fn load(&self, pair: &Arc<Certificate>) -> Option<Arc<Parsed>> {
        let (seen, valid) = self.pairs.get(&pair.name).cloned().unzip();
        let valid = valid.flatten();
        if seen.as_ref() == Some(pair) {
            return valid;
        }
        let parsed = pem::certified_key(&pair.chain, &pair.key).inspect_err(|error| {
            tracing::error!(certificate = %pair.name, error, keeping_previous = valid.is_some(), "invalid certificate");
        });
        parsed.ok().map(|key| Arc::new(Parsed::new(key))).or(valid)
    }

    pub(super) fn get(&self, server_name: &str) -> Option<Arc<CertifiedKey>> {
        self.choose(server_name).map(|parsed| parsed.key.clone())
    }

    fn choose(&self, host: &str) -> Option<&Arc<Parsed>> {
        self.by_host.covering(host).next()?.covering(host).next()
    }

    /// Whether `host` has another certificate than `server_name`, whose own is not valid for it.
    pub(super) fn is_misdirected(&self, server_name: &str, host: &str) -> bool {
        let Some(wanted) = self.choose(host) else { return false };
        let serves = |given: &Arc<Parsed>| given.key.cert.first() == wanted.key.cert.first() || given.is_for(host);
        // SNI cannot carry an address, so another connection would not help such a request.
        let is_name = || !host.is_empty() && host.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
        !self.choose(server_name).is_some_and(serves) && is_name()
    }
}

/// The first candidate also gets the hosts that none of them names, and clients without SNI.
fn by_own_names(candidates: &[Arc<Parsed>]) -> HostMap<Arc<Parsed>> {
    let first = candidates.first().map(|first| (Host::Any, first.clone()));
    // One certificate with many names may be listed for each of them.
    let rivals = if candidates.len() > 1 { candidates } else { &[] };
    rivals
        .iter()
        .flat_map(|parsed| parsed.names.iter().map(|name| (name.clone(), parsed.clone())))
        .chain(first)
        .collect()
}

impl Parsed {
    fn new(key: Arc<CertifiedKey>) -> Parsed {
        let host = |name: &String| match name.strip_prefix("*.") {
            Some(domain) => Host::OneLabel(domain.into()),
            None => Host::Exact(name.as_str().into()),
        };
        Parsed { names: dns_names(&key).iter().map(host).collect(), key }
    }

    fn is_for(&self, host: &str) -> bool {
        self.names.iter().any(|name| match name {
            Host::Exact(name) => **name == *host,
            Host::OneLabel(domain) => host.split_once('.').is_some_and(|(_, parent)| **domain == *parent),
            Host::Subdomains(_) | Host::Any => false,
        })
    }
}
