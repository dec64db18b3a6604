//! Clients cannot exhaust the activator's memory, or keep another service from waking.
//!
//! `ZEROSCALE_TEST_FULL=1` sends 10,000 requests of each shape and judges the time of a refusal.
//! `ZEROSCALE_TEST_CGROUP` names a cgroup to put the activator in.

use crate::auth::basic;
use crate::floods::{self, Shape, http1, http2_readers, is_full_size, open, padded, upload};
use crate::guards::{always, guarded};
use crate::support::{File, Ingress, echo, encode, pod, revision, upstream};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tests::support::local::processes::{peak_resident_bytes, resident_bytes};
use tests::support::wire::{h1, tls};
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

/// `fills_budget`: the requests wait, and together exceed the budget for that.
async fn flood(shape: Shape, fills_budget: bool) {
    runtime::net::fds::raise().unwrap();
    let (requests, growth_max) = if is_full_size() { (10_000, 220 << 20) } else { (2500, 110 << 20) };
    let app = floods::app().await;
    let sidecar = SidecarProcess::start(app, &[("CONTAINER_CONCURRENCY", "0"), ("ZEROSCALE_APP_PROTOCOL", "http1")]);
    let mut file = File {
        revisions: vec![
            revision("cold", "hosts: [cold]", &[]),
            revision("warm", "hosts: [warm]", &[sidecar.main]),
            revision("other", "hosts: [other]", &[]),
        ],
        upstreams: vec![upstream("a", &[app])],
        routes: vec!["{name: a, hosts: plain, rules: [{backends: [{upstream: a}]}]}".into()],
        ..File::default()
    };
    let ingress = Ingress::start(&file, &[("ZEROSCALE_WORKERS", "2"), ("ZEROSCALE_INGRESS_HEADER_TIMEOUT", "0")]).await;
    let pid = ingress.process.pid();
    floods::confine(&ingress);
    let (before, mut clients) = (resident_bytes(pid).unwrap(), Vec::new());
    // A stalled HTTP/1 reader takes two descriptors, of which a process may have only 20,000.
    let most = if shape.name.starts_with("stalled HTTP/1") { 8500 } else { usize::MAX };
    for _ in 0..requests.min(most) / shape.requests {
        clients.push(open(ingress.http, &shape.bytes).await);
    }
    floods::caught_up(&ingress).await;
    let mut took = Duration::ZERO;
    if fills_budget {
        // Larger than any gap that the flood may have left.
        let request = padded(1_000_000);
        let began = Instant::now();
        let response = h1::fetch(ingress.http, request.as_bytes()).await.unwrap();
        took = began.elapsed();
        assert_eq!(response.summary(), "503 held_bytes_full", "{}", shape.name);
    }
    assert_eq!(wake_other(&ingress, &mut file).await, 200, "{}", shape.name);
    let (peak, of_sidecar) =
        (peak_resident_bytes(pid).expect("it runs"), peak_resident_bytes(sidecar.pid()).expect("it runs"));
    println!("{}: peak {} MiB, sidecar {} MiB, refused in {took:?}", shape.name, peak >> 20, of_sidecar >> 20);
    assert!(peak - before < growth_max, "{}: grew by {} MiB", shape.name, (peak - before) >> 20);
    assert!(!is_full_size() || took < Duration::from_millis(100), "{}: refused in {took:?}", shape.name);
}

/// Sends a request to the sleeping revision `other`, and then gives that a pod.
async fn wake_other(ingress: &Ingress, file: &mut File) -> u16 {
    let mut waiting = h1::Conn::over(send(ingress.http, &encode("GET other/", &[])).await);
    file.revisions.retain(|revision| !revision.contains("default/other"));
    file.revisions.push(revision("other", "hosts: [other]", &[pod(echo("other").await, 0).await]));
    ingress.apply(file).await;
    waiting.response().await.unwrap().status
}

/// A server that accepts connections and never responds.
async fn silent() -> SocketAddr {
    listen(|mut stream| async move { _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await }).await
}

fn external_auth(host: &str, server: SocketAddr) -> String {
    guarded(host, &format!("{{externalAuth: {{url: 'http://{server}/auth'}}}}"), "upstream: b")
}

const AUTH_ROUTES: usize = 20;

/// Each shape with its number of connections at full size, and whether it needs the TLS port.
fn all_shapes() -> Vec<(Shape, usize, bool)> {
    let large = |host: &str| http1("stalled HTTP/1 readers", encode(&format!("GET {host}/large"), &[]));
    let guess = encode("POST locked/", &[("authorization", &basic("ann:wrong")), ("content-length", "90000")]);
    // A ClientHello of 65,000 bytes, of which three records of four arrive.
    let record = |start: &[u8]| [&[22, 3, 1, 0x40, 0], start, &vec![0; 0x4000 - start.len()][..]].concat();
    let hello = [record(&[1, 0, 0xfd, 0xe8]), record(&[]), record(&[])].concat();
    let mut shapes = vec![
        (http1("large heads", padded(200_000)), 300, false),
        (http1("unfinished heads", padded(200_000).trim_end().into()), 300, false),
        (http1("small unfinished heads", padded(7000).trim_end().into()), 1000, false),
        (floods::indexed_headers(), 4, false),
        (http1("pipelined input", padded(1) + &"a".repeat(90_000)), 300, false),
        (large("plain"), 1000, false),
        (large("plain"), 500, true),
        (http2_readers("stalled HTTP/2 readers", "plain", "/large"), 12, false),
        (http2_readers("stalled HTTP/2 readers of a sidecar", "warm", "/large"), 12, false),
        (http2_readers("unread fixed responses", "fixed", "/"), 80, false),
        (http1("uploads to a stalled app", upload("stuck", 900_000)), 300, false),
        (http1("tunnels", encode("GET plain/tunnel", &[("connection", "upgrade"), ("upgrade", "echo")])), 500, false),
        (http1("wrong passwords", guess + &"a".repeat(60_000)), 1000, false),
        (Shape { name: "unfinished handshakes", bytes: hello, requests: 1 }, 1000, false),
    ];
    for number in 0..4 {
        let host = format!("cold{number}");
        shapes.push((http1("HTTP/1 uploads", upload(&host, 90_000)), 500, false));
        shapes.push((floods::http2_uploads(&host), 4, false));
    }
    for number in 0..AUTH_ROUTES {
        let target = if number % 4 == 0 { format!("/?q={}", "a".repeat(6000)) } else { "/".into() };
        let cookie = format!("s={}", "a".repeat(if number % 4 == 0 { 1 } else { 4000 }));
        shapes.push((floods::auth_waits(&format!("auth{number}"), &target, &cookie), 4, false));
    }
    shapes
}

/// At full size the limit is the default one, for a cgroup of 256 MiB. Otherwise it is a quarter of that, like the flood.
/// Some requests must be refused with `reason`.
async fn flood_to_the_limit(shapes: &[(Shape, usize, bool)], reason: &str, order: impl FnOnce(&mut Vec<usize>)) {
    runtime::net::fds::raise().unwrap();
    let (divisor, limit) = if is_full_size() { (1, "") } else { (4, "44") };
    let app = floods::app().await;
    let stuck = listen(|stream| async move { (std::future::pending::<()>().await, stream).0 }).await;
    let sidecar = SidecarProcess::start(app, &[("CONTAINER_CONCURRENCY", "0"), ("ZEROSCALE_APP_PROTOCOL", "http1")]);
    let mut file = File {
        listeners: vec!["{port: SECOND, certificates: [{certificate: pair.crt, key: pair.key}]}".into()],
        upstreams: vec![upstream("a", &[app]), upstream("b", &[app]), upstream("stuck", &[stuck])],
        routes: vec![
            guarded("plain", "{}", "upstream: a"),
            guarded("stuck", "{}", "upstream: stuck"),
            guarded(
                "fixed",
                &format!("{{responses: [{{pathPrefix: /, body: {}}}]}}", "a".repeat(16_000)),
                "upstream: a",
            ),
            guarded("locked", "{basicAuth: {file: users}}", "upstream: a"),
            external_auth("healthy", always(200).await),
        ],
        revisions: vec![revision("warm", "hosts: [warm]", &[sidecar.main])],
    };
    for name in ["other", "cold", "cold0", "cold1", "cold2", "cold3"] {
        file.revisions.push(revision(name, &format!("hosts: [{name}]"), &[]));
    }
    for number in 0..AUTH_ROUTES {
        file.routes.push(external_auth(&format!("auth{number}"), silent().await));
    }
    let variables =
        [("ZEROSCALE_WORKERS", "2"), ("ZEROSCALE_INGRESS_HEADER_TIMEOUT", "0"), ("ZEROSCALE_MEMORY_MIB_MAX", limit)];
    let ingress = Ingress::start(&File::default(), &variables).await;
    let connector = tls::connector(ingress.issue("pair", "plain").der());
    let slow_hash = "ann:$2y$10$AIHsmM/07p8/9H0KKYyjrOoPChO7CzgRzMLU6MJnIL/8ikOZ4uIHe";
    write_atomically(&ingress.files.snapshots.with_file_name("users"), slow_hash);
    ingress.apply(&file).await;
    // The new port may open after the first one has its routes.
    ingress.until(async || tokio::net::TcpStream::connect(ingress.second).await.is_ok()).await;
    floods::confine(&ingress);
    let pid = ingress.process.pid();
    let before = resident_bytes(pid).unwrap();

    let counts = shapes.iter().map(|(_, connections, _)| connections / divisor).enumerate();
    let mut turns: Vec<_> = counts.flat_map(|(index, count)| std::iter::repeat_n(index, count)).collect();
    order(&mut turns);
    let mut clients = tokio::task::JoinSet::new();
    for index in turns {
        let (shape, _, is_tls) = &shapes[index];
        let to = if *is_tls || shape.bytes[0] == 22 { ingress.second } else { ingress.http };
        let mut client = open(to, b"").await;
        let (bytes, connector) = (shape.bytes.clone(), is_tls.then(|| connector.clone()));
        clients.spawn(async move {
            let _ = match connector {
                Some(connector) => {
                    connector.connect("plain".try_into().unwrap(), &mut client).await?.write_all(&bytes).await
                }
                None => client.write_all(&bytes).await,
            };
            drop(bytes);
            std::future::pending::<std::io::Result<()>>().await
        });
    }
    floods::caught_up(&ingress).await;

    let used = ingress.metric("zeroscale_activator_memory_bytes").await as u64;
    assert_eq!(wake_other(&ingress, &mut file).await, 200, "with {} KiB charged", used >> 10);
    let healthy = ingress.send("GET healthy/", &[]).await;
    assert_eq!(healthy.status, 200, "another auth server, with {} KiB charged: {healthy:?}", used >> 10);
    let peak = peak_resident_bytes(pid).expect("it runs");
    println!("peak {} MiB, from {} MiB; {} MiB charged", peak >> 20, before >> 20, used >> 20);
    assert!(peak - before < (220 << 20) / divisor as u64, "grew by {} MiB", (peak - before) >> 20);
    let refusals = ingress.metric(&format!(r#"zeroscale_activator_refusals_total{{reason="{reason}""#)).await;
    assert!(refusals > 0.0, "the flood did not reach the limit");
}

#[tokio::test]
#[ignore = "floods a core"]
async fn all_shapes_at_once() {
    flood_to_the_limit(&all_shapes(), "auth_unavailable", |turns| fastrand::Rng::with_seed(1).shuffle(turns)).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn all_shapes_in_turn() {
    flood_to_the_limit(&all_shapes(), "auth_unavailable", |_| {}).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn all_shapes_with_auth_first() {
    flood_to_the_limit(&all_shapes(), "auth_unavailable", |turns| turns.reverse()).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn uploads_to_a_stalled_app() {
    flood_to_the_limit(&[(http1("uploads", upload("stuck", 200_000)), 6000, false)], "memory_full", |_| {}).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn pipelined_input_for_a_stalled_app() {
    let bytes = encode("GET stuck/", &[]) + &"a".repeat(90_000);
    flood_to_the_limit(&[(http1("pipelined input", bytes), 6000, false)], "memory_full", |_| {}).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn a_slow_auth_server_takes_one_part_of_the_memory_for_all_its_routes() {
    let server = silent().await;
    let mut file = File::with(&[crate::support::ALL_TO_A, &external_auth("healthy", always(200).await)]).await;
    file.routes.extend((0..AUTH_ROUTES).map(|number| external_auth(&format!("auth{number}"), server)));
    let ingress = Ingress::start(&file, &[("ZEROSCALE_MEMORY_MIB_MAX", "32")]).await;
    let mut clients = Vec::new();
    for number in 0..AUTH_ROUTES {
        clients.push(open(ingress.http, &floods::auth_waits(&format!("auth{number}"), "/", "a").bytes).await);
    }
    floods::caught_up(&ingress).await;
    assert_eq!(ingress.send("GET auth0/", &[("cookie", "a")]).await.source(), "503 auth_unavailable");
    let used = ingress.metric("zeroscale_activator_memory_bytes").await / f64::from(1 << 20);
    assert!((7.0..12.0).contains(&used), "{used} MiB");
    for host in ["healthy", "open"] {
        assert!(ingress.send_each_way(&format!("GET {host}/"), &[]).await.iter().all(|it| it.status == 200), "{host}");
    }
}

#[tokio::test]
#[ignore = "floods a core"]
async fn a_queue_that_is_too_long_to_run_at_once_runs_in_batches() {
    runtime::net::fds::raise().unwrap();
    let mut file = File { revisions: vec![revision("r", "hosts: [r]", &[])], ..File::default() };
    let ingress = Ingress::start(&file, &[("ZEROSCALE_MEMORY_MIB_MAX", "16")]).await;
    let mut clients = Vec::new();
    for _ in 0..2000 {
        clients.push(h1::Conn::over(send(ingress.http, &encode("GET r/", &[])).await));
    }
    ingress.until(async || ingress.metric("zeroscale_activator_held_requests").await == 2000.0).await;
    file.revisions[0] = revision("r", "hosts: [r]", &[pod(echo("r").await, 0).await]);
    ingress.apply(&file).await;
    for mut client in clients {
        assert_eq!(client.response().await.unwrap().status, 200);
    }
}

#[tokio::test]
#[ignore = "floods a core"]
async fn idle_connections_cannot_use_up_the_limit() {
    runtime::net::fds::raise().unwrap();
    let file = File::with(&[crate::support::ALL_TO_A]).await;
    let ingress = Ingress::start(&file, &[("ZEROSCALE_MEMORY_MIB_MAX", "16")]).await;
    let mut clients = Vec::new();
    // With these, connections take nearly three fifths of the limit.
    for _ in 0..690 {
        clients.push(wire::frames::open(ingress.http, &[]).await.unwrap());
    }
    for _ in 0..500 {
        let mut late = h1::Conn::over(send(ingress.http, &encode("GET h/", &[])).await);
        let response = late.response().await.unwrap();
        assert_eq!(response.status, 200);
        if response.field("connection") == "close" {
            let mut silent = send(ingress.http, "").await;
            return assert!(read_to_end(&mut silent).await.1);
        }
        clients.push(late.stream);
    }
    panic!("every connection may stay open");
}

#[tokio::test]
#[ignore = "floods a core"]
async fn http2_connections_pay_for_the_streams_that_they_once_had() {
    let fixed = format!("{{responses: [{{pathPrefix: /, body: {}}}]}}", "a".repeat(16_000));
    let file = File::with(&[&guarded("fixed", &fixed, "upstream: a")]).await;
    let ingress = Ingress::start(&file, &[("ZEROSCALE_WORKERS", "2"), ("ZEROSCALE_MEMORY_MIB_MAX", "44")]).await;
    let pid = ingress.process.pid();
    let (before, mut clients) = (resident_bytes(pid).unwrap(), Vec::new());
    let shape = http2_readers("unread fixed responses", "fixed", "/");
    for _ in 0..700 {
        clients.push(open(ingress.http, &shape.bytes).await);
    }
    floods::caught_up(&ingress).await;
    let growth = peak_resident_bytes(pid).expect("it runs") - before;
    assert!(growth < 55 << 20, "grew by {} MiB", growth >> 20);
}

#[tokio::test]
#[ignore = "floods a core"]
async fn large_heads() {
    flood(http1("large heads", padded(200_000)), true).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn unfinished_heads() {
    flood(http1("unfinished heads", padded(200_000).trim_end().into()), true).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn indexed_http2_headers() {
    flood(floods::indexed_headers(), true).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn http1_uploads() {
    flood(http1("HTTP/1 uploads", upload("cold", 90_000)), true).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn uploads_in_tiny_chunks() {
    let chunks = "2\r\nab\r\n".repeat(if is_full_size() { 8200 } else { 1000 });
    let request = format!("PUT / HTTP/1.1\r\nhost: cold\r\ntransfer-encoding: chunked\r\n\r\n{chunks}");
    flood(http1("tiny chunks", request), is_full_size()).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn pipelined_input() {
    flood(http1("pipelined input", padded(1) + &"a".repeat(90_000)), true).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn http2_uploads() {
    flood(floods::http2_uploads("cold"), true).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn stalled_http1_readers() {
    flood(http1("stalled HTTP/1 readers", "GET /large HTTP/1.1\r\nhost: plain\r\n\r\n".into()), false).await;
}

#[tokio::test]
#[ignore = "floods a core"]
async fn stalled_http2_readers() {
    for (name, host) in
        [("stalled HTTP/2 readers, HTTP/1 upstream", "plain"), ("stalled HTTP/2 readers, sidecar", "warm")]
    {
        flood(http2_readers(name, host, "/large"), false).await;
    }
}

#[tokio::test]
#[ignore = "floods a core"]
async fn a_service_keeps_its_reserve_when_others_have_filled_the_queue() {
    let revisions = ["a", "b", "c"].map(|name| revision(name, &format!("hosts: [{name}]"), &[]));
    let file = File { revisions: revisions.into(), ..File::default() };
    for (limit, each, all, reason) in [
        ("ZEROSCALE_HELD", "100", "200", "503 queue_full"),
        ("ZEROSCALE_HELD_BYTES", "100000", "200000", "503 held_bytes_full"),
    ] {
        let limits = [(&*format!("{limit}_MAX"), each), (&*format!("{limit}_ALL_MAX"), all)];
        let (ingress, mut file) = (Ingress::start(&file, &limits).await, file.clone());
        let request = |host: &str| padded(1000).replace("cold", host);
        let mut held = Vec::new();
        for host in ["a", "b"] {
            for _ in 0..100 {
                held.push(send(ingress.http, &request(host)).await);
            }
            let refused =
                async || timeout(Duration::from_secs(1), h1::fetch(ingress.http, request(host).as_bytes())).await;
            ingress.until(async || refused().await.is_ok_and(|response| response.unwrap().summary() == reason)).await;
        }
        let mut others = Vec::new();
        for _ in 0..5 {
            others.push(h1::Conn::over(send(ingress.http, &request("c")).await));
        }
        let are_held = |page: &str| {
            let queue = series(page, "kn_revision_request_queued", &[r#"kn_revision_name="c""#]);
            queue.first().is_some_and(|line| line.ends_with(" 5"))
        };
        metrics_with(ingress.process.metrics, "the reserve holds all five", are_held).await;
        file.revisions[2] = revision("c", "hosts: [c]", &[pod(echo("c").await, 0).await]);
        ingress.apply(&file).await;
        for mut other in others {
            assert_eq!(other.response().await.unwrap().status, 200, "{limit}");
        }
    }
}

#[tokio::test]
async fn the_limit_on_heads_is_a_setting() {
    for (limit, status) in [("", 404), ("16", 431)] {
        let ingress = Ingress::start(&File::default(), &[("ZEROSCALE_HEAD_KIB_MAX", limit)]).await;
        assert_eq!(h1::fetch(ingress.http, padded(1_000_000).as_bytes()).await.unwrap().status, status);
        assert_eq!(h1::fetch(ingress.http, padded(15_000).as_bytes()).await.unwrap().status, 404);
    }
}
