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
    let mut all = table.by_precedence();
    all.retain(|(id, _)| id.kind == Kind::KnativeIngress);
    let port = |(number, tls): (u16, bool)| {
        let mut routes = Vec::new();
        let mut certificates = Vec::new();
        for (_, Translation { served, .. }) in &all {
            let here = || served.placements.iter().filter(|place| place.listener == ListenerId::Knative(number));
            routes.extend(here().map(|place| (place.host.clone(), place.route.clone())));
            if tls {
                // The public port must not show the certificate of a cluster-local host.
                let hosts: HashSet<&Host> = here().map(|place| &place.host).collect();
                let is_served = |host: &Host| !matches!(host, Host::Exact(_)) || hosts.contains(host);
                certificates.extend(served.certificates.iter().filter(|(host, _)| is_served(host)).cloned());
            }
        }
        let listeners = vec![Listener { host: Host::Any, routes }];
        (number, Port { public_port: if tls { 443 } else { 80 }, tls, certificates, listeners })
    };
    [(INGRESS_HTTP_PORT, false), (INGRESS_HTTPS_PORT, true), (PRIVATE_HTTP_PORT, false), (PRIVATE_HTTPS_PORT, true)]
        .map(port)
        .into()
}
