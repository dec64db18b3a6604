//! What is kept of a NetworkPolicy, and what its rules match. No I/O.

use http_proxy::message::trust::Ranges;
use ipnet::IpNet;
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer as Peer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::core::{Selector, SelectorExt};
use kube_api::cache::{Cache, Entry, Key};
use kube_api::name::Name;
use kube_api::resource::Labels;
use kube_api::{names, selector};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

pub(super) const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";

#[derive(Debug, PartialEq)]
pub struct PolicyInfo {
    pub(crate) name: Name,
    pub uid: String,
    pub(crate) pods: LabelSelector,
    /// `None` if it does not restrict that direction.
    pub(super) ingress: Option<Vec<Rule>>,
    pub(super) egress: Option<Vec<Rule>>,
}

/// An empty list matches everything.
#[derive(Debug, PartialEq)]
pub(super) struct Rule {
    /// Each names its namespace, so that it means the same in ours.
    pub(super) peers: Vec<Peer>,
    pub(super) ports: Vec<NetworkPolicyPort>,
}

/// Pods that a peer may match.
#[derive(Clone, Default)]
pub(super) struct Subject {
    pub(super) namespace: String,
    pub(super) namespace_labels: Labels,
    pub(super) labels: Labels,
    pub(super) ips: Vec<IpAddr>,
}

/// From 1.36, the API server keeps a stored range such as `10.0.0.1/24`, but refuses it in our copy.
fn clear_host_bits(range: &mut String) {
    if let Ok(network) = range.parse::<IpNet>() {
        *range = network.trunc().to_string();
    }
}

impl Entry for PolicyInfo {
    type Object = NetworkPolicy;

    fn new(name: Name, policy: NetworkPolicy, _: Option<&PolicyInfo>) -> PolicyInfo {
        let spec = policy.spec.unwrap_or_default();
        let rule = |peers: Option<Vec<Peer>>, ports: Option<Vec<_>>| {
            let mut peers = peers.unwrap_or_default();
            for peer in peers.iter_mut().filter(|peer| peer.ip_block.is_none()) {
                peer.namespace_selector.get_or_insert_with(|| of_namespace(&name.namespace));
            }
            for block in peers.iter_mut().filter_map(|peer| peer.ip_block.as_mut()) {
                block.except.iter_mut().flatten().chain([&mut block.cidr]).for_each(clear_host_bits);
            }
            Rule { peers, ports: ports.unwrap_or_default() }
        };
        // The API server fills in the types.
        let restricts = |kind: &str| spec.policy_types.iter().flatten().any(|own| own == kind);
        let ingress = spec.ingress.into_iter().flatten().map(|given| rule(given.from, given.ports));
        let egress = spec.egress.into_iter().flatten().map(|given| rule(given.to, given.ports));
        PolicyInfo {
            uid: policy.metadata.uid.unwrap_or_default(),
            pods: spec.pod_selector.unwrap_or_default(),
            ingress: restricts("Ingress").then(|| ingress.collect()),
            egress: restricts("Egress").then(|| egress.collect()),
            name,
        }
    }

    /// Returns its namespace's key, and for `concerning` those of its pods and of the peers that they may call.
    fn keys(&self) -> Vec<Key> {
        let Name { namespace, name, .. } = &self.name;
        let key = |pods: Option<&LabelSelector>| {
            let labels = pods.and_then(|pods| pods.match_labels.as_ref());
            Key::label(namespace, labels.and_then(|labels| selector::rarest(labels, name)))
        };
        let mut keys = vec![Key::namespace(namespace), key(Some(&self.pods))];
        for rule in self.egress.iter().flatten() {
            keys.extend(rule.peers.iter().map(|peer| key(peer.pod_selector.as_ref())));
            keys.extend(rule.peers.is_empty().then(|| key(None)));
            keys.extend(rule.peers.iter().any(|peer| names_other_namespace(peer, namespace)).then(outward_key));
        }
        keys
    }
}

impl PolicyInfo {
    /// Whether it selects at least the pods of `other`, which is in its namespace.
    pub(super) fn applies_wherever(&self, other: &PolicyInfo) -> bool {
        let has_expressions = self.pods.match_expressions.as_ref().is_some_and(|all| !all.is_empty());
        self.pods == other.pods
            || (!has_expressions && selects(&self.pods, &other.pods.match_labels.clone().unwrap_or_default()))
    }
}

/// The key of the policies whose egress rules name another namespace.
pub(super) fn outward_key() -> Key {
    Key::new("outward")
}

/// A rule for all namespaces says nothing of who calls whom, unless it names the pods.
fn names_other_namespace(peer: &Peer, own: &str) -> bool {
    let is_narrow =
        |selector: &Option<LabelSelector>| selector.as_ref().is_some_and(|it| *it != LabelSelector::default());
    peer.namespace_selector != Some(of_namespace(own))
        && (is_narrow(&peer.namespace_selector) || is_narrow(&peer.pod_selector))
}

/// Returns at least the policies that apply to pods with these labels or allow calls to them, sorted by name.
pub(super) fn concerning<'a>(
    policies: &Cache<PolicyInfo>,
    namespace: &str,
    pods: impl Iterator<Item = &'a Labels>,
) -> Vec<Arc<PolicyInfo>> {
    let labels = pods.flatten().map(|(key, value)| Some((key.as_str(), value.as_str())));
    let keys = BTreeSet::from_iter(labels.chain([None]).map(|label| Key::label(namespace, label)));
    let found = keys.into_iter().flat_map(|key| policies.find(key));
    BTreeMap::from_iter(found.map(|policy| (policy.name.clone(), policy))).into_values().collect()
}

pub(super) fn of_namespace(name: &str) -> LabelSelector {
    with_labels([(NAMESPACE_LABEL.to_owned(), name.to_owned())].into())
}

pub(super) fn with_labels(labels: Labels) -> LabelSelector {
    LabelSelector { match_labels: Some(labels), match_expressions: None }
}

pub(super) fn selects(selector: &LabelSelector, labels: &Labels) -> bool {
    Selector::try_from(selector.clone()).is_ok_and(|selector| selector.matches(labels))
}

impl Rule {
    /// Whether it covers this TCP port of a pod with these named ports.
    pub(super) fn covers(&self, number: i64, named: &BTreeMap<String, i64>) -> bool {
        let covers = |port: &NetworkPolicyPort| match &port.port {
            _ if port.protocol.as_ref().is_some_and(|protocol| protocol != "TCP") => false,
            None => true,
            Some(IntOrString::String(name)) => named.get(name) == Some(&number),
            Some(IntOrString::Int(first)) => {
                (i64::from(*first)..=port.end_port.unwrap_or(*first).into()).contains(&number)
            }
        };
        self.ports.is_empty() || self.ports.iter().any(covers)
    }

    pub(super) fn admits(&self, subject: &Subject) -> bool {
        self.peers.is_empty() || self.peers.iter().any(|peer| subject.is(peer))
    }
}

impl Subject {
    pub(super) fn is(&self, peer: &Peer) -> bool {
        if let Some(block) = &peer.ip_block {
            let has = |range: &String, ip: &IpAddr| range.parse::<Ranges>().is_ok_and(|range| range.contains(*ip));
            let is_in = |ip| has(&block.cidr, ip) && !block.except.iter().flatten().any(|range| has(range, ip));
            return !self.ips.is_empty() && self.ips.iter().all(is_in);
        }
        let matches = |selector: &Option<_>, labels| selector.as_ref().is_none_or(|selector| selects(selector, labels));
        matches(&peer.namespace_selector, &self.namespace_labels) && matches(&peer.pod_selector, &self.labels)
    }

    /// Whether the peer was written for these pods of ours, rather than for a group that includes them.
    pub(super) fn is_named_by(&self, peer: &Peer) -> bool {
        let demands = |selector: &Option<LabelSelector>, value: &str| {
            selector.iter().any(|selector| {
                let mut expressions = selector.match_expressions.iter().flatten();
                selector.match_labels.iter().flatten().any(|(_, own)| own == value)
                    || expressions
                        .any(|expression| expression.operator == "In" && expression.values.iter().flatten().eq([value]))
            })
        };
        self.is(peer)
            && (demands(&peer.namespace_selector, &self.namespace)
                || demands(&peer.pod_selector, names::NAME_LABEL.1)
                || demands(&peer.pod_selector, "activator"))
    }
}
