//! TLS from the activator to the sidecar program, as with Knative's `system-internal-tls`.

use activator::Cluster;
use plumbing::net::tls::upstream::Roots;
use policy::world::Snapshot;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tempfile::TempDir;
use tests::support::bench::{Bench, bench};
use tests::support::program::Program;
use tests::support::rig::{self, GET, OK, read_head, read_until, send, until};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Long enough to be spliced between plain sockets.
const LONG_BYTES: usize = 1 << 20;

type Authority = CertifiedIssuer<'static, KeyPair>;

fn authority() -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// `/up` switches to an echo, `/long` has a long response, and all else gets `ok`.
async fn app() -> SocketAddr {
    rig::app(|mut stream| async move {
        loop {
            let response = match read_head(&mut stream).await.split(' ').nth(1) {
                None => return,
                Some("/up") => break,
                Some("/long") => {
                    format!("HTTP/1.1 200 OK\r\ncontent-length: {LONG_BYTES}\r\n\r\n{}", "x".repeat(LONG_BYTES))
                }
                Some(_) => String::from_utf8_lossy(OK).into(),
            };
            stream.write_all(response.as_bytes()).await.unwrap();
        }
        stream.write_all(b"HTTP/1.1 101 S\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n").await.unwrap();
        let (mut read, mut write) = stream.split();
        let _ = tokio::io::copy(&mut read, &mut write).await;
    })
    .await
}

/// A sidecar with a certificate for a namespace.
struct Pod {
    address: SocketAddr,
    /// The connections to it that have ended.
    closed: watch::Receiver<usize>,
    _running: (Program, TempDir),
}

impl Pod {
    async fn start(authority: &Authority, namespace: &str) -> Pod {
        let (key, folder) = (KeyPair::generate().unwrap(), TempDir::new().unwrap());
        let names = CertificateParams::new(["data-plane.knative.dev".to_owned(), format!("kn-user-{namespace}")]);
        let certificate = names.unwrap().signed_by(&key, authority).unwrap();
        std::fs::write(folder.path().join("tls.crt"), certificate.pem()).unwrap();
        std::fs::write(folder.path().join("tls.key"), key.serialize_pem()).unwrap();
        let mut program = Program::start(app().await, &[("ZEROSCALE_CERT_DIR", folder.path().to_str().unwrap())]);
        // The port number is what asks for TLS, so it is forwarded from a loopback address of its own.
        let address = SocketAddr::from((Ipv4Addr::new(127, 18, fastrand::u8(..), fastrand::u8(1..255)), 8112));
        let (listener, sidecar) = (TcpListener::bind(address).await.unwrap(), program.port("main-tls"));
        let (count, closed) = watch::channel(0);
        tokio::spawn(async move {
            while let Ok((mut from, _)) = listener.accept().await {
                let (mut to, count) = (TcpStream::connect(sidecar).await.unwrap(), count.clone());
                tokio::spawn(async move {
                    let _ = tokio::io::copy_bidirectional(&mut from, &mut to).await;
                    count.send_modify(|count| *count += 1);
                });
            }
        });
        Pod { address, closed, _running: (program, folder) }
    }
}

async fn activator(roots: &Roots, pod: &Pod) -> Bench {
    let bench = bench(0, |config| config.cluster = Some(Cluster::new("cluster.local", "10.0.0.1"))).await;
    bench.activator.verify_pods(roots.clone());
    // The bench's revision is older than the roots, so it is removed and added again.
    let version = bench.world.borrow().version + 1;
    bench.world.send_replace(Arc::new(Snapshot { version, ..Snapshot::default() }));
    until("the revision is gone", || bench.activator.load().is_empty()).await;
    bench.ready(&[("pod", pod.address)]).await;
    bench
}

fn trusting(authority: &Authority) -> Roots {
    let roots = Roots::default();
    roots.replace([authority.pem().as_bytes()]).unwrap();
    roots
}

#[tokio::test]
async fn short_long_and_upgraded_requests_share_one_connection() {
    let authority = authority();
    let pod = Pod::start(&authority, "default").await;
    let bench = activator(&trusting(&authority), &pod).await;
    let mut client = send(bench.address, GET).await;
    assert!(read_until(&mut client, "\r\n\r\nok").await.starts_with("HTTP/1.1 200"));
    for _ in 0..2 {
        client.write_all(b"GET /long HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 200"));
        let mut body = vec![0; LONG_BYTES];
        client.read_exact(&mut body).await.unwrap();
        assert!(body.iter().all(|byte| *byte == b'x'));
    }
    client.write_all(b"GET /up HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n").await.unwrap();
    assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
    client.write_all(b"ping").await.unwrap();
    assert_eq!(read_until(&mut client, "ping").await, "ping");
    assert_eq!(*pod.closed.borrow(), 0);
}

#[tokio::test]
async fn http2_is_spoken_inside_tls() {
    let authority = authority();
    let pod = Pod::start(&authority, "default").await;
    let bench = activator(&trusting(&authority), &pod).await;
    let (mut client, connection) =
        h2::client::handshake(TcpStream::connect(bench.address).await.unwrap()).await.unwrap();
    tokio::spawn(connection);
    let (response, _) = client.send_request(http::Request::get("http://a/").body(()).unwrap(), true).unwrap();
    let mut response = response.await.unwrap();
    assert_eq!(response.status(), 200);
    assert_eq!(response.body_mut().data().await.unwrap().unwrap(), "ok");
}

#[tokio::test]
async fn requests_wait_until_a_pod_has_a_trusted_certificate_for_their_namespace() {
    let (old, new) = (authority(), authority());
    let (foreign, renewed) = (Pod::start(&old, "other").await, Pod::start(&new, "default").await);
    let roots = trusting(&old);
    let bench = activator(&roots, &foreign).await;
    let mut client = send(bench.address, GET).await;
    until("the request is held", || bench.held() == 1).await;
    for (name, pod) in [("pod", &foreign), ("renewed", &renewed)] {
        bench.ready(&[(name, pod.address)]).await;
        until("refused handshakes", || *pod.closed.borrow() >= 3).await;
        assert_eq!(bench.held(), 1);
    }
    roots.replace([new.pem().as_bytes()]).unwrap();
    assert!(roots.replace([&b"not PEM"[..]]).is_err());
    assert!(read_head(&mut client).await.starts_with("HTTP/1.1 200"));
}
