//! The calls of the Engine API that Zeroscale makes. None of them creates or removes a container.

use super::api::{Api, Error, TIMEOUT};
use super::inspect::{self, State};
use bytes::{Buf, Bytes, BytesMut};
use http::Method;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;
use tokio::time::sleep;

/// A start may have to mount volumes and set up networks.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause before a call is repeated, while the engine is away.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How much of a command's output is kept.
const OUTPUT_BYTES_MAX: usize = 200;
/// The most commands of one container that are inspected. Podman lists those that have ended for five minutes.
const EXECS_MAX: usize = 512;
/// Podman records a stop just after the exit.
const EVENT_DELAY: Duration = Duration::from_secs(1);

pub(super) struct Engine {
    pub(super) api: Api,
}

/// What a container or a command writes.
pub(super) struct Output {
    body: Incoming,
    /// False with a terminal, whose one stream has no frames.
    has_frames: bool,
    buffer: BytesMut,
    /// What is left of the current frame, and whether that is of standard error.
    frame: (usize, bool),
}

impl Engine {
    /// Its containers' addresses exist only in its own namespace or virtual machine.
    pub(super) fn is_rootless(&self) -> bool {
        self.api.socket().metadata().is_ok_and(|metadata| metadata.uid() != 0)
    }

    /// The summaries of Compose's containers, of one project or of all.
    pub(super) async fn list(&self, project: Option<&str>) -> Result<Vec<Value>, Error> {
        let of_project = project.map(|project| format!("{}={project}", inspect::PROJECT));
        let labels = Vec::from_iter(of_project.into_iter().chain([inspect::CONFIG_HASH.to_owned()]));
        match self.api.get(&format!("/containers/json?all=true&{}", filters(&json!({"label": labels})))).await? {
            Value::Array(summaries) => Ok(summaries),
            _ => Err(self.api.explain(&io::Error::other("its list of containers is no list"))),
        }
    }

    /// The names of all Compose projects that have containers.
    pub(super) async fn projects(&self) -> BTreeSet<String> {
        let all = self.list(None).await.unwrap_or_default();
        all.iter().filter_map(|summary| summary["Labels"][inspect::PROJECT].as_str().map(str::to_owned)).collect()
    }

    pub(super) async fn inspect(&self, id: &str) -> Result<Value, Error> {
        self.api.get(&format!("/containers/{id}/json")).await
    }

    pub(super) async fn state(&self, id: &str) -> Result<State, Error> {
        Ok(inspect::state(&self.inspect(id).await?))
    }

    /// Succeeds for a container that runs already.
    pub(super) async fn start(&self, id: &str) -> Result<(), Error> {
        self.api.call(Method::POST, &format!("/containers/{id}/start"), None, START_TIMEOUT).await.map(drop)
    }

    /// Sends the container's stop signal, and SIGKILL after `grace`. Succeeds for one that is stopped or gone.
    pub(super) async fn stop(&self, id: &str, grace: Duration) -> Result<(), Error> {
        let path = format!("/containers/{id}/stop?t={}", grace.as_secs_f64().ceil());
        match self.api.call(Method::POST, &path, None, grace.saturating_add(TIMEOUT)).await {
            Ok(_) | Err(Error::NotFound(_)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the container's exit code, at once if it does not run.
    pub(super) async fn wait(&self, id: &str) -> Result<i32, Error> {
        let response = self.api.open(Method::POST, &format!("/containers/{id}/wait"), None).await?;
        let ended = self.api.read(response).await?;
        let code = ended["StatusCode"].as_i64().and_then(|code| code.try_into().ok());
        code.ok_or_else(|| self.api.explain(&io::ErrorKind::UnexpectedEof.into()))
    }

    /// Whether somebody has had the engine stop the container since then. False if it keeps no events.
    pub(super) async fn was_told_to_stop(&self, id: &str, since: Timestamp) -> bool {
        sleep(EVENT_DELAY).await;
        let filters = filters(&json!({"container": [id], "event": ["stop"]}));
        let [since, until] =
            [since, Timestamp::now()].map(|at| format!("{}.{:09}", at.as_second(), at.subsec_nanosecond()));
        let path = format!("/events?since={since}&until={until}&{filters}");
        self.api.call(Method::GET, &path, None, 3 * EVENT_DELAY).await.is_ok_and(|event| event.is_object())
    }

    /// The container's output since that second, until it stops.
    pub(super) async fn logs(&self, id: &str, since: Timestamp, has_terminal: bool) -> Result<Output, Error> {
        // Without `tail` Docker would read a long log from its start.
        let query = format!("follow=true&stdout=true&stderr=true&tail=1000&since={}", since.as_second());
        let response = self.api.open(Method::GET, &format!("/containers/{id}/logs?{query}"), None).await?;
        Ok(Output::new(response.into_body(), !has_terminal))
    }

    /// Runs a command in the container. Returns its exit code, and the start of its output.
    pub(super) async fn exec(&self, id: &str, command: &[String]) -> Result<(i64, String), Error> {
        let config = json!({"Cmd": command, "AttachStdout": true, "AttachStderr": true});
        let created = self.api.call(Method::POST, &format!("/containers/{id}/exec"), Some(&config), TIMEOUT).await?;
        let exec = created["Id"].as_str().unwrap_or_default();
        // Podman never reports the end of a detached command.
        let attached = json!({"Detach": false, "Tty": false});
        let response = self.api.open(Method::POST, &format!("/exec/{exec}/start"), Some(&attached)).await?;
        let mut output = Output::new(response.into_body(), true);
        let mut text = Vec::new();
        while let Some((_, part)) = output.next().await {
            text.extend(part.iter().take(OUTPUT_BYTES_MAX - text.len()));
        }
        loop {
            let inspected = self.api.get(&format!("/exec/{exec}/json")).await?;
            match inspected["ExitCode"].as_i64() {
                Some(code) if inspected["Running"] != true => return Ok((code, String::from_utf8_lossy(&text).into())),
                // The output can close just before the engine records the exit.
                _ => sleep(Duration::from_millis(10)).await,
            }
        }
    }

    /// Whether one of these commands still runs, apart from the container's health `check`.
    pub(super) async fn runs_command(&self, execs: &[String], check: &[String]) -> bool {
        for exec in execs.iter().take(EXECS_MAX) {
            let inspected = self.api.get(&format!("/exec/{exec}/json")).await.unwrap_or_default();
            let process = &inspected["ProcessConfig"];
            let words = [inspect::texts(&process["entrypoint"]), inspect::texts(&process["arguments"])].concat();
            if inspected["Running"] == true && words.join(" ") != check.join(" ") {
                return true;
            }
        }
        false
    }
}

/// The query parameter that selects containers or events.
fn filters(filters: &Value) -> String {
    let escaped = filters.to_string().into_bytes().into_iter().map(|byte| match byte {
        _ if byte.is_ascii_alphanumeric() => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    });
    format!("filters={}", String::from_iter(escaped))
}

impl Output {
    /// A frame's header has the stream's number, three zeros and the length.
    const HEADER_BYTES: usize = 8;
    const STDERR: u8 = 2;

    fn new(body: Incoming, has_frames: bool) -> Output {
        Output { body, has_frames, buffer: BytesMut::new(), frame: (0, false) }
    }

    /// The next bytes, and whether they are of standard error.
    pub(super) async fn next(&mut self) -> Option<(bool, Bytes)> {
        loop {
            let (left, is_stderr) = &mut self.frame;
            if !self.has_frames {
                *left = self.buffer.len();
            } else if *left == 0 && self.buffer.len() >= Output::HEADER_BYTES {
                *is_stderr = self.buffer.get_u32().to_be_bytes()[0] == Output::STDERR;
                *left = self.buffer.get_u32() as usize;
                continue;
            }
            let part = self.buffer.split_to(self.buffer.len().min(*left)).freeze();
            if !part.is_empty() {
                *left -= part.len();
                return Some((*is_stderr, part));
            }
            let frame = self.body.frame().await?.ok()?;
            self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default());
        }
    }
}
