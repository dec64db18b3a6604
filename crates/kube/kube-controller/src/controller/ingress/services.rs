//! The Service of each Gateway, and the activator ports behind it.

use super::{failed, shared_service};
use k8s_openapi::api::core::v1::Service;
use kube::api::Patch;
use kube_api::cache::Key;
use kube_api::client::calls::patch_params;
use kube_api::client::errors::message;
use kube_api::name::Name;
use kube_api::names::{self, GATEWAY_PORTS};
use kube_checks::context::Context;
use kube_ingress::gateway::Gateway;
use kube_ingress::objects::{Entrance, ServiceInfo};
use kube_ingress::sources::Sources;
use kube_ingress::table::Table;
use kube_ingress::{Problem, Reason};
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};

/// The longest value of a label.
const LABEL_MAX: usize = 63;

/// Activator ports, by listener port.
type Ports = BTreeMap<u16, u16>;

/// What was last written for each Gateway. The cache may not show these writes yet.
#[derive(Default)]
pub(super) struct Services {
    written: HashMap<Name, Written>,
}

#[derive(PartialEq)]
struct Written {
    ports: Ports,
    /// The hash of the whole Service.
    manifest: Key,
}

impl Services {
    /// Writes the Gateway's Service if it differs. Without a `gateway`, this only forgets what was written for `name`.
    pub(super) async fn apply(
        &mut self,
        context: &Context,
        sources: &Sources,
        name: &Name,
        gateway: Option<&Gateway>,
    ) -> Result<(), Problem> {
        let Some(gateway) = gateway else {
            self.written.remove(name);
            return Ok(());
        };
        let Some(ports) = self.assign(sources, name, gateway) else {
            return Err(no_resources(format!("all {} activator ports are in use", GATEWAY_PORTS.len())));
        };
        // A Service needs a port. An existing Service stays, so that a bad edit does not cost the Gateway its address.
        if ports.is_empty() {
            return Ok(());
        }
        let shared = sources.services.get(&shared_service(sources));
        let Some(shared) = shared.as_ref().and_then(|shared| shared.entrance.as_ref()) else {
            return Err(no_resources(format!("Service {} does not exist", shared_service(sources))));
        };
        let desired = manifest(name, gateway, &ports, shared);
        let ports_match = sources.services.get(&gateway.service).is_some_and(|current| has_ports(&current, &ports));
        let written = Written { ports, manifest: Key::new(&desired) };
        if ports_match && self.written.get(name) == Some(&written) {
            return Ok(());
        }
        let api = context.api::<Service>(&gateway.service);
        if let Err(error) = api.patch(&gateway.service.name, &patch_params().force(), &Patch::Apply(desired)).await {
            failed(&format!("Service {}", gateway.service), &error);
            return Err(no_resources(format!("cannot write Service {}: {}", gateway.service, message(&error))));
        }
        self.written.insert(name.clone(), written);
        Ok(())
    }

    /// Returns the activator port of each listener. A listener keeps the port that it has, or gets a free one.
    /// Returns `None` if the free ports run out.
    fn assign(&self, sources: &Sources, name: &Name, gateway: &Gateway) -> Option<Ports> {
        let mut taken = self.ports_of_others(sources, name, gateway);
        let mut ports = Ports::new();
        let mut unassigned = HashSet::new();
        for listener in gateway.listeners.iter().filter(|listener| listener.rejected.is_none()) {
            let last_written = self.written.get(name).and_then(|written| written.ports.get(&listener.port).copied());
            if let Some(port) = last_written.or(listener.activator_port)
                && !taken.contains(&port)
            {
                ports.insert(listener.port, port);
            } else {
                unassigned.insert(listener.port);
            }
        }
        taken.extend(ports.values());
        // A random start makes it unlikely that a port is reused while a stale proxy still sends to it.
        let start = RandomState::new().hash_one(name) as usize % GATEWAY_PORTS.len();
        for listener_port in unassigned {
            let port = first_free(start, &taken)?;
            taken.insert(port);
            ports.insert(listener_port, port);
        }
        Some(ports)
    }

    /// Returns the activator ports of all other Gateways, both in the cache and as last written.
    fn ports_of_others(&self, sources: &Sources, name: &Name, gateway: &Gateway) -> HashSet<u16> {
        let mut ports = HashSet::new();
        for service in sources.services.find(ServiceInfo::gateways_key(&sources.namespace)) {
            if service.name != gateway.service {
                ports.extend(service.ports.iter().filter_map(|port| port.target_number()));
            }
        }
        for (other, written) in &self.written {
            if other != name {
                ports.extend(written.ports.values());
            }
        }
        ports
    }
}

/// Returns the first activator port that is not taken. The search begins at the index `start`, and wraps around.
fn first_free(start: usize, taken: &HashSet<u16>) -> Option<u16> {
    GATEWAY_PORTS.skip(start).chain(GATEWAY_PORTS).find(|port| !taken.contains(port))
}

fn has_ports(service: &ServiceInfo, ports: &Ports) -> bool {
    ports.iter().all(|(port, target)| service.target_of(*port) == Some(*target))
}

fn no_resources(message: String) -> Problem {
    Problem::new(Reason::NoResources, message)
}

fn service_port((port, target): (&u16, &u16)) -> Value {
    json!({"name": format!("port-{port}"), "protocol": "TCP", "port": port, "targetPort": target})
}

/// Returns the Gateway's Service. It is exposed in the same way as the ingress's `shared` Service. That Service is also
/// its owner, so that uninstalling the ingress deletes it.
fn manifest(name: &Name, gateway: &Gateway, ports: &Ports, shared: &Entrance) -> Value {
    let infrastructure = &gateway.source.spec.infrastructure;
    let mut labels = infrastructure.labels.clone();
    let mut annotations = infrastructure.annotations.clone();
    annotations.insert(names::GATEWAY_ANNOTATION.to_owned(), name.to_string());
    if name.name.len() <= LABEL_MAX {
        labels.insert("gateway.networking.k8s.io/gateway-name".to_owned(), name.name.to_string());
    }
    let mut spec = json!({"ports": ports.iter().map(service_port).collect::<Value>()});
    let copied = json!(shared.spec);
    for field in
        ["selector", "type", "ipFamilyPolicy", "externalTrafficPolicy", "loadBalancerClass", "loadBalancerSourceRanges"]
    {
        if let Some(value) = copied.get(field) {
            spec[field] = value.clone();
        }
    }
    json!({
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {
            "name": gateway.service.name,
            "labels": labels,
            "annotations": annotations,
            "ownerReferences": [{"apiVersion": "v1", "kind": "Service", "name": names::INGRESS, "uid": shared.uid}],
        },
        "spec": spec,
    })
}

/// Deletes the Services of Gateways that are gone. Kubernetes' garbage collector cannot do that, because a Gateway cannot
/// own an object in another namespace.
pub(super) async fn delete_unused(context: &Context, sources: &Sources, table: &Table) -> kube::Result<()> {
    let used: HashSet<&Name> = table.gateways().map(|(_, gateway)| &gateway.service).collect();
    for service in sources.services.find(ServiceInfo::gateways_key(&sources.namespace)) {
        if !used.contains(&service.name) && service.entrance.as_ref().is_some_and(|entrance| !entrance.deleting) {
            context.delete::<Service>(&service.name).await?;
        }
    }
    Ok(())
}
