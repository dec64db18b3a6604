//! Where a workload's pods keep their data.

use serde_json::Value;

/// Volumes that hold nothing once their pod is gone.
const TRANSIENT_VOLUMES: [&str; 7] =
    ["configMap", "downwardAPI", "emptyDir", "ephemeral", "image", "projected", "secret"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Storage {
    /// Each pod has claims of its own, from `volumeClaimTemplates`.
    pub has_claim_templates: bool,
    /// Kubernetes deletes the claims of each pod that is scaled away.
    pub deletes_claims: bool,
    /// A volume has a claim that belongs to its pod.
    pub has_ephemeral_claim: bool,
    /// A volume outlasts its pod.
    pub is_persistent: bool,
    /// The first claim that all of its pods would write to. Even `ReadWriteOnce` admits several pods on one node.
    pub shared_claim: Option<String>,
}

impl Storage {
    /// `spec` is that of a Deployment or StatefulSet.
    pub fn of(spec: &Value) -> Storage {
        let has_claims = spec["volumeClaimTemplates"].as_array().is_some_and(|claims| !claims.is_empty());
        let volumes = || elements(&spec["template"]["spec"]["volumes"]);
        let is_transient = |volume: &Value| TRANSIENT_VOLUMES.iter().any(|kind| volume[kind].is_object());
        Storage {
            has_claim_templates: has_claims,
            deletes_claims: has_claims && spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete",
            has_ephemeral_claim: volumes().any(|volume| volume["ephemeral"].is_object()),
            is_persistent: has_claims || !volumes().all(is_transient),
            shared_claim: volumes().find_map(|volume| shared_claim(spec, volume)),
        }
    }
}

/// The name of the volume's claim, if all pods would write to it.
fn shared_claim(spec: &Value, volume: &Value) -> Option<String> {
    let source = &volume["persistentVolumeClaim"];
    let name = &volume["name"];
    // A StatefulSet's claim template takes the place of the volume with its name.
    let is_per_pod = elements(&spec["volumeClaimTemplates"]).any(|claim| claim["metadata"]["name"] == *name);
    if is_per_pod || source["readOnly"] == true || !is_mounted_for_writing(&spec["template"]["spec"], name) {
        return None;
    }
    source["claimName"].as_str().map(str::to_owned)
}

fn is_mounted_for_writing(pod: &Value, volume: &Value) -> bool {
    let containers = elements(&pod["containers"]).chain(elements(&pod["initContainers"]));
    let mut mounts = containers
        .flat_map(|container| elements(&container["volumeMounts"]).chain(elements(&container["volumeDevices"])));
    mounts.any(|mount| mount["name"] == *volume && mount["readOnly"] != true)
}

pub(super) fn elements(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_claim_is_shared_only_if_every_pod_can_write_to_the_same_one() {
        let claim = json!({"name": "data", "persistentVolumeClaim": {"claimName": "db"}});
        let read_only = json!({"name": "data", "persistentVolumeClaim": {"claimName": "db", "readOnly": true}});
        let writer = json!({"volumeMounts": [{"name": "data"}]});
        let reader = json!({"volumeMounts": [{"name": "data", "readOnly": true}, {"name": "tmp"}]});
        for (pod, is_shared) in [
            (json!({"volumes": [claim], "containers": [reader, writer]}), true),
            (json!({"volumes": [claim], "containers": [reader], "initContainers": [writer]}), true),
            (json!({"volumes": [claim], "containers": [{"volumeDevices": [{"name": "data"}]}]}), true),
            (json!({"volumes": [claim], "containers": [reader]}), false),
            (json!({"volumes": [claim], "containers": [{}]}), false),
            (json!({"volumes": [read_only], "containers": [writer]}), false),
            (json!({"volumes": [{"name": "data", "ephemeral": {}}], "containers": [writer]}), false),
        ] {
            let mut spec = json!({"template": {"spec": pod}});
            assert_eq!(Storage::of(&spec).shared_claim.as_deref(), is_shared.then_some("db"), "{spec}");
            spec["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}}]);
            assert_eq!(Storage::of(&spec).shared_claim, None, "{spec}");
        }
    }
}
