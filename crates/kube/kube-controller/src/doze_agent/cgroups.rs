//! Finds containers' cgroups in a node's tree, under the cgroupfs and systemd drivers.

use runtime::cgroup::Cgroup;
use std::path::{Path, PathBuf};

/// A node that itself runs in a container adds levels above the kubelet's four.
const DEPTH_MAX: usize = 12;

/// Every directory below the tree's root. Under cgroup v1, only the memory controller's tree is searched.
pub(super) fn all(root: &Path) -> Vec<PathBuf> {
    let is_v1 = root.join("memory/memory.usage_in_bytes").exists();
    let mut level = vec![if is_v1 { root.join("memory") } else { root.to_owned() }];
    let mut all = Vec::new();
    for _ in 0..DEPTH_MAX {
        level = level.iter().flat_map(|directory| subdirectories(directory)).collect();
        all.extend_from_slice(&level);
    }
    all
}

/// Errors are skipped, because cgroups come and go during the search.
fn subdirectories(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(directory) else { return Vec::new() };
    let directories = entries.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    directories.map(|entry| entry.path()).collect()
}

/// The cgroup of the container with this `containerID`, in the pod with this UID.
pub(super) fn find(all: &[PathBuf], uid: &str, id: &str) -> Option<Cgroup> {
    Cgroup::open(all.iter().find(|path| is_of(path, uid, id))?.clone()).ok()
}

/// Whether `path` is the container's cgroup. Its name ends in the container's ID, and it or its parent names the pod.
fn is_of(path: &Path, uid: &str, id: &str) -> bool {
    let name = file_name(path);
    let parent_name = path.parent().map_or("", file_name);
    // A `containerID` begins with the runtime, as in `containerd://`.
    let id = id.rsplit("://").next().unwrap_or(id);
    let last_part = name.trim_end_matches(".scope").rsplit(['-', ':']).next();
    // CRI-O's monitor has a cgroup with the same ID.
    let names_container = !id.is_empty() && last_part == Some(id) && !name.contains("conmon");
    // systemd writes the UID with underscores.
    let names_pod = |name: &str| name.replace('_', "-").contains(&format!("pod{uid}"));
    names_container && (names_pod(parent_name) || names_pod(name))
}

fn file_name(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_is_found_under_each_driver_and_only_in_its_pod() {
        for (path, expected) in [
            ("kubepods/burstable/pod1a-2b/c0ffee", true),
            ("kubepods.slice/kubepods-burstable-pod1a_2b.slice/cri-containerd-c0ffee.scope", true),
            ("kubepods.slice/kubepods-burstable-pod1a_2b.slice/crio-c0ffee.scope", true),
            ("system.slice/containerd.service/kubepods-burstable-pod1a_2b.slice:cri-containerd:c0ffee", true),
            ("kubepods.slice/kubepods-burstable-pod1a_2b.slice/crio-conmon-c0ffee.scope", false),
            ("kubepods/burstable/pod1a-2b/c0ffee00", false),
            ("kubepods/burstable/pod9f-2b/c0ffee", false),
            ("system.slice/c0ffee", false),
        ] {
            assert_eq!(is_of(Path::new(path), "1a-2b", "containerd://c0ffee"), expected, "{path}");
        }
    }
}
