//! The `redis` and `redis-streams` triggers, against a real Redis.

use super::servers::Server;
use super::support::*;
use crate::support::{installed, until_logged};
use rustix::process::Signal;
use serde_json::{Value, json};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;
use tests::support::local::instance;
use tests::support::*;
use tokio::io::AsyncReadExt;

const PASSWORD: &str = "s3cr3t-hunter2";

async fn redis(flags: &str) -> Option<Server> {
    installed(&["redis-server", "--version"]).then_some(())?;
    let mut server = Server::new(&format!("redis-server --bind 127.0.0.1 --unixsocket socket {flags}"));
    server.start().await;
    wait_for("Redis has its socket", async || server.file("socket").exists()).await.unwrap();
    Some(server)
}

fn execute(server: &Server, commands: &str) {
    for command in commands.split("; ") {
        let mut client = Command::new("redis-cli");
        client.arg("-e").arg("-s").arg(server.file("socket")).env("REDISCLI_AUTH", PASSWORD);
        let output = client.args(command.split(' ')).output().unwrap();
        assert!(output.status.success(), "{command}: {output:?}");
    }
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn a_list_scales_from_zero_and_back_and_the_run_replays_without_its_password() {
    let Some(mut server) = redis(&format!("--port {{port}} --requirepass {PASSWORD}")).await else { return };
    let port = server.port;
    let list = format!("address: '127.0.0.1:{port}', passwordFromEnv: PASSWORD, listName: jobs, listLength: 2");
    let set = format!("address: 'redis://:{PASSWORD}@127.0.0.1:{port}/3', listName: mail, listLength: 1");
    let triggers = [list, set].map(|metadata| format!("\n- {{type: redis, metadata: {{{metadata}, timeout: 1s}}}}"));
    let instance = worker(&format!("{FAST}\ntriggers:{}", triggers.concat()), &[("PASSWORD", PASSWORD)]).await;
    let mut record =
        command(&instance, "record --out recording").stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();

    until_pods(&instance, 0).await;
    execute(&server, "RPUSH jobs a b c d e; -n 3 SADD mail a");
    until_pods(&instance, 3).await;
    wait_for("three processes run", async || instance.apps().len() == 3).await.unwrap();
    // The other trigger's demand is now the largest.
    execute(&server, "DEL jobs");
    until_pods(&instance, 1).await;
    execute(&server, "-n 3 DEL mail");
    instance.until_zero().await.unwrap();

    execute(&server, "RPUSH jobs a");
    until_pods(&instance, 1).await;
    server.signal(Signal::STOP);
    until_fallback(&instance, "timed out after 1s").await;
    server.signal(Signal::CONT);
    until_pods(&instance, 1).await;
    server.stop();
    until_fallback(&instance, "Connection refused").await;

    instance::kill(record.id().cast_signed(), Signal::TERM).unwrap();
    record.wait().unwrap();
    // `explain` fails unless every replayed decision matches.
    let mut shown = output(&instance, "explain recording").await;
    for arguments in ["why app", "why app --json", "status", "status --json"] {
        shown += &output(&instance, arguments).await;
    }
    let files = std::fs::read_dir(instance.file("recording")).unwrap().map(|entry| entry.unwrap().path());
    let recording: String = files.map(|file| std::fs::read_to_string(file).unwrap()).collect();
    assert_has(&recording, "Connection refused");
    until_logged(&instance, "cannot read the trigger").await;
    let logs = instance.output();
    for text in [shown, recording, logs] {
        assert!(!text.contains("hunter2"), "{text}");
    }
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn without_a_fallback_a_failing_trigger_keeps_the_pods() {
    let Some(mut server) = redis(&format!("--port {{port}} --requirepass {PASSWORD}")).await else { return };
    execute(&server, "XADD events * a 1; XADD events * a 2");
    let port = server.port;
    let manifests = format!(
        "
kind: Secret
metadata: {{name: redis}}
stringData: {{key: {PASSWORD}}}
---
kind: TriggerAuthentication
metadata: {{name: redis}}
spec: {{secretTargetRef: [{{parameter: password, name: redis, key: key}}]}}
---
kind: ScaledObject
spec:
  pollingInterval: 1
  cooldownPeriod: 0
  advanced: {{horizontalPodAutoscalerConfig: {{behavior: {{scaleDown: {{stabilizationWindowSeconds: 0}}}}}}}}
  triggers:
  - type: redis-streams
    metadata: {{host: 127.0.0.1, port: {port}, stream: events, consumerGroup: workers, lagCount: 1}}
    authenticationRef: {{name: redis}}"
    );
    let instance = worker(&manifests, &[]).await;
    until_pods(&instance, 2).await;
    server.stop();
    until_why(&instance, "Connection refused").await;
    // Three decisions, each of which could have removed the pods.
    for _ in 0..30 {
        assert!(has_pods(&instance.status().await.unwrap(), 2));
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    // It comes back empty.
    server.start().await;
    instance.until_zero().await.unwrap();
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn a_certificate_turns_tls_on_so_that_no_password_travels_in_clear() {
    let Some(server) = redis("--port {port}").await else { return };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let metadata =
        json!({"address": address, "listName": "jobs", "ca": server.read("tls.crt"), "passwordFromEnv": "WORD"});
    let triggers = json!([{"type": "redis", "metadata": metadata}]);
    let _instance = worker(&format!("{FAST}\ntriggers: {triggers}"), &[("WORD", "hush")]).await;
    let (mut connection, _) = listener.accept().await.unwrap();
    assert_eq!(connection.read_u8().await.unwrap(), 0x16, "the start of a TLS handshake");
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn collections_and_streams_are_counted_over_mutual_tls() {
    let tls = "--port 0 --tls-port {port} --tls-cert-file tls.crt --tls-key-file tls.key --tls-ca-cert-file tls.crt";
    let Some(server) = redis(&format!("{tls} --requirepass {PASSWORD}")).await else { return };
    let (cert, key) = (server.read("tls.crt"), server.read("tls.key"));
    let secret = json!({"tls": "enable", "ca": cert, "cert": cert, "key": key, "password": format!("{PASSWORD}\n")});
    let base = json!({"address": format!("localhost:{}", server.port)});

    execute(&server, "RPUSH list a; ZADD zset 1 a 2 b; HSET hash a 1 b 2 c 3; SET text a");
    let length = async |name: &str| poll_once("redis", merged(&base, json!({"listName": name})), secret.clone()).await;
    for (name, count) in [("none", "0"), ("list", "1"), ("zset", "2"), ("hash", "3")] {
        assert_eq!(length(name).await, count, "{name}");
    }
    assert_has(&length("text").await, "wrong type: string");
    for (activation, active) in [(2, true), (3, false)] {
        let metadata = merged(&base, json!({"listName": "hash", "activationListLength": activation}));
        assert_eq!(reading(poller("redis", metadata, secret.clone()), |_| true).await.unwrap().active, active);
    }

    let stream = merged(&base, json!({"stream": "s"}));
    let count = async |more: Value| poll_once("redis-streams", merged(&stream, more), secret.clone()).await;
    let lag = async || count(json!({"consumerGroup": "g", "lagCount": 1})).await;
    let pending = async || count(json!({"consumerGroup": "g"})).await;
    assert_eq!([count(json!({})).await, lag().await, pending().await], ["0"; 3]);
    (1..=5).for_each(|id| execute(&server, &format!("XADD s {id} a b")));
    assert_eq!([count(json!({})).await, lag().await], ["5"; 2]);
    assert_has(&pending().await, "No such key 's' or consumer group 'g'");
    execute(&server, "XGROUP CREATE s g 0; XREADGROUP GROUP g me COUNT 2 STREAMS s >; XACK s g 1");
    assert_eq!([lag().await, pending().await], ["3", "1"]);
    execute(&server, "XDEL s 4");
    assert_eq!(lag().await, "2");

    let add = |count, command: &str| execute(&server, &vec![command; count].join("; "));
    let read = |count: u32| execute(&server, &format!("XREADGROUP GROUP g me COUNT {count} STREAMS s >"));
    execute(&server, "DEL s; XGROUP CREATE s g 0 MKSTREAM; XADD s * a b");
    read(1);
    add(60, "XADD s MAXLEN 30 * a b");
    for (batch, unread) in [(5, "30"), (25, "25"), (1, "0")] {
        assert_eq!(lag().await, unread, "of a trimmed stream");
        read(batch);
    }

    execute(&server, "DEL s; XGROUP CREATE s g 0 MKSTREAM");
    (1..=100).for_each(|id| execute(&server, &format!("XADD s {id} a {}", "x".repeat(50_000))));
    execute(&server, "XDEL s 50");
    assert_eq!(lag().await, "99");
    read(1);
    assert_eq!(lag().await, "80", "as many as fit into the replies' limit");
}

#[tokio::test]
#[ignore = "needs Redis"]
async fn a_rotated_password_is_used_after_the_next_failure() {
    let Some(server) = redis(&format!("--port {{port}} --requirepass {PASSWORD}")).await else { return };
    let mut poller = poller("redis", json!({"host": "127.0.0.1", "port": server.port, "listName": "a"}), json!({}));
    let secret = Arc::new(Secret::default());
    let set = |password: &str| secret.0.lock().unwrap().insert("password".to_owned(), password.to_owned());
    set("outdated");
    poller.credentials = secret.clone();
    let mut errors = Vec::new();
    let rotate = |value: &Result<_, Arc<str>>| {
        errors.extend(value.clone().err());
        set(PASSWORD);
        value.is_ok()
    };
    reading(poller, rotate).await.unwrap();
    assert_has(&errors[0], "Redis refused");
}
