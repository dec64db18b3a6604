//! Pods that are in the way of others: idle ones at `--max-pods`, and terminating ones with long connections.

use super::*;
use crate::support::{python, until_logged};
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
        until_status_has(&instance, "1 terminating, 1 blocked by max-scale").await;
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
