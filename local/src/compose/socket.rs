//! Chooses the engine's socket, and explains why it cannot be used.

use serde_json::Value;
use std::io;
use std::path::{Path, PathBuf};

const DOCKER: &str = "/var/run/docker.sock";
const PODMAN: &str = "/run/podman/podman.sock";

/// The socket that the user has chosen for us or for the engines' clients, or else the first usual one that exists.
pub(super) fn choose(flag: Option<&str>) -> Result<PathBuf, String> {
    let mut chosen = flag.map_or_else(of_docker, |flag| Ok(flag.to_owned()))?;
    if chosen.is_empty() {
        chosen = std::env::var("CONTAINER_HOST").unwrap_or_default();
    }
    if chosen.is_empty() {
        let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
        let rootless =
            runtime.iter().flat_map(|folder| ["docker.sock", "podman/podman.sock"].map(|socket| folder.join(socket)));
        let mut usual = [DOCKER.into()].into_iter().chain(rootless).chain([PODMAN.into()]);
        return Ok(usual.find(|socket| socket.exists()).unwrap_or_else(|| DOCKER.into()));
    }
    match chosen.split_once("://") {
        None => Ok(chosen.into()),
        Some(("unix", path)) => Ok(path.into()),
        Some((scheme, _)) => Err(format!(
            "the container engine must be on this machine and have a Unix socket, not a {scheme}:// address; \
             set --engine"
        )),
    }
}

/// `DOCKER_HOST`, or the address in Docker's current context. Empty for the default context.
fn of_docker() -> Result<String, String> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    if let Some(host) = variable("DOCKER_HOST") {
        return Ok(host);
    }
    let folder = variable("DOCKER_CONFIG").map(PathBuf::from).or_else(|| Some(std::env::home_dir()?.join(".docker")));
    folder.map_or(Ok(String::new()), |folder| of_context(&folder, variable("DOCKER_CONTEXT")))
}

/// The address in a context of the client whose settings are in `folder`.
fn of_context(folder: &Path, chosen: Option<String>) -> Result<String, String> {
    let current = || read_json(&folder.join("config.json"))["currentContext"].as_str().map(str::to_owned);
    let Some(name) = chosen.or_else(current).filter(|name| !["", "default"].contains(&name.as_str())) else {
        return Ok(String::new());
    };
    let entries = std::fs::read_dir(folder.join("contexts/meta")).into_iter().flatten().flatten();
    let context =
        entries.map(|entry| read_json(&entry.path().join("meta.json"))).find(|context| context["Name"] == *name);
    let host = context.and_then(|context| context["Endpoints"]["docker"]["Host"].as_str().map(str::to_owned));
    host.ok_or_else(|| format!("Docker has no context {name:?}; set --engine"))
}

/// Null if the file cannot be read.
fn read_json(path: &Path) -> Value {
    input::read_text(path, 1).ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
}

/// A message for a failed connection.
pub(super) fn explain(socket: &Path, error: &io::Error) -> String {
    let socket = socket.display();
    match error.kind() {
        io::ErrorKind::NotFound => format!(
            "there is no container engine at {socket}; start Docker or `podman system service`, \
             or name another socket with --engine"
        ),
        io::ErrorKind::PermissionDenied => format!(
            "permission to use the container engine at {socket} is denied; run zeroscale as a user who may, \
             such as a member of the group `docker`"
        ),
        _ => format!("the container engine at {socket} does not respond: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_current_context_names_the_socket() {
        let folder = tempfile::tempdir().unwrap();
        let host = |chosen: Option<&str>| of_context(folder.path(), chosen.map(str::to_owned));
        assert_eq!(host(None), Ok(String::new()));
        let meta = folder.path().join("contexts/meta/12b961af");
        std::fs::create_dir_all(&meta).unwrap();
        let context =
            r#"{"Name":"rootless","Metadata":{},"Endpoints":{"docker":{"Host":"unix:///run/user/7/d.sock"}}}"#;
        std::fs::write(meta.join("meta.json"), context).unwrap();
        std::fs::write(folder.path().join("config.json"), r#"{"auths":{},"currentContext":"rootless"}"#).unwrap();
        assert_eq!(host(None).unwrap(), "unix:///run/user/7/d.sock");
        assert_eq!(host(Some("default")), Ok(String::new()));
        assert!(host(Some("other")).unwrap_err().contains("no context \"other\""));
    }
}
