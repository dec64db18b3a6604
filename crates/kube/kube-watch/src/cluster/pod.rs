//! What is kept of a pod.

use super::sidecar::SidecarInfo;
use crate::doze::Dozing;
use crate::signals::usage::Resources;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Toleration};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::ObjectMeta;
use kube_api::cache::{Entry, Key};
use kube_api::name::Name;
use kube_api::pod::{Container, Pod};
use kube_api::resource::Labels;
use kube_api::resource::spec::PortRef;
use kube_api::selector::selects;
use kube_api::{names, vendors};
use policy::scaling::needs::NEEDS_MAX;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// A container that fails again within this time is in a crash loop, before the kubelet says so.
const SHORT_RUN: SignedDuration = SignedDuration::from_secs(10);

#[derive(Clone, Debug, PartialEq)]
pub struct PodInfo {
    pub name: Name,
    pub uid: String,
    pub labels: BTreeMap<String, String>,
    /// Kind and name of the workload that created it.
    pub workload: Option<(String, String)>,
    pub service_account: String,
    pub node: Option<String>,
    pub ips: Vec<IpAddr>,
    /// Its node's address in the second IP family.
    pub(crate) second_host_ip: Option<IpAddr>,
    pub named_ports: Vec<(String, i32)>,
    pub sidecar: Option<Box<SidecarInfo>>,
    /// Why the webhook gave it no sidecar.
    pub not_injected: Option<String>,
    /// The vendor of the mesh whose proxy it has.
    pub mesh: Option<&'static str>,
    /// Its image, if it is an ingress controller whose version matters.
    pub tracked_image: Option<Box<str>>,
    /// It is meant to end, as the pod of a Job or a test is.
    pub runs_once: bool,
    pub ready: bool,
    pub was_ready: bool,
    /// It was ready by its kubelet's last word, which Kubernetes has overruled because the node is not.
    pub node_is_down: bool,
    /// Its tolerations ask that it is never evicted from an unreachable node.
    pub stays_on_node: bool,
    /// It has the readiness gate [`names::IN_SERVICE`], which only activators have.
    pub has_gate: bool,
    /// The status of that condition.
    pub in_service: Option<bool>,
    /// Whether it has the condition [`names::UNLISTED`].
    pub unlisted: bool,
    pub terminating: bool,
    /// A container has a preStop hook, ours or its own.
    pub(crate) has_pre_stop_hook: bool,
    /// It is terminating with a grace period of under a minute.
    pub is_hurried: bool,
    /// It has succeeded or failed, and its address may be another pod's by now.
    pub finished: bool,
    pub(crate) has_failed: bool,
    /// When a container last ended.
    pub exited: Option<Timestamp>,
    /// A container that was restarted before has ended, so the kubelet may back off.
    pub has_exited_again: bool,
    /// The ScaledServices that its annotation names.
    pub needs: Box<[Box<str>]>,
    /// The annotation has more names than `needs` can hold.
    pub has_too_many_needs: bool,
    pub created: Option<Timestamp>,
    /// When a kubelet took it on.
    pub started: Option<Timestamp>,
    pub deletion_cost: Option<String>,
    /// Why a container does not start.
    pub failure: Option<String>,
    /// The scheduler's explanation, while no node fits.
    pub unschedulable: Option<String>,
    /// With the original requests while it dozes.
    pub resources: Resources,
    pub doze: Option<Box<Dozing>>,
}

pub const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
/// Marks the pods to remove first.
pub const IDLE_COST: &str = "-1001";
/// Marks a woken pod that cannot have its requests back.
pub const SHRUNK_COST: &str = "-2147483647";

impl Entry for PodInfo {
    type Object = Pod;

    fn new(name: Name, pod: Pod, previous: Option<&PodInfo>) -> PodInfo {
        let meta = pod.metadata;
        let mut spec = pod.spec.unwrap_or_default();
        let status = pod.status.unwrap_or_default();
        let doze = Dozing::new(&meta, &spec, &status).map(Box::new);
        for container in &mut spec.containers {
            if let Some(original) = doze.as_ref().and_then(|doze| doze.record.original.get(&container.name)) {
                container.resources.get_or_insert_default().requests = Some(original.clone());
            }
        }
        let condition = |kind| status.conditions.iter().flatten().find(|condition| condition.type_ == kind);
        let annotation = |key| meta.annotations.as_ref()?.get(key).cloned();
        let needs = annotation(names::NEEDS_ANNOTATION).unwrap_or_default();
        let uid = meta.uid.clone().unwrap_or_default();
        let is_true = |kind| condition(kind).map(|condition| condition.status == "True");
        let ready = is_true("Ready") == Some(true);
        let is_unexplained = condition("Ready").is_some_and(|ready| ready.reason.as_deref().is_none_or(str::is_empty));
        let sidecar = SidecarInfo::new(&meta, &spec, &status).map(Box::new);
        let containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
        let mesh = containers.clone().find_map(|container| vendors::mesh_of(&container.name));
        let tracked_image = containers
            .clone()
            .filter_map(|container| container.image.as_deref())
            .find(|image| vendors::is_tracked(image));
        let ports = containers.flat_map(|container| container.ports.iter().flatten());
        let statuses = || status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
        PodInfo {
            name,
            resources: Resources::new(&spec, &status),
            doze,
            workload: workload(&meta),
            ips: status.pod_ips.iter().flatten().filter_map(|address| address.ip.parse().ok()).collect(),
            second_host_ip: status.host_ips.iter().flatten().nth(1).and_then(|address| address.ip.parse().ok()),
            named_ports: ports.filter_map(|port| Some((port.name.clone()?, port.container_port))).collect(),
            not_injected: if sidecar.is_none() { annotation(names::INJECTED_ANNOTATION) } else { None },
            mesh,
            tracked_image: tracked_image.map(Box::from),
            runs_once: spec.restart_policy.as_ref().is_some_and(|policy| policy != "Always"),
            sidecar,
            ready,
            was_ready: ready || previous.is_some_and(|previous| previous.uid == uid && previous.was_ready),
            node_is_down: !ready && is_unexplained && is_true("ContainersReady") == Some(true),
            stays_on_node: spec.tolerations.iter().flatten().any(tolerates_lost_node),
            has_gate: spec.readiness_gates.iter().flatten().any(|gate| gate.condition_type == names::IN_SERVICE),
            in_service: is_true(names::IN_SERVICE),
            unlisted: is_true(names::UNLISTED) == Some(true),
            terminating: meta.deletion_timestamp.is_some(),
            has_pre_stop_hook: spec.containers.iter().any(Container::has_pre_stop_hook),
            is_hurried: meta.deletion_grace_period_seconds.is_some_and(|seconds| seconds < 60),
            finished: matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")),
            has_failed: status.phase.as_deref() == Some("Failed"),
            exited: statuses().filter_map(|container| Some(last_exit(container)?.finished_at.as_ref()?.0)).max(),
            has_exited_again: statuses().any(|container| repeated_exit(container).is_some()),
            has_too_many_needs: needed_names(&needs).nth(NEEDS_MAX).is_some(),
            needs: needed_names(&needs).take(NEEDS_MAX).map(Box::from).collect(),
            deletion_cost: annotation(DELETION_COST),
            failure: statuses().find_map(failure),
            unschedulable: condition("PodScheduled")
                .filter(|scheduled| scheduled.status == "False")
                .map(|scheduled| scheduled.message.clone().unwrap_or_default()),
            created: meta.creation_timestamp.map(|time| time.0),
            started: status.start_time.map(|time| time.0),
            uid,
            labels: meta.labels.unwrap_or_default(),
            service_account: spec.service_account_name.unwrap_or_default(),
            node: spec.node_name,
        }
    }

    fn keys(&self) -> Vec<Key> {
        let calls_us = !self.finished && (self.sidecar.is_some() || self.service_account == names::ACTIVATOR);
        let is_hook = !self.finished && self.service_account == names::UNINSTALL;
        let hook = is_hook.then(|| Key::new((&self.name.namespace, names::UNINSTALL)));
        let addresses = if calls_us { &self.ips[..] } else { &[] };
        let dozing = self.doze.as_ref().map(|_| Key::new(names::DOZE_ANNOTATION));
        self.label_keys()
            .chain(addresses.iter().map(Key::new))
            .chain(hook)
            .chain(dozing)
            .chain(self.needs.iter().map(|needed| Key::needing(&self.name.namespace, needed)))
            .chain((!self.needs.is_empty()).then(|| Key::new(names::NEEDS_ANNOTATION)))
            .chain((self.tracked_image.is_some() && !self.finished).then(tracked_image_key))
            .chain(self.node.as_deref().map(Key::node))
            .collect()
    }
}

impl PodInfo {
    pub(super) fn label_keys(&self) -> impl Iterator<Item = Key> {
        let labels = self.labels.iter().map(|(key, value)| Some((key.as_str(), value.as_str())));
        labels.chain([None]).map(|label| Key::label(&self.name.namespace, label))
    }

    pub fn workload_key(&self) -> Option<Key> {
        self.workload.as_ref().map(|(kind, name)| Key::workload(&self.name.namespace, kind, name))
    }

    /// Whether its user has set a deletion cost, which must stay.
    pub fn has_own_deletion_cost(&self) -> bool {
        self.deletion_cost.as_deref().is_some_and(|cost| ![IDLE_COST, SHRUNK_COST].contains(&cost))
    }

    /// Set while it dozes.
    pub fn dozing(&self) -> Option<&Dozing> {
        self.doze.as_deref().filter(|doze| doze.is_dozing() && !self.terminating)
    }

    pub fn is_serving(&self) -> bool {
        self.ready && !self.terminating && !self.ips.is_empty() && !self.is_out_of_service()
    }

    /// Whether the leader has taken this pod of ours out of service.
    pub fn is_out_of_service(&self) -> bool {
        self.in_service == Some(false)
    }

    /// Whether it may get requests on its sidecar's word. That ends when the API
    /// first reports it as ready, failing or terminating.
    pub(crate) fn may_serve_early(&self) -> bool {
        let is_known = self.sidecar.as_ref().is_some_and(|sidecar| sidecar.knows_readiness);
        is_known && !self.was_ready && !self.terminating && self.failure.is_none()
    }

    /// Whether requests may go to this pod of a workload. `selector` is its Service's, if that leaves out some pods.
    pub fn is_routed_by(&self, selector: Option<&Labels>) -> bool {
        selector.is_none_or(|selector| selects(selector, &self.labels))
    }

    pub fn app_port(&self, port: &PortRef) -> Option<u16> {
        match port {
            PortRef::Number(number) => (*number).try_into().ok(),
            PortRef::Name(name) => self.named_ports.iter().find(|(own, _)| own == name)?.1.try_into().ok(),
        }
    }

    /// Its sidecar, unless that was made for another port of the app.
    pub fn sidecar_for(&self, port: &PortRef) -> Option<&SidecarInfo> {
        self.sidecar.as_deref().filter(|sidecar| sidecar.app_port.is_none_or(|own| Some(own) == self.app_port(port)))
    }

    /// The label by which its workload tells pod templates apart.
    pub fn revision(&self) -> Option<&String> {
        ["pod-template-hash", "controller-revision-hash"].into_iter().find_map(|key| self.labels.get(key))
    }

    /// Where requests for the scaled port go.
    pub fn serving_port(&self, port: &PortRef) -> Option<u16> {
        self.sidecar_for(port).map(|sidecar| sidecar.port).or_else(|| self.app_port(port))
    }
}

/// Finds the pods that have a `tracked_image`.
pub fn tracked_image_key() -> Key {
    Key::new("tracked image")
}

/// Every pod gets a toleration of 300 s unless it has one of its own.
fn tolerates_lost_node(toleration: &Toleration) -> bool {
    let is = |given: &Option<String>, wanted| given.as_deref().is_none_or(|text| text.is_empty() || text == wanted);
    is(&toleration.key, "node.kubernetes.io/unreachable")
        && is(&toleration.effect, "NoExecute")
        && toleration.toleration_seconds.is_none_or(|seconds| seconds > 300)
}

/// A Deployment names its ReplicaSets `NAME-HASH`, so it is known without a watch of them.
fn workload(meta: &ObjectMeta) -> Option<(String, String)> {
    let owner = meta.owner_references.iter().flatten().find(|owner| owner.controller == Some(true))?;
    let hash = meta.labels.as_ref().and_then(|labels| labels.get("pod-template-hash"));
    Some(match hash.and_then(|hash| owner.name.strip_suffix(hash)?.strip_suffix('-')) {
        Some(deployment) if owner.kind == "ReplicaSet" => ("Deployment".to_owned(), deployment.to_owned()),
        _ => (owner.kind.clone(), owner.name.clone()),
    })
}

/// Takes `db, cache`, one name a line, and a list in YAML or JSON.
fn needed_names(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| letter.is_whitespace() || ",[]\"'".contains(letter));
    words.filter(|word| !["", "-"].contains(word))
}

pub(super) fn last_exit(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.state.iter().chain(&container.last_state).find_map(|state| state.terminated.as_ref())
}

fn repeated_exit(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    if container.restart_count > 0 { container.state.as_ref()?.terminated.as_ref() } else { None }
}

fn is_failed_start(exit: &ContainerStateTerminated) -> bool {
    exit.exit_code != 0 && !has_run_long(exit) && !is_from_outside(exit)
}

fn has_run_long(exit: &ContainerStateTerminated) -> bool {
    let Some((started, finished)) = exit.started_at.as_ref().zip(exit.finished_at.as_ref()) else { return false };
    // A container whose command could not be run has the epoch as its start.
    started.0 != Timestamp::UNIX_EPOCH && finished.0.duration_since(started.0) >= SHORT_RUN
}

/// Whether the container got SIGKILL, other than for its memory, or vanished as it does in a reboot.
pub(super) fn is_from_outside(exit: &ContainerStateTerminated) -> bool {
    match exit.reason.as_deref() {
        Some("Unknown" | "ContainerStatusUnknown") => true,
        Some("OOMKilled") => false,
        _ => exit.exit_code == 128 + 9,
    }
}

/// The cause reaches callers, so it leaves out the kubelet's message, which can
/// name registries and Secrets. The kubelet alternates between an error and its
/// back-off; both give the same text.
pub(super) fn failure(container: &ContainerStatus) -> Option<String> {
    let state = container.state.as_ref()?;
    let crash_loop = || match last_exit(container) {
        Some(exit) => format!("CrashLoopBackOff (exit code {})", exit.exit_code),
        None => "CrashLoopBackOff".to_owned(),
    };
    let crashed_again = repeated_exit(container).is_some_and(is_failed_start);
    let cause = match state.waiting.as_ref().and_then(|waiting| waiting.reason.as_deref()) {
        Some("ErrImagePull" | "ImagePullBackOff") => "ImagePullBackOff".to_owned(),
        Some("CrashLoopBackOff") => crash_loop(),
        Some(
            reason @ ("InvalidImageName" | "ErrImageNeverPull" | "CreateContainerConfigError" | "RunContainerError"),
        ) => reason.to_owned(),
        None if crashed_again => crash_loop(),
        _ => return None,
    };
    Some(format!("container {} cannot start: {cause}", container.name))
}
