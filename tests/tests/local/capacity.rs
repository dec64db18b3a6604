//! An app with one worker, and neither a limit nor a target.

use crate::support::{body, run};
use std::time::{Duration, Instant};
use tests::support::local::Instance;
use tests::support::local::client::Request;
use tests::support::local::instance::zeroscale;
use tests::support::*;
use tokio::task::JoinSet;

/// It serves 10 requests a second.
const ONE_WORKER: &str = "
import http.server, os, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(0.1)
        self.wfile.write(b'HTTP/1.1 200 OK\\r\\nconnection: close\\r\\ncontent-length: 2\\r\\n\\r\\nok')
    do_POST = do_GET
http.server.HTTPServer.request_queue_size = 2048
http.server.HTTPServer(('127.0.0.1', int(os.environ['PORT'])), Handler).serve_forever()";

/// The output of a command, on one line.
async fn printed(instance: &Instance, command: &str) -> String {
    let mut command = zeroscale([command, "app"]).unwrap();
    command.env("XDG_RUNTIME_DIR", instance.file(""));
    let output = tokio::task::spawn_blocking(move || command.output()).await.unwrap().unwrap();
    Vec::from_iter(String::from_utf8(output.stdout).unwrap().split_whitespace()).join(" ")
}

/// Sends requests until one is hardly delayed. The advice counts the workers by the quickest response.
async fn warm_up(instance: &Instance) {
    let latency = async || {
        let began = Instant::now();
        body(instance, "/").await;
        began.elapsed()
    };
    poll(TIMEOUT, latency, |latency| *latency < Duration::from_millis(130)).await.unwrap();
}

/// Sends 25 requests a second, from clients that wait a second.
async fn impatient(address: std::net::SocketAddr) {
    let (mut ticks, mut calls) = (tokio::time::interval(Duration::from_millis(40)), JoinSet::new());
    loop {
        ticks.tick().await;
        calls.spawn(async move { Request::get("").leave_after(address, Duration::from_secs(1)).await });
    }
}

#[tokio::test]
async fn when_clients_give_up_it_gets_advice_or_with_the_setting_pods_and_its_recording_replays() {
    let learning = run("--name app --learn-capacity --max-scale 10", ONE_WORKER).await;
    let advised = run("--name app", ONE_WORKER).await;
    let folder = learning.file("recording");
    let mut loads = JoinSet::new();
    for instance in [&advised, &learning] {
        warm_up(instance).await;
        loads.spawn(impatient(instance.address));
    }
    learning.until_status("more pods", |status| status.revisions[0].wanted > Some(2)).await.unwrap();
    // The recording begins with what has been learned.
    let mut record = zeroscale(["record", "--out", folder.to_str().unwrap()]).unwrap();
    let mut recorder = record.env("XDG_RUNTIME_DIR", learning.file("")).spawn().unwrap();
    for command in ["status", "why"] {
        let text = printed(&learning, command).await;
        assert!(text.contains("capacity 1 -> ") && text.contains("try container-concurrency 1"), "{text}");
    }
    let advice = async || printed(&advised, "status").await;
    poll(TIMEOUT, advice, |text| text.contains("responses have slowed") && text.contains("if requests wait"))
        .await
        .unwrap();
    assert_eq!(advised.status().await.unwrap().revisions[0].wanted, Some(1));

    let recorded = || std::fs::read_dir(&folder).ok()?.find_map(|file| std::fs::read_to_string(file.ok()?.path()).ok());
    wait_for("decisions", async || recorded().is_some_and(|text| text.matches("\"decided\"").count() > 2))
        .await
        .unwrap();
    loads.shutdown().await;
    learning.signal(rustix::process::Signal::TERM).unwrap();
    assert!(recorder.wait().unwrap().success());
    let explain =
        |more: &[&str]| zeroscale(["explain", folder.to_str().unwrap()]).unwrap().args(more).output().unwrap();
    assert!(explain(&[]).status.success(), "{:?}", explain(&[]));
    assert_eq!(explain(&["--set", "learn-capacity=false"]).status.code(), Some(1));
}

#[tokio::test]
async fn under_a_closed_loop_status_and_why_say_that_it_is_saturated() {
    let instance = run("--name app", ONE_WORKER).await;
    warm_up(&instance).await;
    assert!(!printed(&instance, "status").await.contains("saturated"));
    let address = instance.address;
    let client = || async move { while Request::get("").send(address).await.is_ok() {} };
    let _clients = JoinSet::from_iter((0..30).map(|_| client()));
    for command in ["status", "why"] {
        let advice = async || {
            tokio::time::sleep(Duration::from_millis(500)).await;
            printed(&instance, command).await
        };
        let text = poll(TIMEOUT, advice, |text| text.contains("seem saturated")).await.unwrap();
        assert!(text.contains("try container-concurrency 1"), "{text}");
    }
    assert_eq!(instance.status().await.unwrap().revisions[0].wanted, Some(1));
}

#[tokio::test]
async fn surplus_pods_stop_although_they_take_turns_at_a_light_load() {
    let instance = run("--name app --container-concurrency 1 --max-scale 3 --window 6s", ONE_WORKER).await;
    let address = instance.address;
    let client = |pause| async move {
        loop {
            assert!(Request::get("").send(address).await.unwrap().is_good());
            tokio::time::sleep(pause).await;
        }
    };
    let mut light = JoinSet::from_iter([client(Duration::from_secs(1))]);
    let burst = JoinSet::from_iter((0..6).map(|_| client(Duration::ZERO)));
    instance.until_status("three pods", |status| status.revisions[0].pods.len() == 3).await.unwrap();
    drop(burst);
    instance.until_status("one pod", |status| status.revisions[0].pods.len() == 1).await.unwrap();
    assert!(light.try_join_next().is_none(), "a request has failed");
}
