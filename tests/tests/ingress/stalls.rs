//! Every wait on a client ends, and no wait that is not the client's fault does.

use crate::support::{File, Ingress, revision, upstream};
use bytes::Bytes;
use http_proxy::client::AppProtocol;
use http_proxy::server::client_timeouts::ClientTimeouts;
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::wire::frames::{self, END_STREAM, GET, fields, frame, kind};
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

/// The same timers must fire for a stalled client and spare a slow one, so they leave that seconds to spare.
const STALL: Duration = Duration::from_secs(5);
const BOTH: [(&str, &str); 3] =
    [("ZEROSCALE_BODY_TIMEOUT", "5s"), ("ZEROSCALE_SEND_TIMEOUT", "5s"), ("ZEROSCALE_ACCESS_LOG", "true")];
/// More than the kernel's buffers take.
const LARGE: usize = 64 << 20;

/// `/large` has a long response, `/late` is read after two timeouts, and `/tunnel` echoes.
pub(crate) async fn serve(stream: TcpStream) {
    static ZEROS: [u8; 1 << 16] = [0; 1 << 16];
    let mut connection = h1::Conn::over(stream);
    let port = connection.stream.local_addr().unwrap().port();
    let _: std::io::Result<()> = async {
        loop {
            let head = connection.head().await?;
            if head.start.contains("/tunnel") {
                connection.send(b"HTTP/1.1 101 x\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n").await?;
                let (mut reader, mut writer) = connection.stream.split();
                return tokio::io::copy(&mut reader, &mut writer).await.map(drop);
            }
            if head.start.contains("/large") {
                connection.send(format!("HTTP/1.1 200 OK\r\ncontent-length: {LARGE}\r\n\r\n").as_bytes()).await?;
                for _ in 0..LARGE / ZEROS.len() {
                    connection.send(&ZEROS).await?;
                }
                continue;
            }
            if head.start.contains("/late") {
                sleep(2 * STALL).await;
            }
            let mut left: usize = head.get("content-length").map_or(0, |length| length.parse().unwrap());
            let chunked = head.get("transfer-encoding").is_some();
            while left > connection.seen.len() || chunked && !connection.seen.ends_with(b"0\r\n\r\n") {
                left = left.saturating_sub(connection.seen.len());
                connection.seen.retain(|_| chunked);
                if connection.more().await? == 0 {
                    return Ok(());
                }
            }
            connection.seen.clear();
            let response = String::from_utf8_lossy(OK).replacen("\r\n", &format!("\r\nx-port: {port}\r\n"), 1);
            connection.send(response.as_bytes()).await?;
        }
    }
    .await;
}

async fn app() -> SocketAddr {
    listen(serve).await
}

async fn sidecar(limit: u32, timeout: Option<Duration>, total: Duration) -> SocketAddr {
    let change = |config: &mut queue_proxy::Config| {
        config.timeouts.total = total;
        config.app_protocol = AppProtocol::Http1;
        config.client_timeouts = ClientTimeouts { body: timeout, send: timeout };
    };
    TestSidecar::with(app().await, limit, change).await.address
}

/// An ingress in front of a plain upstream, one in front of a revision, and a sidecar alone.
async fn entries(variables: &[(&str, &str)], timeout: Option<Duration>, total: Duration) -> (Ingress, [SocketAddr; 3]) {
    let rule = format!("timeouts: {{request: {total:?}}}, backends");
    let file = File {
        revisions: vec![revision("r", "", &[sidecar(0, timeout, NEVER).await])],
        listeners: vec!["{port: SECOND}".into()],
        upstreams: vec![upstream("a", &[app().await])],
        routes: vec![
            format!("{{name: r, ports: [SECOND], rules: [{{{rule}: [{{revision: default/r}}]}}]}}"),
            format!("{{name: a, rules: [{{{rule}: [{{upstream: a}}]}}]}}"),
        ],
    };
    let ingress = Ingress::start(&file, variables).await;
    let all = [ingress.http, ingress.second, sidecar(0, timeout, total).await];
    for to in all {
        // This also leaves a pooled connection.
        assert_eq!(h1::fetch(to, tests::support::GET.as_bytes()).await.unwrap().status, 200);
    }
    (ingress, all)
}

/// Runs `check` at each entry at the same time.
async fn at_each([a, b, c]: [SocketAddr; 3], check: impl AsyncFn(SocketAddr)) {
    tokio::join!(check(a), check(b), check(c));
}

/// Waits for a reset without reading.
async fn until_reset(client: &TcpStream) {
    timeout(TIMEOUT, client.ready(tokio::io::Interest::ERROR)).await.expect("the connection is reset").unwrap();
}

/// Asks for `/large` over HTTP/2 with this window.
async fn large_by_http2(to: SocketAddr, window: u32) -> TcpStream {
    let mut client = frames::open(to, &[(4, window)]).await.unwrap();
    let head = frames::head(1, END_STREAM, &fields(&[GET[0], GET[1], GET[2], (":path", "/large")]));
    client.write_all(&[frame(kind::WINDOW_UPDATE, 0, 0, &(1u32 << 30).to_be_bytes()), head].concat()).await.unwrap();
    client
}

async fn until_frame(client: &mut TcpStream, wanted: u8) {
    let mut unread = Vec::new();
    let reading = async { while frames::next(client, &mut unread).await.expect("it is open").kind != wanted {} };
    timeout(TIMEOUT, reading).await.expect("the frame comes");
}

async fn stop_reading(to: SocketAddr) {
    let fast = send(to, "GET /large HTTP/1.1\r\nhost: a\r\n\r\n").await;
    let general = send(to, "GET /large HTTP/1.1\r\nhost: a\r\nte: trailers\r\n\r\n").await;
    let mut closed_window = large_by_http2(to, 100).await;
    tokio::join!(until_reset(&fast), until_reset(&general), until_frame(&mut closed_window, kind::RST_STREAM));
}

#[tokio::test]
async fn a_client_that_stops_reading_is_cut_off_at_the_send_timeout() {
    let (ingress, all) = entries(&BOTH, Some(STALL), NEVER).await;
    at_each(all, stop_reading).await;
    for entry in ingress.logged("/large", 6).await {
        assert_eq!(entry["aborted"], "send_timeout", "{entry}");
    }
    at_each(all, async |to| until_reset(&large_by_http2(to, 1 << 30).await).await).await;
}

#[tokio::test]
async fn a_client_that_stops_reading_is_cut_off_at_the_requests_timeout() {
    // The sockets must fill before the timeout, or the response ends with an ordinary close.
    let (_ingress, all) = entries(&[("ZEROSCALE_SEND_TIMEOUT", "1h")], None, STALL).await;
    at_each(all, stop_reading).await;
}

#[tokio::test]
async fn a_body_that_stops_arriving_gets_408() {
    let (ingress, all) = entries(&BOTH, Some(STALL), NEVER).await;
    at_each(all, async |to| {
        let http1 = async |rest: &str| {
            let response =
                h1::fetch(to, format!("PUT /stalled HTTP/1.1\r\nhost: a\r\n{rest}").as_bytes()).await.unwrap();
            assert_eq!((&*response.summary(), response.field("connection")), ("408 body_timeout", "close"));
        };
        let http2 = async {
            let client = h2c::Client::open(to).await.unwrap();
            let (response, _body) = client.begin(h2c::request("PUT", "/stalled"), false).await.unwrap();
            assert_eq!(h2c::read(response).await.unwrap().field("x-zeroscale-reason"), "body_timeout");
        };
        tokio::join!(http1("content-length: 99999\r\n\r\nsome"), http1("transfer-encoding: chunked\r\n\r\n"), http2);
    })
    .await;
    assert!(ingress.logged("/stalled", 6).await.iter().all(|entry| entry["status"] == 408));
}

#[tokio::test]
async fn slow_and_quiet_clients_and_those_that_we_hold_back_are_not_cut_off() {
    let (_ingress, all) = entries(&BOTH, Some(STALL), NEVER).await;
    at_each(all, async |to| {
        let slow_upload = async {
            let mut client = send(to, "PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 25\r\n\r\n").await;
            for _ in 0..25 {
                sleep(STALL / 10).await;
                client.write_all(b"x").await.unwrap();
            }
            assert!(read_until(&mut client, "\r\n").await.starts_with("HTTP/1.1 200"));
        };
        let slow_download = async {
            let mut client = send(to, "GET /large HTTP/1.1\r\nhost: a\r\n\r\n").await;
            for _ in 0..25 {
                sleep(STALL / 10).await;
                client.read_exact(&mut vec![0; 128 << 10]).await.unwrap();
            }
        };
        let held_back = async {
            let mut client =
                send(to, &format!("PUT /late HTTP/1.1\r\nhost: a\r\ncontent-length: {LARGE}\r\n\r\n")).await;
            client.write_all(&vec![0; LARGE]).await.unwrap();
            assert!(read_until(&mut client, "\r\n").await.starts_with("HTTP/1.1 200"));
        };
        let quiet_grpc = async {
            let mut call = h2c::request("POST", "/");
            call.headers_mut().insert("content-type", "application/grpc".parse().unwrap());
            let (response, mut messages) = h2c::Client::open(to).await.unwrap().begin(call, false).await.unwrap();
            sleep(2 * STALL).await;
            messages.send_data(Bytes::from_static(&[0; 5]), true).unwrap();
            assert_eq!(h2c::read(response).await.unwrap().body, b"ok");
        };
        let quiet_tunnel = async {
            let request = "GET /tunnel HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n";
            let mut client = send(to, request).await;
            sleep(2 * STALL).await;
            client.write_all(b"again").await.unwrap();
            assert!(read_until(&mut client, "again").await.ends_with("again"));
        };
        tokio::join!(slow_upload, slow_download, held_back, quiet_grpc, quiet_tunnel);
    })
    .await;
}

#[tokio::test]
async fn a_missing_small_body_takes_no_slot() {
    let (pod, alone) = (sidecar(1, None, NEVER).await, sidecar(1, None, NEVER).await);
    let file =
        File { revisions: vec![revision("r", "fallback: true, containerConcurrency: 1", &[pod])], ..File::default() };
    let ingress = Ingress::start(&file, &[]).await;
    for to in [ingress.http, alone] {
        let mut late = send(to, "PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 4\r\n\r\nso").await;
        for _ in 0..3 {
            assert_eq!(h1::fetch(to, tests::support::GET.as_bytes()).await.unwrap().status, 200);
        }
        late.write_all(b"me").await.unwrap();
        assert!(read_until(&mut late, "\r\n").await.starts_with("HTTP/1.1 200"));
    }
}

#[tokio::test]
async fn a_slow_or_broken_upload_ejects_no_pod() {
    let pods = [sidecar(0, None, STALL).await, sidecar(0, None, STALL).await];
    let ingress =
        Ingress::start(&File { revisions: vec![revision("r", "fallback: true", &pods)], ..File::default() }, &[]).await;
    let reaches_both = async || {
        let mut ports = std::collections::BTreeSet::new();
        for _ in 0..40 {
            ports.insert(ingress.send("GET a/", &[]).await.header("x-port").to_owned());
        }
        ports.len() == 2
    };
    ingress.until(reaches_both).await;
    let stalled = h1::fetch(ingress.http, b"PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 10\r\n\r\n").await.unwrap();
    assert_eq!(stalled.summary(), "504 total_timeout");
    assert!(reaches_both().await);
}

#[tokio::test]
async fn upload_progress_restarts_the_idle_timeout() {
    let pod = TestSidecar::with(app().await, 0, |config| config.timeouts.idle = Some(STALL)).await.address;
    let file =
        File { revisions: vec![revision("r", "fallback: true, timeouts: {idle: 5s}", &[pod])], ..File::default() };
    let ingress = Ingress::start(&file, &[]).await;
    let mut client = send(ingress.http, "PUT / HTTP/1.1\r\nhost: a\r\ncontent-length: 30\r\n\r\n").await;
    for _ in 0..30 {
        sleep(STALL / 10).await;
        client.write_all(b"x").await.unwrap();
    }
    assert!(read_until(&mut client, "\r\n").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn an_unfinished_http2_head_times_out() {
    let ingress = Ingress::start(&File::default(), &[("ZEROSCALE_INGRESS_HEADER_TIMEOUT", "300ms")]).await;
    let head = frames::head(1, END_STREAM, &fields(GET));
    let unfinished = frame(kind::HEADERS, END_STREAM, 1, &fields(GET));
    // The rounds share one guard, which they would trip with the default timeout of 10 s.
    let rounds = async {
        for sent in [&head[..20], &unfinished].repeat(4) {
            let mut client = frames::open(ingress.http, &[]).await.unwrap();
            client.write_all(sent).await.unwrap();
            assert!(read_to_end(&mut client).await.1);
        }
    };
    timeout(TIMEOUT, rounds).await.expect("the setting applies");
}

#[tokio::test]
async fn a_connection_that_cancels_too_many_streams_is_retired() {
    let (_ingress, all) = entries(&[], None, NEVER).await;
    at_each(all, async |to| {
        let (mut client, mut unread) = (frames::open(to, &[]).await.unwrap(), Vec::new());
        let post = fields(&[(":method", "POST"), GET[1], GET[2], GET[3]]);
        let mut goaways = Vec::new();
        for round in 0..30 {
            let streams = (0..50).map(|number| 100 * round + 2 * number + 1);
            let opens = streams.clone().flat_map(|stream| frames::head(stream, 0, &post));
            let cancels = streams.flat_map(|stream| frame(kind::RST_STREAM, 0, stream, &[0, 0, 0, 8]));
            // The reply to a ping shows that the frames before it were processed.
            for frames in [Vec::from_iter(opens), Vec::from_iter(cancels)] {
                let _ = client.write_all(&[frames, frame(kind::PING, 0, 0, &[0; 8])].concat()).await;
                while let Some(next) = frames::next(&mut client, &mut unread).await
                    && (next.kind, next.flags) != (kind::PING, frames::ACK)
                {
                    goaways.extend((next.kind == kind::GOAWAY).then_some((round, next.payload)));
                }
            }
        }
        let [(20 | 21, _), (_, last)] = &goaways[..] else { panic!("{goaways:?}") };
        assert_eq!(last[..], [0, 0, 0x0a, 0x27, 0, 0, 0, 0], "stream 2,599 is the last, without an error");
    })
    .await;
}
