//! Chooses the certificate that an ingress port presents for a server name.
//!
//! The routes list each certificate for a host pattern, and the most specific pattern that covers the server name
//! wins. If that pattern has several certificates, the DNS names in the certificates decide between them.

use super::hosts::{HostMap, Names};
use routes::{Certificate, Host};
use runtime::tls::pem::dns_names;
use runtime::tls::{CertifiedKey, pem};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

/// The certificates of one ingress port.
#[derive(Default)]
pub(super) struct Certificates {
    /// The usable certificates, by the host pattern that lists them and then by their DNS names.
    by_host: HostMap<HostMap<Arc<Parsed>>>,
    /// Every listed certificate, by the name of its Secret or file.
    by_source: Names<Loaded>,
}

/// The state of one Secret or file.
struct Loaded {
    /// The latest content, which may be invalid.
    latest: Arc<Certificate>,
    /// The latest content that was valid.
    valid: Option<Arc<Parsed>>,
}

/// A valid certificate with its private key.
struct Parsed {
    key: Arc<CertifiedKey>,
    /// The hosts for which clients accept the certificate.
    dns_names: Vec<Host>,
}

impl Certificates {
    /// Indexes the `listed` certificates. Only those that have changed since `previous` are parsed.
    pub(super) fn new(listed: &[(Host, Arc<Certificate>)], previous: &Certificates) -> Certificates {
        let mut by_source = Names::default();
        let mut candidates_by_host = HashMap::<&Host, Vec<_>>::new();
        for (host, certificate) in listed {
            let loaded = by_source
                .entry(certificate.name.clone())
                .or_insert_with(|| Loaded::new(certificate, previous.by_source.get(&certificate.name)));
            if let Some(valid) = &loaded.valid {
                candidates_by_host.entry(host).or_default().push(valid.clone());
            }
        }
        let by_host = candidates_by_host
            .into_iter()
            .map(|(host, candidates)| (host.clone(), index_by_dns_name(&candidates)))
            .collect();
        Certificates { by_host, by_source }
    }

    /// Returns the certificate to present for `server_name`.
    pub(super) fn get(&self, server_name: &str) -> Option<Arc<CertifiedKey>> {
        self.choose(server_name).map(|parsed| parsed.key.clone())
    }

    fn choose(&self, host: &str) -> Option<&Arc<Parsed>> {
        let by_dns_name = self.by_host.covering(host).next()?;
        by_dns_name.covering(host).next()
    }

    /// Returns whether a request for `host` needs another certificate than the one presented for `server_name`.
    pub(super) fn is_misdirected(&self, server_name: &str, host: &str) -> bool {
        let Some(expected) = self.choose(host) else { return false };
        if let Some(presented) = self.choose(server_name) {
            let is_same_certificate = presented.key.cert.first() == expected.key.cert.first();
            if is_same_certificate || presented.is_valid_for(host) {
                return false;
            }
        }
        // SNI can only carry a DNS name, so a new connection would not help a request for any other host.
        let is_ip_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        !host.is_empty() && !is_ip_address
    }
}

/// Indexes the certificates of one host pattern by their DNS names. The first certificate is also the default, for
/// hosts that no certificate names and for clients without SNI.
fn index_by_dns_name(candidates: &[Arc<Parsed>]) -> HostMap<Arc<Parsed>> {
    let mut entries = Vec::new();
    // A single candidate needs no index. Skipping it saves much work when one certificate with many names is listed
    // once for each name.
    if candidates.len() > 1 {
        for candidate in candidates {
            entries.extend(candidate.dns_names.iter().map(|name| (name.clone(), candidate.clone())));
        }
    }
    if let Some(first) = candidates.first() {
        entries.push((Host::Any, first.clone()));
    }
    entries.into_iter().collect()
}

impl Loaded {
    /// Parses `certificate` if it has changed. If it is invalid, the previous valid certificate stays in use.
    fn new(certificate: &Arc<Certificate>, previous: Option<&Loaded>) -> Loaded {
        let mut valid = previous.and_then(|previous| previous.valid.clone());
        let is_unchanged = previous.is_some_and(|previous| previous.latest == *certificate);
        if !is_unchanged {
            match pem::certified_key(&certificate.chain, &certificate.key) {
                Ok(key) => valid = Some(Arc::new(Parsed::new(key))),
                Err(error) => {
                    let keeping_previous = valid.is_some();
                    tracing::error!(certificate = %certificate.name, error, keeping_previous, "invalid certificate");
                }
            }
        }
        Loaded { latest: certificate.clone(), valid }
    }
}

impl Parsed {
    fn new(key: Arc<CertifiedKey>) -> Parsed {
        let dns_names = dns_names(&key).iter().map(|name| host_pattern(name)).collect();
        Parsed { key, dns_names }
    }

    fn is_valid_for(&self, host: &str) -> bool {
        self.dns_names.iter().any(|name| match name {
            Host::Exact(name) => **name == *host,
            Host::OneLabel(domain) => host.split_once('.').is_some_and(|(_, parent)| **domain == *parent),
            Host::Subdomains(_) | Host::Any => false,
        })
    }
}

/// Converts a certificate's DNS name, in which a wildcard stands for exactly one label.
fn host_pattern(dns_name: &str) -> Host {
    match dns_name.strip_prefix("*.") {
        Some(domain) => Host::OneLabel(domain.into()),
        None => Host::Exact(dns_name.into()),
    }
}
