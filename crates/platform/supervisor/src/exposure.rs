//! Keeps an app's port on this machine. Many servers open all addresses when they get `PORT`, and other machines would
//! reach them past the proxy and its guards.

use crate::inspect::{self, Tree};
use crate::pod::PodTask;
use crate::reaper::pod_of;
use runtime::net::peer::public_listener;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use socket2::Socket;
use std::io;
use std::net::SocketAddr;
use tokio::time::sleep;

/// Ties the listeners on `port` that are open to other machines to the loopback interface. `pid` is the pod's process.
///
/// # Errors
/// A message for users, if such a listener remains.
pub(crate) fn confine(pod: &str, pid: u32, port: u16) -> Result<(), String> {
    let Some(inode) = public_listener(port) else { return Ok(()) };
    let mut pids = Tree::of(Some(pid)).pids;
    if !pids.iter().any(|pid| inspect::has_socket(*pid, inode)) {
        // A daemon has left the tree.
        let is_of_pod = |pid: &u32| Pid::from_raw(pid.cast_signed()).and_then(pod_of).is_some_and(|its| its == pod);
        pids.extend(inspect::all_pids().filter(is_of_pod));
    }
    // Several sockets may share the port, and a lookup finds only one.
    let errors = Vec::from_iter(pids.into_iter().filter_map(|pid| bind_to_loopback(pid, port).err()));
    // Another socket has been opened meanwhile, and the next call sees to it.
    if public_listener(port) != Some(inode) {
        return Ok(());
    }
    let cause = errors.first().map_or_else(|| "no process of the pod has it".to_owned(), io::Error::to_string);
    Err(format!(
        "listens on port {port} of all addresses, past zeroscale and its guards, and that socket cannot be tied to \
         loopback ({cause}); make it listen on 127.0.0.1"
    ))
}

fn bind_to_loopback(pid: u32, port: u16) -> io::Result<()> {
    let Some(process) = Pid::from_raw(pid.cast_signed()) else { return Ok(()) };
    let process = pidfd_open(process, PidfdFlags::empty())?;
    for number in inspect::tcp_sockets(pid) {
        let socket = match pidfd_getfd(&process, number, PidfdGetfdFlags::empty()) {
            Ok(copy) => Socket::from(copy),
            Err(rustix::io::Errno::BADF) => continue,
            Err(error) => return Err(error.into()),
        };
        let address = socket.local_addr().ok().and_then(|address| address.as_socket());
        let is_public = address.is_some_and(|address| address.port() == port && address.ip().is_unspecified());
        // Only a privileged process may change a device that is set.
        if is_public && socket.is_listener()? && socket.device()?.as_deref() != Some(b"lo") {
            socket.bind_device(Some(b"lo"))?;
        }
    }
    Ok(())
}

/// Confines the listeners that a ready process opens later, as at a reload. Returns why its port is open to other
/// machines, once that cannot be helped.
pub(crate) async fn watch(
    pod: &PodTask,
    pid: Option<u32>,
    port: u16,
    published: impl Future<Output = SocketAddr>,
) -> String {
    let Some(pid) = pid else { return std::future::pending().await };
    let confining = async {
        loop {
            sleep(pod.probing().period).await;
            if let Err(problem) = confine(&pod.name, pid, port) {
                return problem;
            }
        }
    };
    tokio::select! {
        problem = confining => problem,
        address = published => format!(
            "publishes its container at {address}, past zeroscale and its guards; publish it only on 127.0.0.1, as in \
             -p 127.0.0.1:{{port}}:8000"
        ),
    }
}
