//! Load balancing, and retries when a pod fails.

use activator::Cluster;
use model::compat::Compat;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::time::timeout;

const CLOSE: &str = "GET /close HTTP/1.1\r\nhost: a\r\n\r\n";
const POST: &str = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\nhi";

async fn pod(limit: u32) -> (App, TestSidecar) {
    let app = App::start().await;
    let sidecar = TestSidecar::start(app.address, limit).await;
    (app, sidecar)
}

#[tokio::test]
async fn a_refused_request_is_retried_on_another_pod_whatever_its_method() {
    let ((app, pod), (_, gone)) = (pod(10).await, pod(10).await);
    // Its sidecar is gone; the first pod in the order, and so chosen first.
    let activator = TestActivator::start(2).await;

    activator.ready(&[("gone", gone.address), ("there", pod.address)]).await;
    gone.shutdown.stop();
    gone.ended.await.unwrap();
    until_closed(gone.address).await;
    for n in 1..=20 {
        assert_ok(&mut send(activator.address, POST).await).await;
        assert_eq!(app.received(), n, "each is served once");
    }
}

#[tokio::test]
async fn a_request_waits_until_its_pod_listens() {
    let activator = TestActivator::start(1).await;
    let address = closed_address();
    activator.ready(&[("late", address)]).await;
    let mut client = send(activator.address, POST).await;
    until("it waits", || activator.held() == 1).await;
    let (_, behind) = pod(1).await;
    // The pod appears at the address that it had said.
    TcpServer::start(address, move |client| relay(client, behind.address)).await;
    assert_ok(&mut client).await;
}

#[tokio::test]
async fn in_strict_mode_an_unreachable_pod_gives_502_like_knative() {
    let activator = TestActivator::with(1, |config| config.compat = Compat::Strict).await;
    activator.ready(&[("gone", closed_address())]).await;
    let response = read_until(&mut send(activator.address, GET).await, "\r\n\r\n").await;
    assert!(response.starts_with("HTTP/1.1 502") && response.contains("connect_failed"), "{response}");
}

/// An app that takes one request, and then is gone with all its connections.
async fn dies_with_one(seen: &Arc<AtomicUsize>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let seen = seen.clone();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            // A probe connects, and says nothing.
            if !read_head(&mut stream).await.is_empty() {
                seen.fetch_add(1, Ordering::SeqCst);
                return;
            }
        }
    });
    address
}

#[tokio::test]
async fn a_request_whose_pod_dies_is_retried_once_if_it_is_idempotent() {
    for (request, status) in [(GET, "HTTP/1.1 200"), (POST, "HTTP/1.1 502")] {
        let dead = Arc::new(AtomicUsize::new(0));
        let dying = TestSidecar::start(dies_with_one(&dead).await, 1).await;
        let activator = TestActivator::start(1).await;
        activator.ready(&[("dying", dying.address)]).await;
        until("it is greeted", || activator.load()[0].held == 0).await;
        let mut client = send(activator.address, request).await;
        until("the app has it", || dead.load(Ordering::SeqCst) == 1).await;
        let (app, other) = pod(1).await;
        activator.ready(&[("dying", dying.address), ("other", other.address)]).await;
        let response = read_until(&mut client, "\r\n\r\n").await;
        assert!(response.starts_with(status), "{request}: {response}");
        let again = usize::from(request == GET);
        assert_eq!(app.received(), again, "{request}");
        // The next ones find the pod that is there.
        let next = read_until(&mut send(activator.address, POST).await, "\r\n\r\nok").await;
        assert!(next.starts_with("HTTP/1.1 200"), "{next}");
    }
}

#[tokio::test]
async fn a_request_whose_live_app_closes_the_connection_is_retried_by_the_sidecar_alone() {
    let app = App::start().await;
    let pods = [TestSidecar::start(app.address, 1).await, TestSidecar::start(app.address, 1).await];
    let activator = TestActivator::start(1).await;
    activator.ready(&[("a", pods[0].address), ("b", pods[1].address)]).await;
    let response = read_until(&mut send(activator.address, CLOSE).await, "\r\n\r\n").await;
    assert!(response.starts_with("HTTP/1.1 502") && response.contains("reset_before_answer"), "{response}");
    assert_eq!(app.by_path(Counter::received)["close"], 2);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_fails_fast_does_not_attract_all_requests() {
    pace_clock();
    let broken = Arc::new(AtomicUsize::new(0));
    let count = broken.clone();
    let breaks = listen(move |mut stream| {
        let count = count.clone();
        async move {
            if read_head(&mut stream).await.starts_with("POST") {
                count.fetch_add(1, Ordering::SeqCst);
            }
        }
    })
    .await;
    let bad = TestSidecar::start(breaks, 3).await;
    let (app, good) = pod(3).await;
    let activator = TestActivator::start(3).await;
    // First in the order: with a limit of 3 it is always chosen first.
    activator.ready(&[("bad", bad.address), ("good", good.address)]).await;
    let mut failed = 0;
    for _ in 0..100 {
        let response = read_until(&mut send(activator.address, POST).await, "\r\n\r\n").await;
        failed += usize::from(response.starts_with("HTTP/1.1 502"));
    }
    let (broken, seen) = (broken.load(Ordering::SeqCst), app.received());
    assert_eq!((failed + seen, broken), (100, failed));
    assert!(failed < 50, "{failed} of 100 went to the pod that breaks off");
}

#[tokio::test]
async fn one_failed_request_does_not_eject_the_only_pod() {
    let (app, pod) = pod(1).await;
    let activator = TestActivator::start(1).await;
    activator.ready(&[("p", pod.address)]).await;
    assert_ok(&mut send(activator.address, GET).await).await;
    for _ in 0..5 {
        let response = read_until(&mut send(activator.address, CLOSE).await, "\r\n\r\n").await;
        assert!(response.starts_with("HTTP/1.1 502"), "{response}");
        assert_ok(&mut send(activator.address, GET).await).await;
    }
    assert_eq!(app.by_path(Counter::received)[""], 6);
}

#[tokio::test]
async fn only_sidecars_that_identify_as_ours_get_offers() {
    let (told, mut received) = tokio::sync::mpsc::unbounded_channel();
    // What a stock sidecar looks like: it answers probes without our mark.
    let stock = listen(move |mut stream| {
        let told = told.clone();
        async move {
            loop {
                let head = read_head(&mut stream).await;
                if head.is_empty() {
                    return;
                }
                let response = if head.contains("k-network-probe: queue") { PROBE_PASSED } else { OK };
                told.send(head).unwrap();
                stream.write_all(response).await.unwrap();
            }
        }
    })
    .await;
    // In a cluster, where pods may have any sidecar.
    let mut cluster = Cluster::new("cluster.local", "127.0.0.1");
    cluster.probing.answer_max = NEVER;
    let activator = TestActivator::with(1, |config| config.cluster = Some(cluster)).await;
    activator.ready(&[("stock", stock)]).await;
    let asked = timeout(TIMEOUT, received.recv()).await.unwrap().unwrap();
    assert!(asked.contains("k-network-probe: queue"), "{asked}");
    assert_ok(&mut send(activator.address, GET).await).await;
    let request = timeout(TIMEOUT, received.recv()).await.unwrap().unwrap();
    assert!(request.contains("k-proxy-request: activator") && !request.contains("x-zeroscale-offer"), "{request}");

    // One of ours, seen through a pipe.
    let (_, ours) = pod(1).await;
    let (told, mut received) = tokio::sync::mpsc::unbounded_channel();
    let piped = listen(move |mut stream| {
        let told = told.clone();
        async move {
            let mut pod = tokio::net::TcpStream::connect(ours.address).await.unwrap();
            loop {
                let head = read_head(&mut stream).await;
                if head.is_empty() {
                    return;
                }
                told.send(head.clone()).unwrap();
                pod.write_all(head.as_bytes()).await.unwrap();
                let mut response = vec![0; 4096];
                let n = pod.read(&mut response).await.unwrap();
                stream.write_all(&response[..n]).await.unwrap();
            }
        }
    })
    .await;
    activator.ready(&[("ours", piped)]).await;
    assert_ok(&mut send(activator.address, GET).await).await;
    let mut offered = false;
    while let Ok(head) = received.try_recv() {
        offered |= head.contains("x-zeroscale-offer: ");
    }
    assert!(offered);
}
