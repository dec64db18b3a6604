//! Clients cannot exhaust the activator's memory, or keep another service from waking.
//!
//! `ZEROSCALE_TEST_FULL=1` sends 10,000 requests of each shape and judges the time of a refusal.
//! `ZEROSCALE_TEST_CGROUP` names a cgroup to put the activator in.

use crate::support::{File, Ingress, echo, pod, revision, upstream};
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tests::support::local::processes::{cpu_time, peak_resident_bytes, resident_bytes};
use tests::support::wire::frames::{self, END_STREAM, GET, PREFACE, fields, frame, kind};
use tests::support::wire::h1;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;

const STREAMS: u32 = 250;

fn is_full_size() -> bool {
    std::env::var_os("ZEROSCALE_TEST_FULL").is_some()
}

/// What each connection sends, and how many requests that is.
struct Shape {
    name: &'static str,
    bytes: Vec<u8>,
    requests: usize,
}

fn http1(name: &'static str, text: String) -> Shape {
    Shape { name, bytes: text.into_bytes(), requests: 1 }
}

/// `stream` gives the frames of each stream.
fn http2(name: &'static str, window: u32, stream: impl Fn(u32) -> Vec<u8>) -> Shape {
    let settings = frame(kind::SETTINGS, 0, 0, &[&[0, 4], &window.to_be_bytes()[..]].concat());
    let streams = (0..STREAMS).flat_map(|number| stream(2 * number + 1));
    Shape {
        name,
        bytes: [PREFACE, &settings].concat().into_iter().chain(streams).collect(),
        requests: STREAMS as usize,
    }
}

fn head(method: &str, host: &str, path: &str) -> Vec<u8> {
    fields(&[(":method", method), GET[1], (":authority", host), (":path", path)])
}

/// Sends what the socket takes before it would block for long.
async fn open(to: SocketAddr, bytes: &[u8]) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    // The kernel's memory is not what is measured, and the machine may have little.
    socket.set_recv_buffer_size(4096).unwrap();
    let mut client = socket.connect(to).await.unwrap();
    let _ = timeout(Duration::from_secs(2), client.write_all(bytes)).await;
    client
}

/// `fills_budget`: the requests wait, and together exceed the budget for that.
async fn flood(shape: Shape, fills_budget: bool) {
    let _cpu = cpu::reserve();
    plumbing::net::fds::raise().unwrap();
    let (requests, growth_max) = if is_full_size() { (10_000, 220 << 20) } else { (2500, 110 << 20) };
    let app = crate::stalls::app().await;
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
    if let Some(cgroup) = std::env::var_os("ZEROSCALE_TEST_CGROUP") {
        std::fs::write(std::path::Path::new(&cgroup).join("cgroup.procs"), pid.to_string()).unwrap();
    }
    let (before, mut clients) = (resident_bytes(pid).unwrap(), Vec::new());
    // A stalled HTTP/1 reader takes two descriptors, of which a process may have only 20,000.
    let most = if shape.name.starts_with("stalled HTTP/1") { 8500 } else { usize::MAX };
    for _ in 0..requests.min(most) / shape.requests {
        clients.push(open(ingress.http, &shape.bytes).await);
    }
    // The activator has caught up once it stops working.
    let mut busy = cpu_time(pid);
    loop {
        tokio::time::sleep(Duration::from_millis(300)).await;
        if std::mem::replace(&mut busy, cpu_time(pid)) + Duration::from_millis(150) > busy {
            break;
        }
    }
    let mut took = Duration::ZERO;
    if fills_budget {
        // Larger than any gap that the flood may have left.
        let request = padded(1_000_000);
        let began = Instant::now();
        let response = h1::fetch(ingress.http, request.as_bytes()).await.unwrap();
        took = began.elapsed();
        assert_eq!(response.summary(), "503 held_bytes_full", "{}", shape.name);
    }
    let mut waiting = h1::Conn::over(send(ingress.http, "GET / HTTP/1.1\r\nhost: other\r\n\r\n").await);
    file.revisions[2] = revision("other", "hosts: [other]", &[pod(echo("other").await, 0).await]);
    ingress.apply(&file).await;
    assert_eq!(waiting.response().await.unwrap().status, 200, "{}", shape.name);
    let (peak, of_sidecar) =
        (peak_resident_bytes(pid).expect("it runs"), peak_resident_bytes(sidecar.pid()).expect("it runs"));
    println!("{}: peak {} MiB, sidecar {} MiB, refused in {took:?}", shape.name, peak >> 20, of_sidecar >> 20);
    assert!(peak - before < growth_max, "{}: grew by {} MiB", shape.name, (peak - before) >> 20);
    assert!(!is_full_size() || took < Duration::from_millis(100), "{}: refused in {took:?}", shape.name);
}

fn padded(bytes: usize) -> String {
    format!("GET / HTTP/1.1\r\nhost: cold\r\nx-pad: {}\r\n\r\n", "a".repeat(bytes))
}

fn upload(bytes: usize) -> String {
    format!("PUT / HTTP/1.1\r\nhost: cold\r\ncontent-length: 999999\r\n\r\n{}", "a".repeat(bytes))
}

#[tokio::test]
async fn large_heads() {
    flood(http1("large heads", padded(200_000)), true).await;
}

#[tokio::test]
async fn unfinished_heads() {
    flood(http1("unfinished heads", padded(200_000).trim_end().into()), true).await;
}

#[tokio::test]
async fn indexed_http2_headers() {
    let shape = http2("indexed headers", 65_535, |stream| {
        // The first stream puts a long header into the table, and the others repeat its index.
        let mut pad = if stream == 1 { fields(&[("x-pad", &"a".repeat(4000))]) } else { vec![0xbe; 250] };
        pad[0] |= if stream == 1 { 0x40 } else { 0 };
        frames::head(stream, END_STREAM, &[head("GET", "cold", "/"), pad].concat())
    });
    flood(shape, true).await;
}

#[tokio::test]
async fn http1_uploads() {
    flood(http1("HTTP/1 uploads", upload(90_000)), true).await;
}

#[tokio::test]
async fn uploads_in_tiny_chunks() {
    let chunks = "2\r\nab\r\n".repeat(if is_full_size() { 8200 } else { 1000 });
    let request = format!("PUT / HTTP/1.1\r\nhost: cold\r\ntransfer-encoding: chunked\r\n\r\n{chunks}");
    flood(http1("tiny chunks", request), is_full_size()).await;
}

#[tokio::test]
async fn pipelined_input() {
    flood(http1("pipelined input", padded(1) + &"a".repeat(90_000)), true).await;
}

#[tokio::test]
async fn http2_uploads() {
    let shape = http2("HTTP/2 uploads", 65_535, |stream| {
        let data = frame(kind::DATA, 0, stream, &[0; 16_000]).repeat(4);
        [frames::head(stream, 0, &head("PUT", "cold", "/")), data].concat()
    });
    flood(shape, true).await;
}

#[tokio::test]
async fn stalled_http1_readers() {
    flood(http1("stalled HTTP/1 readers", "GET /large HTTP/1.1\r\nhost: plain\r\n\r\n".into()), false).await;
}

#[tokio::test]
async fn stalled_http2_readers() {
    for (name, host) in
        [("stalled HTTP/2 readers, HTTP/1 upstream", "plain"), ("stalled HTTP/2 readers, sidecar", "warm")]
    {
        flood(http2(name, 0, |stream| frames::head(stream, END_STREAM, &head("GET", host, "/large"))), false).await;
    }
}

#[tokio::test]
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
