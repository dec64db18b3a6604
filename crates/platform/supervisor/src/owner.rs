//! Finds out whose socket listens on a pod's port. Another program may take the port before the app
//! does, and would then get the app's requests.

use crate::inspect::{self, Tree};
use crate::reaper::pod_of;
use model::service::PodName;
use runtime::net::peer::listener;
use rustix::process::{Pid, geteuid};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Programs that have a daemon run the app, and those that listen for a container. Each is the start of a name.
const DELEGATES: [&str; 11] = [
    "docker",
    "podman",
    "nerdctl",
    "systemd-run",
    "systemctl",
    "rootless",
    "conmon",
    "pasta",
    "slirp4netns",
    "gvproxy",
    "com.docker",
];

/// Checks the listener of one process of a pod.
pub(super) struct Owner {
    pod: PodName,
    pid: u32,
    /// The inode of the listener that last passed.
    known: Option<u32>,
}

impl Owner {
    pub(super) fn new(pod: PodName, pid: u32) -> Owner {
        Owner { pod, pid, known: None }
    }

    /// # Errors
    /// Which other program listens at the address.
    pub(super) async fn check(&mut self, address: SocketAddr) -> Result<(), String> {
        let Some((inode, user)) = listener(address).filter(|(inode, _)| self.known != Some(*inode)) else {
            return Ok(());
        };
        let pod = self.pod.clone();
        let pid = self.pid;
        if !inspect::has_socket(pid, inode) && !Tree::of(Some(pid)).has_socket(inode) {
            // This reads the descriptors of every process.
            let search = tokio::task::spawn_blocking(move || stranger(&pod, pid, inode, user));
            if let Ok(Some(who)) = search.await {
                return Err(format!("port {} belongs to {who}, which is not a process of the pod", address.port()));
            }
        }
        self.known = Some(inode);
        Ok(())
    }
}

/// Who has a socket that no descendant of `pid` has, unless that may be on the pod's behalf.
fn stranger(pod: &str, pid: u32, inode: u32, user: u32) -> Option<String> {
    let is_delegate = |pid| {
        let name = inspect::name(pid);
        DELEGATES.iter().any(|start| name.starts_with(start))
    };
    let holder = inspect::all_pids().find(|pid| inspect::has_socket(*pid, inode));
    let its_pod = holder.and_then(|holder| pod_of(Pid::from_raw(holder.cast_signed())?));
    let tree = Tree::of(Some(pid)).pids;
    let is_ours = match (holder, its_pod) {
        (_, Some(its_pod)) => its_pod == pod,
        _ if tree.iter().any(|pid| is_delegate(*pid)) => true,
        // A daemon that has overwritten its environment is still a child of the reaper.
        (Some(holder), None) => {
            tree.contains(&holder) || is_delegate(holder) || inspect::parent(holder) == inspect::parent(pid)
        }
        // Docker's proxy runs as root.
        (None, None) => user == 0 || user == geteuid().as_raw() || !tree.into_iter().all(inspect::is_visible),
    };
    let describe = |holder| format!("{} (pid {holder})", inspect::name(holder).escape_debug());
    (!is_ours).then(|| holder.map_or_else(|| format!("a program of user {user}"), describe))
}

/// The port that a container declares, which its app may open instead of `PORT`.
pub(super) struct ContainerPort {
    pid: u32,
    /// Each loopback address, and the inode of another program's listener there.
    addresses: [(SocketAddr, Option<u32>); 2],
}

impl ContainerPort {
    pub(super) fn new(port: u16, pid: u32) -> ContainerPort {
        let ips: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        ContainerPort { pid, addresses: ips.map(|ip| (SocketAddr::new(ip, port), None)) }
    }

    /// Where the app's own processes listen on it. No other listener is ever probed.
    pub(super) fn opened(&mut self) -> Option<SocketAddr> {
        for (address, foreign) in &mut self.addresses {
            let Some((inode, _)) = listener(*address).filter(|(inode, _)| *foreign != Some(*inode)) else { continue };
            if Tree::of(Some(self.pid)).has_socket(inode) {
                return Some(*address);
            }
            *foreign = Some(inode);
        }
        None
    }
}
