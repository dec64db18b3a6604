//! Pods that are in the way of others: idle ones at `--max-pods`, and terminating ones with long connections.

use super::*;
use crate::support::{assert_logged_times, python, until_logged};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// `/socket` and `/events` never end, and `/slow` ends once the file `go` exists.
const STREAMS: &str = r#"
import threading
def handle(connection):
    path = (connection.recv(65536).split() + [b'', b''])[1]
    if path == b'/socket':
        connection.sendall(b'HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n')
    else:
        connection.sendall(b'HTTP/1.1 200 X\r\nContent-Length: 8\r\nConnection: close\r\n\r\n' + b'%07d' % os.getpid())
        if path != b'/events':
            wait_for('go' if path == b'/slow' else '.')
            connection.sendall(b'.')
    while connection.recv(65536): pass
    connection.close()
server = listen()
while True: threading.Thread(target=handle, args=[server.accept()[0]], daemon=True).start()"#;

/// Sends a request and waits for the start of its response.
async fn open(instance: &Instance, path: &str) -> TcpStream {
    let upgrade = if path == "/socket" { "connection: upgrade\r\nupgrade: websocket" } else { "connection: close" };
    let mut stream = TcpStream::connect(instance.address).await.unwrap();
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nhost: web.localhost\r\n{upgrade}\r\n\r\n").as_bytes())
        .await
        .unwrap();
    stream.read_u8().await.unwrap();
    stream
}

async fn rest(mut stream: TcpStream) -> Vec<u8> {
    let mut bytes = Vec::new();
    let _ = stream.read_to_end(&mut bytes).await;
    bytes
}

fn single() -> File {
    File::with(yaml(&[&annotated(service("web", &python(STREAMS)), json!({"autoscaling.knative.dev/max-scale": "1"}))]))
}

#[tokio::test]
async fn a_restart_closes_websockets_and_lets_requests_finish() {
    let file = single();
    let instance = file.up("").await;
    let old = text(instance.address, "web").await;
    let (socket, slow) = (open(&instance, "/socket").await, open(&instance, "/slow").await);
    tokio::join!(output(&instance, "restart web"), async {
        assert!(rest(socket).await.ends_with(&[0x88, 2, 3, 0xe9]), "a close frame with 1001");
        until_status_has(&instance, "1 terminating, 1 blocked by the previous pod").await;
        std::fs::write(instance.file("go"), "").unwrap();
        assert!(rest(slow).await.ends_with(old.as_bytes()));
    });
    assert_ne!(text(instance.address, "web").await, old);
}

#[tokio::test]
async fn an_endless_response_is_aborted_before_a_held_request_is_refused() {
    let file = single();
    let instance = file.up("--wait-limit 10s").await;
    let old = text(instance.address, "web").await;
    let events = open(&instance, "/events").await;
    tokio::join!(output(&instance, "restart web"), async {
        until_status_has(&instance, "1 terminating").await;
        assert_ne!(text(instance.address, "web").await, old);
    });
    assert!(!rest(events).await.ends_with(b"."));
    until_logged(&instance, "aborting the pod's requests").await;
}

#[tokio::test]
async fn the_least_recently_used_idle_pod_makes_way() {
    let services = ["kept", "web", "a", "b", "c"].map(|name| service(name, &python(STREAMS)));
    let kept = annotated(services[0].clone(), json!({"autoscaling.knative.dev/min-scale": "1"}));
    let file = File::with(yaml(&[&kept, &services[1], &services[2], &services[3], &services[4]]));
    let instance = file.up("--max-pods 4 --sleep-after 1h").await;
    let pid = async |name| text(instance.address, name).await;
    let (kept, web, _busy) = (pid("kept").await, pid("web").await, open(&instance, "/socket").await);
    let (a, b, _) = (pid("a").await, pid("b").await, pid("a").await);

    let c = pid("c").await;
    assert_eq!([pid("a").await, pid("c").await], [a, c.clone()]);
    assert_ne!(pid("b").await, b);
    assert_eq!([pid("kept").await, pid("web").await, pid("c").await], [kept, web, c]);
}

#[tokio::test]
async fn an_edit_takes_the_place_of_its_idle_predecessor() {
    let version = |reply| yaml(&[&service("web", &python(&format!("serve(listen(), lambda _: (200, {reply}))")))]);
    let file = File::with(version(1));
    let instance = file.up("--max-pods 1 --sleep-after 1h").await;
    assert_eq!(text(instance.address, "web").await, "1");
    file.save(version(2));
    until_logged(&instance, "traffic moved").await;
    assert_eq!(text(instance.address, "web").await, "2");
}

#[tokio::test]
async fn a_pod_with_a_busy_lease_keeps_its_place() {
    let leasing = STREAMS.replace("Content-Length", "x-zeroscale-lease: 10m\\r\\nContent-Length");
    let [a, b] = ["a", "b"].map(|name| service(name, &python(STREAMS)));
    let file = File::with(yaml(&[&service("leased", &python(&leasing)), &a, &b]));
    let instance = file.up("--max-pods 2").await;
    let leased = text(instance.address, "leased").await;
    text(instance.address, "a").await;
    text(instance.address, "b").await;
    assert_eq!(text(instance.address, "leased").await, leased);
}

/// It loads until the file `go` exists.
fn loading() -> Value {
    let keys = json!({"start-timeout": "4m", "max-scale": 1, "sleep-after": "1h"});
    entry(&python("wait_for('go'); serve(listen())"), keys)
}

/// Sends a request, and leaves once the service is starting.
async fn abandon(instance: &Instance, service: &'static str) {
    let client = tokio::spawn(post(instance.address, service, "/"));
    let is_waiting = async || output(instance, &format!("status {service}")).await.contains("1 held");
    wait_for("the request is held", is_waiting).await.unwrap();
    client.abort();
}

#[tokio::test]
async fn of_the_starts_only_one_that_nobody_waits_for_gives_up_its_place() {
    let small = entry(&python("serve(listen())"), json!({}));
    let names = ["requested", "woken", "kept", "abandoned"];
    let mut apps = Value::from_iter(names.map(|name| (name, loading())));
    apps["small"] = small;
    let file = File::with(json!({"apps": apps}).to_string());
    let instance = file.up("--max-pods 4").await;
    let requested = tokio::spawn(post(instance.address, "requested", "/"));
    tokio::join!(output(&instance, "wake woken"), output(&instance, "wake kept --for 1h"), async {
        instance.until_status("three start", |status| status.pods("starting") == 3).await.unwrap();
        let began = Instant::now();
        abandon(&instance, "abandoned").await;
        instance.until_status("four start", |status| status.pods("starting") == 4).await.unwrap();
        text(instance.address, "small").await;
        assert!(began.elapsed() >= Duration::from_secs(10));
        std::fs::write(instance.file("go"), "").unwrap();
    });
    assert!(requested.await.unwrap().is_good());
    until_logged(&instance, "pod stopped pod=abandoned-").await;
    assert_logged_times(&instance, "pod starting", 5).await;
}

#[tokio::test]
async fn a_start_keeps_its_place_from_a_service_that_nobody_waits_for_either() {
    let file = File::with(json!({"apps": {"first": loading(), "second": loading()}}).to_string());
    let instance = file.up("--max-pods 1").await;
    abandon(&instance, "first").await;
    instance.until_status("it starts", |status| status.pods("starting") == 1).await.unwrap();
    abandon(&instance, "second").await;
    let first = async || serde_json::from_str::<Value>(&output(&instance, "status first --json").await).unwrap();
    let has_stayed = |status: &Value| status[0]["revisions"][0]["pods"][0]["for_seconds"].as_f64() > Some(14.0);
    poll(TIMEOUT, first, has_stayed).await.unwrap();
}

#[tokio::test]
async fn a_forced_sleep_ends_a_start_and_all_that_wait_for_it() {
    let (_file, instance) = up_with(json!({"model": loading()})).await;
    let (refusal, response) = tokio::join!(error(&instance, "wake model"), async {
        instance.until_status("it starts", |status| status.pods("starting") == 1).await.unwrap();
        let client = tokio::spawn(post(instance.address, "model", "/"));
        instance.until_status("the request is held", |status| status.held() == 1).await.unwrap();
        assert_eq!(output(&instance, "sleep model --force").await, "model is asleep\n");
        client.await.unwrap()
    });
    assert!(refusal.contains("`zeroscale sleep --force` has stopped it"), "{refusal}");
    assert_eq!((response.status, response.reason()), (503, Some("paused")));
    let repeated = async || {
        let status: Value = serde_json::from_str(&output(&instance, "status --json").await).unwrap();
        let newest = &status[0]["revisions"][0]["decisions"][0];
        newest["wanted"] == 0 && newest["times"].as_u64() > Some(1)
    };
    wait_for("a second decision for zero", repeated).await.unwrap();
    assert_logged_times(&instance, "pod starting", 1).await;

    std::fs::write(instance.file("go"), "").unwrap();
    text(instance.address, "model").await;
}
