//! Names the fields that change what a service does in a cluster, and have no effect locally.

use super::document::{Document, Metadata};
use super::pod::Pod;
use super::probes::{Obstacle, Outline, Role};
use crate::up::yaml::{self, Field};

const NO_SANDBOX: &str = "the app is an ordinary process of the user who runs zeroscale";
const NO_IDENTITY: &str = "the app has only the credentials of the user who runs zeroscale";
const NO_DNS: &str = "the app resolves names as this machine does";
const NO_ISOLATION: &str =
    "your own programs on this machine can reach the service, and others only by its hosts and its port";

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

/// A field that gets a note if it is set, and what happens in its place.
type Ignored<'a> = (&'a Field<'a>, &'static str);

/// `pod` is `None` without a container.
pub(super) fn notes(document: &Document<'_>, pod: Option<&Pod<'_>>) -> Vec<String> {
    let of_pod = pod.map(of_pod).unwrap_or_default();
    [of_metadata(&document.metadata), of_metadata(&document.spec.template.metadata), of_pod].concat()
}

fn note(field: &Field<'_>, effect: &str) -> Option<String> {
    yaml::is_set(field).then(|| format!("{}: is ignored; {effect}", field.place()))
}

fn of_metadata(Metadata { labels, annotations, .. }: &Metadata<'_>) -> Vec<String> {
    let noted = labels.entries().chain(annotations.entries()).filter_map(|(key, field)| {
        let (_, effect) =
            METADATA.iter().find(|(start, _)| key.starts_with(start)).filter(|entry| !entry.1.is_empty())?;
        let is_open = *effect == NO_ISOLATION && matches!(field.text(), Some("all" | "false"));
        if is_open { None } else { note(&field, effect) }
    });
    noted.collect()
}

/// Fields that only choose a node or an image are left out.
fn of_pod(pod: &Pod<'_>) -> Vec<String> {
    let Pod { spec, container, .. } = pod;
    let mut fields = vec![
        (&spec.security_context, NO_SANDBOX),
        (&spec.runtime_class, NO_SANDBOX),
        (&spec.service_account, NO_IDENTITY),
        (&spec.automount_token, NO_IDENTITY),
        (&spec.host_aliases, NO_DNS),
        (&spec.dns_config, NO_DNS),
        (&spec.dns_policy, NO_DNS),
        (&container.security_context, NO_SANDBOX),
        (&container.resources.limits, "the app's CPU, memory and devices are not limited"),
        (&container.liveness_probe, "a pod is replaced only if it exits or stays unready"),
    ];
    fields.extend(of_probes(pod));
    if pod.directory().is_none() {
        fields.push((&container.working_dir.field, "the local command runs in the file's directory"));
    }
    let notes = fields.into_iter().filter_map(|(field, effect)| note(field, effect));
    of_unusable_startup_probe(&pod.probes.role).into_iter().chain(notes).collect()
}

fn of_unusable_startup_probe(role: &Role<'_>) -> Option<String> {
    let Role::Server { startup, .. } = role else { return None };
    let Obstacle { field, problem } = startup.obstacle()?;
    Some(format!("{}: {problem}; the probe is ignored", field.place()))
}

fn of_probes<'a>(pod: &'a Pod<'a>) -> Vec<Ignored<'a>> {
    let container = pod.container;
    match &pod.probes.role {
        Role::Server { startup, readiness, .. } => [of_probe(&startup.outline), of_probe(readiness)].concat(),
        Role::NeededWorker { readiness, .. } => {
            [vec![(&container.startup_probe, "a worker has only a readinessProbe")], of_probe(readiness)].concat()
        }
        Role::Worker => {
            let effect = "a worker is ready once it has started, unless another service needs it";
            vec![(&container.startup_probe, effect), (&container.readiness_probe, effect)]
        }
    }
}

fn of_probe<'a>(probe: &'a Outline<'a>) -> Vec<Ignored<'a>> {
    let mut fields = Vec::new();
    if probe.delay.value > Some(0) {
        fields.push((&probe.delay.field, "probes begin at once"));
    }
    if probe.successes.value > Some(1) {
        fields.push((&probe.successes.field, "one success is enough"));
    }
    fields.extend([&probe.http_get.host, &probe.tcp_socket.host].map(|host| (host, "the app is probed on loopback")));
    fields
}
