//! Reads a Service's `spec.template`. A change of anything in a [`Template`] makes a new revision.

use super::annotations::{self, Own};
use super::yaml::Field;
use http::{HeaderName, HeaderValue};
use knative::annotations::Annotations;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// Of the command and the variables together. The guard takes them in one message.
const BYTES_MAX: usize = 32 << 10;

const POD: &str = "containers containerConcurrency timeoutSeconds responseStartTimeoutSeconds idleTimeoutSeconds
    terminationGracePeriodSeconds initContainers volumes affinity automountServiceAccountToken dnsConfig dnsPolicy
    enableServiceLinks hostAliases hostIPC hostNetwork hostPID imagePullSecrets nodeSelector priorityClassName
    runtimeClassName schedulerName securityContext serviceAccountName shareProcessNamespace tolerations
    topologySpreadConstraints";
const CONTAINER: &str = "command args env envFrom image ports readinessProbe workingDir volumeMounts imagePullPolicy
    livenessProbe name resources securityContext startupProbe terminationMessagePath terminationMessagePolicy";
const PROBE: &str = "httpGet tcpSocket exec grpc periodSeconds timeoutSeconds failureThreshold initialDelaySeconds
    successThreshold terminationGracePeriodSeconds";

/// It is saved, so that `traffic` can name an earlier revision after a restart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Template {
    pub(super) command: Vec<String>,
    pub(super) directory: PathBuf,
    pub(super) env: Vec<(String, String)>,
    pub(super) image: Option<String>,
    pub(super) annotations: Annotations,
    pub(super) concurrency: u32,
    /// These three are in seconds, with 0 for the default.
    pub(super) timeout: u32,
    pub(super) response_start_timeout: u32,
    pub(super) idle_timeout: u32,
    pub(super) stop_timeout: Option<u32>,
    /// The port's name says `h2c` or `http1`.
    pub(super) h2c: Option<bool>,
    pub(super) probe: Probe,
    /// The CPU request, of which a CPU target is a percentage.
    pub(super) millicores: Option<i64>,
}

/// Numbers are 0 for the default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Probe {
    /// `None` for a TCP probe.
    pub(super) path: Option<String>,
    pub(super) headers: Vec<(String, String)>,
    pub(super) period: u32,
    pub(super) timeout: u32,
    pub(super) failures: u32,
}

/// `folder` is the file's.
pub(super) fn read(template: &Field<'_>, own: &Own<'_>, folder: &Path) -> Template {
    let pod = template.get("spec").required().only(POD);
    let containers = pod.get("containers").items();
    if let Some(second) = containers.get(1) {
        second.error("only one container can run locally");
    }
    let Some(container) = containers.into_iter().next().map(|container| container.only(CONTAINER)) else {
        return pod.get("containers").invalid("must list one container").unwrap_or_default();
    };
    for field in
        [pod.get("initContainers"), pod.get("volumes"), container.get("envFrom"), container.get("volumeMounts")]
    {
        if !field.items().is_empty() {
            field.error("needs a cluster");
        }
    }
    let local = own.get(annotations::LOCAL_COMMAND);
    // With a local command, an absolute directory is one inside the image.
    let directory = container.get("workingDir").text().filter(|path| !(local.exists() && path.starts_with('/')));
    let (h2c, ports) = port(&container);
    let template = Template {
        command: command(&container, &local),
        directory: directory.map_or_else(|| folder.to_owned(), |directory| folder.join(directory)),
        env: container.get("env").items().into_iter().filter_map(variable).collect(),
        image: container.get("image").text().map(str::to_owned),
        annotations: own.of_revision(),
        concurrency: pod.get("containerConcurrency").count().unwrap_or(0),
        timeout: pod.get("timeoutSeconds").count().unwrap_or(0),
        response_start_timeout: pod.get("responseStartTimeoutSeconds").count().unwrap_or(0),
        idle_timeout: pod.get("idleTimeoutSeconds").count().unwrap_or(0),
        stop_timeout: pod.get("terminationGracePeriodSeconds").count(),
        h2c,
        millicores: millicores(&container.get("resources").get("requests").get("cpu")),
        probe: probe(&container.get("readinessProbe").only(PROBE), &ports),
    };
    let texts = template.command.iter().chain(template.env.iter().flat_map(|(name, value)| [name, value]));
    if texts.map(|text| text.len() + size_of::<u64>()).sum::<usize>() > BYTES_MAX {
        container.error("its command, args and env are larger than 32 KiB");
    }
    template
}

fn command(container: &Field<'_>, local: &Field<'_>) -> Vec<String> {
    let list = |field: &Field<'_>| -> Vec<String> {
        field.items().into_iter().filter_map(|item| item.required().text().map(str::to_owned)).collect()
    };
    let given = if local.exists() { local.clone() } else { container.get("command") };
    let mut command = if local.exists() { local.embedded(|field| Some(list(field))) } else { None }
        .unwrap_or_else(|| list(&container.get("command")));
    if !given.exists() {
        given.error("is missing; images do not run locally, so set it or the annotation zeroscale.dev/local-command");
    } else if command.first().is_none_or(String::is_empty) {
        given.error("must start with a program");
    }
    command.extend(list(&container.get("args")));
    command
}

fn millicores(field: &Field<'_>) -> Option<i64> {
    let text = field.text()?;
    let cores = triggers::quantity::parse(text).filter(|cores| *cores >= 0.0);
    let cores = cores.or_else(|| field.invalid(format_args!("{text:?} is not a quantity such as 250m")))?;
    Some((cores * 1000.0).ceil() as i64).filter(|millicores| *millicores > 0)
}

fn variable(entry: Field<'_>) -> Option<(String, String)> {
    let entry = entry.only("name value valueFrom");
    if entry.get("valueFrom").exists() {
        return entry.get("valueFrom").invalid("needs a cluster; set `value`, which may be $(NAME) of the environment");
    }
    let field = entry.get("name").required();
    let name = field.text()?;
    if ["PORT", "K_SERVICE", "K_CONFIGURATION", "K_REVISION"].contains(&name) {
        return field.invalid(format_args!("{name} is set for each pod, and cannot be changed"));
    }
    if name.is_empty() || name.contains('=') {
        return field.invalid(format_args!("{name:?} is not a variable's name"));
    }
    Some((name.to_owned(), entry.get("value").text().unwrap_or_default().to_owned()))
}

/// The declared protocol, and the ways in which a probe may name the port. The number is not used,
/// because pods share the machine and each gets a free port.
fn port<'a>(container: &Field<'a>) -> (Option<bool>, Vec<&'a str>) {
    let ports = container.get("ports").items();
    if let Some(second) = ports.get(1) {
        second.error("a service has only one port");
    }
    let Some(port) = ports.into_iter().next().map(|port| port.only("containerPort name protocol")) else {
        return (None, vec!["0", "8080"]);
    };
    if port.get("protocol").text().is_some_and(|protocol| !protocol.eq_ignore_ascii_case("TCP")) {
        port.get("protocol").error("must be TCP");
    }
    let (number, name) = (port.get("containerPort"), port.get("name"));
    number.parse::<u16>("a port number");
    let h2c = match name.text() {
        None | Some("") => None,
        Some(known @ ("h2c" | "http1")) => Some(known == "h2c"),
        Some(other) => name.invalid(format_args!("{other:?} is neither http1 nor h2c")),
    };
    (h2c, [Some("0"), number.text().or(Some("8080")), name.text()].into_iter().flatten().collect())
}

fn probe(probe: &Field<'_>, ports: &[&str]) -> Probe {
    for kind in [probe.get("exec"), probe.get("grpc")].iter().filter(|kind| kind.exists()) {
        kind.error("is not supported locally; use httpGet or tcpSocket");
    }
    let get = probe.get("httpGet").only("path port httpHeaders scheme host");
    for port in [get.get("port"), probe.get("tcpSocket").only("port host").get("port")] {
        if port.text().is_some_and(|port| !ports.contains(&port)) {
            port.error("only the container's own port can be probed locally; leave it out");
        }
    }
    if get.get("scheme").text().is_some_and(|scheme| !scheme.eq_ignore_ascii_case("HTTP")) {
        get.get("scheme").error("must be HTTP");
    }
    let path = get.get("path").text().unwrap_or_default();
    if !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        get.get("path").error("percent-encode spaces and non-ASCII characters, as in /a%20b");
    }
    let header = |header: Field<'_>| {
        let header = header.only("name value");
        let name = header.get("name").required().parse::<HeaderName>("a header name")?;
        let value = header.get("value").parse::<HeaderValue>("a header value");
        Some((
            name.to_string(),
            value.map(|value| String::from_utf8_lossy(value.as_bytes()).into()).unwrap_or_default(),
        ))
    };
    let number = |name| probe.get(name).count().unwrap_or(0);
    Probe {
        path: get.exists().then(|| format!("/{}", path.strip_prefix('/').unwrap_or(path))),
        headers: get.get("httpHeaders").items().into_iter().filter_map(header).collect(),
        period: number("periodSeconds"),
        timeout: number("timeoutSeconds"),
        failures: number("failureThreshold"),
    }
}
