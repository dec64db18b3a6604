//! Where a workload's pods keep their data.

use serde_json::Value;

/// Volumes that hold nothing once their pod is gone.
const TRANSIENT_VOLUMES: [&str; 7] =
    ["configMap", "downwardAPI", "emptyDir", "ephemeral", "image", "projected", "secret"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Storage {
    /// Kubernetes deletes the claims of each pod that is scaled away.
    pub deletes_claims: bool,
    /// A volume has a claim that belongs to its pod.
    pub has_ephemeral_claim: bool,
    /// A volume outlasts its pod.
    pub is_persistent: bool,
}

impl Storage {
    /// `spec` is that of a Deployment or StatefulSet.
    pub fn of(spec: &Value) -> Storage {
        let has_claims = spec["volumeClaimTemplates"].as_array().is_some_and(|claims| !claims.is_empty());
        let volumes = || spec["template"]["spec"]["volumes"].as_array().into_iter().flatten();
        let is_transient = |volume: &Value| TRANSIENT_VOLUMES.iter().any(|kind| volume[kind].is_object());
        Storage {
            deletes_claims: has_claims && spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete",
            has_ephemeral_claim: volumes().any(|volume| volume["ephemeral"].is_object()),
            is_persistent: has_claims || !volumes().all(is_transient),
        }
    }
}
