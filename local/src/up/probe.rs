//! A readiness or startup probe, however it was written.

use super::manifest::local_host;
use super::service::Service;
use super::yaml::Field;
use http::HeaderValue;
use routes::Host;
use serde::{Deserialize, Serialize};
use supervisor::config::Check;

/// Numbers are 0 for the default. Without a path, a command or a gRPC service it is a TCP probe.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Probe {
    pub(super) path: Option<String>,
    pub(super) headers: Vec<(String, String)>,
    pub(super) command: Vec<String>,
    pub(super) grpc: Option<String>,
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
        let headers =
            self.headers.iter().filter_map(|(name, value)| name.parse().ok().zip(value.as_bytes().try_into().ok()));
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

pub(super) fn path(field: &Field<'_>) -> String {
    let path = field.text().unwrap_or_default();
    if !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        field.error("percent-encode spaces and non-ASCII characters, as in /a%20b");
    }
    format!("/{}", path.strip_prefix('/').unwrap_or(path))
}
