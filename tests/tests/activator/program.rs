//! The activator program: configuration, probes and shutdown.

use rustix::process::Signal;
use std::collections::BTreeMap;
use std::future::ready;
use std::io::Read;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tests::replay::cases::case::Tls;
use tests::replay::cases::tls::{Mounted, secure};
use tests::support::wire::dual::{self, Call, Reply};
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

/// An activator without revisions.
fn start(changes: &Variables) -> ActivatorProcess {
    let usual = [("ZEROSCALE_PLATFORM", "file:/dev/null"), ("ZEROSCALE_TRUSTED_PEERS", "127.0.0.1")];
    ActivatorProcess::start(&PlatformFiles::default(), &[&usual, changes].concat())
}

async fn until_kubelet_gets(program: &ActivatorProcess, text: &str) {
    poll(TIMEOUT, async || exchange(program.http, KUBELET).await, |response| response.contains(text)).await.unwrap();
}

/// True when the page has that value for the link to the autoscaler.
fn shows(page: &str, name: &str, value: &str) -> bool {
    let series = page.lines().filter_map(|line| line.strip_prefix(name)?.rsplit_once(' '));
    let link = |labels: &str| labels.starts_with('{') && labels.contains("peer=\"autoscaler\"");
    series.into_iter().any(|(labels, shown)| link(labels) && shown == value)
}

const KUBELET: &str = "GET / HTTP/1.1\r\nhost: a\r\nuser-agent: kube-probe/1.30\r\nconnection: close\r\n\r\n";
const PROBE: &str = "GET /x HTTP/1.1\r\nhost: a\r\nk-network-probe: activator\r\nconnection: close\r\n\r\n";

#[test]
fn every_invalid_setting_is_named_and_nothing_starts() {
    let output = Command::new(binaries::activator().unwrap())
        .env_clear()
        .env("POD_IP", "10.0.0.1")
        .env("PROBE_TIMEOUT", "soon")
        .env("ZEROSCALE_PLATFORM", "moon")
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1));
    let told = String::from_utf8_lossy(&output.stderr).into_owned();
    for name in ["POD_NAME", "SYSTEM_NAMESPACE", "PROBE_TIMEOUT", "ZEROSCALE_PLATFORM"] {
        assert!(told.contains(name), "{told}");
    }
    assert_eq!(told.lines().count(), 4, "{told}");
}

#[test]
fn a_port_that_is_taken_is_named() {
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let output =
        ActivatorProcess::command(&PlatformFiles::default(), &[("ZEROSCALE_HTTP_PORT", &port)]).output().unwrap();
    let told = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(told.contains(&format!("127.0.0.1:{port}")), "{told}");
}

#[tokio::test]
async fn it_is_healthy_once_the_autoscaler_is_reached_and_stays_so_when_that_is_lost() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let program = start(&[("ZEROSCALE_AUTOSCALER", &address.to_string())]);
    let before = exchange(program.http, KUBELET).await;
    assert!(
        before.starts_with("HTTP/1.1 500 ") && before.contains("connection has not yet been established"),
        "{before}"
    );
    let page = get(program.metrics, "/metrics", "").await;
    assert!(shows(&page, "kn_activator_stats_conn_reachable", "0"), "{page}");
    let (mut stream, _) = listener.accept().unwrap();
    let mut socket = tungstenite::accept(stream.try_clone().unwrap()).unwrap();
    until_kubelet_gets(&program, "HTTP/1.1 200 ").await;
    drop(listener);
    let _ = socket.close(None);
    let _ = stream.read(&mut [0; 64]);
    drop((socket, stream));
    let page =
        metrics_with(program.metrics, "an error", |page| shows(page, "kn_activator_stats_conn_errors_total", "1"))
            .await;
    assert!(shows(&page, "kn_activator_stats_conn_reachable", "0"), "{page}");
    assert!(
        exchange(program.http, KUBELET).await.starts_with("HTTP/1.1 200 "),
        "it holds requests: it must not be restarted"
    );
}

#[tokio::test]
async fn a_lost_grpc_connection_to_the_autoscaler_is_counted_too() {
    let autoscaler = AutoscalerProcess::start(&PlatformFiles::default(), &[], &[]);
    let program = start(&[("ZEROSCALE_AUTOSCALER", &format!("grpc://{}", autoscaler.port("stats")))]);
    metrics_with(program.metrics, "a connection", |page| shows(page, "kn_activator_stats_conn_reachable", "1")).await;
    drop(autoscaler);
    metrics_with(program.metrics, "an error", |page| shows(page, "kn_activator_stats_conn_errors_total", "1")).await;
}

#[tokio::test]
async fn an_unknown_revision_gets_knatives_404_and_the_side_ports_respond() {
    let program = start(&[]);
    let unknown = "GET / HTTP/1.1\r\nhost: rev.ns.svc.cluster.local\r\nconnection: close\r\n\r\n";
    let response = exchange(program.http, unknown).await;
    assert!(
        response.starts_with("HTTP/1.1 404 ") && response.contains("revision.serving.knative.dev \"rev\" not found")
    );

    assert!(get(program.port("profiling"), "/debug/pprof/", "").await.starts_with("HTTP/1.1 404 "));
    let post = "POST /metrics HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    assert!(exchange(program.metrics, post).await.starts_with("HTTP/1.1 405 "));
}

#[tokio::test]
async fn only_a_listed_peer_chooses_a_revision_by_its_headers() {
    let headers = "knative-serving-namespace: other\r\nknative-serving-revision: secret\r\n";
    for (peers, is_obeyed) in [("", false), ("127.0.0.1", true)] {
        let program = start(&[("ZEROSCALE_TRUSTED_PEERS", peers)]);
        let response = get(program.http, "/", headers).await;
        assert_eq!(response.contains("\"secret\" not found"), is_obeyed, "{response}");
    }
}

#[tokio::test]
async fn a_request_that_arrives_while_the_snapshot_is_read_is_routed_by_it() {
    let files = PlatformFiles::default();
    let revision = |number| format!("- {{name: default/r{number}, staticResponses: [{{path: /, status: 204}}]}}\n");
    write_atomically(&files.snapshots, &format!("revisions:\n{}...\n", (0..30).map(revision).collect::<String>()));
    for _ in 0..5 {
        let program = ActivatorProcess::start(&files, &[]);
        let request = "GET / HTTP/1.1\r\nhost: r29.default.svc.cluster.local\r\nconnection: close\r\n\r\n";
        let response = exchange(program.http, request).await;
        assert!(response.starts_with("HTTP/1.1 204 "), "{response}");
    }
}

#[tokio::test]
async fn two_activators_divide_the_pods_of_a_file_by_address() {
    let (one, two) =
        (App::knative_pod(ANY_PORT, Duration::ZERO).await, App::knative_pod(ANY_PORT, Duration::ZERO).await);
    let mut pods = [&one, &two];
    pods.sort_by_key(|pod| pod.address.to_string());
    let files = PlatformFiles::default();
    let pods_in_file = [("starting", one.address, "starting"), ("ready", two.address, "ready")];
    let settings = "  containerConcurrency: 1\n  activators: [10.1.0.1, 10.1.0.2]\n";
    files.publish(settings, &pods_in_file);

    let program = |ip| ActivatorProcess::start(&files, &[("POD_IP", ip), ("PROBE_TIMEOUT", "1h")]);
    let programs = [program("10.1.0.1"), program("10.1.0.2")];
    // Until an activator knows its own pod, it uses the other one.
    for (program, pod) in programs.iter().zip(pods) {
        let reaches_own_pod = async || {
            let before = pod.received();
            assert_ok(&mut send(program.http, "GET / HTTP/1.1\r\nhost: rev.default.svc.cluster.local\r\n\r\n").await)
                .await;
            pod.received() > before
        };
        wait_for("the activator knows its pod", reaches_own_pod).await.unwrap();
    }
    for (program, name) in programs.iter().zip(["a", "b"]) {
        for _ in 0..10 {
            let request = format!("GET /{name} HTTP/1.1\r\nhost: rev.default.svc.cluster.local\r\n\r\n");
            assert_ok(&mut send(program.http, &request).await).await;
        }
    }
    for (pod, name) in pods.iter().zip(["a", "b"]) {
        assert_eq!(pod.by_path(Counter::received).get(name), Some(&10));
    }
}

/// So many requests are held.
async fn is_holding(program: &ActivatorProcess, count: usize) -> bool {
    let page = get(program.metrics, "/metrics", "").await;
    page.lines().any(|line| line == format!("zeroscale_activator_held_requests {count}"))
}

async fn holds(program: &ActivatorProcess, count: usize) {
    poll(TIMEOUT, async || is_holding(program, count).await, |holds| *holds).await.expect("the requests are held");
}

/// Asks until it is held: nobody serves any more then.
async fn first_held(program: &ActivatorProcess, request: &str) -> TcpStream {
    let began = tokio::time::Instant::now();
    loop {
        let stream = send(program.http, request).await;
        while tokio::time::timeout(Duration::from_millis(5), stream.readable()).await.is_err() {
            if is_holding(program, 1).await {
                return stream;
            }
            assert!(began.elapsed() < TIMEOUT, "it is not held");
        }
        assert!(began.elapsed() < TIMEOUT, "it is always served");
    }
}

#[tokio::test]
async fn requests_are_held_under_tls_as_in_the_clear() {
    let mounted = Mounted::new().unwrap();
    let seen: Arc<Mutex<BTreeMap<String, usize>>> = Arc::default();
    let told = seen.clone();
    let pod = dual::app(move |call: Call| {
        let is_probe = call.fields.get("k-network-probe").is_some_and(|probe| probe == "queue");
        if !is_probe {
            *told.lock().unwrap().entry(call.path).or_default() += 1;
        }
        ready(Reply::ok(if is_probe { "queue" } else { "ok" }))
    })
    .await;
    let files = PlatformFiles::default();
    let ready = [("p", pod, "ready")];
    let settings = "  containerConcurrency: 10\n";
    files.publish(settings, &[]);

    let certificates = mounted.folder().to_str().expect("a path");
    let program = ActivatorProcess::start(&files, &[("ZEROSCALE_CERT_DIR", certificates)]);
    let https = program.port("https");
    let connect = async |alpn: &str| {
        let wanted = Tls { max: None, alpn: vec![alpn.to_owned()] };
        let stream = TcpStream::connect(https).await.unwrap();
        secure(stream, &wanted, Some(&mounted.trust)).await.unwrap().0
    };
    let request = |path: &str| format!("GET /{path} HTTP/1.1\r\nhost: rev.default.svc.cluster.local\r\n\r\n");
    // It has read its file then.
    let mut first = first_held(&program, &request("first")).await;
    // Several in one record: what stands behind the held one is nothing that
    // the kernel could tell of.
    let mut one = connect("http/1.1").await;
    one.write_all(request("a").repeat(3).as_bytes()).await.unwrap();
    let (mut many, connection) = h2::client::handshake(connect("h2").await).await.unwrap();
    let driver = tokio::spawn(connection);
    let head = || http::Request::get("https://rev.default.svc.cluster.local/b").body(()).unwrap();
    let streams: Vec<_> = (0..3).map(|_| many.send_request(head(), true).unwrap().0).collect();
    // Some that leave, with a word and without.
    let mut leavers = Vec::new();
    for _ in 0..4 {
        let mut leaver = connect("http/1.1").await;
        leaver.write_all(request("gone").as_bytes()).await.unwrap();
        leavers.push(leaver);
    }
    let (mut left, connection) = h2::client::handshake(connect("h2").await).await.unwrap();
    let left_driver = tokio::spawn(connection);
    let given_up = left.send_request(head(), true).unwrap().0;
    holds(&program, 1 + 1 + 3 + 4 + 1).await;
    for mut leaver in leavers.drain(..2) {
        leaver.shutdown().await.unwrap();
    }
    drop((leavers, given_up, left));
    left_driver.abort();
    holds(&program, 1 + 1 + 3).await;
    files.publish(settings, &ready);
    read_oks(&mut one, 3).await;
    assert_ok(&mut first).await;
    for stream in streams {
        let response = tokio::time::timeout(TIMEOUT, stream).await.expect("a response").unwrap();
        assert_eq!(response.status(), 200);
    }
    // And once more on the same connections, when there is nobody again.
    files.publish(settings, &[]);
    let mut clear = first_held(&program, &request("c")).await;
    let served = seen.lock().unwrap().clone();
    assert_eq!((served["/a"], served["/b"], served.contains_key("/gone")), (3, 3, false), "{served:?}");
    one.write_all(request("a").repeat(2).as_bytes()).await.unwrap();
    let again = many.send_request(head(), true).unwrap().0;
    holds(&program, 3).await;
    files.publish(settings, &ready);
    read_oks(&mut one, 2).await;
    let again = tokio::time::timeout(TIMEOUT, again).await.expect("a response").unwrap();
    assert_eq!(again.status(), 200);
    assert_ok(&mut clear).await;
    let served = seen.lock().unwrap().clone();
    assert_eq!((served["/a"], served["/b"], served.contains_key("/gone")), (5, 4, false), "{served:?}");
    drop((many, driver));
}

#[tokio::test]
async fn after_sigterm_it_serves_for_the_quiet_period_and_exits_0() {
    let program = start(&[("ZEROSCALE_DRAIN_SETTLE", "1h")]);
    program.signal(Signal::TERM);
    let mut told = String::new();
    while !told.contains("received SIGTERM from kubelet") {
        told = exchange(program.http, KUBELET).await;
        assert!(told.starts_with("HTTP/1.1 500 "), "{told}");
    }
    assert!(exchange(program.http, PROBE).await.ends_with("activator"), "an autoscaler is answered still");
    assert!(program.is_running());

    let program = start(&[("ZEROSCALE_DRAIN_SETTLE", "1s")]);
    let began = std::time::Instant::now();
    program.assert_stops().await;
    assert!(began.elapsed() >= Duration::from_secs(1), "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_second_signal_ends_it_at_once_with_one() {
    let program = start(&[("ZEROSCALE_DRAIN_SETTLE", "1h")]);
    program.signal(Signal::TERM);
    until_kubelet_gets(&program, "received SIGTERM from kubelet").await;
    program.signal(Signal::INT);
    assert_eq!(program.exit_code().await, 1);
}

#[tokio::test]
async fn http2_connections_get_goaway_at_shutdown() {
    let program = start(&[("ZEROSCALE_DRAIN_SETTLE", "0s")]);
    let stream = tokio::net::TcpStream::connect(program.http).await.unwrap();
    let (_requests, connection) = h2::client::handshake(stream).await.unwrap();
    let ended = tokio::spawn(connection);
    // A probe on another connection: the server has this one by then.
    let _ = read_until(&mut send(program.http, PROBE).await, "activator").await;
    program.signal(Signal::TERM);
    assert_eq!(program.exit_code().await, 0);
    let ended = tokio::time::timeout(TIMEOUT, ended).await.expect("it is closed").unwrap();
    assert!(ended.is_ok() || ended.as_ref().is_err_and(h2::Error::is_go_away), "{ended:?}");
}

#[tokio::test]
async fn status_at_its_port_says_what_can_show_it() {
    let program = start(&[]);
    let port = program.metrics.to_string();
    let ended = local::instance::run_to_end(&["status", "--admin", &port]).await.unwrap();
    assert_eq!(ended.code, Some(1));
    assert!(ended.stderr.contains(&format!("`zeroscale ui --admin {port}`")), "{}", ended.stderr);
}
