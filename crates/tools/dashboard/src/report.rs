//! What one source has last reported.

use activator::traffic::Traffic;
use status::{Document, Overview, Revision};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Report {
    /// `instance`, `autoscaler` or `activator`.
    pub(crate) kind: &'static str,
    /// The name of a local instance: its address, or a worker's process ID.
    pub(crate) place: Option<String>,
    listen: Option<SocketAddr>,
    /// When a local instance started, and when it sent this report, in Unix seconds.
    lifetime: (f64, f64),
    pub(crate) overview: Overview,
    pub(crate) unserved: BTreeMap<String, String>,
    pub(crate) last_lines: BTreeMap<String, Vec<String>>,
    pub(crate) revisions: Vec<Arc<Revision>>,
    /// From an activator.
    pub(crate) traffic: Vec<Traffic>,
}

impl From<Document> for Report {
    fn from(document: Document) -> Report {
        match document {
            Document::Instance(instance) => Report {
                kind: "instance",
                place: Some(match instance.listen.port() {
                    0 => format!("pid {}", instance.pid),
                    _ => instance.listen.to_string(),
                }),
                listen: Some(instance.listen).filter(|listen| listen.port() != 0),
                lifetime: (instance.started_unix_seconds, instance.started_unix_seconds + instance.up_seconds),
                overview: instance.overview,
                unserved: instance.unserved,
                last_lines: instance.last_lines,
                revisions: instance.revisions.into_iter().map(Arc::new).collect(),
                traffic: Vec::new(),
            },
            Document::Autoscaler(revisions) => {
                let revisions = revisions.into_iter().map(Arc::new).collect();
                Report { kind: "autoscaler", revisions, ..Report::default() }
            }
            Document::Activator(traffic) => Report { kind: "activator", traffic, ..Report::default() },
        }
    }
}

impl Report {
    pub(crate) fn failed_edit(&self, service: &str) -> Option<String> {
        self.overview.services.get(service)?.failed_edit.clone()
    }

    pub(crate) fn hosts(&self, service: &str) -> Vec<String> {
        self.overview.services.get(service).map(|route| route.hosts.clone()).unwrap_or_default()
    }

    /// Whether one of its errors belongs to no service, as when a file is invalid.
    pub(crate) fn has_own_error(&self) -> bool {
        let Overview { errors, services, .. } = &self.overview;
        errors.len() > services.values().filter(|route| route.failed_edit.is_some()).count() + self.unserved.len()
    }

    /// Whether it is from the local instance that has taken the place of the one that sent `lost`. Without a fixed
    /// address, that is one that has started since, and has one of its services.
    pub(crate) fn succeeds(&self, lost: &Report) -> bool {
        let has_service = |name: &str| self.revisions.iter().any(|own| own.service_name() == name);
        let has_started_since = self.lifetime.0 >= lost.lifetime.1;
        self.place == lost.place
            || has_started_since && lost.revisions.iter().any(|revision| has_service(revision.service_name()))
    }

    /// Where a local service takes requests.
    pub(crate) fn url(&self, service: &str) -> Option<String> {
        let mut address = self.listen?;
        let services = &self.overview.services;
        if !services.is_empty() || !self.unserved.is_empty() {
            return services.get(service).map(|route| route.url.clone()).filter(|url| url.starts_with("http"));
        }
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        Some(format!("http://{address}"))
    }
}
