//! The reaper: a small process between `zeroscale` and its pods, which ensures that no pod
//! outlives `zeroscale`.
//!
//! It is the pods' parent and a child subreaper, so it adopts processes that daemonize. When
//! its socket to `zeroscale` closes, even through SIGKILL, it stops the pods as a shutdown would, kills what is
//! left, and exits. If the reaper itself is killed, the parent-death signal asks its direct children to stop.
//! `zeroscale`, also a subreaper, kills the rest and starts another reaper.
//!
//! Two limits: an orphan that has cleared its environment cannot be attributed to a pod, so it
//! is killed with the last pod. If the reaper and `zeroscale` are killed at the same instant, whatever
//! outlives that stop signal survives.

mod children;
mod client;
mod protocol;
mod raw;
mod running;
mod serve;
mod spawn;
mod supervisor;
mod sweep;

pub use running::kill_pods;
pub use serve::serve;

pub(super) use client::{End, Launch, Process, Reaper, start};
pub(super) use protocol::{Exit, MESSAGE_LIMIT, Spawn};
pub(super) use sweep::pod_of;

use std::time::Duration;

/// The variable that names the pod in all its processes, so that the reaper can attribute orphans.
const POD_VARIABLE: &str = "ZEROSCALE_POD";

/// systemd meant these for `zeroscale`; gunicorn, for one, would act on them.
pub(super) const SYSTEMD_VARIABLES: [&str; 5] =
    ["LISTEN_FDS", "LISTEN_FDNAMES", "LISTEN_PID", "LISTEN_PIDFDID", "NOTIFY_SOCKET"];

/// How long the reaper keeps sending SIGKILL. A process that survives it belongs to another user or
/// is stuck in the kernel.
const SWEEP_LIMIT: Duration = Duration::from_secs(5);
