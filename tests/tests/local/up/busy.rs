//! An app with one worker misses its probes while it works. It stays if it is busy, and is replaced if it hangs.

use super::*;
use crate::support::python;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Its one worker waits for the file `go` at some point of a request, which the path selects. `/` gives its PID.
const ONE_WORKER: &str = r#"
server = listen()
while True:
    with server.accept()[0] as connection, contextlib.suppress(OSError):
        path = (connection.recv(65536).split() + [b'', b''])[1]
        head = b'HTTP/1.1 200 X\r\nConnection: close\r\n'
        start = {
            b'/job': b'',
            b'/download': head + b'\r\n',
            b'/events': head + b'Content-Type: text/event-stream\r\n\r\n',
            b'/socket': b'HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n',
            b'/lease': head + b'Content-Length: 0\r\nx-zeroscale-lease: 1h\r\n\r\n',
            b'/afterwards': head + b'Content-Length: 0\r\n\r\n',
        }.get(path)
        if start is not None:
            connection.sendall(start)
            open(os.environ['K_SERVICE'], 'w').close()
            wait_for('go')
        if not start:
            connection.sendall(head + b'Content-Length: 7\r\n\r\n%07d' % os.getpid())"#;

/// Starts a service for each kind of work, and sends the request for it. Returns each one's PID and connection.
async fn at_work(kinds: &[&'static str], more: Value) -> (File, Instance, Vec<(String, TcpStream)>) {
    let mut keys = json!({"readiness-path": "/", "start-timeout": "5s", "max-scale": 1, "sleep-after": "1h"});
    keys.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let (file, instance) =
        up_with(kinds.iter().map(|kind| (*kind, entry(&python(ONE_WORKER), keys.clone()))).collect()).await;
    let mut working = Vec::new();
    for kind in kinds {
        let pid = pid_of(&instance, kind).await;
        let upgrade = if *kind == "socket" { "connection: upgrade\r\nupgrade: websocket" } else { "connection: close" };
        let mut stream = TcpStream::connect(instance.address).await.unwrap();
        let request = format!("GET /{kind} HTTP/1.1\r\nhost: {kind}.localhost\r\n{upgrade}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        wait_for("it works", async || instance.file(kind).exists()).await.unwrap();
        working.push((pid, stream));
    }
    (file, instance, working)
}

/// On a slow machine, a first start may miss the short start timeout.
async fn pid_of(instance: &Instance, service: &str) -> String {
    let response = poll(TIMEOUT, async || post(instance.address, service, "/").await, Response::is_good).await.unwrap();
    response.text.split_once("\r\n\r\n").unwrap().1.to_owned()
}

async fn pods(instance: &Instance, service: &str) -> Value {
    let status: Value = serde_json::from_str(&output(instance, &format!("status {service} --json")).await).unwrap();
    status[0]["revisions"][0]["pods"].clone()
}

#[tokio::test]
async fn a_busy_app_outlasts_its_start_timeout_and_serves_the_next_request() {
    let kinds = ["job", "download", "events", "socket", "lease"];
    let (_file, instance, mut working) = at_work(&kinds, json!({})).await;
    for kind in kinds {
        let is_overdue = |pods: &Value| pods[0]["phase"] == "starting" && pods[0]["for_seconds"].as_f64() > Some(9.0);
        poll(TIMEOUT, async || pods(&instance, kind).await, is_overdue).await.expect(kind);
        let why = output(&instance, &format!("why {kind}")).await;
        assert!(why.contains("it is busy"), "{why}");
    }
    let table = output(&instance, "status").await;
    assert_eq!(table.matches("  not ready  ").count(), kinds.len(), "{table}");

    std::fs::write(instance.file("go"), "").unwrap();
    let mut job = String::new();
    working[0].1.read_to_string(&mut job).await.unwrap();
    assert!(job.starts_with("HTTP/1.1 200 ") && job.ends_with(&working[0].0), "{job}");
    for (kind, (pid, _)) in kinds.iter().zip(&working) {
        assert_eq!(text(instance.address, kind).await, *pid, "{kind}");
    }
    assert!(!output(&instance, "status").await.contains("it is busy"));
}

#[tokio::test]
async fn a_hung_app_is_replaced_whatever_its_clients_keep_open() {
    let kinds = ["job", "download", "events", "socket", "afterwards"];
    let (_file, instance, working) = at_work(&kinds, json!({"timeout": "10s", "upgrade-timeout": "0s"})).await;
    for (kind, (pid, _)) in kinds.iter().zip(&working) {
        assert_ne!(pid_of(&instance, kind).await, *pid, "{kind}");
    }
}
