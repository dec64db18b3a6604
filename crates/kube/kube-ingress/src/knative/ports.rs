//! The activator's ports for the KIngresses of a table.

use crate::id::Kind;
use crate::table::Table;
use crate::{ListenerId, Translation};
use kube_api::names::{INGRESS_HTTP_PORT, INGRESS_HTTPS_PORT, PRIVATE_HTTP_PORT, PRIVATE_HTTPS_PORT};
use routes::Host;
use routes::config::{Listener, Port};
use std::collections::{BTreeMap, HashSet};

/// The public and the private ports, each in clear text and over TLS.
pub fn ports(table: &Table) -> BTreeMap<u16, Port> {
    let all = table.by_precedence().into_iter();
    let ingresses: Vec<_> = all.filter(|(id, _)| id.kind == Kind::KnativeIngress).map(|(_, ingress)| ingress).collect();
    let numbers = [INGRESS_HTTP_PORT, INGRESS_HTTPS_PORT, PRIVATE_HTTP_PORT, PRIVATE_HTTPS_PORT];
    numbers.into_iter().map(|number| (number, port(number, &ingresses))).collect()
}

fn port(number: u16, ingresses: &[&Translation]) -> Port {
    let tls = [INGRESS_HTTPS_PORT, PRIVATE_HTTPS_PORT].contains(&number);
    let mut routes = Vec::new();
    let mut certificates = Vec::new();
    for Translation { served, .. } in ingresses {
        let mut hosts = HashSet::new();
        for place in served.placements.iter().filter(|place| place.listener == ListenerId::Knative(number)) {
            routes.push((place.host.clone(), place.route.clone()));
            hosts.insert(&place.host);
        }
        if tls {
            // A certificate for an exact host is shown only on a port that serves the host, because the public port
            // must not show that of a cluster-local host.
            let is_served = |host: &Host| !matches!(host, Host::Exact(_)) || hosts.contains(host);
            certificates.extend(served.certificates.iter().filter(|(host, _)| is_served(host)).cloned());
        }
    }
    let listeners = vec![Listener { host: Host::Any, routes }];
    Port { public_port: if tls { 443 } else { 80 }, ip: None, tls, certificates, listeners }
}
