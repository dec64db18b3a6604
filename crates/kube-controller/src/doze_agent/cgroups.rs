//! Finds containers' cgroups in a node's tree, under the cgroupfs and systemd drivers.

use runtime::cgroup::Cgroup;
use std::path::{Path, PathBuf};

/// A node that itself runs in a container adds levels above the kubelet's four.
const DEPTH_MAX: usize = 12;

/// Every directory below the tree's root. Under v1 only the memory controller's count.
pub(super) fn all(root: &Path) -> Vec<PathBuf> {
    let of_v1 = Some(root.join("memory")).filter(|path| path.join("memory.usage_in_bytes").exists());
    let mut all = Vec::new();
    let mut level = vec![of_v1.unwrap_or_else(|| root.to_owned())];
    for _ in 0..DEPTH_MAX {
        let entries = level.iter().flat_map(std::fs::read_dir).flatten().flatten();
        level = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_dir())).map(|it| it.path()).collect();
        all.extend_from_slice(&level);
    }
    all
}

/// The cgroup of the container with this `containerID`, in the pod with this UID.
pub(super) fn find(all: &[PathBuf], uid: &str, id: &str) -> Option<Cgroup> {
    Cgroup::open(all.iter().find(|path| is_of(path, uid, id))?.clone()).ok()
}

fn is_of(path: &Path, uid: &str, id: &str) -> bool {
    fn name(path: Option<&Path>) -> &str {
        path.and_then(Path::file_name).and_then(|name| name.to_str()).unwrap_or_default()
    }
    let own = name(Some(path));
    let id = id.rsplit("://").next().unwrap_or(id);
    let is_container = own.trim_end_matches(".scope").rsplit(['-', ':']).next() == Some(id) && !own.contains("conmon");
    let is_in_pod = |name: &str| name.replace('_', "-").contains(&format!("pod{uid}"));
    is_container && !id.is_empty() && (is_in_pod(name(path.parent())) || is_in_pod(own))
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
