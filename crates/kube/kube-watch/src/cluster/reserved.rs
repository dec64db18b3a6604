//! Addresses that tenants' routes and triggers must not reach.
//!
//! NetworkPolicies admit our pods where they keep tenants out, and no policy applies to a pod's calls of itself.

use super::Cluster;
use k8s_openapi::api::core::v1::Service;
use kube_api::cache::{Entry, Key};
use kube_api::name::Name;
use kube_api::names;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// An activator's pod.
    Activator,
    /// A Service that leads to the activators' ingress ports.
    Ingress,
    /// An autoscaler's pod or Service.
    Autoscaler,
    /// A pod or Service of a workload that a NetworkPolicy protects.
    Tenant(Arc<str>),
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct Reserved(pub(crate) HashMap<IpAddr, Owner>);

impl Reserved {
    pub(crate) fn now(cluster: &Cluster) -> Reserved {
        let mut owners = HashMap::new();
        for_each_address(cluster, |ip, owner| _ = owners.insert(ip, owner.clone()));
        Reserved(owners)
    }

    /// The owner of an address, unless that is this namespace or nobody.
    pub(crate) fn against(&self, namespace: &str, ip: IpAddr) -> Option<&Owner> {
        self.0.get(&ip.to_canonical()).filter(|owner| !owner.is_tenant(namespace))
    }
}

/// [`Reserved::against`] for a single address, without building the map.
pub(crate) fn owner_against(cluster: &Cluster, namespace: &str, ip: IpAddr) -> Option<Owner> {
    let wanted = ip.to_canonical();
    let mut found = None;
    for_each_address(cluster, |ip, owner| {
        if ip == wanted {
            found = Some(owner.clone());
        }
    });
    found.filter(|owner| !owner.is_tenant(namespace))
}

/// Of several owners of one address, the last one counts.
fn for_each_address(cluster: &Cluster, mut visit: impl FnMut(IpAddr, &Owner)) {
    for scaled in cluster.scaled.find(restricted_key()) {
        let owner = Owner::Tenant(scaled.name.namespace.clone());
        scaled.status.restricted_addresses.iter().filter_map(|ip| ip.parse().ok()).for_each(|ip| visit(ip, &owner));
        cluster.pods_of(&scaled).iter().flat_map(|pod| &pod.ips).for_each(|ip| visit(*ip, &owner));
    }
    for (account, owner) in [(names::ACTIVATOR, Owner::Activator), (names::AUTOSCALER, Owner::Autoscaler)] {
        cluster.replicas(account).iter().flat_map(|pod| &pod.ips).for_each(|ip| visit(*ip, &owner));
    }
    for service in cluster.own_services.names().iter().filter_map(|name| cluster.own_services.get(name)) {
        service.0.iter().for_each(|(ip, owner)| visit(*ip, owner));
    }
}

impl Owner {
    fn is_tenant(&self, namespace: &str) -> bool {
        matches!(self, Owner::Tenant(own) if **own == *namespace)
    }

    /// Why the address is refused.
    pub(crate) fn refusal(&self) -> &'static str {
        match self {
            Owner::Tenant(_) => "the address is that of another namespace's service, which a NetworkPolicy protects",
            _ => "the address is one of Zeroscale's own",
        }
    }
}

/// Finds the ScaledServices that a NetworkPolicy protects.
pub(super) fn restricted_key() -> Key {
    Key::new("restricted")
}

/// The cluster IPs of a Service in our namespace, if it leads to our pods.
#[derive(PartialEq)]
pub(super) struct OwnService(Vec<(IpAddr, Owner)>);

impl Entry for OwnService {
    type Object = Service;

    fn new(_: Name, service: Service, _: Option<&OwnService>) -> OwnService {
        let spec = service.spec.unwrap_or_default();
        let selects = |key: &str, value: &str| {
            spec.selector.iter().any(|selector| selector.get(key).is_some_and(|selected| selected == value))
        };
        if !selects(names::NAME_LABEL.0, names::NAME_LABEL.1) {
            return OwnService(Vec::new());
        }
        let owner = if selects(names::COMPONENT_LABEL, "activator") { Owner::Ingress } else { Owner::Autoscaler };
        let ips = spec.cluster_ips.iter().flatten();
        OwnService(ips.filter_map(|ip| Some((ip.parse().ok()?, owner.clone()))).collect())
    }
}
