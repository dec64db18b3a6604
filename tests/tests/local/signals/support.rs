//! A worker that runs on a triggers file, and single polls for the details of a source.

use policy::signal::{Reading, TriggerValue};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tests::support::local::Instance;
use tests::support::local::status::Status;
use tests::support::*;
use triggers::{Credentials, Lookup, Poller};

/// Reacts within seconds. A failing trigger falls back to two pods.
pub(super) const FAST: &str = "
pollingInterval: 1
cooldownPeriod: 1
fallback: {failureThreshold: 1, replicas: 2}
behavior: {scaleDown: {stabilizationWindowSeconds: 0}}";

/// A file for `--triggers`, and that flag.
pub(super) fn triggers_file(text: &str) -> (tempfile::NamedTempFile, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let flag = format!("--triggers {}", file.path().display());
    (file, flag)
}

pub(super) async fn worker(triggers: &str, variables: &[(&str, &str)]) -> Instance {
    let (_file, flag) = triggers_file(triggers);
    let scale = if triggers.contains("maxReplicaCount") { "" } else { " --max-scale 10" };
    let command = ["sleep", "1000"].map(OsString::from);
    Instance::worker(&format!("--name app --log-level debug {flag}{scale}"), &command, variables).await.unwrap()
}

/// Another `zeroscale` command that finds `instance`.
pub(super) fn command(instance: &Instance, arguments: &str) -> Command {
    let mut command = Command::new(binaries::zeroscale().unwrap());
    command.args(arguments.split(' ')).env("XDG_RUNTIME_DIR", instance.file("")).current_dir(instance.file(""));
    command
}

/// The output of a command that must succeed.
pub(super) async fn output(instance: &Instance, arguments: &str) -> String {
    let mut command = command(instance, arguments);
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "zeroscale {arguments}: {text}");
    text
}

pub(super) fn has_pods(status: &Status, count: u32) -> bool {
    let revision = &status.revisions[0];
    revision.wanted == Some(count) && [revision.pods.len(), status.pods("ready")] == [count as usize; 2]
}

async fn wait(instance: &Instance, what: &str, holds: impl FnMut(&Status) -> bool) {
    if let Err(error) = instance.until_status(what, holds).await {
        panic!("{error}\n{}", output(instance, "why app").await);
    }
}

pub(super) async fn until_pods(instance: &Instance, count: u32) {
    wait(instance, &format!("{count} pods"), |status| !status.revisions.is_empty() && has_pods(status, count)).await;
}

pub(super) async fn until_why(instance: &Instance, text: &str) {
    let mut why = String::new();
    let found = wait_for(text, async || {
        tokio::time::sleep(Duration::from_millis(200)).await;
        why = output(instance, "why app").await;
        // Where `why` wraps a line depends on the width of the counts in it.
        let words = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
        words(&why).contains(&words(text))
    });
    let found = found.await;
    assert!(found.is_ok(), "`why` lacks `{text}`:\n{why}");
}

/// The one pod of a [`FAST`] worker becomes two without a dip, and `why` names the error.
pub(super) async fn until_fallback(instance: &Instance, error: &str) {
    let reached = |status: &Status| {
        assert_ne!(status.revisions[0].wanted, Some(0), "the failure `{error}` was read as zero");
        has_pods(status, 2)
    };
    wait(instance, "the fallback applies", reached).await;
    until_why(instance, error).await;
}

/// The Secret `auth`, which tests may change.
#[derive(Default)]
pub(super) struct Secret(pub(super) std::sync::Mutex<BTreeMap<String, String>>);

impl Credentials for Secret {
    fn secret<'a>(&'a self, name: &'a str) -> Lookup<'a, BTreeMap<String, String>> {
        Box::pin(async move { Ok((name == "auth").then(|| self.0.lock().unwrap().clone())) })
    }

    fn variable<'a>(&'a self, _: &'a str) -> Lookup<'a, String> {
        Box::pin(async { Ok(None) })
    }
}

/// A poller of one trigger, which gets `secret` as its Secret.
pub(super) fn poller(kind: &str, metadata: Value, secret: Value) -> Poller {
    // This is the longest timeout that a trigger accepts.
    let metadata = merged(&json!({"timeout": "60s"}), metadata);
    let trigger = json!({"type": kind, "metadata": metadata, "authenticationRef": {"name": "auth"}});
    Poller {
        namespace: "default".to_owned(),
        name: "test".to_owned(),
        triggers: vec![serde_json::from_value(trigger).unwrap()],
        interval: Duration::from_millis(100),
        credentials: Arc::new(Secret(std::sync::Mutex::new(serde_json::from_value(secret).unwrap()))),
        local_addresses: true,
    }
}

/// The first reading that `wanted` accepts.
pub(super) async fn reading(
    poller: Poller,
    mut wanted: impl FnMut(&Result<TriggerValue, Arc<str>>) -> bool,
) -> Result<TriggerValue, Arc<str>> {
    poller.check().await.unwrap();
    let (sender, mut readings) = tokio::sync::mpsc::unbounded_channel();
    let receive = async {
        loop {
            match readings.recv().await.unwrap() {
                Reading::Trigger { value, .. } if wanted(&value) => return value,
                _ => {}
            }
        }
    };
    tokio::select! {
        never = poller.run(move |reading| drop(sender.send(reading))) => never,
        value = tokio::time::timeout(TIMEOUT, receive) => value.expect("a reading arrives"),
    }
}

/// The first poll's value, or its error.
pub(super) async fn poll_once(kind: &str, metadata: Value, secret: Value) -> String {
    let first = reading(poller(kind, metadata, secret), |_| true).await;
    first.map_or_else(|error| error.to_string(), |value| value.value.to_string())
}

/// `base` with the entries of `more`.
pub(super) fn merged(base: &Value, more: Value) -> Value {
    let entries = base.as_object().unwrap().iter().chain(more.as_object().unwrap());
    entries.map(|(key, value)| (key.clone(), value.clone())).collect()
}

#[track_caller]
pub(super) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "`{part}` is not in: {text}");
}
