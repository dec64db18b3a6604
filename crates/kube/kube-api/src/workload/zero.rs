//! Who has brought a workload to zero replicas.
//!
//! A manifest that has always said `replicas: 0` writes that number whenever it is applied. Only a new zero asks for a
//! stop, so the cache remembers what the last manifest has said.

use super::WorkloadInfo;
use crate::client::appliers;
use kube::api::DynamicObject;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Zero {
    /// The workload has never had a replica.
    Created,
    /// `is_repeated` is `None` if the earlier manifest is not known.
    Manifest { is_repeated: Option<bool> },
    /// A command has written it, or Zeroscale.
    Command,
}

/// Returns `None` for a workload with replicas.
pub(super) fn of(object: &DynamicObject, previous: Option<&WorkloadInfo>) -> Option<Zero> {
    match previous.and_then(|previous| previous.zero) {
        _ if object.data["spec"]["replicas"] != 0 => None,
        _ if object.metadata.generation == Some(1) => Some(Zero::Created),
        _ if !appliers::are_replicas_from_manifest(&object.metadata) => Some(Zero::Command),
        known @ Some(Zero::Manifest { .. }) => known,
        _ => Some(Zero::Manifest { is_repeated: previous.and_then(|previous| previous.manifest_has_zero) }),
    }
}

/// For [`WorkloadInfo::manifest_has_zero`], from the other fields of `new`.
pub(super) fn is_in_manifest(
    object: &DynamicObject,
    new: &WorkloadInfo,
    previous: Option<&WorkloadInfo>,
) -> Option<bool> {
    if let Some(replicas) = new.last_applied_replicas {
        return Some(replicas == 0);
    }
    // The webhook has replaced the manifest's number, which still owns the field.
    if let Some(overruled) = new.overruled.filter(|_| new.overruled != previous.and_then(|old| old.overruled)) {
        return Some(overruled.replicas == 0);
    }
    let is_new = previous.is_none_or(|previous| previous.zero != new.zero);
    if is_new && appliers::are_replicas_from_manifest(&object.metadata) {
        return Some(new.zero.is_some());
    }
    previous?.manifest_has_zero
}
