//! TLS from the activator to the sidecar program, as with Knative's `system-internal-tls`.

use activator::Cluster;
use http_proxy::net::tls::upstream::Roots;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use std::net::{Ipv4Addr, SocketAddr};
use tempfile::TempDir;
use tests::support::wire::h2c;
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;

/// Long enough to be spliced between plain sockets.
const LONG_BYTES: usize = 1 << 20;

type Authority = CertifiedIssuer<'static, KeyPair>;

pub(crate) fn authority() -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// A sidecar with a certificate for a namespace.
pub(crate) struct Pod {
    pub(crate) address: SocketAddr,
    /// The connections to it that have ended.
    closed: watch::Receiver<usize>,
    _running: (SidecarProcess, TempDir),
}

impl Pod {
    pub(crate) async fn start(authority: &Authority, namespace: &str) -> Pod {
        let (key, folder) = (KeyPair::generate().unwrap(), TempDir::new().unwrap());
        let names = CertificateParams::new(["data-plane.knative.dev".to_owned(), format!("kn-user-{namespace}")]);
        let certificate = names.unwrap().signed_by(&key, authority).unwrap();
        std::fs::write(folder.path().join("tls.crt"), certificate.pem()).unwrap();
        std::fs::write(folder.path().join("tls.key"), key.serialize_pem()).unwrap();
        let program = SidecarProcess::start(
            App::start().await.address,
            &[("ZEROSCALE_CERT_DIR", folder.path().to_str().unwrap())],
        );
        // The port number is what asks for TLS, so it is forwarded from a loopback address of its own.
        let address = SocketAddr::from((Ipv4Addr::new(127, 18, fastrand::u8(..), fastrand::u8(1..255)), 8112));
        let (sidecar, (count, closed)) = (program.port("main-tls"), watch::channel(0));
        TcpServer::start(address, move |client| {
            let count = count.clone();
            async move {
                relay(client, sidecar).await;
                count.send_modify(|count| *count += 1);
            }
        })
        .await;
        Pod { address, closed, _running: (program, folder) }
    }
}

async fn start(roots: &Roots, pod: &Pod) -> TestActivator {
    let mut cluster = Cluster::new("cluster.local", "10.0.0.1");
    cluster.probing.answer_max = NEVER;
    let activator = TestActivator::with(0, |config| {
        config.cluster = Some(cluster);
        config.pod_roots = Some(roots.clone());
    })
    .await;
    activator.ready(&[("pod", pod.address)]).await;
    activator
}

pub(crate) fn trusting(authority: &Authority) -> Roots {
    let roots = Roots::default();
    roots.replace([authority.pem().as_bytes()]).unwrap();
    roots
}

#[tokio::test]
async fn short_long_and_upgraded_requests_share_one_connection() {
    let authority = authority();
    let pod = Pod::start(&authority, "default").await;
    let activator = start(&trusting(&authority), &pod).await;
    let mut client = send(activator.address, GET).await;
    assert_ok(&mut client).await;
    for _ in 0..2 {
        client.write_all(format!("GET /bytes/{LONG_BYTES} HTTP/1.1\r\nhost: a\r\n\r\n").as_bytes()).await.unwrap();
        assert!(read_head(&mut client).await.starts_with("HTTP/1.1 200"));
        let mut body = vec![0; LONG_BYTES];
        client.read_exact(&mut body).await.unwrap();
        assert!(body.iter().all(|byte| *byte == b'x'));
    }
    client.write_all(UPGRADE.as_bytes()).await.unwrap();
    assert!(read_head(&mut client).await.starts_with("HTTP/1.1 101"));
    client.write_all(b"ping").await.unwrap();
    assert_eq!(read_until(&mut client, "ping").await, "ping");
    assert_eq!(*pod.closed.borrow(), 0);
}

#[tokio::test]
async fn http2_is_spoken_inside_tls() {
    let authority = authority();
    let pod = Pod::start(&authority, "default").await;
    let activator = start(&trusting(&authority), &pod).await;
    let response = h2c::Client::open(activator.address).await.unwrap().fetch(h2c::request("GET", "/")).await.unwrap();
    assert_eq!(response.status, 200);
    assert_eq!(response.body, b"ok");
}

#[tokio::test]
async fn requests_wait_until_a_pod_has_a_trusted_certificate_for_their_namespace() {
    let (old, new) = (authority(), authority());
    let (foreign, renewed) = (Pod::start(&old, "other").await, Pod::start(&new, "default").await);
    let roots = trusting(&old);
    let activator = start(&roots, &foreign).await;
    let mut client = send(activator.address, GET).await;
    until("the request is held", || activator.held() == 1).await;
    for (name, pod) in [("pod", &foreign), ("renewed", &renewed)] {
        activator.ready(&[(name, pod.address)]).await;
        until("refused handshakes", || *pod.closed.borrow() >= 3).await;
        assert_eq!(activator.held(), 1);
    }
    roots.replace([new.pem().as_bytes()]).unwrap();
    assert!(roots.replace([&b"not PEM"[..]]).is_err());
    assert!(read_head(&mut client).await.starts_with("HTTP/1.1 200"));
}
