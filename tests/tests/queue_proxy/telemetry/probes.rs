//! Readiness probes and the drain hook.

use super::support::{Certificate, Reply, STRICT, Server, app};
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpSocket;

async fn is_ready(program: &SidecarProcess) -> bool {
    get(program.main, "/", "user-agent: kube-probe/1\r\nk-network-probe: queue\r\n").await.starts_with("HTTP/1.1 200")
}

fn probing(app: SocketAddr, scheme: &str, seconds: u32, variables: &[(&str, &str)]) -> SidecarProcess {
    let probe = format!(r#"{{"httpGet":{{"scheme":"{scheme}"}},"periodSeconds":1,"timeoutSeconds":{seconds}}}"#);
    SidecarProcess::start(app, &[&[("SERVING_READINESS_PROBE", probe.as_str())], variables].concat())
}

#[tokio::test]
async fn a_probe_reads_the_body_to_its_end_and_no_further() {
    for pieces in [
        ["200 OK\r\ncontent-length: 3\r\n\r\n", "a", "b", "c"],
        ["200 OK\r\ntransfer-encoding: chunked\r\n\r\n", "1\r\na\r\n", "0\r\n", "\r\n"],
        ["204 ", "No Content", "\r\n", "\r\n"],
    ] {
        let (sender, mut outcome) = tokio::sync::mpsc::unbounded_channel();
        let app = listen(move |mut stream| {
            let sender = sender.clone();
            async move {
                read_head(&mut stream).await;
                let mut written = stream.write_all(b"HTTP/1.1 ").await.is_ok();
                for piece in pieces {
                    tokio::time::sleep(Duration::from_millis(30)).await;
                    written &= stream.write_all(piece.as_bytes()).await.is_ok();
                }
                let closed_by_prober = read_to_end(&mut stream).await.1;
                sender.send((written, closed_by_prober)).unwrap();
            }
        });
        let program = probing(app.await, "HTTP", 3600, &[]);
        assert!(is_ready(&program).await, "{pieces:?}");
        assert_eq!(outcome.recv().await, Some((true, true)), "{pieces:?}");
    }
}

#[tokio::test]
async fn a_stalled_or_endless_body_does_not_fail_the_probe() {
    for (endless, seconds) in [(false, 3), (true, 3600)] {
        let app = listen(move |mut stream| async move {
            read_head(&mut stream).await;
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            while endless && stream.write_all(&[0; 8192]).await.is_ok() {}
            read_to_end(&mut stream).await;
        });
        assert!(is_ready(&probing(app.await, "HTTP", seconds, &[])).await);
    }
}

#[tokio::test]
async fn an_https_probe_verifies_the_certificate_only_in_strict_mode() {
    let certificate = Certificate::new("127.0.0.1", |_| {});
    let replies = vec![Reply::http(302, &[("location", "/next")]), Reply::http(200, &[])];
    let app = Server::start(replies, Some(certificate.acceptor(None))).await.address;
    assert!(is_ready(&probing(app, "HTTPS", 3600, &[])).await);
    assert!(!is_ready(&probing(app, "HTTPS", 3600, &[STRICT])).await);
    assert!(is_ready(&probing(app, "HTTPS", 3600, &[STRICT, ("SSL_CERT_FILE", certificate.path())])).await);
}

#[tokio::test]
async fn a_redirect_is_followed_only_on_the_same_host() {
    let tls = Certificate::new("login", |_| {}).acceptor(None);
    let failing = Server::start(vec![Reply::http(500, &[])], Some(tls)).await;
    for (host, followed) in [("localhost", false), ("127.0.0.1", true)] {
        let location = format!("https://{host}:{}/login", failing.address.port());
        let app = Server::start(vec![Reply::http(302, &[("location", &location)])], None).await.address;
        assert_eq!(is_ready(&probing(app, "HTTP", 3600, &[])).await, !followed);
        assert_eq!(failing.received.len(), usize::from(followed));
        assert!(!is_ready(&probing(app, "HTTP", 3600, &[STRICT])).await);
    }
}

#[tokio::test]
async fn only_a_trusted_peer_may_call_the_drain_hook() {
    let program = SidecarProcess::start(app().await, &[("ZEROSCALE_TRUSTED_PEERS", "127.0.0.1/32")]);
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.9:0".parse().unwrap()).unwrap();
    let mut stranger = socket.connect(program.admin).await.unwrap();
    stranger.write_all(b"GET /wait-for-drain HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
    assert!(read_head(&mut stranger).await.starts_with("HTTP/1.1 403"));
    assert!(is_ready(&program).await);
    program.logged("127.0.0.9").await;
    assert!(get(program.admin, "/wait-for-drain", "").await.starts_with("HTTP/1.1 200"));
}

#[tokio::test]
async fn probes_of_an_unready_app_back_off() {
    let app = Server::start(vec![Reply::http(503, &[])], None).await;
    let program = probing(app.address, "HTTP", 3600, &[]);
    let began = std::time::Instant::now();
    while began.elapsed() < Duration::from_secs(1) {
        assert!(!is_ready(&program).await);
    }
    // A slow machine only lowers the count.
    assert!((1..=50).contains(&app.received.len()), "{} probes", app.received.len());
}
