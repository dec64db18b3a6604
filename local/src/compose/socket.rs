//! Chooses the engine's socket, and explains why it cannot be used.

use std::io;
use std::path::{Path, PathBuf};

const DOCKER: &str = "/var/run/docker.sock";
const PODMAN: &str = "/run/podman/podman.sock";

/// The socket that the user has chosen for us or for the engines' clients, or else the first usual one that exists.
pub(super) fn choose(flag: Option<&str>) -> Result<PathBuf, String> {
    let of_docker = || bollard::context::resolve_host("").map_err(|error| format!("{error}; set --engine"));
    let mut chosen = flag.map_or_else(of_docker, |flag| Ok(flag.to_owned()))?;
    if chosen.is_empty() {
        chosen = std::env::var("CONTAINER_HOST").unwrap_or_default();
    }
    if chosen.is_empty() {
        let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
        let rootless =
            runtime.iter().flat_map(|folder| ["docker.sock", "podman/podman.sock"].map(|it| folder.join(it)));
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
