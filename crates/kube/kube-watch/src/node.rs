//! The activator's own node. No NetworkPolicy stops a node's processes from reaching its pods, so they pass the copies
//! of a workload's policies.

use crate::cluster::Cluster;
use crate::cluster::pod::PodInfo;
use crate::cluster::scaled::Scaled;
use ipnet::IpNet;
use kube_api::name::Name;
use kube_api::resource::status::AddressRange;
use model::service::Barred;
use runtime::config::env::Env;
use std::net::IpAddr;
use std::sync::Arc;

#[derive(Default)]
pub struct OwnNode {
    name: String,
    /// The activator's pod, whose status names a dual-stack node's second address.
    pod: String,
    /// The others from which its processes may connect.
    addresses: Vec<IpAddr>,
}

impl OwnNode {
    /// From the environment and the pod's routes; errors are collected in `env`.
    pub fn read(env: &mut Env) -> OwnNode {
        let parse = |text: &str| text.parse::<IpAddr>().map_err(|error| error.to_string());
        let Some(first) = env.own("HOST_IP", parse) else { return OwnNode::default() };
        // Most network plugins give the node a further address, as its pods' gateway.
        let addresses = std::iter::once(first).chain(runtime::net::gateways::all()).collect();
        OwnNode { name: env.text("NODE_NAME"), pod: env.text("POD_NAME"), addresses }
    }

    /// Without Zeroscale, the node would reach those of the pods that run on it, and others only by an `ipBlock`. While
    /// no pod is scheduled it is not known which applies, so the activator asks again when it has a pod for a request.
    pub(crate) fn barred(&self, cluster: &Cluster, scaled: &Scaled, pods: &[Arc<PodInfo>]) -> Option<Barred> {
        if scaled.status.closed {
            return Some(Barred::Everybody);
        }
        let nodes = || pods.iter().filter_map(|pod| pod.node.as_ref());
        if nodes().next().is_none() || nodes().any(|node| *node == self.name) {
            return None;
        }
        let own_pod = cluster.pods.get(&Name::new(cluster.namespace.as_str(), self.pod.as_str()));
        let second = own_pod.and_then(|pod| pod.second_host_ip);
        let peers: Arc<[IpAddr]> = self.addresses.iter().copied().chain(second).collect();
        let is_admitted = |range| peers.iter().any(|address| contains(range, address));
        let closed = scaled.status.restricted_ports.iter().filter(|port| !port.ranges.iter().any(is_admitted));
        let ports = Vec::from_iter(closed.map(|port| port.activator_port));
        (!ports.is_empty()).then_some(Barred::Peers { peers, ports })
    }
}

fn contains(range: &AddressRange, address: &IpAddr) -> bool {
    let has = |text: &String| text.parse::<IpNet>().is_ok_and(|network| network.contains(address));
    has(&range.cidr) && !range.except.iter().any(has)
}
