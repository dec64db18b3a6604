//! Names the fields that change what a service does in a cluster, and have no effect locally.

use super::yaml::{self, Field};

const NO_SANDBOX: &str = "the app is an ordinary process of the user who runs zeroscale";
const NO_IDENTITY: &str = "the app has only the credentials of the user who runs zeroscale";
const NO_DNS: &str = "the app resolves names as this machine does";
const NO_ISOLATION: &str =
    "every client on this machine can reach the service, and others only by its hosts and its port";

/// Fields of the pod. Those that only choose a node or an image are left out.
const POD: [(&str, &str); 7] = [
    ("securityContext", NO_SANDBOX),
    ("runtimeClassName", NO_SANDBOX),
    ("serviceAccountName", NO_IDENTITY),
    ("automountServiceAccountToken", NO_IDENTITY),
    ("hostAliases", NO_DNS),
    ("dnsConfig", NO_DNS),
    ("dnsPolicy", NO_DNS),
];

/// Labels and annotations, by the start of their key. The first match applies, and an empty effect hides the key.
const METADATA: [(&str, &str); 19] = [
    ("networking.knative.dev/visibility", NO_ISOLATION),
    ("serving.knative.dev/visibility", NO_ISOLATION),
    ("networking.knative.dev/", "the listeners of `up` serve it"),
    ("serving.knative.dev/rollout-duration", "traffic moves at once"),
    ("queue.sidecar.serving.knative.dev/", "the sidecar runs inside zeroscale"),
    ("run.googleapis.com/ingress-status", ""),
    ("run.googleapis.com/ingress", NO_ISOLATION),
    ("run.googleapis.com/iap-enabled", NO_ISOLATION),
    ("run.googleapis.com/minScale", "set autoscaling.knative.dev/min-scale"),
    ("run.googleapis.com/maxScale", "set autoscaling.knative.dev/max-scale"),
    ("run.googleapis.com/sessionAffinity", "set zeroscale.dev/affinity to {sticky: true}"),
    ("run.googleapis.com/client-", ""),
    ("run.googleapis.com/description", ""),
    ("run.googleapis.com/launch-stage", ""),
    ("run.googleapis.com/operation-id", ""),
    ("run.googleapis.com/satisfiesPz", ""),
    ("run.googleapis.com/startupProbeType", ""),
    ("run.googleapis.com/urls", ""),
    ("run.googleapis.com/", "only Cloud Run has this"),
];

pub(super) fn note(field: &Field<'_>, effect: &str) -> Option<String> {
    yaml::is_set(field).then(|| format!("{}: is ignored; {effect}", field.place()))
}

pub(super) fn of_metadata(metadata: &Field<'_>) -> Vec<String> {
    let labels = metadata.get("labels");
    let annotations = metadata.get("annotations");
    let noted = labels.entries().chain(annotations.entries()).filter_map(|(key, field)| {
        let (_, effect) =
            METADATA.iter().find(|(start, _)| key.starts_with(start)).filter(|entry| !entry.1.is_empty())?;
        let is_open = *effect == NO_ISOLATION && matches!(field.text(), Some("all" | "false"));
        if is_open { None } else { note(&field, effect) }
    });
    noted.collect()
}

pub(super) fn of_pod(pod: &Field<'_>, container: &Field<'_>, worker: bool, is_dependency: bool) -> Vec<String> {
    let is_above = |field: &Field<'_>, default| field.count().is_some_and(|count| count > default);
    let mut fields = Vec::from(POD.map(|(key, effect)| (pod.get(key), effect)));
    fields.extend([
        (container.get("securityContext"), NO_SANDBOX),
        (container.get("resources").get("limits"), "the app's CPU, memory and devices are not limited"),
        (container.get("livenessProbe"), "a pod is replaced only if it exits or stays unready"),
    ]);
    for key in ["startupProbe", "readinessProbe"] {
        let probe = container.get(key);
        if worker && !is_dependency {
            fields.push((probe, "a worker is ready once it has started, unless another service needs it"));
            continue;
        }
        if worker && key == "startupProbe" {
            fields.push((probe, "a worker has only a readinessProbe"));
            continue;
        }
        let [delay, successes] = ["initialDelaySeconds", "successThreshold"].map(|key| probe.get(key));
        fields.extend(is_above(&delay, 0).then_some((delay, "probes begin at once")));
        fields.extend(is_above(&successes, 1).then_some((successes, "one success is enough")));
        fields
            .extend(["httpGet", "tcpSocket"].map(|key| (probe.get(key).get("host"), "the app is probed on loopback")));
    }
    fields.iter().filter_map(|(field, effect)| note(field, effect)).collect()
}
