//! What a namespace's NetworkPolicies mean for one scaled workload. No I/O.

use super::labels_of;
use super::rules::{self, PolicyInfo, Rule, Subject, selects};
use crate::risks::{NODE_CALLERS, POLICY_BYPASSED};
use k8s_openapi::api::networking::v1::NetworkPolicyPeer as Peer;
use kube_api::inject::ports::first_free;
use kube_api::names::{SIDECAR_PORT, SIDECAR_PORT_NAME, STATS_PORT};
use kube_api::resource::spec::PortRef;
use kube_api::resource::status::{AddressRange, PodTraits, RestrictedPort, Route};
use kube_watch::cluster::scaled::Scaled;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Who may connect. `None` is everybody.
pub(super) type Peers = Option<Vec<Peer>>;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Access {
    /// For each route in turn.
    pub callers: Vec<Peers>,
    /// Why the activators cannot reach the pods, and the rule to add.
    pub(crate) blocked: Option<String>,
    /// Set if the activators can reach the app, but could not reach a sidecar.
    pub blocked_sidecar: Option<ClosedPorts>,
    /// The direct path would block a caller, or leave its requests uncounted.
    pub pins_path: bool,
    /// The policies admit the activators and no caller.
    pub(crate) admits_nobody: bool,
    /// Which policy lets its pods call the workload but not the activators, and the rule to add.
    pub(crate) blocked_egress: Option<String>,
    pub last_pod: Option<PodTraits>,
    /// Only a pod can show which policies apply.
    pub needs_pod: bool,
}

impl Access {
    pub fn is_restricted(&self) -> bool {
        self.callers.iter().any(Option::is_some)
    }

    /// For `status.restrictedPorts`.
    pub fn restricted_ports(&self, scaled: &Scaled) -> Vec<RestrictedPort> {
        let port = |(route, callers): (&Route, &Peers)| {
            let blocks = callers.as_ref()?.iter().filter_map(|peer| peer.ip_block.clone());
            let ranges =
                blocks.map(|block| AddressRange { cidr: block.cidr, except: block.except.unwrap_or_default() });
            Some(RestrictedPort { activator_port: route.activator_port, ranges: ranges.collect() })
        };
        let is_open = [NODE_CALLERS, POLICY_BYPASSED].iter().any(|entry| scaled.spec.acknowledges(entry));
        scaled.routes().zip(&self.callers).filter(|_| !is_open).filter_map(port).collect()
    }
}

/// Ports of the pods that the activators may not connect to.
#[derive(Clone, Debug, PartialEq)]
pub struct ClosedPorts {
    /// Says which policies close which ports.
    pub cause: String,
    /// The ingress rule that would open them, as JSON.
    pub(crate) rule: String,
}

#[derive(Clone, Copy)]
pub(super) struct Workload<'a> {
    /// Its namespace.
    pub(super) tenant: &'a Subject,
    /// Each kind of pod that it has, or else what the next one will look like.
    pub(super) pods: &'a [PodTraits],
    pub(super) is_running: bool,
    /// Whether requests pass the sidecar of a pod that has one.
    pub(super) uses_sidecar: bool,
    /// Whether the spec asks for a sidecar.
    pub(super) wants_sidecar: bool,
    /// Whether new pods get one, which also takes the namespace's label.
    pub(super) gets_sidecar: bool,
    /// A policy that admits only the activators leaves the choice of callers to the installation.
    pub(super) may_delegate: bool,
    /// The app's port for each route. A sidecar serves the first.
    pub(super) targets: &'a [&'a PortRef],
}

pub(super) fn decide(
    policies: &[Arc<PolicyInfo>],
    workload: &Workload<'_>,
    activator: &Subject,
    autoscaler: &Subject,
) -> Access {
    let closed = |workload: &Workload<'_>| closed_ports(policies, workload, activator);
    // The namespace can get its label at any time, so the sidecar's port counts without it too.
    let closed_with_sidecar = closed(&Workload { gets_sidecar: workload.wants_sidecar, ..*workload });
    let without_sidecar = Workload { uses_sidecar: false, gets_sidecar: false, ..*workload };
    if closed_with_sidecar.is_some() && closed(&without_sidecar).is_none() {
        let access = of_callers(policies, &without_sidecar, activator, autoscaler);
        return Access { blocked_sidecar: closed_with_sidecar, pins_path: true, ..access };
    }
    let blocked = closed(workload).map(|closed| advice(&closed));
    Access { blocked, ..of_callers(policies, workload, activator, autoscaler) }
}

fn applying<'a>(policies: &'a [Arc<PolicyInfo>], pod: &'a PodTraits) -> impl Iterator<Item = &'a PolicyInfo> {
    policies.iter().map(Arc::as_ref).filter(|policy| selects(&policy.pods, &pod.labels))
}

/// The ports that the activators need, but may not connect to.
fn closed_ports(policies: &[Arc<PolicyInfo>], workload: &Workload<'_>, activator: &Subject) -> Option<ClosedPorts> {
    let mut numbers = BTreeSet::new();
    let mut closing = BTreeSet::new();
    for pod in workload.pods {
        let Some(rules) = rules_of(applying(policies, pod).map(|policy| &policy.ingress)) else { continue };
        for ports in workload.targets.iter().map(|target| Ports::new(workload, pod, target)) {
            let is_open =
                |number: i64| rules.iter().any(|rule| rule.covers(number, &ports.named) && rule.admits(activator));
            for number in ports.needed.into_iter().flatten().filter(|number| !is_open(*number)) {
                numbers.insert(number);
                let restricting = applying(policies, pod).filter(|policy| policy.ingress.is_some());
                closing.extend(restricting.map(|policy| &*policy.name.name));
            }
        }
    }
    (!numbers.is_empty()).then(|| ClosedPorts::new(&closing, &numbers, activator))
}

/// Decides who may call each route, and on which path.
fn of_callers(
    policies: &[Arc<PolicyInfo>],
    workload: &Workload<'_>,
    activator: &Subject,
    autoscaler: &Subject,
) -> Access {
    let mut access = Access { callers: vec![None; workload.targets.len()], ..Access::default() };
    for pod in workload.pods {
        let egress = rules_of(applying(policies, pod).map(|policy| &policy.egress));
        let reports = |rule: &&Rule| rule.covers(STATS_PORT.into(), &BTreeMap::new()) && rule.admits(autoscaler);
        access.pins_path |= egress.is_some_and(|rules| !rules.iter().any(reports));
        let Some(rules) = rules_of(applying(policies, pod).map(|policy| &policy.ingress)) else { continue };
        for (target, callers) in workload.targets.iter().zip(&mut access.callers) {
            let ports = Ports::new(workload, pod, target);
            let peers_at = |numbers: &[Option<i64>]| {
                peers(
                    rules
                        .iter()
                        .copied()
                        .filter(|rule| numbers.iter().flatten().any(|number| rule.covers(*number, &ports.named))),
                )
            };
            let all = peers_at(&[ports.app, ports.sidecar]);
            let is_ours_only =
                all.as_ref().is_some_and(|all| !all.is_empty() && all.iter().all(|peer| activator.is_named_by(peer)));
            let is_delegated = is_ours_only && workload.may_delegate;
            access.admits_nobody |= is_ours_only && !is_delegated;
            let direct = ports.sidecar.and_then(|number| peers_at(&[Some(number)]));
            let is_kept_out = |peer: &Peer| {
                direct.as_ref().is_some_and(|peers| !peers.contains(peer)) && !activator.is_named_by(peer)
            };
            access.pins_path |=
                is_ours_only || all.as_ref().map_or(direct.is_some(), |all| all.iter().any(is_kept_out));
            // While pods differ, as in a rollout, a caller of any restricted pod may call.
            if !is_delegated && let Some(all) = all {
                extend(callers.get_or_insert_default(), all);
            }
        }
    }
    access
}

/// The ports of one pod that a route's requests may arrive at.
pub(super) struct Ports {
    pub(super) named: BTreeMap<String, i64>,
    pub(super) app: Option<i64>,
    pub(super) sidecar: Option<i64>,
    /// Those that the activators connect to, now or once the pod is replaced.
    needed: [Option<i64>; 2],
}

impl Ports {
    pub(super) fn new(workload: &Workload<'_>, pod: &PodTraits, target: &PortRef) -> Ports {
        let mut named = pod.ports.clone();
        let app = match target {
            PortRef::Number(number) => Some(*number),
            PortRef::Name(name) => named.get(name).copied(),
        };
        let is_served = workload.uses_sidecar && workload.targets.first() == Some(&target);
        let present = if is_served { named.get(SIDECAR_PORT_NAME).copied() } else { None };
        let is_taken = |number| app == Some(number) || named.values().any(|own| *own == number);
        let expected = if is_served && workload.gets_sidecar { first_free(SIDECAR_PORT, is_taken) } else { None };
        let sidecar = present.or(expected.map(i64::from));
        named.extend(sidecar.map(|number| (SIDECAR_PORT_NAME.to_owned(), number)));
        let is_app_needed = sidecar.is_none() || (present.is_none() && workload.is_running);
        Ports { named, app, sidecar, needed: [sidecar, if is_app_needed { app } else { None }] }
    }
}

/// The rules of all policies for one direction, or `None` if none restricts it.
fn rules_of<'a>(directions: impl Iterator<Item = &'a Option<Vec<Rule>>>) -> Option<Vec<&'a Rule>> {
    let restricting: Vec<_> = directions.flatten().collect();
    (!restricting.is_empty()).then(|| restricting.into_iter().flatten().collect())
}

fn peers<'a>(mut rules: impl Iterator<Item = &'a Rule>) -> Peers {
    rules.try_fold(Vec::new(), |mut all, rule| {
        extend(&mut all, rule.peers.iter().cloned());
        (!rule.peers.is_empty()).then_some(all)
    })
}

fn extend(all: &mut Vec<Peer>, more: impl IntoIterator<Item = Peer>) {
    for peer in more {
        if !all.contains(&peer) {
            all.push(peer);
        }
    }
}

impl ClosedPorts {
    fn new(policies: &BTreeSet<&str>, numbers: &BTreeSet<i64>, activator: &Subject) -> ClosedPorts {
        let namespace = rules::of_namespace(&activator.namespace);
        let pods = rules::with_labels(labels_of("activator"));
        let ports: Vec<_> = numbers.iter().map(|number| json!({"port": number})).collect();
        let rule = json!({"from": [{"namespaceSelector": namespace, "podSelector": pods}], "ports": ports});
        let names = policies.iter().take(3).copied().collect::<Vec<_>>().join(", ");
        let numbers = numbers.iter().map(i64::to_string).collect::<Vec<_>>().join(", ");
        let cause = format!("NetworkPolicy {names} keeps the activators from reaching the pods on port {numbers}");
        ClosedPorts { cause, rule: rule.to_string() }
    }

    /// For ports that only a sidecar would use.
    pub fn how_to_allow_sidecar(&self) -> String {
        format!("{}; to allow a sidecar, add the ingress rule {}", self.cause, self.rule)
    }
}

fn advice(ClosedPorts { cause, rule }: &ClosedPorts) -> String {
    format!("{cause}; add the ingress rule {rule} beside those for the callers")
}
