//! What is kept of Deployments and StatefulSets. Of other kinds only the scale is known.

pub mod probes;
pub mod storage;
pub mod trial;
pub mod verdict;
pub mod zero;

use crate::annotations::short_annotations;
use crate::cache::{Entry, Key};
use crate::client::appliers;
use crate::hash::hash;
use crate::inject::grace;
use crate::name::Name;
use crate::names::{LAST_APPLIED_ANNOTATION, OVERRULED_ANNOTATION};
use crate::resource::Labels;
use crate::resource::spec::PortRef;
use crate::vendors;
use crate::vendors::facts::{Marks, PodFacts};
use crate::workload::probes::Probes;
use crate::workload::storage::Storage;
use crate::workload::zero::Zero;
use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{ApiResource, DynamicObject, ObjectMeta};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// A Deployment's default. A StatefulSet has none of its own.
const PROGRESS_DEADLINE: Duration = Duration::from_secs(600);

pub fn kinds() -> [ApiResource; 2] {
    [ApiResource::erase::<Deployment>(&()), ApiResource::erase::<StatefulSet>(&())]
}

/// It leaves out the number of replicas, whose every change would cause another pass.
#[derive(Debug, PartialEq)]
pub struct WorkloadInfo {
    pub name: Name,
    /// The [`hash`] of its pod template.
    pub template: String,
    /// The template's labels.
    pub labels: Labels,
    /// The template's named ports.
    pub ports: BTreeMap<String, i64>,
    /// A port of the node that leads to the pods.
    pub host_port: Option<i64>,
    pub probes: Probes,
    pub pod_facts: PodFacts,
    pub rollout: Rollout,
    /// Why a new template does not replace all running pods.
    pub held_by: Option<RolloutHold>,
    /// Its rollout is held, and some pods lack the template, or may.
    pub has_outdated_pods: bool,
    /// For a StatefulSet: its pods start in turn, each once the readiness probe of the one before passes.
    pub starts_in_order: bool,
    /// How many pods have the template, while others do not.
    pub updated: i64,
    /// Who applies `spec.replicas`. Scaling takes the field from that manager, so it is remembered.
    pub replicas_applier: Option<Applier>,
    /// The replicas in the manifest that `kubectl apply` has last applied.
    pub last_applied_replicas: Option<i64>,
    /// The kind and name of the object that controls it, which is usually an operator's.
    pub controller: Option<String>,
    /// Its strategy lets a new pod run beside an old one.
    pub may_surge: bool,
    /// Its strategy starts new pods only when all old ones are gone.
    pub recreates: bool,
    pub has_several_replicas: bool,
    /// Set while it has no replicas.
    pub zero: Option<Zero>,
    /// Whether its last manifest says `replicas: 0`, if that is known.
    pub manifest_has_zero: Option<bool>,
    /// The message of a Deployment's ReplicaFailure condition.
    pub replica_failure: Option<String>,
    /// How long a rollout may make no progress.
    pub progress_deadline: Duration,
    /// The template's grace period, unless the template has the sidecar already.
    pub grace_seconds: Option<u64>,
    pub storage: Storage,
    pub overruled: Option<Overruled>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Applier {
    pub manager: String,
    /// The value that it has set, while it owns the field.
    pub replicas: Option<i64>,
}

/// Replicas that the owner has asked for in vain.
/// The webhook writes it to an annotation, because any replica may be the one that is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overruled {
    pub replicas: u32,
    pub time: Timestamp,
}

/// How the owner keeps a rollout from going on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutHold {
    Paused,
    Partition,
    OnDelete,
}

/// How far the template has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rollout {
    /// Running pods are not replaced: the rollout is paused, partitioned or left to the user.
    Manual,
    Pending,
    /// There are pods, and all have the template.
    Started,
    /// One of them has been available: ready for `minReadySeconds`.
    Proven,
}

impl Entry for WorkloadInfo {
    type Object = DynamicObject;
    const OPTIONAL: bool = true;

    fn new(name: Name, object: DynamicObject, previous: Option<&WorkloadInfo>) -> WorkloadInfo {
        let spec = &object.data["spec"];
        let status = &object.data["status"];
        let template = hash(&spec["template"]);
        let strategy = &spec["updateStrategy"];
        let surge = &spec["strategy"]["rollingUpdate"]["maxSurge"];
        let count = |key: &str| status[key].as_i64().unwrap_or(0);
        let held_by = match strategy["rollingUpdate"]["partition"].as_i64() {
            _ if spec["paused"] == true => Some(RolloutHold::Paused),
            _ if strategy["type"] == "OnDelete" => Some(RolloutHold::OnDelete),
            Some(1..) => Some(RolloutHold::Partition),
            _ => None,
        };
        let is_observed = Some(count("observedGeneration")) >= object.metadata.generation;
        let is_started = is_observed && count("replicas") > 0 && count("updatedReplicas") == count("replicas");
        let same_template = previous.filter(|old| old.template == template);
        let was_proven = same_template.is_some_and(|old| old.rollout == Rollout::Proven);
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        let failure =
            conditions.find(|condition| condition["type"] == "ReplicaFailure" && condition["reason"] == "FailedCreate");
        let containers = ["containers", "initContainers"].map(|list| spec["template"]["spec"][list].as_array());
        let containers = || containers.into_iter().flatten().flatten();
        let ports = containers().filter_map(|container| container["ports"].as_array()).flatten();
        let metadata: ObjectMeta = serde_json::from_value(spec["template"]["metadata"].clone()).unwrap_or_default();
        let annotations = short_annotations(&metadata);
        let labels = metadata.labels.unwrap_or_default();
        let controller = object.owner_references().iter().find(|owner| owner.controller == Some(true));
        let last_applied = object.annotations().get(LAST_APPLIED_ANNOTATION);
        let probes = Probes::of(&spec["template"]["spec"]);
        let use_host_network = spec["template"]["spec"]["hostNetwork"] == true;
        let host_port = if use_host_network { "containerPort" } else { "hostPort" };
        let info = WorkloadInfo {
            name,
            host_port: ports.clone().find_map(|port| port[host_port].as_i64().filter(|number| *number > 0)),
            ports: ports
                .filter_map(|port| Some((port["name"].as_str()?.to_owned(), port["containerPort"].as_i64()?)))
                .collect(),
            template,
            updated: if is_observed && !is_started && !was_proven { count("updatedReplicas") } else { 0 },
            replicas_applier: replicas_applier(&object, same_template.and_then(|old| old.replicas_applier.as_ref())),
            last_applied_replicas: last_applied.and_then(|json| replicas_in_manifest(json)),
            controller: controller.map(|owner| format!("{} {}", owner.kind, owner.name)),
            may_surge: !recreates(spec) && *surge != 0 && *surge != "0%",
            recreates: recreates(spec),
            has_several_replicas: spec["replicas"].as_i64() > Some(1),
            zero: zero::of(&object, previous),
            manifest_has_zero: None,
            pod_facts: PodFacts {
                marks: Marks { labels: labels.clone(), annotations },
                meshes: containers().filter_map(|container| vendors::mesh_of(container["name"].as_str()?)).collect(),
                use_host_network,
            },
            labels,
            starts_in_order: probes.has_readiness && spec["podManagementPolicy"] != "Parallel",
            probes,
            held_by,
            has_outdated_pods: held_by.is_some() && (!is_observed || count("updatedReplicas") < count("replicas")),
            rollout: match is_started {
                _ if was_proven || (is_started && count("availableReplicas") > 0) => Rollout::Proven,
                _ if held_by.is_some() => Rollout::Manual,
                true => Rollout::Started,
                false => Rollout::Pending,
            },
            replica_failure: failure.and_then(|failure| failure["message"].as_str()).map(str::to_owned),
            grace_seconds: grace::without_sidecar(&spec["template"]),
            progress_deadline: spec["progressDeadlineSeconds"].as_u64().map_or(PROGRESS_DEADLINE, Duration::from_secs),
            storage: Storage::of(spec),
            overruled: object.annotations().get(OVERRULED_ANNOTATION).and_then(|json| serde_json::from_str(json).ok()),
        };
        WorkloadInfo { manifest_has_zero: zero::is_in_manifest(&object, &info, previous), ..info }
    }

    fn keys(&self) -> Vec<Key> {
        self.labels.iter().map(|(key, value)| Key::label(&self.name.namespace, Some((key, value)))).collect()
    }
}

impl WorkloadInfo {
    /// Whether its manifest is known to say `replicas: 1`. One that leaves the field out gives it one replica too.
    pub fn declares_one_replica(&self) -> bool {
        let server_side = self.replicas_applier.as_ref().and_then(|applier| applier.replicas);
        server_side == Some(1) || self.last_applied_replicas == Some(1)
    }
}

pub(crate) fn recreates(spec: &Value) -> bool {
    spec["strategy"]["type"] == "Recreate"
}

/// The number of a Service port's target, unless that has a name which no known template shows.
pub fn target_number(workload: Option<&WorkloadInfo>, target: &PortRef) -> Option<i64> {
    match target {
        PortRef::Number(number) => Some(*number),
        PortRef::Name(name) => workload?.ports.get(name).copied(),
    }
}

fn replicas_in_manifest(json: &str) -> Option<i64> {
    // These types skip the rest of the manifest, which every change of any workload would otherwise decode.
    #[derive(Deserialize)]
    struct Manifest {
        spec: Spec,
    }
    #[derive(Deserialize)]
    struct Spec {
        replicas: Option<i64>,
    }
    let manifest: Manifest = serde_json::from_str(json).ok()?;
    manifest.spec.replicas
}

/// `previous` is from an earlier version with the same template.
fn replicas_applier(object: &DynamicObject, previous: Option<&Applier>) -> Option<Applier> {
    let replicas = object.data["spec"]["replicas"].as_i64();
    match appliers::of(&object.metadata, appliers::REPLICAS) {
        Some(manager) => Some(Applier { manager: manager.to_owned(), replicas }),
        // Only the manager itself gives up the field without changing its value.
        None if previous?.replicas == replicas => None,
        None => Some(Applier { manager: previous?.manager.clone(), replicas: None }),
    }
}
