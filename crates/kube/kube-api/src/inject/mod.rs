//! Adds the sidecar to a pod. The webhook and `zeroscale inject` share this.
//!
//! Pods are edited as JSON, so that fields newer than our API types survive.

pub(crate) mod grace;
pub mod manifests;
pub mod ports;
pub mod probes;
pub mod resources;
mod secrets;

pub use grace::extended_grace_seconds;
pub use secrets::Secrets;

use crate::pod::{Container, PodSpec};
use crate::resource::spec::{AppAddress, ForwardedFor, PortRef};
use crate::resource::status::ScaledPort;
use crate::resource::{self, Settings};
use crate::{names, vendors};
use grace::Grace;
use model::duration;
use model::service::{HoldSlot, Protocol};
use ports::Ports;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// The images' user.
const USER: u32 = 65_532;
const DRAIN_PATH: &str = "/wait-for-drain";
const TOKEN_VOLUME: &str = "zeroscale-token";
const TOKEN_FOLDER: &str = "/var/run/secrets/zeroscale.dev";
const DEFAULT_CONTAINER: &str = "kubectl.kubernetes.io/default-container";

/// The installation's settings for sidecars. The defaults are the chart's.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Injector {
    pub image: String,
    pub image_pull_policy: String,
    /// The namespace that Zeroscale is installed in.
    pub namespace: String,
    pub cluster_domain: String,
    /// Whether sidecars announce their readiness.
    pub announce: bool,
    /// The ranges of nodes and pods.
    pub trusted_ranges: Vec<String>,
    pub resources: Value,
    /// Further variables. They override ours.
    pub env: BTreeMap<String, String>,
}

impl Default for Injector {
    fn default() -> Injector {
        Injector {
            image: concat!("localhost/zeroscale/queue-proxy:", env!("CARGO_PKG_VERSION")).to_owned(),
            image_pull_policy: "IfNotPresent".to_owned(),
            namespace: names::DEFAULT_NAMESPACE.to_owned(),
            cluster_domain: "cluster.local".to_owned(),
            announce: true,
            trusted_ranges: ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"]
                .map(str::to_owned)
                .into(),
            resources: json!({"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "256Mi"}}),
            env: BTreeMap::new(),
        }
    }
}

/// What a sidecar is given by its ScaledService. A running one cannot change,
/// so a pod with another summary is outdated.
pub fn summary(service: &str, settings: &Settings, port: &ScaledPort) -> String {
    let values: Vec<_> = service_env(service, settings, port).into_iter().map(|(_, value)| value).collect();
    let address = match settings.app_address {
        None => ",any",
        Some(AppAddress::Pod) => ",pod",
        Some(AppAddress::Loopback) => "",
    };
    format!("{},{}{address}", values.join(","), port.target_port)
}

/// One service's part of an injection.
pub struct Injection<'a> {
    pub service: &'a str,
    pub settings: &'a Settings,
    pub port: &'a ScaledPort,
    /// The ports that Services lead to, which the app need not declare.
    pub targets: Vec<PortRef>,
    pub resources: &'a Value,
    pub secrets: Secrets,
    /// The next pod waits until this one is gone.
    pub is_awaited: bool,
}

fn service_env(service: &str, settings: &Settings, port: &ScaledPort) -> Vec<(&'static str, String)> {
    let timeouts = &settings.revision.timeouts;
    let seconds = |timeout: Option<Duration>| timeout.unwrap_or_default().as_secs_f64().ceil().to_string();
    let protocol = match resource::protocol(port) {
        Some(Protocol::Http1) => "http1",
        Some(Protocol::H2c) => "h2c",
        None => "auto",
    };
    let mut variables = vec![
        ("SERVING_REVISION", service.to_owned()),
        ("CONTAINER_CONCURRENCY", settings.revision.container_concurrency.to_string()),
        ("REVISION_TIMEOUT_SECONDS", seconds(settings.revision.request_timeout())),
        ("REVISION_RESPONSE_START_TIMEOUT_SECONDS", seconds(timeouts.response_start)),
        ("REVISION_IDLE_TIMEOUT_SECONDS", seconds(timeouts.idle)),
        ("ZEROSCALE_UPGRADE_TIMEOUT", duration::text(timeouts.upgrade.unwrap_or_default())),
        ("ZEROSCALE_APP_PROTOCOL", protocol.to_owned()),
    ];
    // A service with only a request timeout keeps its summary, so that an upgrade outdates none of its pods.
    let progress = settings.revision.progress_timeout;
    if progress.is_some() || settings.revision.request_timeout().is_none() {
        variables.push(("ZEROSCALE_PROGRESS_TIMEOUT", duration::text(progress.unwrap_or_default())));
    }
    if settings.revision.hold_slot != HoldSlot::Writes {
        variables.push(("ZEROSCALE_HOLD_SLOT", (settings.revision.hold_slot == HoldSlot::Always).to_string()));
    }
    if settings.forwarded_for == ForwardedFor::Pass {
        variables.push(("ZEROSCALE_FORWARDED_FOR", "pass".to_owned()));
    }
    variables
}

pub(crate) fn is_injected(pod: &Value) -> bool {
    pod["metadata"]["annotations"][names::SIDECAR_ANNOTATION].is_string()
}

impl Injector {
    /// Returns the pod or pod template with a sidecar, which replaces an earlier one.
    pub fn inject(&self, pod: &Value, injection: &Injection<'_>) -> Result<Value, String> {
        let Injection { service, settings, port, .. } = *injection;
        let list = |key: &str, ours: &str| -> Vec<Value> {
            let items = pod["spec"][key].as_array().into_iter().flatten();
            items.filter(|item| !(is_injected(pod) && item["name"] == ours)).cloned().collect()
        };
        let mut containers = list("containers", names::SIDECAR);
        let mut volumes = list("volumes", TOKEN_VOLUME);
        for container in &mut containers {
            if is_injected(pod) && container["lifecycle"]["preStop"]["httpGet"]["path"] == DRAIN_PATH {
                json_patch::merge(container, &json!({"lifecycle": {"preStop": null}}));
            }
        }
        let spec = typed(&pod["spec"], &containers)?;
        let app_port = app_port(&spec, port)?;
        let targets = injection.targets.iter().filter_map(|port| port.to_string().parse().ok());
        let all = containers.iter().chain(pod["spec"]["initContainers"].as_array().into_iter().flatten());
        let has_unknown_probe = all.clone().any(probes::has_unknown_field);
        let app_probes = if has_unknown_probe { None } else { probes::app_probes(&spec) };
        let ports = Ports::avoiding(all, &targets.chain([app_port]).collect::<Vec<_>>())?;
        // The kubelet sends TERM once the hook returns, which is after the last request or at the deadline.
        let call = json!({"path": DRAIN_PATH, "port": ports.drain, "httpHeaders": injection.secrets.hook_headers()});
        let hook = json!({"lifecycle": {"preStop": {"httpGet": call}}});
        for container in containers.iter_mut().filter(|container| container["lifecycle"]["preStop"].is_null()) {
            json_patch::merge(container, &hook);
        }
        let chosen = pod["metadata"]["annotations"].get(DEFAULT_CONTAINER);
        let default_container = chosen.unwrap_or(&containers[0]["name"]).clone();
        let grace = Grace::of_pod(pod, has_own_hook(&spec, app_port), injection);
        // Containers start in order: the sidecar must be up when the app listens.
        containers
            .insert(0, self.container(self.env(app_probes, app_port, ports, &grace, injection), ports, injection));
        // Any other user is left to the image or the pod, since OpenShift assigns each namespace a range.
        if pod["spec"]["securityContext"]["runAsUser"] == 0 {
            containers[0]["securityContext"]["runAsUser"] = USER.into();
        }
        let token = json!({"audience": names::AUDIENCE, "expirationSeconds": 86_400, "path": "token"});
        volumes.push(json!({"name": TOKEN_VOLUME, "projected": {"sources": [{"serviceAccountToken": token}]}}));
        let changes = json!({
            "metadata": {"annotations": {
                names::SIDECAR_ANNOTATION: summary(service, settings, port),
                DEFAULT_CONTAINER: default_container,
                names::KUBELET_PROBES_ANNOTATION: has_unknown_probe.then_some("true"),
            }},
            "spec": {"containers": containers, "volumes": volumes},
        });
        let mut pod = pod.clone();
        json_patch::merge(&mut pod, &changes);
        grace.apply(&mut pod);
        Ok(pod)
    }

    /// `app_probes` is `None` if only the kubelet can tell whether the app is ready.
    fn env(
        &self,
        app_probes: Option<Vec<Value>>,
        app_port: i64,
        ports: Ports,
        grace: &Grace,
        injection: &Injection<'_>,
    ) -> Vec<Value> {
        let Injection { service, settings, port, .. } = *injection;
        // The final dot spares the resolver its search list.
        let address = |name, port| format!("{name}.{}.svc.{}.:{port}", self.namespace, self.cluster_domain);
        let trusted = [&self.trusted_ranges[..], &["$(HOST_IP)".to_owned()]].concat().join(",");
        let announce = self.announce && app_probes.is_some();
        let probes = match settings.app_address {
            // The sidecar checks the port while it looks for the app's address.
            None | Some(AppAddress::Pod) => app_probes.unwrap_or_default().into(),
            Some(AppAddress::Loopback) => probes::with_port_check(app_probes.unwrap_or_default(), app_port),
        };
        let mut values = BTreeMap::from([
            ("SERVING_SERVICE", settings.revision.service.to_string()),
            ("SERVING_CONFIGURATION", settings.revision.configuration.to_string()),
            ("SERVING_LOGGING_CONFIG", String::new()),
            ("SERVING_LOGGING_LEVEL", String::new()),
            // The kubelet would expand `$(NAME)` in a probe's path or headers.
            ("SERVING_READINESS_PROBE", probes.to_string().replace('$', "$$")),
            ("ENABLE_MULTI_CONTAINER_PROBES", true.to_string()),
            ("USER_PORT", app_port.to_string()),
            ("QUEUE_SERVING_PORT", ports.serving.to_string()),
            ("QUEUE_SERVING_TLS_PORT", 0.to_string()),
            ("ZEROSCALE_METRICS_PORT", ports.stats.to_string()),
            ("ZEROSCALE_ADMIN_PORT", ports.drain.to_string()),
            // On the direct path nobody retries, so the sidecar buffers a burst
            // and waits out a restart of the app.
            ("ZEROSCALE_QUEUE_DEPTH", 10_000.to_string()),
            ("ZEROSCALE_CONNECT_RETRY", "30s".to_owned()),
            ("ZEROSCALE_DRAIN_SETTLE", "5s".to_owned()),
            ("ZEROSCALE_TRUSTED_PEERS", trusted.clone()),
            ("ZEROSCALE_TRUSTED_PROXIES", trusted),
            ("ZEROSCALE_TOKEN_FILE", format!("{TOKEN_FOLDER}/token")),
            ("ZEROSCALE_STATS_ADDR", address(names::AUTOSCALER, names::STATS_PORT)),
        ]);
        values.extend(announce.then(|| ("ZEROSCALE_ANNOUNCE_ADDR", address(names::ACTIVATOR, names::ANNOUNCE_PORT))));
        values.extend(settings.app_address.is_none().then(|| ("ZEROSCALE_APP_SOURCE_ADDRS", "$(POD_IPS)".to_owned())));
        if settings.app_address != Some(AppAddress::Loopback) {
            values.insert("ZEROSCALE_APP_ADDR", "$(SERVING_POD_IP)".to_owned());
            values.insert("ZEROSCALE_APP_FALLBACK_ADDRS", "$(POD_IPS),127.0.0.1,::1".to_owned());
        }
        values.extend(service_env(service, settings, port));
        // It is no part of the summary, because a change of the idle time replaces no pod.
        let awake = settings.revision.awake_after_accepted();
        values.extend(awake.map(|time| ("ZEROSCALE_AWAKE_AFTER_202", duration::text(time))));
        values.extend(grace.variables());
        values.extend(injection.secrets.variables());
        values.extend(self.env.iter().map(|(name, value)| (name.as_str(), value.clone())));
        let fields = [
            ("SERVING_NAMESPACE", "metadata.namespace"),
            ("SERVING_POD", "metadata.name"),
            ("SERVING_POD_IP", "status.podIP"),
            ("POD_IPS", "status.podIPs"),
            ("HOST_IP", "status.hostIP"),
        ];
        let fields = fields.map(|(name, path)| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}));
        fields.into_iter().chain(values.iter().map(|(name, value)| json!({"name": name, "value": value}))).collect()
    }

    fn container(&self, env: Vec<Value>, ports: Ports, injection: &Injection<'_>) -> Value {
        json!({
            "name": names::SIDECAR,
            "image": self.image,
            "imagePullPolicy": self.image_pull_policy,
            "env": env,
            "ports": [{"name": names::SIDECAR_PORT_NAME, "containerPort": ports.serving}],
            "resources": injection.resources,
            // Keeps the pod unready until the app listens. Unlike a readiness
            // probe it costs nothing afterwards, when the app's own probes decide.
            "startupProbe": {
                "httpGet": {"port": ports.serving, "httpHeaders": injection.secrets.probe_headers()},
                "periodSeconds": 1,
                "timeoutSeconds": 60,
                "failureThreshold": 86_400,
            },
            "securityContext": {
                "runAsNonRoot": true,
                "readOnlyRootFilesystem": true,
                "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "volumeMounts": [{"name": TOKEN_VOLUME, "mountPath": TOKEN_FOLDER, "readOnly": true}],
        })
    }
}

/// Decodes the fields that injection reads. Others may be in forms that only
/// the API server accepts, such as a quantity written as a number.
fn typed(spec: &Value, containers: &[Value]) -> Result<PodSpec, String> {
    let pick = |from: &Value, keys: &[&str]| -> Value { keys.iter().map(|key| (*key, from[key].clone())).collect() };
    let container = |from| pick(from, &["name", "ports", "readinessProbe", "startupProbe", "lifecycle"]);
    let mut picked = pick(spec, &["hostNetwork", "readinessGates", "terminationGracePeriodSeconds"]);
    picked["containers"] = containers.iter().map(container).collect();
    picked["initContainers"] = spec["initContainers"].as_array().into_iter().flatten().map(container).collect();
    serde_path_to_error::deserialize(picked).map_err(|error| format!("spec.{error}"))
}

/// Whether the app's container has a preStop hook. If no container declares the app's port, the first is taken for it.
fn has_own_hook(spec: &PodSpec, app_port: i64) -> bool {
    let declares_port = |container: &&Container| {
        container.ports.iter().flatten().any(|port| i64::from(port.container_port) == app_port)
    };
    let app = probes::containers(spec).find(declares_port).or(spec.containers.first());
    app.is_some_and(Container::has_pre_stop_hook)
}

/// The app's port, unless the pod cannot take a sidecar.
fn app_port(spec: &PodSpec, port: &ScaledPort) -> Result<i64, String> {
    if spec.containers.is_empty() {
        return Err("spec.containers: there are none".to_owned());
    }
    if spec.host_network == Some(true) {
        return Err("spec.hostNetwork: the sidecar's ports would be the node's".to_owned());
    }
    if probes::containers(spec).any(|container| container.name == names::SIDECAR) {
        return Err(format!("spec.containers: the name {} is taken", names::SIDECAR));
    }
    // A mesh's proxy redirects the pod's traffic, which breaks the sidecar's probe and hook.
    if let Some(proxy) = probes::containers(spec).find(|container| vendors::mesh_of(&container.name).is_some()) {
        return Err(format!("spec.containers: the sidecar does not work beside the mesh proxy {}", proxy.name));
    }
    let number = probes::containers(spec).find_map(|container| probes::port_number(container, &port.target_port));
    number.ok_or_else(|| format!("spec.containers: no port is named {}", port.target_port))
}
