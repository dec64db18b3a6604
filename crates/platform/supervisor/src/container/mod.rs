//! Pods whose app runs in a container. An engine's daemon or monitor is that app's parent, so the reaper can
//! neither stop nor measure it.
//!
//! | the container is | module |
//! | --- | --- |
//! | created by the pod's command, such as `docker run` | `command` recognises it, `run` finds and stops it, `cleanup` removes it |
//! | one that exists already, which the caller starts | [`existing`] |

mod cgroup;
mod cleanup;
pub(super) mod command;
pub mod existing;
pub(super) mod run;

pub use cgroup::ContainerCgroup;
pub use command::run_command_hazard;

use std::sync::{Arc, OnceLock};

/// Set once a pod's app is known to run in a container: its cgroup, or why that cannot be read.
pub(super) type Located = Arc<OnceLock<Result<ContainerCgroup, String>>>;

/// Whether a command is `docker run` or its like.
pub fn is_run_command(command: &[std::ffi::OsString]) -> bool {
    command::RunCommand::parse(command).is_some()
}
