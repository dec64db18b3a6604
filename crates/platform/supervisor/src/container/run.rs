//! Finds and stops the container that a pod's command runs, with the same client as that command.
//!
//! If the command is `docker run` itself, the container gets a label. If a script runs it, the container is
//! recognised by the pod's port, which it publishes.

use super::cleanup::Cleanup;
use super::command::{RunCommand, delegates_its_port};
use super::{ContainerCgroup, Located};
use crate::exec::Exec;
use crate::inspect::{self, Tree};
use crate::reaper::{Process, Spawn};
use parking_lot::Mutex;
use runtime::backoff::Backoff;
use std::ffi::OsString;
use std::io;
use std::net::SocketAddr;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{SetOnce, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;

const LABEL: &str = "zeroscale.dev/pod";
/// The first and the longest pause between two searches for the container.
const PAUSE_FIRST: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// For one command of the client, beyond the time that it gives the app.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the pod's command gets to exit by itself after its container has stopped.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
const NOT_FOUND: &str = "its command runs a container that zeroscale cannot identify, so it can neither measure nor \
                         stop it; make `docker run` the command itself, or use `up --compose`";

/// What is known of the container of one process of a pod, if it has one.
pub(crate) struct Run {
    pod: String,
    /// The command's client, and the `NAME=VALUE` that was added to the command.
    label: Option<(Client, String)>,
    cleanup: Mutex<Option<Cleanup>>,
    /// The client and the ID of a container that has been seen running.
    running: Mutex<Option<(Client, String)>>,
    is_ready: watch::Sender<bool>,
    /// The pod's stop timeout.
    grace: Duration,
    /// Where other machines can reach the container's port that gets the requests.
    pub(crate) published: SetOnce<SocketAddr>,
}

/// Runs subcommands of an engine's client.
#[derive(Clone)]
struct Client {
    words: Vec<OsString>,
    exec: Exec,
}

/// A running container, as `ps` lists it.
struct Listed {
    id: String,
    /// Such as `127.0.0.1:18000->8000/tcp, 9000/tcp`.
    ports: String,
}

impl Run {
    /// Adds the label to `spawn` if that is a `run` command.
    pub(crate) fn prepare(spawn: &mut Spawn, exec: &Exec, grace: Duration) -> io::Result<Run> {
        let words = Vec::from_iter([&spawn.program].into_iter().chain(&spawn.args).cloned());
        let mut run = Run {
            pod: spawn.pod.clone(),
            label: None,
            cleanup: Mutex::default(),
            running: Mutex::default(),
            is_ready: watch::Sender::default(),
            grace,
            published: SetOnce::new(),
        };
        if let Some(RunCommand { client, options_at }) = RunCommand::parse(&words) {
            let label = format!("{LABEL}={}-{:08x}", spawn.pod, fastrand::u32(..));
            run.cleanup = Mutex::new(Some(Cleanup::start(&client, &format!("label={label}"), grace, spawn)?));
            spawn.args.insert(options_at - 1, format!("--label={label}").into());
            run.label = Some((Client { words: client, exec: exec.clone() }, label));
        }
        Ok(run)
    }

    /// Whether the pod's command is `docker run` itself.
    pub(crate) fn is_command(&self) -> bool {
        self.label.is_some()
    }

    pub(crate) fn has_container(&self) -> bool {
        self.cleanup.lock().is_some()
    }

    pub(crate) fn mark_ready(&self) {
        self.is_ready.send_replace(true);
    }

    /// Whether a container is running that the search is about to find.
    pub(crate) fn may_be_found(&self, process: &Process) -> bool {
        let is_searching = !self.is_command() || *self.is_ready.borrow();
        is_searching && !process.has_ended() && RunCommand::find(&Tree::of(process.pid())).is_some()
    }

    /// Looks for the container in the background, and sets `located` if there is one.
    pub(crate) fn search(
        self: &Arc<Run>,
        process: &Process,
        port: Option<u16>,
        exec: Arc<Exec>,
        located: Located,
    ) -> AbortOnDropHandle<()> {
        let run = self.clone();
        let started = process.started();
        AbortOnDropHandle::new(tokio::spawn(async move {
            let found = match &run.label {
                Some((client, label)) => Some(run.by_label(client, label, port).await),
                None => run.by_port(started.await, port, &exec).await,
            };
            let cgroup = match found {
                Some(Ok((client, listed))) => run.take_over(client, listed, port).await,
                Some(Err(cause)) => Err(cause),
                None => return,
            };
            if let Err(cause) = &cgroup {
                warn!(pod = run.pod, "CPU and memory are not measured, and dozing gives no memory back: {cause}");
            }
            let _ = located.set(cgroup);
        }))
    }

    async fn by_label(&self, client: &Client, label: &str, port: Option<u16>) -> Result<(Client, Listed), String> {
        // The client would compete with the starting app for the CPU.
        let _ = self.is_ready.subscribe().wait_for(|is_ready| *is_ready).await;
        let filter = format!("label={label}");
        let mut backoff = Backoff::doubling(PAUSE_FIRST, PAUSE_MAX);
        loop {
            // A worker is ready while its image may still be downloading.
            match client.list(&["--filter", &filter]).await?.pop() {
                Some(listed) => return Ok((client.clone(), listed)),
                None if port.is_some() => return Err("the engine does not list its container".to_owned()),
                None => sleep(backoff.after_failure()).await,
            }
        }
    }

    /// `None` for a pod without a container.
    async fn by_port(
        &self,
        pid: Option<u32>,
        port: Option<u16>,
        exec: &Exec,
    ) -> Option<Result<(Client, Listed), String>> {
        let Some(port) = port else {
            sleep(PAUSE_MAX).await;
            return RunCommand::find(&Tree::of(pid)).map(|_| Err(NOT_FOUND.to_owned()));
        };
        let mut backoff = Backoff::doubling(PAUSE_FIRST, PAUSE_MAX);
        loop {
            sleep(backoff.after_failure()).await;
            let was_ready = *self.is_ready.borrow();
            let tree = Tree::of(pid);
            if let Some((pid, command)) = RunCommand::find(&tree) {
                let client = Client { words: command.client, exec: exec.with_variables(engine_variables(pid)) };
                let all = client.list(&[]).await.unwrap_or_default();
                if let Some(listed) =
                    all.into_iter().find(|listed| listed.published().any(|(address, _)| address.port() == port))
                {
                    let cleanup =
                        Cleanup::start(&client.words, &format!("id={}", listed.id), self.grace, client.exec.spawn());
                    return Some(cleanup.map_err(|error| error.to_string()).map(|cleanup| {
                        *self.cleanup.lock() = Some(cleanup);
                        (client, listed)
                    }));
                }
            }
            if was_ready {
                return delegates_its_port(&tree).then(|| Err(NOT_FOUND.to_owned()));
            }
        }
    }

    async fn take_over(&self, client: Client, listed: Listed, port: Option<u16>) -> Result<ContainerCgroup, String> {
        if let Some(address) = port.and_then(|port| listed.way_around(port)) {
            let _ = self.published.set(address);
        }
        *self.running.lock() = Some((client.clone(), listed.id.clone()));
        let pid = client.run(&["inspect", "--format", "{{.State.Pid}}", &listed.id], Duration::ZERO).await?;
        ContainerCgroup::find(&listed.id, pid.trim().parse().unwrap_or(0))
    }

    /// Stops the container and then the command, and removes the container.
    pub(crate) async fn stop(&self, process: &mut Process, grace: Duration) {
        let running = self.running.lock().take();
        let may_appear = running.is_none() && !process.has_ended();
        // The engine sends the image's own stop signal, and ends an app that ignores it.
        if let Some((client, id)) = running
            && !process.has_ended()
        {
            let seconds = grace.as_secs_f64().ceil().to_string();
            if client.run(&["stop", "-t", &seconds, &id], grace).await.is_ok() {
                let _ = timeout(EXIT_TIMEOUT, process.ended()).await;
            }
        }
        process.stop(grace).await;
        let cleanup = self.cleanup.lock().take();
        if let Some(cleanup) = cleanup
            && !cleanup.finish(may_appear).await
        {
            warn!(pod = self.pod, "the engine did not confirm that the pod's container is removed");
        }
    }
}

impl Client {
    /// Returns the subcommand's output. `wait` is added to its timeout.
    async fn run(&self, args: &[&str], wait: Duration) -> Result<String, String> {
        let words = Vec::from_iter(self.words.iter().cloned().chain(args.iter().map(Into::into)));
        let output = timeout(CLIENT_TIMEOUT + wait, self.exec.output(&words)).await;
        let output = output.unwrap_or_else(|_| Err("it timed out".to_owned()));
        output.map_err(|cause| format!("the engine's `{}` failed: {cause}", args[0]))
    }

    async fn list(&self, filters: &[&str]) -> Result<Vec<Listed>, String> {
        let args = [&["ps", "--no-trunc", "--format", "{{.ID}} {{.Ports}}"], filters].concat();
        let table = self.run(&args, Duration::ZERO).await?;
        let rows = table.lines().map(|row| row.split_once(' ').unwrap_or((row, "")));
        let rows = rows.filter(|(id, _)| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit()));
        Ok(rows.map(|(id, ports)| Listed { id: id.to_owned(), ports: ports.to_owned() }).collect())
    }
}

impl Listed {
    /// The host's addresses that lead to its TCP ports, each with the port inside the container.
    fn published(&self) -> impl Iterator<Item = (SocketAddr, &str)> {
        self.ports.split(',').filter_map(|mapping| {
            let (address, inside) = mapping.trim().strip_suffix("/tcp")?.split_once("->")?;
            let (ip, port) = address.rsplit_once(':')?;
            Some((SocketAddr::new(ip.trim_matches(['[', ']']).parse().ok()?, port.parse().ok()?), inside))
        })
    }

    /// An address off loopback that leads where the pod's `port` does.
    fn way_around(&self, port: u16) -> Option<SocketAddr> {
        let (_, served) = self.published().find(|(address, _)| address.port() == port)?;
        let open = self.published().find(|(address, inside)| *inside == served && !address.ip().is_loopback());
        open.map(|(address, _)| address)
    }
}

/// The variables by which a script may have chosen the client or its engine.
fn engine_variables(pid: u32) -> Vec<(OsString, OsString)> {
    let variables = inspect::strings(pid, "environ").into_iter().filter_map(|entry| {
        let (name, value) = str::from_utf8(entry.as_bytes()).ok()?.split_once('=')?;
        let is_relevant = name == "PATH" || name.starts_with("DOCKER_") || name.starts_with("CONTAINER");
        is_relevant.then(|| (name.into(), value.into()))
    });
    variables.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn published_tcp_ports_are_read_in_each_clients_spelling() {
        let ports = "0.0.0.0:81->80/tcp, :::81->80/tcp, [::1]:82->80/tcp, 127.0.0.1:83->53/udp, 9000/tcp";
        let listed = Listed { id: String::new(), ports: ports.to_owned() };
        let published = Vec::from_iter(listed.published().map(|(address, _)| address.to_string()));
        assert_eq!(published, ["0.0.0.0:81", "[::]:81", "[::1]:82"]);
        assert_eq!([82, 84].map(|port| listed.way_around(port)), ["0.0.0.0:81".parse().ok(), None]);
    }
}
