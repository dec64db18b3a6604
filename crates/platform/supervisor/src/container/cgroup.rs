//! Finds a container's cgroup, and reads its use of CPU and memory.

use runtime::cgroup::{Cgroup, locate};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerCgroup {
    /// Of the container's first process.
    pub pid: u32,
    pub(crate) memory: Cgroup,
    /// Under cgroup v2 it is the memory cgroup's directory too.
    cpu: PathBuf,
}

impl ContainerCgroup {
    /// `pid` is the one that the engine reports for the container `id`.
    ///
    /// # Errors
    /// A message for users. An engine in a virtual machine reports a PID that means another process here.
    pub fn find(id: &str, pid: u32) -> Result<ContainerCgroup, String> {
        let cgroups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
        let directory = |controller| containers_own(&locate(controller, &cgroups, &mounts)?, id);
        let Some((memory, cpu)) = directory("memory").zip(directory("cpuacct")) else {
            return Err("the container has no cgroup that is visible here, as with an engine in a virtual machine, \
                        or a rootless engine without delegation"
                .to_owned());
        };
        let memory = Cgroup::open(memory.clone())
            .map_err(|error| format!("cannot read the container's cgroup {}: {error}", memory.display()))?;
        Ok(ContainerCgroup { pid, memory, cpu })
    }

    /// The CPU time since the container started; `None` once it has stopped.
    pub fn cpu_time(&self) -> Option<Duration> {
        if let Ok(nanos) = fs::read_to_string(self.cpu.join("cpuacct.usage")) {
            return nanos.trim().parse().ok().map(Duration::from_nanos);
        }
        let stat = fs::read_to_string(self.cpu.join("cpu.stat")).ok()?;
        let micros = stat.lines().find_map(|line| line.strip_prefix("usage_usec "))?;
        micros.parse().ok().map(Duration::from_micros)
    }

    /// Bytes in memory without the inactive page cache, as `docker stats` and the kubelet count them.
    pub fn working_set(&self) -> Option<u64> {
        self.memory.working_set().ok()
    }
}

/// The cgroup that is named after the container. The process may be in one below it, as under crun or systemd.
fn containers_own(of_process: &Path, id: &str) -> Option<PathBuf> {
    let is_named = |path: &&Path| path.file_name().is_some_and(|name| name.to_string_lossy().contains(id));
    of_process.ancestors().find(is_named).map(Path::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cgroup_with_the_containers_id_is_used() {
        for (of_process, expected) in [
            ("/cg/docker/c0ffee", Some("/cg/docker/c0ffee")),
            ("/cg/system.slice/docker-c0ffee.scope/init.scope", Some("/cg/system.slice/docker-c0ffee.scope")),
            ("/cg/machine.slice/libpod-c0ffee.scope/container", Some("/cg/machine.slice/libpod-c0ffee.scope")),
            ("/cg/user.slice/session-1.scope", None),
        ] {
            assert_eq!(containers_own(Path::new(of_process), "c0ffee"), expected.map(PathBuf::from));
        }
        assert!(ContainerCgroup::find("c0ffee", std::process::id()).unwrap_err().contains("no cgroup"));
    }

    #[test]
    fn usage_is_read_under_both_versions() {
        let v1 = [
            ("cpuacct.usage", "1500000000\n"),
            ("memory.usage_in_bytes", "900\n"),
            ("memory.stat", "inactive_file 1\ntotal_inactive_file 200\n"),
        ];
        let v2 = [
            ("cgroup.controllers", "cpu memory\n"),
            ("cpu.stat", "usage_usec 1500000\nuser_usec 7\n"),
            ("memory.current", "900\n"),
            ("memory.stat", "anon 700\ninactive_file 200\n"),
        ];
        for files in [&v1[..], &v2[..]] {
            let folder = tempfile::tempdir().unwrap();
            files.iter().for_each(|(name, text)| fs::write(folder.path().join(name), text).unwrap());
            let memory = Cgroup::open(folder.path().to_owned()).unwrap();
            let cgroup = ContainerCgroup { pid: 1, memory, cpu: folder.path().to_owned() };
            assert_eq!(cgroup.cpu_time(), Some(Duration::from_millis(1500)));
            assert_eq!(cgroup.working_set(), Some(700));
        }
    }
}
