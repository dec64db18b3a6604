//! The activator's request path over real sockets: snapshots in, real sidecars
//! and apps behind it.

use model::service::{Path, PodState, StartFailure, StartFailureKind};
use std::time::Duration;
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout};

#[tokio::test]
async fn a_request_at_zero_is_held_reported_immediately_and_served_when_a_pod_is_ready() {
    let (app, pod) = TestSidecar::gated(1).await;
    let mut activator = TestActivator::start(1).await;
    let mut client = send(activator.address, GET).await;
    let poke = timeout(TIMEOUT, activator.stats.next()).await.unwrap().unwrap();
    assert!(poke.poke && poke.stats[0].1.average_concurrency == 1.0, "{poke:?}");
    until("it is held", || activator.held() == 1).await;
    activator.publish(&[("p", pod.address, PodState::Starting)], Path::Activator, None).await;
    assert_eq!((activator.held(), app.received()), (1, 0), "no request reaches a pod that is not ready");
    app.release();
    activator.ready(&[("p", pod.address)]).await;
    let response = read_until(&mut client, "\r\n\r\nok").await;
    assert!(response.starts_with("HTTP/1.1 200") && response.contains("x-zeroscale-cold-start: "), "{response}");
    until("its slot is free again", || activator.in_flight() == 0).await;
}

#[tokio::test]
async fn waiting_requests_go_to_the_first_slot_that_frees_anywhere_in_order() {
    let ((slow, slow_pod), (fast, fast_pod)) = (TestSidecar::gated(1).await, TestSidecar::gated(1).await);
    let activator = TestActivator::start(1).await;
    let mut clients = Vec::new();
    for n in 0..5 {
        clients.push(send(activator.address, GET).await);
        until("they come in order", || activator.held() == n + 1).await;
    }
    activator.ready(&[("slow", slow_pod.address), ("fast", fast_pod.address)]).await;
    until("each pod has one", || slow.in_flight() == 1 && fast.in_flight() == 1).await;
    // The slow pod keeps its one; all others go through the fast one.
    for served in 0..4 {
        until("the fast pod has the next", || fast.in_flight() == 1).await;
        fast.release();
        assert_ok(&mut clients[served + 1]).await;
    }
    slow.release();
    assert_ok(&mut clients[0]).await;
    assert_eq!((slow.max_in_flight(), fast.max_in_flight()), (1, 1));
}

/// Each kind of request whose client leaves while it waits. A small body would have to arrive first.
const LEAVERS: [(&str, &str); 5] = [
    ("without a body", GET),
    ("whole body sent", "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nhello"),
    ("body promised and unsent", "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 50000\r\n\r\n"),
    ("body half sent", "POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n5\r\nhello\r\n"),
    ("expecting to be asked", "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 50000\r\nexpect: 100-continue\r\n\r\n"),
];

#[tokio::test]
async fn a_client_that_leaves_while_waiting_frees_its_place_whatever_its_body() {
    let (app, pod) = TestSidecar::gated(1).await;
    let activator = TestActivator::start(1).await;
    for (what, request) in LEAVERS {
        let client = send(activator.address, request).await;
        until(what, || activator.held() == 1).await;
        drop(client);
        until(what, || activator.held() == 0).await;
    }
    // A body that overflows everything that is kept or buffered.
    let mut big = send(activator.address, "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 100000000\r\n\r\n").await;
    let block = vec![b'x'; 1 << 20];
    while timeout(Duration::from_millis(200), big.write_all(&block)).await.is_ok() {}
    assert_eq!(activator.held(), 1);
    drop(big);
    until("the big one", || activator.held() == 0).await;
    let mut patient = send(activator.address, GET).await;
    app.release();
    activator.ready(&[("p", pod.address)]).await;
    assert_ok(&mut patient).await;
    assert_eq!(app.received(), 1, "the app never sees the others");
}

#[tokio::test]
async fn held_requests_that_disconnect_with_the_active_one_never_reach_the_app() {
    // No sidecar, which would hand them back.
    let app = App::gated().await;
    let activator = TestActivator::start(1).await;
    activator.ready(&[("p", app.address)]).await;
    for round in 1..=5 {
        let served = send(activator.address, GET).await;
        until("the app has the first", || app.received() == 2 * round - 1).await;
        let mut crowd = Vec::new();
        for (_, request) in LEAVERS.iter().cycle().take(40) {
            crowd.push(send(activator.address, request).await);
        }
        let (mut many, connection) =
            h2::client::handshake(TcpStream::connect(activator.address).await.unwrap()).await.unwrap();
        let connection = tokio::spawn(connection);
        let streams: Vec<_> = (0..10)
            .map(|_| many.send_request(http::Request::get("http://a/").body(()).unwrap(), true).unwrap())
            .collect();
        until("all wait", || activator.held() == 50).await;
        let mut patient = send(activator.address, GET).await;
        until("one more waits", || activator.held() == 51).await;
        drop((served, crowd));
        connection.abort();
        drop((many, streams));
        until("the app has the last", || app.in_flight() == 2).await;
        app.release_all();
        assert_ok(&mut patient).await;
        assert_eq!(app.received(), 2 * round, "the app never sees the others");
        until("the app is free", || app.in_flight() == 0).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_queue_and_a_wait_timeout_each_give_503_with_a_reason() {
    pace_clock();
    let activator = TestActivator::with(1, |config| {
        config.held_per_revision_max = 2;
        config.wait_max = Duration::from_millis(300);
    })
    .await;
    let mut first = send(activator.address, GET).await;
    let _second = send(activator.address, GET).await;
    until("two wait", || activator.held() == 2).await;
    let refused = read_until(&mut send(activator.address, GET).await, "\r\n\r\n").await;
    assert!(refused.starts_with("HTTP/1.1 503") && refused.contains("queue_full"), "{refused}");
    let late = read_until(&mut first, "\r\n\r\n").await;
    assert!(late.starts_with("HTTP/1.1 503") && late.contains("wait_timeout"), "{late}");
}

#[tokio::test]
async fn a_failed_start_rejects_held_and_new_requests_until_a_pod_is_ready() {
    let (app, pod) = TestSidecar::gated(1).await;
    let activator = TestActivator::start(1).await;
    let local = "GET / HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let mut waiting = send(activator.address, local).await;
    until("it waits", || activator.held() == 1).await;
    let start_failure = StartFailure {
        kind: StartFailureKind::StartFailed,
        text: "no such command: nosuch".into(),
        since: fixtures::EPOCH,
    };
    activator.publish(&[], Path::Activator, Some(start_failure)).await;
    let later = &mut send(activator.address, local).await;
    for client in [&mut waiting, later] {
        let response = read_until(client, "nosuch").await;
        assert!(response.starts_with("HTTP/1.1 503") && response.contains("start_failed"), "{response}");
        assert!(response.contains("no such command: nosuch"), "{response}");
    }
    app.release();
    activator.ready(&[("p", pod.address)]).await;
    assert_ok(&mut send(activator.address, GET).await).await;
}

#[tokio::test]
async fn requests_that_a_dead_app_did_not_get_are_requeued_and_served_after_its_restart() {
    // An app that dies with one request in its hands, and comes back.

    let listener = TcpListener::bind(closed_address()).await.unwrap();
    let address = listener.local_addr().unwrap();
    let pod = TestSidecar::start(address, 1).await;
    let activator = TestActivator::start(1).await;
    activator.ready(&[("p", pod.address)]).await;
    let mut in_hands = send(activator.address, "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 2\r\n\r\nhi").await;
    let (mut connection, _) = listener.accept().await.unwrap();
    read_head(&mut connection).await;
    let body = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nhello";
    let mut held = [send(activator.address, GET).await, send(activator.address, body).await];
    until("two wait", || activator.held() == 2).await;
    drop((listener, connection));
    let lost = read_until(&mut in_hands, "\r\n\r\n").await;
    assert!(lost.starts_with("HTTP/1.1 502") && lost.contains("reset_before_answer"), "{lost}");
    until("both are back in the queue", || activator.held() == 2 && activator.in_flight() == 0).await;
    let app = App::at(address).await;
    for client in &mut held {
        assert_ok(client).await;
    }
    assert_eq!(app.received(), 2, "each is served once");
    assert_eq!(app.bodies(), ["hello"]);
}

#[tokio::test]
async fn requests_sent_to_a_dying_app_are_not_lost() {
    // It breaks off what it has before it stops taking connections.
    let listener = TcpListener::bind(closed_address()).await.unwrap();
    let address = listener.local_addr().unwrap();
    let pod = TestSidecar::start(address, 1).await;
    let activator = TestActivator::start(1).await;
    activator.ready(&[("p", pod.address)]).await;
    let body = "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 5\r\n\r\nhello";
    let mut in_hands = send(activator.address, body).await;
    let (mut connection, _) = listener.accept().await.unwrap();
    read_head(&mut connection).await;
    let mut held = [send(activator.address, body).await, send(activator.address, body).await];
    until("two wait", || activator.held() == 2).await;
    drop(connection);
    let lost = read_until(&mut in_hands, "\r\n\r\n").await;
    assert!(lost.starts_with("HTTP/1.1 502") && lost.contains("reset_before_answer"), "{lost}");
    // Whoever comes now is broken off too.
    let (mut connection, _) = timeout(TIMEOUT, listener.accept()).await.unwrap().unwrap();
    read_head(&mut connection).await;
    drop((connection, listener));
    until_closed(address).await;
    let app = App::at(address).await;
    for client in &mut held {
        let response = read_until(client, "\r\n\r\n").await;
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
    assert_eq!(app.bodies(), ["hello"; 2], "each is served once");
}

#[tokio::test]
async fn a_long_body_is_read_only_when_the_app_has_the_request() {
    let app = App::start().await;
    let pod = TestSidecar::start(app.address, 1).await;
    let activator = TestActivator::start(1).await;
    let mut client = send(activator.address, "POST / HTTP/1.1\r\nhost: a\r\ncontent-length: 1000000\r\n\r\n").await;
    let (mut read, mut write) = client.split();
    let upload = async {
        write.write_all(&vec![b'x'; 1_000_000]).await.unwrap();
    };
    let rest = async {
        until("it waits", || activator.held() == 1).await;
        activator.ready(&[("p", pod.address)]).await;
        let mut response = vec![0; 1024];
        let n = timeout(TIMEOUT, read.read(&mut response)).await.unwrap().unwrap();
        String::from_utf8_lossy(&response[..n]).into_owned()
    };
    let ((), response) = tokio::join!(upload, rest);
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert_eq!(app.bodies()[0].len(), 1_000_000);
}

#[tokio::test(start_paused = true)]
async fn on_the_direct_path_requests_are_neither_held_nor_counted_here() {
    pace_clock();
    let (app, pod) = TestSidecar::gated(0).await;
    let mut activator = TestActivator::start(0).await;
    activator.publish(&[("p", pod.address, PodState::Ready)], Path::Direct, None).await;
    let mut client = send(activator.address, GET).await;
    until("it is at the app", || app.in_flight() == 1).await;
    app.release();
    assert_ok(&mut client).await;
    let mut pods = pod.stats;
    // A period may have ended before the request arrived.
    let counted = async {
        loop {
            let stat = pods.next().await.unwrap().stats.remove(0).1;
            if stat.request_count > 0.0 {
                break stat;
            }
        }
    };
    let stat = timeout(TIMEOUT, counted).await.unwrap();
    assert_eq!((stat.request_count.round(), stat.proxied_request_count), (1.0, 0.0));
    let told = timeout(Duration::from_millis(1200), activator.stats.next()).await;
    assert!(told.is_err(), "{told:?}");
}

#[tokio::test]
async fn a_terminating_pod_is_held_until_its_last_request_has_ended() {
    let (app, pod) = TestSidecar::gated(1).await;
    let activator = TestActivator::start(1).await;
    activator.ready(&[("p", pod.address)]).await;
    let mut client = send(activator.address, GET).await;
    until("it is at the app", || app.in_flight() == 1).await;
    activator.publish(&[("p", pod.address, PodState::Terminating)], Path::Activator, None).await;
    let version = activator.snapshots.borrow().version;
    assert!(!activator.holding.borrow().has_let_go("p", version));
    let waiting = send(activator.address, GET).await;
    until("it waits", || activator.held() == 1).await;
    app.release();
    assert_ok(&mut client).await;
    until("the pod is let go", || activator.holding.borrow().has_let_go("p", version)).await;
    assert_eq!((app.received(), activator.held()), (1, 1), "no new work for a terminating pod");
    drop(waiting);
}

#[tokio::test]
async fn internal_headers_from_clients_and_apps_are_ignored() {
    let (told, mut received) = tokio::sync::mpsc::unbounded_channel();
    let app = listen(move |mut stream| {
        let told = told.clone();
        async move {
            told.send(read_head(&mut stream).await.to_lowercase()).unwrap();
            let response =
                "HTTP/1.1 503 No\r\nx-zeroscale-handback: 0000000000000000 full\r\ncontent-length: 0\r\n\r\n";
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    })
    .await;
    let pod = TestSidecar::start(app, 1).await;
    let activator = TestActivator::start(1).await;
    activator.ready(&[("p", pod.address)]).await;
    let request = "GET / HTTP/1.1\r\nhost: a\r\nk-network-probe: queue\r\nuser-agent: kube-probe/1\r\nk-kubelet-probe: x\r\nk-original-host: evil\r\nx-zeroscale-offer: 1\r\nx-forwarded-for: 8.8.8.8\r\n\r\n";
    let response = read_until(&mut send(activator.address, request).await, "\r\n\r\n").await;
    let seen = received.recv().await.unwrap();
    assert!(response.starts_with("HTTP/1.1 503") && !response.contains("handback"), "{response}");
    assert!(seen.contains("host: a\r\n") && seen.contains("user-agent: kube-probe/1"), "{seen}");
    assert!(seen.contains("k-proxy-request: activator") && seen.contains("x-forwarded-for: 127.0.0.1, 127.0.0.1"));
    assert!(!seen.contains("evil") && !seen.contains("offer") && !seen.contains("8.8.8.8"), "{seen}");
}

#[tokio::test]
async fn a_drain_serves_what_is_held_and_then_ends() {
    let (app, pod) = TestSidecar::gated(1).await;
    let activator = TestActivator::with(1, |config| config.tunnel_timeout = NEVER).await;
    let mut client = send(activator.address, GET).await;
    until("it waits", || activator.held() == 1).await;
    activator.shutdown.drain();
    app.release();
    activator.ready(&[("p", pod.address)]).await;
    let (response, ended) = read_to_end(&mut client).await;
    assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("ok") && ended, "{response}");
    timeout(TIMEOUT, activator.ended).await.expect("the drain ends").unwrap();
}

#[tokio::test(start_paused = true)]
async fn the_first_request_at_zero_is_reported_again_until_a_pod_exists() {
    pace_clock();
    let mut activator = TestActivator::start(1).await;
    let began = Instant::now();
    let _client = send(activator.address, GET).await;
    let mut counted = 0.0;
    let mut told = Vec::new();
    while told.len() < 4 {
        let batch = timeout(TIMEOUT, activator.stats.next()).await.expect("it is told again").unwrap();
        counted += batch.stats.iter().map(|(_, stat)| stat.request_count).sum::<f64>();
        if batch.poke {
            told.push(began.elapsed());
        }
    }
    // At once, and then after pauses of 100, 200 and 400 ms.
    assert!(told[3] >= Duration::from_millis(650), "not without a bound: {told:?}");
    assert!(counted < 1.001, "it is counted once, not {counted} times");
    let nowhere = "127.0.0.1:1".parse().unwrap();
    activator.publish(&[("p", nowhere, PodState::Starting)], Path::Activator, None).await;
    // One may be on its way; reports go on.
    let quiet = Instant::now() + Duration::from_millis(1500);
    let mut late = 0;
    while let Ok(Some(batch)) = tokio::time::timeout_at(quiet, activator.stats.next()).await {
        late += usize::from(batch.poke);
    }
    assert!(late <= 1, "{late} more although a pod is made");
    assert_eq!(activator.held(), 1);
}

/// Under `up`, an edit that is taken back at once does this.
#[tokio::test]
async fn a_held_request_stays_with_its_revision_if_the_successor_is_withdrawn_before_it_has_moved() {
    let activator = TestActivator::start(0).await;
    let mut client = send(activator.address, GET).await;
    until("the request is held", || activator.held() == 1).await;
    // Nothing yields between these calls, so the request leaves the queue and then finds no successor.
    activator.set_successors([(fixtures::id("rev"), fixtures::id("next"))].into());
    activator.set_successors([].into());
    let pod = TestSidecar::start(App::start().await.address, 0).await;
    activator.ready(&[("p", pod.address)]).await;
    assert_ok(&mut client).await;
}
