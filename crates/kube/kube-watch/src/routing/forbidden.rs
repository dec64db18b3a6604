//! The addresses that a plain upstream must not have. A tenant can name any in an ExternalName or an EndpointSlice.

use crate::cluster::Cluster;
use crate::cluster::reserved::{Owner, Reserved, owner_against};
use crate::cluster::scaled::Scaled;
use kube_api::name::Name;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

/// Says why a route of a namespace must not call an auth server at an address.
pub fn auth_server_refusal(cluster: Arc<Cluster>) -> impl Fn(&str, IpAddr) -> Option<&'static str> {
    move |namespace, ip| match super::dns::is_allowed(&ip) {
        true => {
            owner_against(&cluster, namespace, ip).filter(|owner| *owner != Owner::Ingress).map(|owner| owner.refusal())
        }
        false => Some("the address is loopback or link-local"),
    }
}

#[derive(Default)]
pub(crate) struct Forbidden {
    reserved: Reserved,
    /// The activator ports of each ScaledService.
    ports: HashMap<Name, Vec<u16>>,
    /// All upstreams must be checked again.
    pub(super) has_changed: bool,
}

impl Forbidden {
    pub(super) fn set_reserved(&mut self, reserved: Reserved) {
        self.has_changed |= self.reserved != reserved;
        self.reserved = reserved;
    }

    pub(super) fn set_scaled(&mut self, name: &Name, scaled: Option<&Scaled>) {
        let new: Option<Vec<_>> = scaled.map(|scaled| scaled.routes().map(|route| route.activator_port).collect());
        self.has_changed |= self.ports.remove(name) != new;
        self.ports.extend(new.map(|ports| (name.clone(), ports)));
    }

    /// Why a Service of this namespace must not lead there.
    pub(super) fn refusal(&self, namespace: &str, address: SocketAddr) -> Option<&'static str> {
        let is_own =
            |(name, ports): (&Name, &Vec<u16>)| *name.namespace == *namespace && ports.contains(&address.port());
        match self.reserved.against(namespace, address.ip())? {
            // It serves what any client may ask for, and a loop through it is counted.
            Owner::Ingress => None,
            // The slices of an additional port lead there.
            Owner::Activator if self.ports.iter().any(is_own) => None,
            owner => Some(owner.refusal()),
        }
    }
}
