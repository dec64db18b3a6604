//! The busy lease: background work counts as load and delays shutdown.

use std::net::SocketAddr;
use std::time::Duration;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

const PORT: (&str, &str) = SidecarProcess::LEASE_PORT;
const SHORT: (&str, &str) = ("ZEROSCALE_DRAIN_SETTLE", "200ms");
const HOOK: &str = "GET /wait-for-drain HTTP/1.1\r\nhost: a\r\n\r\n";

static RESPOND_LATE: Notify = Notify::const_new();

/// Answers with the head that it got as the body, and what the path asks for
/// as its lease: `/10m`; `/late/10m` waits for [`RESPOND_LATE`] first.
async fn app() -> SocketAddr {
    listen(|mut stream| async move {
        loop {
            let head = read_head(&mut stream).await;
            let Some(path) = head.split(' ').nth(1) else { return };
            let late = path.strip_prefix("/late");
            if late.is_some() {
                RESPOND_LATE.notified().await;
            }
            let lease = match &late.unwrap_or(path)[1..] {
                "" => String::new(),
                span => format!("x-zeroscale-lease: {span}\r\n"),
            };
            let response = format!("HTTP/1.1 200 OK\r\n{lease}content-length: {}\r\n\r\n{head}", head.len());
            if stream.write_all(response.as_bytes()).await.is_err() {
                return;
            }
        }
    })
    .await
}

/// One request on a connection of its own: status line, head, body.
async fn ask(address: SocketAddr, method: &str, path: &str) -> (u16, String, String) {
    let (head, body) = head_and_body(address, method, path, "content-length: 0\r\n").await;
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).expect("a status");
    (status, head, body)
}

/// What is left, in milliseconds.
async fn left(address: SocketAddr) -> u64 {
    let (status, head, body) = ask(address, "GET", "/v1/lease").await;
    assert!(status == 200 && head.contains("content-type: application/json"), "{head}");
    let digits = body.trim_end().strip_prefix("{\"left_ms\":").and_then(|rest| rest.strip_suffix('}'));
    digits.and_then(|digits| digits.parse().ok()).unwrap_or_else(|| panic!("{body}"))
}

#[tokio::test]
async fn a_lease_is_one_request_in_progress_until_it_ends() {
    let program = SidecarProcess::start(app().await, &[PORT, ("ZEROSCALE_BIND", "")]);
    let port = program.port("lease");
    assert_eq!(left(port).await, 0);
    program.lease("10m").await;
    program.lease("20m").await;
    assert!((1_140_000..=1_200_000).contains(&left(port).await), "the second call set the end anew");
    let busy = program.stat_with("one in progress", |stat| stat.average_concurrent_requests == 1.0).await;
    assert_eq!((busy.request_count, busy.average_proxied_concurrent_requests), (0.0, 0.0), "it is no arrival");
    program.lease("0").await;
    assert_eq!(left(port).await, 0);
    program.stat_with("idle again", |stat| stat.average_concurrent_requests == 0.0).await;
    program.lease("10m").await;
    program.stat_with("busy again", |stat| stat.average_concurrent_requests == 1.0).await;
    program.lease("100ms").await;
    program.stat_with("it ends by itself", |stat| stat.average_concurrent_requests == 0.0).await;
    // The other ports are on every address, this one is for the app alone.
    assert!(TcpStream::connect(("127.0.0.2", program.main.port())).await.is_ok());
    assert!(TcpStream::connect(("127.0.0.2", port.port())).await.is_err());
}

#[tokio::test]
async fn an_invalid_lease_request_names_its_parameter() {
    let program = SidecarProcess::start(app().await, &[PORT]);
    let port = program.port("lease");
    for (method, path, status, told) in [
        ("POST", "/v1/lease", 400, "for: is missing, as in /v1/lease?for=10m\n"),
        ("POST", "/v1/lease?for=soon", 400, "for: `soon` is not a duration such as 500ms, 60s, 1m30s or 1.5h\n"),
        (
            "POST",
            "/v1/lease?for=2h",
            400,
            "for: `2h` is more than 1h0m0s, which is the most at a time; it can be renewed\n",
        ),
        ("POST", "/v1/lease?until=2h", 400, "until: there is no such parameter; there is `for`\n"),
        ("DELETE", "/v1/lease?for=1s", 405, "POST sets the lease, GET shows what is left of it\n"),
        ("POST", "/v1/leases?for=1s", 404, "404 page not found\n"),
    ] {
        let (got, head, body) = ask(port, method, path).await;
        assert_eq!((got, body.as_str()), (status, told), "{method} {path}: {head}");
        assert_eq!(head.contains("allow: get, head, post"), status == 405, "{head}");
    }
    assert_eq!(left(port).await, 0);
}

#[tokio::test]
async fn a_lease_holds_the_drain_and_its_hook_until_the_app_ends_it() {
    let program = SidecarProcess::start(app().await, &[PORT, SHORT]);
    program.lease("1h").await;
    program.begin_drain().await;
    let mut hook = send(program.admin, HOOK).await;
    // Well beyond the quiet time.
    sleep(Duration::from_millis(800)).await;
    assert!(program.is_running());
    let late = read_until(&mut send(program.main, GET).await, "\r\n\r\n").await;
    assert!(late.starts_with("HTTP/1.1 200"), "requests are served meanwhile: {late}");
    program.lease("0").await;
    let (response, _) = read_to_end(&mut hook).await;
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert_eq!(program.exit_code().await, 0);
}

#[tokio::test]
async fn a_lease_that_is_not_renewed_ends_the_drain_by_itself() {
    let program = SidecarProcess::start(app().await, &[PORT, SHORT]);
    program.lease("1h").await;
    program.begin_drain().await;
    let began = Instant::now();
    program.lease("1500ms").await;
    assert_eq!(program.exit_code().await, 0);
    assert!(began.elapsed() >= Duration::from_millis(1500), "{:?}", began.elapsed());
}

#[tokio::test]
async fn a_response_header_sets_the_lease_and_is_removed() {
    let program = SidecarProcess::start(app().await, &[PORT, SHORT]);
    let port = program.port("lease");
    let (status, head, _) = ask(program.main, "GET", "/10m").await;
    assert!(status == 200 && !head.contains("lease"), "{head}");
    assert!((540_000..=600_000).contains(&left(port).await));
    program.stat_with("one in progress", |stat| stat.average_concurrent_requests == 1.0).await;
    let (_, head, _) = ask(program.main, "GET", "/0").await;
    assert!(!head.contains("lease"), "{head}");
    assert_eq!(left(port).await, 0);
    for _ in 0..3 {
        let (status, head, _) = ask(program.main, "GET", "/never").await;
        assert!(status == 200 && !head.contains("lease"), "{head}");
    }
    // What a client says never reaches the app, which may send back what it got.
    let asked = "GET / HTTP/1.1\r\nhost: a\r\nx-zeroscale-lease: 1h\r\nconnection: close\r\n\r\n";
    let (response, _) = read_to_end(&mut send(program.main, asked).await).await;
    assert!(response.contains("GET / HTTP/1.1") && !response.contains("lease"), "{response}");
    program.assert_stops().await;
    let told = program.lines().iter().filter(|line| line.contains("`never` is not a duration")).count();
    assert_eq!(told, 1, "{:#?}", program.lines());
}

#[tokio::test]
async fn a_lease_set_by_a_response_during_the_drain_delays_shutdown() {
    let program = SidecarProcess::start(app().await, &[PORT, SHORT]);
    let port = program.port("lease");
    let mut late = send(program.main, "GET /late/1h HTTP/1.1\r\nhost: a\r\n\r\n").await;
    program.stat_with("it is counted", |stat| stat.average_concurrent_requests > 0.0).await;
    program.terminate();
    until_closed(program.main).await;
    RESPOND_LATE.notify_one();
    let (response, _) = read_to_end(&mut late).await;
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    drop(late);
    assert!(left(port).await > 0);
    let began = Instant::now();
    program.lease("1500ms").await;
    assert_eq!(program.exit_code().await, 0);
    assert!(began.elapsed() >= Duration::from_millis(1500), "{:?}", began.elapsed());
}

#[tokio::test]
async fn strict_mode_knows_no_lease() {
    let program = SidecarProcess::start(app().await, &[PORT, SHORT, ("ZEROSCALE_COMPAT", "strict")]);
    let asked = "GET /1h HTTP/1.1\r\nhost: a\r\nx-zeroscale-lease: 1h\r\nconnection: close\r\n\r\n";
    let (response, _) = read_to_end(&mut send(program.main, asked).await).await;
    let lines = response.to_ascii_lowercase().matches("x-zeroscale-lease: 1h").count();
    assert_eq!(lines, 2, "passed on both ways: {response}");
    program.assert_stops().await;
    assert!(!program.lines().iter().any(|line| line.contains("server lease")), "{:#?}", program.lines());
}
