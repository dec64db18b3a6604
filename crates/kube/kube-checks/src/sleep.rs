//! What a sleep would harm. Each harm keeps the service awake until its owner acknowledges it. No I/O.

use crate::Warning;
use crate::inputs::Inputs;
use crate::other_ports::OtherWays;
use kube_api::resource::condition::Reason;
use kube_api::workload::{RolloutHold, WorkloadInfo};
use std::borrow::Cow;

pub const DELETES_CLAIMS: Kind = Kind::new(Reason::DeletesClaims, "deletes-claims", "its volume claims");
pub const HELD_ROLLOUT: Kind = Kind::new(Reason::HeldRollout, "held-rollout", "its held rollout");
const ORDERED_MEMBERS: Kind = Kind::new(Reason::OrderedMembers, "ordered-members", "its ordered members");
const EPHEMERAL_DATA: Kind = Kind::new(Reason::EphemeralData, "ephemeral-data", "its ephemeral volume");
const HOST_PATH: Kind = Kind::new(Reason::HostPath, "host-path", "its hostPath volume");
const POD_BACKUP: Kind = Kind::new(Reason::PodBackup, "pod-backup", "its backups");
const OTHER_PORTS: Kind = Kind::new(Reason::OtherPort, "other-ports", "its other ports");
pub(crate) const KINDS: [Kind; 7] =
    [DELETES_CLAIMS, HELD_ROLLOUT, ORDERED_MEMBERS, EPHEMERAL_DATA, HOST_PATH, POD_BACKUP, OTHER_PORTS];

pub struct Kind {
    reason: Reason,
    /// Its entry in `spec.acknowledge`.
    pub entry: &'static str,
    /// Completes "needed by".
    subject: &'static str,
}

impl Kind {
    const fn new(reason: Reason, entry: &'static str, subject: &'static str) -> Kind {
        Kind { reason, entry, subject }
    }
}

struct Harm {
    kind: Kind,
    keeps: Keeps,
    /// What follows the workload's name.
    problem: String,
    /// The alternative to acknowledging it.
    remedy: Cow<'static, str>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Keeps {
    /// A workload that is at zero has nothing to lose, and stays there.
    Last,
    /// The same, but any step down does harm.
    Every,
    /// A pod is started if there is none.
    One,
}

/// The least replicas that do no harm, unless a pause asks for fewer. `current` is the workload's replicas.
pub fn least_replicas(inputs: &Inputs<'_>, current: i64) -> i64 {
    let awake = i64::from(inputs.scaled.settings.revision.scale.activation_scale);
    let least = |harm: &Harm| match harm.keeps {
        Keeps::Last => awake.min(current),
        Keeps::Every => current,
        Keeps::One => awake,
    };
    harms(inputs).iter().map(least).max().unwrap_or(0)
}

/// For `status.awakeFor`.
pub fn awake_for(inputs: &Inputs<'_>, current: i64) -> Option<&'static str> {
    let mut in_force = harms(inputs).into_iter().filter(|harm| current > 0 || harm.keeps == Keeps::One);
    let has_own_minimum = inputs.scaled.spec.scaling.min_scale > 0 || inputs.scaled.pause.is_some();
    in_force.next().filter(|_| !has_own_minimum && !inputs.scaled.status.stopped).map(|harm| harm.kind.subject)
}

/// Whether replacing a pod would do harm, as a sleep would.
pub(crate) fn pins_pods(inputs: &Inputs<'_>) -> bool {
    let Some(workload) = &inputs.workload.info else { return false };
    of_storage(workload).any(|harm| !inputs.scaled.spec.acknowledges(harm.kind.entry))
}

/// Whether fewer replicas would delete claims, or might because the StatefulSet has not been listed yet. Not even a
/// pause may lower them then.
pub fn risks_claims(inputs: &Inputs<'_>) -> bool {
    let deletes_claims = match (&inputs.workload.info, &inputs.scaled.status.binding) {
        (Some(info), _) => info.storage.deletes_claims,
        (None, Some(binding)) => inputs.is_stateful() && binding.target.api_version == "apps/v1",
        (None, None) => false,
    };
    deletes_claims && !inputs.scaled.spec.acknowledges(DELETES_CLAIMS.entry)
}

pub(crate) fn warnings(inputs: &Inputs<'_>) -> Vec<Warning> {
    let spec = &inputs.scaled.spec;
    let warning = |Harm { kind, keeps, problem, remedy }| {
        let effect = match keeps {
            Keeps::Every if spec.is_scaled_by_keda() => "so it stays awake, but KEDA may still remove pods",
            Keeps::Every => "so it is never scaled down",
            Keeps::Last | Keeps::One => "so it stays awake",
        };
        let line = spec.acknowledging(kind.entry);
        (kind.reason, format!("{} {problem}, {effect}; {remedy}, or else set {line}", spec.scale_target_ref))
    };
    let matters = |harm: &Harm| spec.scaling.min_scale == 0 || harm.keeps == Keeps::Every;
    harms(inputs).into_iter().filter(matters).map(warning).collect()
}

/// Those that are not acknowledged, the worst first.
fn harms(inputs: &Inputs<'_>) -> Vec<Harm> {
    let of_workload = inputs.workload.info.iter().flat_map(|workload| {
        let of_spec = [deleted_claims(workload), held_rollout(workload), ordered_members(inputs, workload)];
        of_spec.into_iter().flatten().chain(of_storage(workload)).chain(backup(workload))
    });
    let all = of_workload.chain(inputs.services.other_ways.as_ref().map(other_ways));
    all.filter(|harm| !inputs.scaled.spec.acknowledges(harm.kind.entry)).collect()
}

fn deleted_claims(workload: &WorkloadInfo) -> Option<Harm> {
    workload.storage.deletes_claims.then(|| Harm {
        kind: DELETES_CLAIMS,
        keeps: Keeps::Every,
        problem: "deletes the volume claims of each pod that is scaled away".to_owned(),
        remedy: "set persistentVolumeClaimRetentionPolicy.whenScaled to Retain".into(),
    })
}

/// At zero, Kubernetes counts a rollout as complete and forgets the old template.
fn held_rollout(workload: &WorkloadInfo) -> Option<Harm> {
    let (state, remedy, otherwise) = match workload.held_by? {
        RolloutHold::Paused => ("a paused rollout", "resume it", Some(Keeps::Last)),
        // The next template would be complete as soon as it is applied.
        RolloutHold::Partition => ("a partition", "set the partition to 0", Some(Keeps::One)),
        RolloutHold::OnDelete => ("pods that wait for OnDelete", "delete them", None),
    };
    let keeps = if workload.has_outdated_pods && workload.zero.is_none() { Keeps::Every } else { otherwise? };
    let problem = format!("has {state}, and a sleep would give all pods the newest template");
    Some(Harm { kind: HELD_ROLLOUT, keeps, problem, remedy: remedy.into() })
}

fn ordered_members(inputs: &Inputs<'_>, workload: &WorkloadInfo) -> Option<Harm> {
    (inputs.is_stateful() && workload.starts_in_order && inputs.fewest_pods() > 1).then(|| Harm {
        kind: ORDERED_MEMBERS,
        keeps: Keeps::Last,
        problem: "starts each member once the one before is ready, and would never wake if that takes a quorum".into(),
        remedy: "create it anew with podManagementPolicy: Parallel".into(),
    })
}

fn of_storage(workload: &WorkloadInfo) -> impl Iterator<Item = Harm> {
    let ephemeral = workload.storage.ephemeral_volume.iter().map(|volume| Harm {
        kind: EPHEMERAL_DATA,
        keeps: Keeps::Last,
        problem: format!("would lose the data in its volume {volume} with its pod"),
        remedy: "make that a persistent volume".into(),
    });
    let on_node = workload.storage.host_volume.iter().map(|volume| Harm {
        kind: HOST_PATH,
        keeps: Keeps::Last,
        problem: format!("could wake on another node than that of its hostPath volume {volume}"),
        remedy: "give it a nodeSelector for kubernetes.io/hostname".into(),
    });
    ephemeral.chain(on_node)
}

fn backup(workload: &WorkloadInfo) -> Option<Harm> {
    workload.storage.backup_annotation.map(|key| Harm {
        kind: POD_BACKUP,
        keeps: Keeps::One,
        problem: format!("has the annotation {key}, for a backup that skips a workload without pods"),
        remedy: "back it up by volume snapshots".into(),
    })
}

fn other_ways(OtherWays { list, has_other_service, line }: &OtherWays) -> Harm {
    let reason = if *has_other_service { Reason::OtherService } else { Reason::OtherPort };
    Harm {
        kind: Kind { reason, ..OTHER_PORTS },
        keeps: Keeps::One,
        problem: format!("is also reached at {list}, where requests wake nothing"),
        remedy: match line {
            Some(line) => format!("set {line} if all those speak clear-text HTTP").into(),
            None => "remove what nobody calls".into(),
        },
    }
}
