//! The ports, their certificates, and the backends that we do not scale.

use crate::Host;
use crate::rule::Route;
use crate::service::ServiceRules;
use model::revision::RevisionId;
use model::service::Protocol;
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// Everything that the activator routes by. A platform publishes it after the
/// snapshot that has the revisions it names.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RouteConfig {
    /// Zero until the platform has read all its sources; the activator is not ready before.
    pub version: u64,
    /// The ingress ports, by the number that the activator binds.
    pub ports: BTreeMap<u16, Arc<Port>>,
    /// Backends that we do not scale, by the name in [`crate::Target::Upstream`].
    pub upstreams: BTreeMap<Arc<str>, Arc<Upstream>>,
    /// Wake rules and affinity. They apply on every port that leads to the revision.
    pub services: BTreeMap<RevisionId, Arc<ServiceRules>>,
}

/// One listening socket. Ports share no routes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Port {
    /// The port that clients connect to, for redirects and `X-Forwarded-Port`.
    pub public_port: u16,
    /// The address to listen on, in place of that of the ingress.
    pub ip: Option<IpAddr>,
    /// Whether connections start with a TLS handshake.
    pub tls: bool,
    /// The most specific host that covers the SNI name wins, then the first listed.
    pub certificates: Vec<(Host, Arc<Certificate>)>,
    /// A request belongs to the most specific listener that covers its host, and to no other.
    pub listeners: Vec<Listener>,
}

/// The routes for some of a port's hosts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listener {
    /// Which requests it takes.
    pub host: Host,
    /// A route appears once for each of its hosts. Between equal matches the first listed wins.
    pub routes: Vec<(Host, Arc<Route>)>,
}

/// A certificate chain and its key. If they cannot be used, the activator keeps
/// the last good pair of the same name.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    /// The Secret or file that it came from.
    pub name: Arc<str>,
    /// PEM, leaf first.
    pub chain: Vec<u8>,
    /// PEM.
    pub key: Vec<u8>,
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificate").field("name", &self.name).finish_non_exhaustive()
    }
}

/// A backend that we do not scale. Without endpoints its requests get 503.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upstream {
    /// Its ready addresses.
    pub endpoints: Vec<SocketAddr>,
    /// What they speak.
    pub protocol: Protocol,
    /// Whether they speak it over TLS. Their certificates are not verified.
    pub tls: bool,
}
