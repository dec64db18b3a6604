//! The calls of the Engine API that Zeroscale makes. None of them creates or removes a container.

use super::container::Container;
use super::{inspect, socket};
use bollard::container::LogOutput;
use bollard::errors::Error as ApiError;
use bollard::exec::{StartExecOptions, StartExecResults};
use bollard::models::{ContainerInspectResponse, ContainerSummaryStateEnum as State, ExecConfig};
use bollard::query_parameters::{ListContainersOptions, LogsOptions, StopContainerOptions};
use bollard::{API_DEFAULT_VERSION, Docker};
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// For the response to a call. A stop has the container's stop timeout in addition.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Podman searches the system's package database for its version report, which is slow on a busy disk.
const VERSION_TIMEOUT: Duration = Duration::from_secs(60);
/// A start may have to mount volumes and set up networks.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause before a call is repeated, while the engine is away.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How much of a command's output is kept.
const OUTPUT_BYTES_MAX: usize = 200;
/// The exit code of a container that was removed before we learned its own: that of SIGKILL.
const KILLED: i32 = 137;

pub(super) struct Engine {
    docker: Docker,
    socket: PathBuf,
    /// Its containers' addresses exist only in its own namespace or virtual machine.
    pub(super) is_rootless: bool,
    /// By project and ID, so that each container is inspected once.
    known: Mutex<BTreeMap<String, HashMap<String, Arc<Container>>>>,
}

/// A container and its state when it was listed.
#[derive(Clone, Debug)]
pub(super) struct Listed {
    pub(super) container: Arc<Container>,
    pub(super) is_running: bool,
}

/// Each has a message for users.
#[derive(Debug)]
pub(super) enum Error {
    /// No such container exists.
    NotFound(String),
    /// The engine has refused the call.
    Refused(String),
    /// No usable response came, so the call may succeed later.
    Unavailable(String),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Error::NotFound(text) | Error::Refused(text) | Error::Unavailable(text)) = self;
        f.write_str(&input::printable(text))
    }
}

impl Engine {
    pub(super) async fn connect(socket: PathBuf) -> Result<Engine, String> {
        // bollard would report a socket in a closed directory as missing.
        tokio::net::UnixStream::connect(&socket).await.map_err(|error| socket::explain(&socket, &error))?;
        let explain = |error| explain(&socket, error).to_string();
        let docker = Docker::connect_with_unix(&socket.to_string_lossy(), TIMEOUT.as_secs(), API_DEFAULT_VERSION);
        let negotiated = docker.map_err(explain)?.with_timeout(VERSION_TIMEOUT).negotiate_version().await;
        let docker = negotiated.map_err(explain)?.with_timeout(TIMEOUT);
        let is_rootless = socket.metadata().is_ok_and(|metadata| metadata.uid() != 0);
        Ok(Engine { docker, socket, is_rootless, known: Mutex::default() })
    }

    pub(super) fn socket(&self) -> &Path {
        &self.socket
    }

    fn explain(&self, error: ApiError) -> Error {
        explain(&self.socket, error)
    }

    fn with_labels(labels: Vec<String>) -> Option<ListContainersOptions> {
        let filters = Some(HashMap::from([("label".to_owned(), labels)]));
        Some(ListContainersOptions { all: true, filters, ..ListContainersOptions::default() })
    }

    /// The names of all Compose projects that have containers.
    pub(super) async fn projects(&self) -> BTreeSet<String> {
        let all = self.docker.list_containers(Engine::with_labels(vec![inspect::CONFIG_HASH.to_owned()])).await;
        all.into_iter().flatten().filter_map(|summary| summary.labels?.remove(inspect::PROJECT)).collect()
    }

    pub(super) async fn list(&self, project: &str) -> Result<Vec<Listed>, Error> {
        let labels = vec![format!("{}={project}", inspect::PROJECT), inspect::CONFIG_HASH.to_owned()];
        let summaries = self.docker.list_containers(Engine::with_labels(labels)).await;
        let mut all = Vec::new();
        for summary in summaries.map_err(|error| self.explain(error))? {
            let id = summary.id.unwrap_or_default();
            let known = self.known.lock().get(project).and_then(|known| known.get(&id)).cloned();
            let container = match known {
                Some(container) => container,
                None => match self.inspect(&id).await {
                    Ok(inspected) => Arc::new(inspect::container(inspected)),
                    Err(Error::NotFound(_)) => continue,
                    Err(error) => return Err(error),
                },
            };
            let is_running = matches!(summary.state, Some(State::RUNNING | State::RESTARTING | State::PAUSED));
            if container.project == project && !matches!(summary.state, Some(State::REMOVING | State::DEAD)) {
                all.push(Listed { container, is_running });
            }
        }
        let known = all.iter().map(|listed| (listed.container.id.clone(), listed.container.clone()));
        self.known.lock().insert(project.to_owned(), known.collect());
        Ok(all)
    }

    pub(super) async fn inspect(&self, id: &str) -> Result<ContainerInspectResponse, Error> {
        self.docker.inspect_container(id, None).await.map_err(|error| self.explain(error))
    }

    /// Succeeds for a container that runs already.
    pub(super) async fn start(&self, id: &str) -> Result<(), Error> {
        let docker = self.docker.clone().with_timeout(START_TIMEOUT);
        docker.start_container(id, None).await.map(drop).map_err(|error| self.explain(error))
    }

    /// Sends the container's stop signal, and SIGKILL after `grace`. Succeeds for one that is stopped or gone.
    pub(super) async fn stop(&self, id: &str, grace: Duration) -> Result<(), Error> {
        let options = StopContainerOptions { t: Some(grace.as_secs_f64().ceil() as i32), signal: None };
        let docker = self.docker.clone().with_timeout(grace.saturating_add(TIMEOUT));
        match docker.stop_container(id, Some(options)).await.map_err(|error| self.explain(error)) {
            Ok(_) | Err(Error::NotFound(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the container's exit code. A container may outlive its engine's daemon, so it waits through that
    /// daemon's absence.
    pub(super) async fn wait(&self, id: &str) -> i32 {
        loop {
            let response = std::pin::pin!(self.docker.wait_container(id, None)).next().await;
            match response {
                Some(Ok(response)) => return response.status_code as i32,
                Some(Err(ApiError::DockerContainerWaitError { code, .. })) => return code as i32,
                Some(Err(ApiError::DockerResponseServerError { status_code: 404, .. })) => return KILLED,
                Some(Err(_)) | None => sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// The container's output since that second, until it stops.
    pub(super) fn logs(&self, id: &str, since: jiff::Timestamp) -> impl Stream<Item = Result<LogOutput, Error>> {
        // Without `tail` Docker would read a long log from its start.
        let tail = "1000".to_owned();
        let since = since.as_second().try_into().unwrap_or(0);
        let options = LogsOptions { follow: true, stdout: true, stderr: true, since, tail, ..LogsOptions::default() };
        // Podman sends the response's head only with the first line, and a container may be silent for any time.
        let docker = self.docker.clone().with_timeout(Duration::MAX);
        docker.logs(id, Some(options)).map(|output| output.map_err(|error| self.explain(error)))
    }

    /// Runs a command in the container. Returns its exit code, and the start of its output.
    pub(super) async fn exec(&self, id: &str, command: &[String]) -> Result<(i64, String), Error> {
        let run = async {
            let cmd = Some(command.to_vec());
            let config =
                ExecConfig { cmd, attach_stdout: Some(true), attach_stderr: Some(true), ..ExecConfig::default() };
            let exec = self.docker.create_exec(id, config).await?.id;
            let mut text = Vec::new();
            // Podman never reports the end of a detached command.
            let started = self.docker.start_exec(&exec, Some(StartExecOptions::default())).await?;
            if let StartExecResults::Attached { mut output, input: _open } = started {
                while let Some(Ok(part)) = output.next().await {
                    text.extend(part.as_ref().iter().take(OUTPUT_BYTES_MAX - text.len()));
                }
            }
            loop {
                let inspected = self.docker.inspect_exec(&exec).await?;
                match inspected.exit_code {
                    Some(code) if inspected.running != Some(true) => {
                        return Ok((code, String::from_utf8_lossy(&text).into_owned()));
                    }
                    // The output can close just before the engine records the exit.
                    _ => sleep(Duration::from_millis(10)).await,
                }
            }
        };
        run.await.map_err(|error| self.explain(error))
    }
}

fn explain(socket: &Path, error: ApiError) -> Error {
    match error {
        ApiError::DockerResponseServerError { status_code: 404, message } => Error::NotFound(message),
        ApiError::DockerResponseServerError { message, .. } => Error::Refused(message),
        error => {
            let mut causes = std::iter::successors(Some(&error as &dyn std::error::Error), |cause| cause.source());
            let text = match causes.find_map(|cause| cause.downcast_ref::<io::Error>()) {
                Some(cause) => socket::explain(socket, cause),
                None => socket::explain(socket, &io::Error::other(error.to_string())),
            };
            Error::Unavailable(text)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    /// Runs `calls` with the socket of an engine that takes `delay` to send its version or a container's first line.
    async fn with_slow_engine<T>(delay: Duration, calls: impl AsyncFnOnce(PathBuf) -> T) -> T {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join("engine.sock");
        let listener = tokio::net::UnixListener::bind(&socket).unwrap();
        let serve = async {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut request = [0; 1024];
                if stream.read(&mut request).await.unwrap() > 0 {
                    sleep(delay).await;
                    let is_for_logs = String::from_utf8_lossy(&request).contains("/logs");
                    let body = if is_for_logs { "\x01\0\0\0\0\0\0\x05hello" } else { r#"{"ApiVersion":"1.41"}"# };
                    let response = format!("HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{body}");
                    stream.write_all(response.as_bytes()).await.unwrap();
                }
            }
        };
        tokio::select! {
            never = serve => never,
            outcome = calls(socket) => outcome,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_version_may_take_longer_than_other_calls_but_not_for_ever() {
        let engine = with_slow_engine(2 * TIMEOUT, Engine::connect).await.unwrap();
        assert_eq!(engine.docker.timeout(), TIMEOUT);
        let error = with_slow_engine(2 * VERSION_TIMEOUT, Engine::connect).await.err().unwrap();
        assert!(error.contains("does not respond"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_first_output_may_come_long_after_the_start() {
        let first_output = async |socket| {
            let engine = Engine::connect(socket).await.unwrap();
            std::pin::pin!(engine.logs("web", jiff::Timestamp::UNIX_EPOCH)).next().await
        };
        let output = with_slow_engine(2 * TIMEOUT, first_output).await;
        assert_eq!(output.unwrap().unwrap().to_string(), "hello");
    }
}
