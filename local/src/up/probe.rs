//! Reads a container's readiness and startup probes.

use super::manifest::local_host;
use super::service::Service;
use super::yaml::{self, Field};
use http::{HeaderName, HeaderValue};
use routes::Host;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;
use supervisor::config::Check;

const KEYS: &str = "httpGet tcpSocket exec grpc periodSeconds timeoutSeconds failureThreshold initialDelaySeconds
    successThreshold terminationGracePeriodSeconds";
const HANDLERS: [&str; 4] = ["httpGet", "tcpSocket", "exec", "grpc"];

/// Numbers are 0 for the default. Without a path, a command or a gRPC service it is a TCP probe.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Probe {
    path: Option<String>,
    headers: Vec<(String, String)>,
    command: Vec<String>,
    grpc: Option<String>,
    /// Only a worker's probe has one, because Zeroscale chooses a server's port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) port: Option<u16>,
    pub(super) period: u32,
    pub(super) timeout: u32,
    pub(super) failures: u32,
}

impl Probe {
    /// A GET of the field's path, or a TCP probe without one.
    pub(super) fn of_path(field: &Field<'_>) -> Probe {
        Probe { path: field.exists().then(|| path(field)), ..Probe::default() }
    }

    pub(super) fn of_command(command: Vec<String>) -> Probe {
        Probe { command, ..Probe::default() }
    }

    pub(super) fn check(&self) -> Check {
        let headers = self.headers.iter().filter_map(|(name, value)| name.parse().ok().zip(value.parse().ok()));
        match (self.path.clone(), self.grpc.clone()) {
            (Some(path), _) => Check::Http { path, headers: headers.collect() },
            (_, Some(service)) => Check::Grpc(service),
            _ if self.command.is_empty() => Check::Tcp,
            _ => Check::Exec(self.command.iter().map(Into::into).collect()),
        }
    }
}

/// The names that a service's HTTP probes try: what the app gets for the first that it is published under, and its
/// name on this machine.
pub(super) fn hosts(name: &str, service: &Service) -> Vec<HeaderValue> {
    let first = service.hosts.iter().find(|host| matches!(host, Host::Exact(_))).map(Host::to_string);
    let published = service.rewritten_host.as_ref().map(ToString::to_string).or(first);
    let names = published.into_iter().chain([local_host(name, None).to_string()]);
    names.filter_map(|name| name.parse().ok()).collect()
}

/// The field that keeps a probe from running locally, and why. `ports` are the names of the container's own.
pub(super) fn obstacle<'a>(probe: &Field<'a>, ports: &[&str]) -> Option<(Field<'a>, &'static str)> {
    let named = ["httpGet", "tcpSocket", "grpc"].map(|handler| probe.get(handler).get("port"));
    let other = named.into_iter().find(|port| port.text().is_some_and(|port| !ports.contains(&port)));
    let scheme = Some(probe.get("httpGet").get("scheme"));
    let secure = scheme.filter(|scheme| scheme.text().is_some_and(|scheme| !scheme.eq_ignore_ascii_case("HTTP")));
    let other = other.map(|port| (port, "only the container's own port can be probed locally; leave it out"));
    other.or(secure.map(|scheme| (scheme, "must be HTTP")))
}

/// The seconds that a startup probe gives the app, or 0 if it does not say.
pub(super) fn budget(probe: &Field<'_>) -> u32 {
    let [delay, period, failures] = ["initialDelaySeconds", "periodSeconds", "failureThreshold"]
        .map(|name| probe.get(name).count().filter(|count| *count > 0));
    let said = delay.or(period).or(failures);
    // The defaults are Kubernetes'.
    said.map_or(0, |_| period.unwrap_or(10).saturating_mul(failures.unwrap_or(3)).saturating_add(delay.unwrap_or(0)))
}

/// Like [`read`], with the port. That may be a number, or the container's port by name or by default.
pub(super) fn read_for_worker(probe: Field<'_>, container: &Field<'_>) -> Probe {
    let scheme = probe.get("httpGet").get("scheme");
    if scheme.text().is_some_and(|scheme| !scheme.eq_ignore_ascii_case("HTTP")) {
        scheme.error("must be HTTP");
    }
    let declared = container.get("ports").items().into_iter().next();
    let handler = ["httpGet", "tcpSocket", "grpc"].into_iter().map(|name| probe.get(name)).find(Field::exists);
    let port = handler.and_then(|handler| {
        let port = handler.get("port");
        let named = declared.filter(|declared| !port.exists() || declared.get("name").text() == port.text());
        named.map_or(port, |declared| declared.get("containerPort")).required().parse("a port number")
    });
    Probe { port: port.map(NonZeroU16::get), ..read(probe) }
}

pub(super) fn read(probe: Field<'_>) -> Probe {
    let probe = probe.only(KEYS);
    if let Some(second) = HANDLERS.into_iter().map(|name| probe.get(name)).filter(Field::exists).nth(1) {
        second.error("a probe has only one of httpGet, tcpSocket, exec and grpc");
    }
    probe.get("tcpSocket").only("port host");
    let get = probe.get("httpGet").only("path port httpHeaders scheme host");
    let header = |header: Field<'_>| {
        let header = header.only("name value");
        let name = header.get("name").required().parse::<HeaderName>("a header name")?;
        let value = header.get("value").parse::<HeaderValue>("a header value");
        Some((
            name.to_string(),
            value.map(|value| String::from_utf8_lossy(value.as_bytes()).into()).unwrap_or_default(),
        ))
    };
    let exec = probe.get("exec").only("command");
    let grpc = probe.get("grpc").only("port service");
    let command = yaml::texts(&exec.get("command"));
    if exec.exists() && command.first().is_none_or(String::is_empty) {
        exec.get("command").error("must start with a program");
    }
    let number = |name| probe.get(name).count().unwrap_or(0);
    Probe {
        path: get.exists().then(|| path(&get.get("path"))),
        headers: get.get("httpHeaders").items().into_iter().filter_map(header).collect(),
        command,
        grpc: grpc.exists().then(|| grpc.get("service").text().unwrap_or_default().to_owned()),
        port: None,
        period: number("periodSeconds"),
        timeout: number("timeoutSeconds"),
        failures: number("failureThreshold"),
    }
}

fn path(field: &Field<'_>) -> String {
    let path = field.text().unwrap_or_default();
    if !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        field.error("percent-encode spaces and non-ASCII characters, as in /a%20b");
    }
    format!("/{}", path.strip_prefix('/').unwrap_or(path))
}
