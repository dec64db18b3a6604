//! Which kept connections an overfull sidecar retires, with the real autoscaler behind it.

use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

const PROXIED: &str = "GET / HTTP/1.1\r\nhost: a\r\nk-proxy-request: activator\r\n\r\n";

/// One pod of a revision whose second pod is idle. Each takes two requests.
struct Pod {
    sidecar: SidecarProcess,
    _rest: (AutoscalerProcess, PlatformFiles, App),
}

async fn pod(path: &str, limit: u32, variables: &[(&str, &str)]) -> Pod {
    let files = PlatformFiles::default();
    let pods: Value = ["a", "b"].map(|name| json!({"name": name, "address": closed_address()})).into();
    let revision = json!({"name": "default/app", "containerConcurrency": limit, "scale": {"target": 2}, "path": path, "pods": pods});
    write_atomically(&files.snapshots, &json!({"revisions": [revision]}).to_string());
    let autoscaler = AutoscalerProcess::start(&files, &[], &[]);
    let app = App::slow(Duration::from_millis(200)).await;
    let common = [
        ("SERVING_NAMESPACE", "default"),
        ("SERVING_REVISION", "app"),
        ("SERVING_POD", "a"),
        ("CONTAINER_CONCURRENCY", &limit.to_string()),
        ("ZEROSCALE_APP_PROTOCOL", "http1"),
        ("ZEROSCALE_STATS_ADDR", &autoscaler.port("stats").to_string()),
    ];
    let sidecar = SidecarProcess::start(app.address, &[&common, variables].concat());
    Pod { sidecar, _rest: (autoscaler, files, app) }
}

/// Each client keeps its connection busy, and ends at `Connection: close`.
fn clients(address: SocketAddr, count: usize, request: &'static str) -> JoinSet<()> {
    let client = move || async move {
        let mut stream = send(address, request).await;
        loop {
            let response = read_until(&mut stream, "\r\n\r\nok").await;
            assert!(response.starts_with("HTTP/1.1 200"), "{response}");
            if response.to_lowercase().contains("connection: close") {
                return;
            }
            stream.write_all(request.as_bytes()).await.unwrap();
        }
    };
    (0..count).map(|_| client()).collect()
}

#[tokio::test]
async fn only_the_direct_clients_of_an_overfull_pod_are_told_to_reconnect() {
    let mut spared = Vec::new();
    for (case, count, request, variables) in [
        ("within its capacity", 2, GET, &[][..]),
        ("an activator", 8, PROXIED, &[]),
        ("strict", 8, GET, &[("ZEROSCALE_COMPAT", "strict")]),
        ("alone", 8, GET, &[("ZEROSCALE_STATS_ADDR", "")]),
    ] {
        let pod = pod("activator", 2, variables).await;
        spared.push((case, clients(pod.sidecar.main, count, request), pod));
    }
    for (path, limit) in [("activator", 2), ("activator", 0), ("direct", 2)] {
        let pod = pod(path, limit, &[]).await;
        let mut clients = clients(pod.sidecar.main, 8, GET);
        for _ in 0..3 {
            timeout(TIMEOUT, clients.join_next()).await.expect(path).unwrap().unwrap();
        }
    }
    for (case, mut clients, _pod) in spared {
        assert!(clients.try_join_next().is_none(), "{case}");
    }
}

#[tokio::test]
async fn an_http2_client_gets_a_goaway_and_the_responses_to_all_that_it_has_sent() {
    let pod = pod("activator", 2, &[]).await;
    let stream = TcpStream::connect(pod.sidecar.main).await.unwrap();
    let (client, connection) = h2::client::handshake(stream).await.unwrap();
    tokio::spawn(connection);
    let callers = vec![client; 8].into_iter().map(|mut client| async move {
        loop {
            match client.send_request(http::Request::get("http://a/").body(()).unwrap(), true) {
                Ok((response, _)) => assert_eq!(response.await.unwrap().status(), 200),
                Err(error) => return error,
            }
        }
    });
    for error in timeout(TIMEOUT, JoinSet::from_iter(callers).join_all()).await.unwrap() {
        assert!(error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR), "{error:?}");
    }
}
