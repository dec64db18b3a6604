//! TLS on the main port: negotiation, certificate reload and shutdown.

use http_proxy::net::tls::{Acceptor, Settings};
use std::net::SocketAddr;
use std::time::Duration;
use tests::replay::cases::case::Tls;
use tests::replay::cases::tls::{Mounted, Trust, secure};
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::client::TlsStream;

const LONG_BYTES: usize = 256 << 10;

/// The sidecar and its port over TLS.
async fn started(mounted: &Mounted) -> (SidecarProcess, SocketAddr) {
    let folder = mounted.folder().to_str().expect("a path");
    let changes = [("ZEROSCALE_CERT_DIR", folder), ("ZEROSCALE_DRAIN_SETTLE", "200ms")];
    let program = SidecarProcess::start(App::start().await.address, &changes);
    let port = program.port("main-tls");
    (program, port)
}

async fn client(address: SocketAddr, trust: &Trust, alpn: &[&str]) -> std::io::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(address).await?;
    let wanted = Tls { max: None, alpn: alpn.iter().map(|name| (*name).to_owned()).collect() };
    Ok(secure(stream, &wanted, Some(trust)).await?.0)
}

/// Sends, and reads until so many responses have come.
async fn ask(stream: &mut TlsStream<TcpStream>, requests: &[u8], responses: usize) -> String {
    stream.write_all(requests).await.unwrap();
    read_oks(stream, responses).await
}

#[tokio::test]
async fn requests_are_served_and_counted_as_on_the_plain_port() {
    let mounted = Mounted::new().unwrap();
    let (program, port) = started(&mounted).await;
    let mut http1 = client(port, &mounted.trust, &["http/1.1"]).await.unwrap();
    ask(&mut http1, GET.as_bytes(), 1).await;
    // Several in one record: there is nothing more for the kernel to tell.
    ask(&mut http1, GET.repeat(3).as_bytes(), 3).await;
    let stream = client(port, &mounted.trust, &["h2"]).await.unwrap();
    let (mut h2, connection) = h2::client::handshake(stream).await.unwrap();
    let driver = tokio::spawn(connection);
    // One that the app need not speak HTTP/2 for.
    let probe =
        http::Request::get("https://a/").header("user-agent", "kube-probe/1").header("k-network-probe", "queue");
    let (response, _) = h2.send_request(probe.body(()).unwrap(), true).unwrap();
    let mut body = response.await.unwrap().into_body();
    assert_eq!(body.data().await.unwrap().unwrap(), "queue");
    let (plain, ended) = read_to_end(&mut send(program.main, "GET / HTTP/1.0\r\n\r\n").await).await;
    assert!(ended && plain.ends_with("ok"), "{plain}");
    let mut tunnel = client(port, &mounted.trust, &[]).await.unwrap();
    tunnel.write_all(UPGRADE.as_bytes()).await.unwrap();
    read_head(&mut tunnel).await;
    tunnel.write_all(b"through").await.unwrap();
    let mut echo = [0; 7];
    tunnel.read_exact(&mut echo).await.unwrap();
    assert_eq!(&echo, b"through");
    program.stat_with("the tunnel is counted", |stat| stat.average_concurrent_requests == 1.0).await;
    driver.abort();
}

#[tokio::test]
async fn a_long_response_is_not_spliced_past_the_encryption() {
    let mounted = Mounted::new().unwrap();
    let (_program, port) = started(&mounted).await;
    let mut stream = client(port, &mounted.trust, &[]).await.unwrap();
    // This leaves a pooled connection to the app.
    ask(&mut stream, GET.as_bytes(), 1).await;
    let seen =
        ask(&mut stream, format!("GET /bytes/{LONG_BYTES} HTTP/1.1\r\nhost: a\r\n\r\n{GET}").as_bytes(), 1).await;
    assert!(seen.contains(&format!("\r\n\r\n{}HTTP/1.1 200", "x".repeat(LONG_BYTES))));
}

#[tokio::test]
async fn a_new_certificate_is_shown_soon_and_a_broken_one_never() {
    let mut mounted = Mounted::new().unwrap();
    let (program, port) = started(&mounted).await;
    let mut kept = client(port, &mounted.trust, &[]).await.unwrap();
    ask(&mut kept, GET.as_bytes(), 1).await;
    let old = mounted.renew().unwrap();
    poll(TIMEOUT, async || client(port, &mounted.trust, &[]).await.is_ok(), |ok| *ok)
        .await
        .expect("the new certificate");
    assert!(client(port, &old, &[]).await.is_err(), "the old one is gone");
    ask(&mut kept, GET.as_bytes(), 1).await;
    std::fs::write(mounted.folder().join("tls.key"), "no key").unwrap();
    let began = Instant::now();
    let told =
        |program: &SidecarProcess| program.lines().iter().any(|line| line.contains("new certificate is invalid"));
    while !told(&program) {
        assert!(began.elapsed() < TIMEOUT, "{:#?}", program.lines());
        assert!(client(port, &mounted.trust, &[]).await.is_ok(), "the one before stays");
        sleep(Duration::from_millis(50)).await;
    }
    assert!(client(port, &mounted.trust, &[]).await.is_ok());
    program.assert_stops().await;
    let lines = program.lines();
    assert_eq!(lines.iter().filter(|line| line.contains("new certificate is invalid")).count(), 1, "{lines:#?}");
}

#[tokio::test]
async fn plain_http_to_the_tls_port_gets_400() {
    let mounted = Mounted::new().unwrap();
    let (_program, port) = started(&mounted).await;
    let (response, ended) = read_to_end(&mut send(port, GET).await).await;
    let expected = "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";
    assert!(ended && response == expected, "{response:?}");
}

#[tokio::test]
async fn unfinished_handshakes_do_not_delay_shutdown() {
    let mounted = Mounted::new().unwrap();
    let acceptor = Acceptor::new(&Settings { handshake_timeout: NEVER, ..Settings::of(mounted.folder()) }).unwrap();
    let listener = TcpListener::bind(ANY_PORT).await.unwrap();
    let port = listener.local_addr().unwrap();
    let app = App::start().await.address;
    let sidecar =
        TestSidecar::with_ports(app, |_| {}, |sockets| sockets.serving_tls = Some((listener, acceptor))).await;
    let _silent = TcpStream::connect(port).await.unwrap();
    let mut half = TcpStream::connect(port).await.unwrap();
    half.write_all(b"\x16\x03\x01\x02\x00\x01").await.unwrap();
    let mut idle = client(port, &mounted.trust, &[]).await.unwrap();
    ask(&mut idle, GET.as_bytes(), 1).await;
    sidecar.shutdown.drain();
    timeout(TIMEOUT, sidecar.ended).await.expect("the drain ends").unwrap();
    until_closed(port).await;
}

#[tokio::test]
async fn an_invalid_key_at_the_start_exits_1() {
    let mounted = Mounted::new().unwrap();
    std::fs::write(mounted.folder().join("tls.key"), "no key").unwrap();
    let (code, lines) = SidecarProcess::run(&[("ZEROSCALE_CERT_DIR", mounted.folder().to_str().unwrap())], &[]);
    assert_eq!(code, 1);
    assert!(lines.iter().any(|line| line.contains("the key cannot be read")), "{lines:#?}");
}
