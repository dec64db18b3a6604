//! Where a workload's pods keep their data.

use serde_json::Value;
use std::path::Path;

/// The Cluster Autoscaler's annotations by which a pod's local volumes may be lost: all, or those in a list.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
const SAFE_VOLUMES: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
/// Annotations that ask for a backup through a running pod.
const BACKUP_ANNOTATIONS: [&str; 3] =
    ["backup.velero.io/backup-volumes", "pre.hook.backup.velero.io/command", "k8up.io/backupcommand"];
/// Words that mark scratch space, in a path or in a volume's name.
const SCRATCH_WORDS: [&str; 8] = ["cache", "caches", "scratch", "shm", "sockets", "temp", "tmp", "tmpdir"];
/// Folders that hold no data of an app.
const SYSTEM_PATHS: [&str; 8] =
    ["/dev", "/etc/localtime", "/etc/timezone", "/proc", "/run", "/sys", "/var/log", "/var/run"];
const HOSTNAME_LABEL: &str = "kubernetes.io/hostname";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Storage {
    /// Each pod has claims of its own, from `volumeClaimTemplates`.
    pub has_claim_templates: bool,
    /// Kubernetes deletes the claims of each pod that is scaled away.
    pub deletes_claims: bool,
    /// The first volume whose data would be deleted with its pod.
    pub ephemeral_volume: Option<String>,
    /// The first volume whose data stays on a node, although the next pod may run on another.
    pub host_volume: Option<String>,
    /// The annotation that asks for a backup through a running pod.
    pub backup_annotation: Option<&'static str>,
    /// The first claim that all of its pods would write to. Even `ReadWriteOnce` admits several pods on one node.
    pub shared_claim: Option<String>,
}

impl Storage {
    /// `spec` is that of a Deployment or StatefulSet.
    pub fn of(spec: &Value) -> Storage {
        let has_claims = spec["volumeClaimTemplates"].as_array().is_some_and(|claims| !claims.is_empty());
        let volumes = || elements(&spec["template"]["spec"]["volumes"]);
        let template = &spec["template"];
        let annotations = &template["metadata"]["annotations"];
        let first = |has: fn(&Value, &Value) -> bool| {
            let volume = volumes().find(|volume| !is_per_pod(spec, volume) && has(template, volume))?;
            volume["name"].as_str().map(str::to_owned)
        };
        Storage {
            has_claim_templates: has_claims,
            deletes_claims: has_claims && spec["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete",
            ephemeral_volume: first(has_ephemeral_data),
            host_volume: first(has_data_on_node).filter(|_| !is_tied_to_one_node(&template["spec"])),
            backup_annotation: BACKUP_ANNOTATIONS.into_iter().find(|key| annotations[key].is_string()),
            shared_claim: volumes().find_map(|volume| shared_claim(spec, volume)),
        }
    }
}

/// The name of the volume's claim, if all pods would write to it.
fn shared_claim(spec: &Value, volume: &Value) -> Option<String> {
    let source = &volume["persistentVolumeClaim"];
    let pod = &spec["template"]["spec"];
    let mut mounts = writable_mounts(elements(&pod["containers"]).chain(elements(&pod["initContainers"])), volume);
    if is_per_pod(spec, volume) || source["readOnly"] == true || mounts.next().is_none() {
        return None;
    }
    source["claimName"].as_str().map(str::to_owned)
}

/// A StatefulSet's claim template takes the place of the volume with its name.
fn is_per_pod(spec: &Value, volume: &Value) -> bool {
    elements(&spec["volumeClaimTemplates"]).any(|claim| claim["metadata"]["name"] == volume["name"])
}

fn has_ephemeral_data(template: &Value, volume: &Value) -> bool {
    let annotations = &template["metadata"]["annotations"];
    let mut safe_volumes = annotations[SAFE_VOLUMES].as_str().unwrap_or_default().split(',');
    let is_safe = annotations[SAFE_TO_EVICT] == "true" || safe_volumes.any(|name| volume["name"] == name.trim());
    // The API server makes an `emptyDir` of a volume without a source, as a manifest's `emptyDir:` is.
    let has_no_source = volume.as_object().is_some_and(|all| all.iter().all(|(key, it)| key == "name" || it.is_null()));
    let is_on_disk = has_no_source || (volume["emptyDir"].is_object() && volume["emptyDir"]["medium"] != "Memory");
    volume["ephemeral"].is_object() || (is_on_disk && !is_safe && holds_data(&template["spec"], volume))
}

fn has_data_on_node(template: &Value, volume: &Value) -> bool {
    let Some(path) = volume["hostPath"]["path"].as_str() else { return false };
    let is_special = matches!(volume["hostPath"]["type"].as_str(), Some("Socket" | "CharDevice"));
    !is_special && !is_system_path(path) && holds_data(&template["spec"], volume)
}

/// Whether the app may write more than scratch files to the volume. What only an init container writes, it writes again
/// at the next start.
fn holds_data(pod: &Value, volume: &Value) -> bool {
    let sidecars = elements(&pod["initContainers"]).filter(|container| container["restartPolicy"] == "Always");
    let mut mounts = writable_mounts(elements(&pod["containers"]).chain(sidecars), volume);
    !has_scratch_word(volume["name"].as_str().unwrap_or_default())
        && mounts.any(|mount| !mount["mountPath"].as_str().is_some_and(is_scratch_path))
}

fn is_scratch_path(path: &str) -> bool {
    let folders = Vec::from_iter(path.split('/').filter(|folder| !folder.is_empty()));
    // A database's log is its data.
    let is_for_logs =
        matches!(folders.last(), Some(&("log" | "logs"))) && !folders.iter().any(|it| matches!(*it, "data" | "lib"));
    is_for_logs || is_system_path(path) || has_scratch_word(path)
}

fn is_system_path(path: &str) -> bool {
    SYSTEM_PATHS.iter().any(|system| Path::new(path).starts_with(system))
}

fn has_scratch_word(text: &str) -> bool {
    text.split(['/', '-', '_', '.']).any(|word| SCRATCH_WORDS.contains(&word))
}

fn is_tied_to_one_node(pod: &Value) -> bool {
    let required = &pod["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let names_one_node = |rule: &Value| {
        let is_for_name = rule["key"] == HOSTNAME_LABEL || rule["key"] == "metadata.name";
        is_for_name && rule["operator"] == "In" && elements(&rule["values"]).count() == 1
    };
    // A node may match any of the terms.
    let has_affinity = match Vec::from_iter(elements(&required["nodeSelectorTerms"]))[..] {
        [term] => elements(&term["matchExpressions"]).chain(elements(&term["matchFields"])).any(names_one_node),
        _ => false,
    };
    has_affinity || pod["nodeName"].as_str() > Some("") || pod["nodeSelector"][HOSTNAME_LABEL].is_string()
}

fn writable_mounts<'a>(containers: impl Iterator<Item = &'a Value>, volume: &Value) -> impl Iterator<Item = &'a Value> {
    let mounts = containers
        .flat_map(|container| elements(&container["volumeMounts"]).chain(elements(&container["volumeDevices"])));
    mounts.filter(|mount| mount["name"] == volume["name"] && mount["readOnly"] != true)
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

    fn storage(mut volume: Value, mount: &Value, template: &Value) -> Storage {
        volume["name"] = mount["name"].clone();
        let mut all = json!({"spec": {"volumes": [volume], "containers": [{"volumeMounts": [mount]}]}});
        json_patch::merge(&mut all, template);
        Storage::of(&json!({"template": all}))
    }

    #[test]
    fn a_local_volume_holds_data_unless_it_is_plainly_scratch_space() {
        let scratch =
            "/tmp /var/tmp/ /var/cache/nginx /home/app/.cache /run/php /var/run /var/log/app /app/logs /dev/shm";
        let data = "/data /var/lib/mysql /app/uploads /var/lib/kafka/logs /data/log /runner /templates /config /";
        for (paths, holds_data) in [(scratch, false), (data, true)] {
            for path in paths.split(' ') {
                for (name, is_read_only) in [("files", false), ("files", true), ("nginx-cache", false)] {
                    let mount = json!({"name": name, "mountPath": path, "readOnly": is_read_only});
                    let expected = (holds_data && name == "files" && !is_read_only).then(|| name.to_owned());
                    for volume in [json!({"emptyDir": {}}), json!({"emptyDir": null})] {
                        assert_eq!(storage(volume, &mount, &json!({})).ephemeral_volume, expected, "{mount}");
                    }
                    let on_node = storage(json!({"hostPath": {"path": "/srv"}}), &mount, &json!({}));
                    assert_eq!((on_node.host_volume, on_node.ephemeral_volume), (expected, None), "{mount}");
                }
            }
        }
    }

    #[test]
    fn the_template_can_show_that_a_sleep_loses_nothing() {
        let mount = json!({"name": "data", "mountPath": "/data"});
        let annotated = |key: &str, value: &str| json!({"metadata": {"annotations": {key: value}}});
        let on_nodes = |nodes: &[&str]| {
            let term = json!({"matchExpressions": [{"key": HOSTNAME_LABEL, "operator": "In", "values": nodes}]});
            let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}});
            json!({"spec": {"affinity": {"nodeAffinity": required}}})
        };
        let in_init = |policy: Value| {
            let init = json!({"restartPolicy": policy, "volumeMounts": [mount]});
            json!({"spec": {"containers": [], "initContainers": [init]}})
        };
        let empty = || json!({"emptyDir": {}});
        let host = || json!({"hostPath": {"path": "/srv"}});
        for (volume, template, is_at_risk) in [
            (json!({"emptyDir": {"medium": "Memory"}}), json!({}), false),
            (empty(), annotated(SAFE_TO_EVICT, "true"), false),
            (empty(), annotated(SAFE_TO_EVICT, "false"), true),
            (empty(), annotated(SAFE_VOLUMES, "other, data"), false),
            (empty(), annotated(SAFE_VOLUMES, "database"), true),
            (empty(), in_init(Value::Null), false),
            (empty(), in_init("Always".into()), true),
            (json!({"ephemeral": {}}), annotated(SAFE_TO_EVICT, "true"), true),
            (host(), annotated(SAFE_TO_EVICT, "true"), true),
            (host(), json!({"spec": {"nodeName": "n1"}}), false),
            (host(), json!({"spec": {"nodeSelector": {HOSTNAME_LABEL: "n1"}}}), false),
            (host(), json!({"spec": {"nodeSelector": {"disk": "ssd"}}}), true),
            (host(), on_nodes(&["n1"]), false),
            (host(), on_nodes(&["n1", "n2"]), true),
            (json!({"hostPath": {"path": "/var/run/docker.sock"}}), json!({}), false),
            (json!({"hostPath": {"path": "/tmp/notes"}}), json!({}), true),
        ] {
            let found = storage(volume.clone(), &mount, &template);
            assert_eq!(found.ephemeral_volume.or(found.host_volume).is_some(), is_at_risk, "{volume} {template}");
        }
    }
}
