//! What is kept of a pod's sidecar.

use super::pod::{failure, is_from_outside, last_exit};
use k8s_openapi::api::core::v1::ContainerStatus;
use k8s_openapi::jiff::Timestamp;
use kube::api::ObjectMeta;
use kube_api::inject::probes::app_probes;
use kube_api::names;
use kube_api::pod::{PodSpec, PodStatus};
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq)]
pub struct SidecarInfo {
    /// The settings that it was given.
    pub summary: String,
    pub port: u16,
    /// The port that it forwards to.
    pub(super) app_port: Option<u16>,
    /// The ScaledService that it reports for.
    service: Option<Box<str>>,
    /// What activators must send to it.
    pub secret: Option<Arc<str>>,
    /// It runs every check that the kubelet's readiness depends on.
    pub(super) knows_readiness: bool,
    /// The webhook has added it, so the pod's replacement can do without.
    pub is_optional: bool,
    /// Why its own container does not start.
    pub failure: Option<String>,
    /// Set until its startup probe has passed.
    pub starting: Option<Starting>,
}

/// The app's containers, while the sidecar's startup probe has not passed.
#[derive(Clone, Debug, PartialEq)]
pub struct Starting {
    /// Since when all containers have been running.
    pub running_since: Option<Timestamp>,
    pub(crate) app_crashes: bool,
    pub app_is_ready: bool,
    /// Without a probe a container is ready as soon as it runs.
    pub app_has_probe: bool,
}

impl SidecarInfo {
    pub(super) fn new(meta: &ObjectMeta, spec: &PodSpec, status: &PodStatus) -> Option<SidecarInfo> {
        let annotation = |key| meta.annotations.as_ref()?.get(key);
        let container = spec.containers.iter().find(|container| container.name == names::SIDECAR)?;
        let port = container.ports.iter().flatten().find(|port| port.name.as_deref() == Some(names::SIDECAR_PORT_NAME));
        let all = status.container_statuses.as_deref().unwrap_or_default();
        let own = all.iter().find(|container| container.name == names::SIDECAR);
        let apps = || all.iter().filter(|container| container.name != names::SIDECAR);
        let since =
            |container: &ContainerStatus| Some(container.state.as_ref()?.running.as_ref()?.started_at.as_ref()?.0);
        let starting = || Starting {
            running_since: all.iter().map(since).collect::<Option<Vec<_>>>().and_then(|all| all.into_iter().max()),
            app_crashes: apps().any(|app| app.restart_count > 0 && own_failure(app).is_some()),
            app_is_ready: apps().all(|app| app.ready),
            app_has_probe: spec.containers.iter().any(|container| container.readiness_probe.is_some()),
        };
        let variable =
            |name: &str| container.env.iter().flatten().rfind(|variable| variable.name == name)?.value.as_deref();
        Some(SidecarInfo {
            app_port: variable("USER_PORT").and_then(|port| port.parse().ok()),
            service: variable("SERVING_REVISION").map(Box::from),
            secret: variable(names::PEER_SECRET).map(Arc::from),
            summary: annotation(names::SIDECAR_ANNOTATION)?.clone(),
            port: port.and_then(|port| port.container_port.try_into().ok()).unwrap_or(names::SIDECAR_PORT),
            knows_readiness: app_probes(spec).is_some() && annotation(names::KUBELET_PROBES_ANNOTATION).is_none(),
            is_optional: annotation(names::INJECTED_ANNOTATION).is_some_and(|value| value == "true"),
            failure: own.and_then(own_failure),
            starting: own.is_none_or(|own| own.started != Some(true)).then(starting),
        })
    }

    /// Whether its stats count for that ScaledService. They keep the old name after a rename.
    pub fn reports_for(&self, service: &str) -> bool {
        self.service.as_deref().is_none_or(|own| own == service)
    }

    /// Whether the pod's failure may be the sidecar's doing. An app can crash on a port that the sidecar has taken,
    /// unless it `is_proven` that the two get along.
    pub fn is_suspect(&self, is_proven: bool) -> bool {
        let app_crashes = self.starting.as_ref().is_some_and(|app| app.app_crashes);
        self.is_optional && (self.failure.is_some() || app_crashes && !is_proven)
    }
}

/// The container's failure, unless it only waits out the kubelet's back-off after a reboot or a shutdown of its node.
fn own_failure(container: &ContainerStatus) -> Option<String> {
    let waiting = container.state.as_ref()?.waiting.as_ref();
    let is_backing_off = waiting.is_some_and(|waiting| waiting.reason.as_deref() == Some("CrashLoopBackOff"));
    // The sidecar exits with 0 only after a signal.
    let is_sidecar = container.name == names::SIDECAR;
    let was_stopped =
        last_exit(container).is_some_and(|exit| is_from_outside(exit) || is_sidecar && exit.exit_code == 0);
    if is_backing_off && was_stopped { None } else { failure(container) }
}
