//! The Service of each Gateway, and the activator ports behind it.

use super::{failed, shared_service};
use k8s_openapi::api::core::v1::Service;
use kube::api::Patch;
use kube_api::cache::Key;
use kube_api::client::calls::patch_params;
use kube_api::client::errors::message;
use kube_api::name::Name;
use kube_api::names::{self, GATEWAY_PORTS};
use kube_ingress::gateway::Gateway;
use kube_ingress::objects::{Entrance, ServiceInfo};
use kube_ingress::sources::Sources;
use kube_ingress::table::Table;
use kube_ingress::{Problem, Reason};
use kube_state::context::Context;
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};

/// The longest value of a label.
const LABEL_MAX: usize = 63;

/// Activator ports, by listener port.
type Ports = BTreeMap<u16, u16>;

/// What was last written for each Gateway, which the cache may not show yet.
#[derive(Default)]
pub(super) struct Services(HashMap<Name, (Ports, Key)>);

impl Services {
    /// Writes the Gateway's Service if it differs.
    pub(super) async fn apply(
        &mut self,
        context: &Context,
        sources: &Sources,
        name: &Name,
        gateway: Option<&Gateway>,
    ) -> Result<(), Problem> {
        let Some(gateway) = gateway else {
            self.0.remove(name);
            return Ok(());
        };
        let problem = |message| Problem::new(Reason::NoResources, message);
        let ports = self.assign(sources, name, gateway);
        let ports = ports.ok_or_else(|| problem(format!("all {} activator ports are in use", GATEWAY_PORTS.len())))?;
        // A Service needs a port. An existing one stays, so that a bad edit does not cost the address.
        if ports.is_empty() {
            return Ok(());
        }
        let shared = sources.services.get(&shared_service(sources));
        let model = shared.as_ref().and_then(|shared| shared.entrance.as_ref());
        let model = model.ok_or_else(|| problem(format!("Service {} does not exist", shared_service(sources))))?;
        let desired = manifest(name, gateway, &ports, model);
        let current = sources.services.get(&gateway.service);
        let has_ports =
            current.is_some_and(|now| ports.iter().all(|(port, target)| now.target_of(*port) == Some(*target)));
        let written = (ports, Key::new(&desired));
        if has_ports && self.0.get(name) == Some(&written) {
            return Ok(());
        }
        let api = context.api::<Service>(&gateway.service);
        if let Err(error) = api.patch(&gateway.service.name, &patch_params().force(), &Patch::Apply(desired)).await {
            failed(&format!("Service {}", gateway.service), &error);
            return Err(problem(format!("cannot write Service {}: {}", gateway.service, message(&error))));
        }
        self.0.insert(name.clone(), written);
        Ok(())
    }

    /// Keeps the ports that the Gateway has and finds free ones for the rest.
    fn assign(&self, sources: &Sources, name: &Name, gateway: &Gateway) -> Option<Ports> {
        let all = sources.services.find(ServiceInfo::gateways_key(&sources.namespace));
        let stored = all.iter().filter(|other| other.name != gateway.service).flat_map(|other| &other.ports);
        let written = self.0.iter().filter(|(other, _)| *other != name).flat_map(|(_, (ports, _))| ports.values());
        let mut taken: HashSet<u16> = stored.filter_map(|port| port.target_number()).chain(written.copied()).collect();
        let mut ports = Ports::new();
        let mut missing = HashSet::new();
        for listener in gateway.listeners.iter().filter(|listener| listener.rejected.is_none()) {
            let last = self.0.get(name).and_then(|(ports, _)| ports.get(&listener.port).copied());
            match last.or(listener.activator_port).filter(|port| !taken.contains(port)) {
                Some(port) => _ = ports.insert(listener.port, port),
                None => _ = missing.insert(listener.port),
            }
        }
        taken.extend(ports.values());
        // A random start makes it unlikely that a port is reused while a stale proxy still sends to it.
        let start = RandomState::new().hash_one(name) as usize % GATEWAY_PORTS.len();
        let mut free = GATEWAY_PORTS.skip(start).chain(GATEWAY_PORTS).filter(|port| taken.insert(*port));
        for port in missing {
            ports.insert(port, free.next()?);
        }
        Some(ports)
    }
}

/// It is exposed like `model`, which also owns it, so it goes when the ingress is uninstalled.
fn manifest(name: &Name, gateway: &Gateway, ports: &Ports, model: &Entrance) -> Value {
    let infrastructure = &gateway.source.spec.infrastructure;
    let mut labels = infrastructure.labels.clone();
    let mut annotations = infrastructure.annotations.clone();
    annotations.insert(names::GATEWAY_ANNOTATION.to_owned(), name.to_string());
    if name.name.len() <= LABEL_MAX {
        labels.insert("gateway.networking.k8s.io/gateway-name".to_owned(), name.name.to_string());
    }
    let port =
        |(port, target)| json!({"name": format!("port-{port}"), "protocol": "TCP", "port": port, "targetPort": target});
    let mut spec = json!({"ports": ports.iter().map(port).collect::<Value>()});
    let copied = json!(model.spec);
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
            "ownerReferences": [{"apiVersion": "v1", "kind": "Service", "name": names::INGRESS, "uid": model.uid}],
        },
        "spec": spec,
    })
}

/// A Gateway cannot own an object in another namespace, so Kubernetes does not do this.
pub(super) async fn delete_unused(context: &Context, sources: &Sources, table: &Table) -> kube::Result<()> {
    let used: HashSet<&Name> = table.gateways().map(|(_, gateway)| &gateway.service).collect();
    for service in sources.services.find(ServiceInfo::gateways_key(&sources.namespace)) {
        if !used.contains(&service.name) && service.entrance.as_ref().is_some_and(|entrance| !entrance.deleting) {
            context.delete::<Service>(&service.name).await?;
        }
    }
    Ok(())
}
