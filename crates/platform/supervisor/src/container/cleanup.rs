//! Removes a pod's container when the pod ends, even if `zeroscale` and its reaper are killed.
//!
//! A shell waits on a pipe from `zeroscale`, and removes the container once that pipe closes.

use crate::reaper::{SYSTEMD_VARIABLES, Spawn};
use std::ffi::OsString;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{ChildStdin, Command, Stdio};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Its arguments are a filter for `ps`, the seconds of grace, and the engine's client. Without a line on standard
/// input, `zeroscale` has ended before it could stop the container. The line `last` says that the engine has no
/// request in progress that could still create the container. `kill` comes first, because Podman's `rm` waits
/// 10 s for an app that ignores SIGTERM.
const SCRIPT: &str = r#"
trap '' HUP INT TERM
filter=$1 grace=$2
shift 2
remove() {
    for pause in 0 0.1 0.4 1 2 4; do
        sleep "$pause"
        ids=$("$@" ps --all --quiet --filter "$filter") || continue
        [ -n "$ids" ] || return 0
        [ -n "$order" ] || "$@" stop -t "$grace" $ids
        "$@" kill $ids
        "$@" rm --force $ids
    done
    return 1
}
read -r order
[ "$order" = last ] || { remove "$@"; sleep 2; }
remove "$@"
"#;

/// How long a pod waits for the removal.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Dropping it removes the container in the background.
pub(super) struct Cleanup {
    pipe: Option<ChildStdin>,
    succeeded: oneshot::Receiver<bool>,
}

impl Cleanup {
    /// The client gets the directory and the variables of `like`.
    pub(super) fn start(client: &[OsString], filter: &str, grace: Duration, like: &Spawn) -> io::Result<Cleanup> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", SCRIPT, "zeroscale-cleanup", filter, &grace.as_secs_f64().ceil().to_string()]).args(client);
        for name in SYSTEMD_VARIABLES {
            command.env_remove(name);
        }
        command.envs(like.env.iter().map(|(name, value)| (name, value)));
        if let Some(directory) = like.cwd.as_ref().map(Path::new).filter(|directory| directory.is_dir()) {
            command.current_dir(directory);
        }
        // In a group of its own, it outlives a signal to the terminal's foreground group.
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0);
        let mut child = command.spawn()?;
        let pipe = child.stdin.take();
        let (outcome, succeeded) = oneshot::channel();
        // As PID 1, the reaper of orphans may collect the status first.
        let wait = move || outcome.send(child.wait().map_or(true, |status| status.success()));
        std::thread::Builder::new().name("cleanup".to_owned()).spawn(wait)?;
        Ok(Cleanup { pipe, succeeded })
    }

    /// Returns whether the container is gone. With `may_appear`, a second search follows the first.
    pub(super) async fn finish(self, may_appear: bool) -> bool {
        let Cleanup { pipe, succeeded } = self;
        if let Some(mut pipe) = pipe {
            let _ = pipe.write_all(if may_appear { b"again\n" } else { b"last\n" });
        }
        matches!(timeout(TIMEOUT, succeeded).await, Ok(Ok(true)))
    }
}
