//! `zeroscale up`, `check` and the commands for daily use.

mod advice;
mod apps;
mod busy;
mod containers;
mod conventions;
mod daily;
mod deploys;
mod doze;
mod durability;
mod edits;
mod exposure;
mod failures;
mod files;
mod grpc_streams;
mod guards;
mod idleness;
mod long_connections;
mod models;
mod needs;
mod one_copy;
mod ports;
mod private;
mod probes;
mod real_apps;
mod rewrite;
mod room;
mod server;
mod serving;
mod sessions;
mod starts;
mod state;
mod stateful;
mod status;
mod stops;
mod uptime;
mod workers;

use serde_json::{Value, json};
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Output;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tempfile::TempDir;
use tests::support::local::client::{Request, Response};
use tests::support::local::instance::zeroscale;
use tests::support::local::{Instance, TestApp};
use tests::support::*;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// A Service. Its JSON is YAML too.
fn service(name: &str, command: &[OsString]) -> Value {
    let command: Vec<_> = command.iter().map(|word| word.to_str().unwrap()).collect();
    json!({
        "apiVersion": "serving.knative.dev/v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {"template": {"spec": {"containers": [{"command": command}]}}},
    })
}

fn annotated(mut service: Value, annotations: Value) -> Value {
    service["spec"]["template"]["metadata"]["annotations"] = annotations;
    service
}

/// Sets these fields of its container.
fn with_container(mut service: Value, fields: Value) -> Value {
    let container = service["spec"]["template"]["spec"]["containers"][0].as_object_mut().unwrap();
    container.extend(fields.as_object().unwrap().clone());
    service
}

fn yaml(documents: &[&Value]) -> String {
    documents.iter().map(|document| format!("---\n{document}\n")).collect()
}

/// `services.yaml` in a folder of its own.
struct File {
    folder: TempDir,
    path: PathBuf,
}

impl File {
    fn with(text: impl AsRef<[u8]>) -> File {
        let folder = tempfile::tempdir().unwrap();
        let file = File { path: folder.path().join("services.yaml"), folder };
        file.save(text);
        file
    }

    /// Renames a new file over it, as many editors do.
    fn save(&self, text: impl AsRef<[u8]>) {
        std::fs::write(self.folder.path().join("new"), text).unwrap();
        std::fs::rename(self.folder.path().join("new"), &self.path).unwrap();
    }

    async fn up(&self, flags: &str) -> Instance {
        Instance::up(flags, &self.path).await.unwrap()
    }
}

/// An entry of `apps`.
fn entry(command: &[OsString], more: Value) -> Value {
    let mut app = json!({"command": Vec::from_iter(command.iter().map(|word| word.to_str().unwrap()))});
    app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    app
}

async fn up_with(apps: Value) -> (File, Instance) {
    let file = File::with(json!({"apps": apps}).to_string());
    let instance = file.up("").await;
    (file, instance)
}

/// A POST, so that no retry can hide a loss.
async fn post(address: SocketAddr, service: &str, path: &str) -> Response {
    Request::get("").path(path).body(1).send_to(&format!("{service}.localhost"), address).await.unwrap()
}

/// The body of a response that must be a 200.
async fn text(address: SocketAddr, service: &str) -> String {
    let response = Request::get("").body(0).send_to(&format!("{service}.localhost"), address).await.unwrap();
    assert!(response.is_good(), "{}", response.text);
    response.text.split_once("\r\n\r\n").unwrap().1.to_owned()
}

async fn until_status_has(instance: &Instance, part: &str) {
    wait_for(part, async || output(instance, "status --details").await.contains(part)).await.unwrap();
}

/// Runs a command that finds this instance.
async fn command(instance: &Instance, line: &str) -> Output {
    let mut command = zeroscale(line.split(' ')).unwrap();
    command.env("XDG_RUNTIME_DIR", instance.file(""));
    tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap()
}

/// The output of a command that must succeed.
async fn output(instance: &Instance, line: &str) -> String {
    let output = command(instance, line).await;
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// The error of a command that must fail.
async fn error(instance: &Instance, line: &str) -> String {
    let output = command(instance, line).await;
    assert_eq!(output.status.code(), Some(1), "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn served(app: &TestApp) -> usize {
    app.journal().of("end").count()
}

async fn until_served(app: &TestApp) {
    let before = served(app);
    wait_for("the app gets requests", async || served(app) > before + 3).await.unwrap();
}

async fn until_stopped(instance: &Instance, app: &TestApp) {
    let journal = app.command[2].to_str().unwrap().to_owned();
    let stopped = async || !instance.apps().iter().any(|process| process.arguments.contains(&journal));
    wait_for("the app has stopped", stopped).await.unwrap();
}

/// Clients that always have requests in flight, and must get a 200 for each.
struct Load {
    clients: JoinSet<()>,
    stop: CancellationToken,
    responses: Arc<AtomicUsize>,
}

impl Load {
    fn on(address: SocketAddr, service: &'static str) -> Load {
        let mut load = Load { clients: JoinSet::new(), stop: CancellationToken::new(), responses: Arc::default() };
        for millis in [10, 20, 30, 200] {
            let (stop, responses) = (load.stop.clone(), load.responses.clone());
            load.clients.spawn(async move {
                while !stop.is_cancelled() {
                    let response = post(address, service, &format!("/work/{millis}")).await;
                    assert!(response.is_good(), "{}", response.text);
                    responses.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        load
    }

    /// Returns the number of responses.
    async fn finish(self) -> usize {
        self.stop.cancel();
        self.clients.join_all().await;
        self.responses.load(Ordering::Relaxed)
    }
}
