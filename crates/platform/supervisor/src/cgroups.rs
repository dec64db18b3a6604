//! Gives pods memory cgroups of their own, below that of `zeroscale`.

use crate::inspect::Tree;
use runtime::cgroup::{Cgroup, locate};
use rustix::fs::{Access, access};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// A pod's cgroup is named with this, the ID of `zeroscale`, and the pod.
const PREFIX: &str = "zeroscale-";
const ADVICE: &str = "run zeroscale in a unit with Delegate=yes, or under `systemd-run --user --scope -p Delegate=yes`";

/// Removed when it is dropped, if its processes are gone.
#[derive(Debug)]
pub(super) struct PodCgroup(pub(super) Cgroup);

impl PodCgroup {
    /// The error is a message for users.
    pub(super) fn create(pod: &str) -> Result<PodCgroup, String> {
        let path = parent()?.join(format!("{PREFIX}{}-{pod}", std::process::id()));
        let created = fs::create_dir_all(&path).and_then(|()| Cgroup::open(path.clone()));
        created.map(PodCgroup).map_err(|error| format!("cannot create the cgroup {}: {error}", path.display()))
    }
}

impl Drop for PodCgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(self.0.path());
    }
}

/// The cgroup that holds those of the pods. It is prepared at the first call.
pub(super) fn parent() -> Result<&'static Path, String> {
    static PARENT: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    PARENT.get_or_init(|| prepare().inspect(|parent| remove_stale(parent))).as_deref().map_err(Clone::clone)
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

fn prepare() -> Result<PathBuf, String> {
    let own = locate("memory", &read("/proc/self/cgroup"), &read("/proc/self/mountinfo"));
    let own = own.ok_or("no memory cgroup is mounted")?;
    let is_writable = |path: &Path| access(path, Access::WRITE_OK).is_ok();
    let has_memory = |path: PathBuf| read(path).split_whitespace().any(|controller| controller == "memory");
    if !is_writable(&own) {
        return Err(format!("the cgroup {} is not writable; {ADVICE}", own.display()));
    }
    let controllers = own.join("cgroup.controllers");
    if !controllers.exists() {
        return Ok(own);
    } else if !has_memory(controllers) {
        return Err(format!("the cgroup {} has no memory controller; {ADVICE}", own.display()));
    }
    // Under v2 only the root may have both processes and children with a controller.
    if enable_memory(&own).is_ok() {
        return Ok(own);
    }
    let members = read(own.join("cgroup.procs"));
    let ours = Tree::of(Some(std::process::id())).pids;
    if members.lines().all(|pid| pid.parse().is_ok_and(|pid| ours.contains(&pid))) {
        divide(&own, &members).map_err(|error| format!("cannot divide the cgroup {}: {error}", own.display()))?;
        return Ok(own);
    }
    // Other processes, such as the user's shell, are not ours to move. Beside their cgroup, pods must escape no limit.
    let is_limited = |file: &&str| read(own.join(file)).starts_with(|first: char| first.is_ascii_digit());
    let is_unlimited = !["memory.max", "memory.high", "cpu.max"].iter().any(is_limited);
    let beside = own.parent().filter(|above| above.join("cgroup.procs").exists() && is_writable(above) && is_unlimited);
    beside.map(Path::to_owned).ok_or_else(|| format!("other programs share the cgroup {}; {ADVICE}", own.display()))
}

fn enable_memory(cgroup: &Path) -> std::io::Result<()> {
    fs::write(cgroup.join("cgroup.subtree_control"), "+memory")
}

/// Moves the `members` into a child, so that the cgroup's other children can have the memory controller.
fn divide(cgroup: &Path, members: &str) -> std::io::Result<()> {
    let leaf = cgroup.join("zeroscale");
    fs::create_dir_all(&leaf)?;
    for pid in members.lines() {
        // A process may have exited meanwhile.
        let _ = fs::write(leaf.join("cgroup.procs"), pid);
    }
    enable_memory(cgroup)
}

/// Removes the empty cgroups of instances that were killed.
fn remove_stale(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let owner = name.to_str().and_then(|name| name.strip_prefix(PREFIX)?.split_once('-')?.0.parse::<u32>().ok());
        if owner.is_some_and(|pid| !Path::new(&format!("/proc/{pid}")).exists()) {
            let _ = fs::remove_dir(entry.path());
        }
    }
}

#[cfg(test)]
#[path = "../../../../tests/src/support/swap.rs"]
#[allow(unreachable_pub, reason = "the test kit exports it")]
mod swap;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    #[ignore = "needs root and swap, and keeps a core busy"]
    async fn the_reclaim_of_a_busy_app_ends_and_leaves_its_swap_limit_as_it_was() {
        let hold_swap = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/hold-swap");
        let Some(_swap) = swap::Swap::add(hold_swap, 512) else { return };
        let pod = PodCgroup::create("test").unwrap();
        let cgroup = &pod.0;
        let limit = pod.0.path().join("memory.swap.max");
        let script = "echo 0 >cgroup.procs && exec dd if=/dev/zero of=/dev/null bs=64M";
        let mut app = std::process::Command::new("sh").args(["-c", script]).current_dir(cgroup.path()).spawn().unwrap();
        while cgroup.usage().unwrap() < 64 << 20 {
            assert_eq!(app.try_wait().unwrap(), None);
        }
        let has_limit = fs::write(&limit, "0").is_ok();
        let denied = cgroup.reclaim(false).await;
        let raised = cgroup.reclaim(true).await;
        let after = read(&limit);
        app.kill().and_then(|()| app.wait()).unwrap();
        assert_eq!(denied.problems.values().any(|text| text.contains("memory.swap.max is 0")), has_limit, "{denied:?}");
        assert!(raised.is_paged_out && (!has_limit || after == "0\n"), "{raised:?} {after}");
    }

    #[test]
    fn the_memory_cgroup_is_found_in_each_layout() {
        let v2 = "35 24 0:30 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n";
        let hybrid = "30 29 0:26 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw\n\
                      34 29 0:30 /docker/1 /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n\
                      35 29 0:31 /docker/1 /sys/fs/cgroup/memory rw master:4 - cgroup cgroup rw,memory\n";
        for (cgroups, mounts, expected) in [
            ("0::/user.slice/a:b.scope\n", v2, Some("/sys/fs/cgroup/user.slice/a:b.scope")),
            ("0::/\n", v2, Some("/sys/fs/cgroup")),
            ("5:cpu:/docker/1\n4:memory:/docker/1/app\n0::/x\n", hybrid, Some("/sys/fs/cgroup/memory/app")),
            ("4:memory:/docker/12\n0::/x\n", hybrid, None),
            ("", "", None),
        ] {
            assert_eq!(locate("memory", cgroups, mounts), expected.map(PathBuf::from), "{cgroups}");
        }
    }
}
