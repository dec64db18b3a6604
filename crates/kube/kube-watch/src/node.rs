//! The activator's own node. No NetworkPolicy stops a node's processes from reaching its pods, so they pass the copies
//! of a workload's policies.

use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use ipnet::IpNet;
use kube_api::resource::status::AddressRange;
use model::service::Barred;
use runtime::config::env::Env;
use std::net::IpAddr;
use std::sync::Arc;

#[derive(Default)]
pub struct OwnNode {
    name: String,
    /// Those from which its processes may connect.
    addresses: Arc<[IpAddr]>,
}

impl OwnNode {
    /// From the environment and the pod's routes; errors are collected in `env`.
    pub fn read(env: &mut Env) -> OwnNode {
        let parse = |text: &str| text.split(',').map(str::parse).collect::<Result<Vec<IpAddr>, _>>();
        let Some(mut addresses) = env.own("HOST_IPS", |text| parse(text).map_err(|error| error.to_string())) else {
            return OwnNode::default();
        };
        // Most network plugins give the node a further address, as its pods' gateway.
        addresses.extend(runtime::net::gateways::all());
        OwnNode { name: env.text("NODE_NAME"), addresses: addresses.into() }
    }

    /// Without Zeroscale, the node would reach those of the pods that run on it, and others only by an `ipBlock`. While
    /// no pod is scheduled it is not known which applies, so the activator asks again when it has a pod for a request.
    pub(crate) fn barred(&self, scaled: &Scaled, pods: &[Arc<PodInfo>]) -> Option<Barred> {
        if scaled.status.closed {
            return Some(Barred::Everybody);
        }
        let nodes = || pods.iter().filter_map(|pod| pod.node.as_ref());
        if nodes().next().is_none() || nodes().any(|node| *node == self.name) {
            return None;
        }
        let is_admitted = |range| self.addresses.iter().any(|address| contains(range, address));
        let closed = scaled.status.restricted_ports.iter().filter(|port| !port.ranges.iter().any(is_admitted));
        let ports = Vec::from_iter(closed.map(|port| port.activator_port));
        (!ports.is_empty()).then(|| Barred::Peers { peers: self.addresses.clone(), ports })
    }
}

fn contains(range: &AddressRange, address: &IpAddr) -> bool {
    let has = |text: &String| text.parse::<IpNet>().is_ok_and(|network| network.contains(address));
    has(&range.cidr) && !range.except.iter().any(has)
}
