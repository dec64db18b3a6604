//! Activators that share pods: a request for a full pod takes the next free slot on any pod. A separate
//! binary, because it reads process-wide metrics.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tests::support::wire::{dual, h1, h2c};
use tests::support::*;
use tokio::net::TcpStream;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, timeout};

/// In paused time. A request that waited for a long poll or a backoff to end would take longer.
const START_MAX: Duration = Duration::from_millis(500);

struct Site {
    activators: Vec<TestActivator>,
    apps: Vec<App>,
}

impl Site {
    async fn new(count: usize, pods: usize, limit: u32) -> Site {
        let (mut apps, mut sidecars, mut activators) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..pods {
            let (app, sidecar) = TestSidecar::gated(limit).await;
            sidecars.push(sidecar);
            apps.push(app);
        }
        let names: Vec<String> = (0..pods).map(|n| format!("p{n}")).collect();
        let ready: Vec<_> = names.iter().zip(&sidecars).map(|(name, pod)| (name.as_str(), pod.address)).collect();
        for _ in 0..count {
            let one = TestActivator::start(limit).await;
            one.ready(&ready).await;
            activators.push(one);
        }
        Site { activators, apps }
    }

    fn inside(&self) -> usize {
        self.apps.iter().map(|app| app.in_flight()).sum()
    }

    fn seen(&self) -> usize {
        self.apps.iter().map(|app| app.received()).sum()
    }

    fn held(&self) -> usize {
        self.activators.iter().map(TestActivator::held).sum()
    }

    /// Sends one through an activator; how long until one more is at an app.
    async fn starts(&self, through: usize) -> (TcpStream, Duration) {
        let (before, began) = (self.seen(), Instant::now());
        let client = send(self.activators[through % self.activators.len()].address, GET).await;
        until("it is at an app", || self.seen() > before).await;
        (client, began.elapsed())
    }

    /// Lets all go that are at apps, and hears their responses.
    async fn finish(&self, clients: Vec<TcpStream>) {
        self.apps.iter().filter(|app| app.in_flight() > 0).for_each(|app| app.release());
        for mut client in clients {
            assert_ok(&mut client).await;
        }
        until("all slots are free", || self.activators.iter().all(|activator| activator.in_flight() == 0)).await;
    }
}

/// Of so many times: that in the middle, and the longest.
fn told(what: &str, mut times: Vec<Duration>) {
    times.sort();
    let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
    println!("{what}: median {median:?}, longest {longest:?}, {} times", times.len());
    assert!(median < START_MAX, "{what}: {median:?}");
}

/// The counters are the process's: one test at a time.
static ALONE: Mutex<()> = Mutex::const_new(());

fn handbacks() -> u64 {
    let text = runtime::telemetry::metrics::install().unwrap().render();
    let of_line =
        |line: &str| line.strip_prefix("zeroscale_activator_handbacks_total{")?.rsplit_once(' ')?.1.parse::<u64>().ok();
    text.lines().filter_map(of_line).sum()
}

#[tokio::test(start_paused = true)]
async fn two_activators_and_two_pods_of_one_slot_the_second_request_is_at_the_free_pod_at_once() {
    let _alone = ALONE.lock().await;
    pace_clock();
    let site = Site::new(2, 2, 1).await;
    for (first, second) in [(0, 1), (1, 0), (0, 0), (1, 1)] {
        let mut times = Vec::new();
        for _ in 0..100 {
            let (one, _) = site.starts(first).await;
            // The first one does not end before: so it is the other pod.
            let (two, took) = site.starts(second).await;
            assert_eq!(site.apps.iter().map(|app| app.in_flight()).collect::<Vec<_>>(), [1, 1]);
            times.push(took);
            site.finish(vec![one, two]).await;
        }
        told(&format!("through {first} then {second}"), times);
    }
    assert!(site.apps.iter().all(|app| app.max_in_flight() == 1));
}

#[tokio::test(start_paused = true)]
async fn three_activators_and_five_pods_each_request_finds_a_pod_and_each_waiter_the_slot_that_frees() {
    let _alone = ALONE.lock().await;
    pace_clock();
    runtime::telemetry::metrics::install().unwrap();
    let site = Site::new(3, 5, 1).await;
    let (mut starts, mut follows) = (Vec::new(), Vec::new());
    for round in 0..100 {
        let mut clients = Vec::new();
        for n in 0..5 {
            let (client, took) = site.starts(round + n).await;
            starts.push(took);
            clients.push(client);
        }
        if round % 10 == 0 {
            for n in 0..5 {
                clients.push(send(site.activators[(round + n) % 3].address, GET).await);
                until("it waits", || site.held() == n + 1).await;
            }
            // Nobody asks again and again meanwhile.
            until("they have looked", || site.activators.iter().all(|activator| activator.in_flight() <= 5)).await;
            tokio::time::sleep(Duration::from_millis(100)).await;
            let before = handbacks();
            tokio::time::sleep(Duration::from_millis(200)).await;
            assert_eq!(handbacks() - before, 0, "round {round}");
            for app in &site.apps {
                let (seen, began) = (site.seen(), Instant::now());
                app.release();
                until("a waiter has the slot", || site.seen() > seen).await;
                follows.push(began.elapsed());
            }
            assert_eq!((site.inside(), site.held()), (5, 0));
        }
        site.finish(clients).await;
    }
    told("starts at a free pod", starts);
    told("follows at a slot that freed", follows);
    assert!(site.apps.iter().all(|app| app.max_in_flight() == 1));
}

#[tokio::test]
async fn slots_of_larger_pods_are_shared_and_none_stays_free_while_a_request_waits() {
    let _alone = ALONE.lock().await;
    // Two activators, one pod of four slots, more requests than slots on both.
    let site = Site::new(2, 1, 4).await;
    let app = &site.apps[0];
    let mut clients = Vec::new();
    for n in 0..24 {
        clients.push(send(site.activators[usize::from(n % 4 == 0)].address, GET).await);
    }
    until("the pod is full, all others wait", || app.in_flight() == 4 && site.held() == 20).await;
    for served in 1..=20 {
        app.release();
        until("another one has the slot", || app.received() == 4 + served && app.in_flight() == 4).await;
    }
    (0..4).for_each(|_| app.release());
    let answered = async {
        for client in &mut clients {
            assert_ok(client).await;
            // A permit that nobody waited for would be lost.
            app.release();
        }
    };
    timeout(TIMEOUT, answered).await.expect("all are answered");
    assert_eq!(app.max_in_flight(), 4);
}

#[tokio::test]
async fn an_activators_requests_get_their_turns_at_a_pod_that_direct_callers_keep_full() {
    let _alone = ALONE.lock().await;
    const PROBE: &str = "GET / HTTP/1.1\r\nhost: a\r\nuser-agent: kube-probe/1\r\nk-network-probe: queue\r\n\r\n";
    let with_body = "POST /moved HTTP/1.1\r\nhost: a\r\ncontent-length: 20000\r\n\r\n".to_owned() + &"a".repeat(20_000);
    for request in ["GET /moved HTTP/1.1\r\nhost: a\r\n\r\n", &with_body] {
        let (app, sidecar) = TestSidecar::gated(1).await;
        let activator = TestActivator::start(1).await;
        activator.ready(&[("a", sidecar.address)]).await;
        let mut direct = vec![send(sidecar.address, GET).await];
        until("the pod is full", || app.in_flight() == 1).await;
        let mut moved = [send(activator.address, request).await, send(activator.address, request).await];
        until("both wait", || activator.held() == 2).await;

        // Two direct requests always wait, so the pod never has a free slot.
        let mut released = 0;
        let moved_at_app = || app.by_path(Counter::received).get("moved").copied().unwrap_or(0);
        while moved_at_app() < 2 {
            while direct.len() + moved_at_app() < released + 3 {
                direct.push(send(sidecar.address, GET).await);
            }
            // The sidecar has read the requests before it responds to a later connection.
            read_head(&mut send(sidecar.address, PROBE).await).await;
            app.release();
            released += 1;
            until("the next request is at the app", || app.received() == released + 1).await;
            until("an offer has the slot or waits for the next", || activator.in_flight() == 1).await;
            assert!(released < 9, "the activator's requests starve");
        }
        for released in released..direct.len() + moved.len() {
            until("the next request is at the app", || app.received() == released + 1).await;
            app.release();
        }
        for client in moved.iter_mut().chain(&mut direct) {
            assert_ok(client).await;
        }
        assert_eq!(app.max_in_flight(), 1);
    }
}

/// Lengths around each limit on the bodies that the activator keeps.
const BODY_LENGTHS: [usize; 8] =
    [1000, 16 << 10, (16 << 10) + 1, 64 << 10, (64 << 10) + 1, 256 << 10, (256 << 10) + 1, 1200 << 10];
const UPLOADS: [Upload; 6] =
    [Upload::InOnePiece, Upload::AfterItsHead, Upload::Chunked, Upload::Http2, Upload::NoLength, Upload::SmallFrames];

#[derive(Clone, Copy, Debug)]
enum Upload {
    InOnePiece,
    AfterItsHead,
    Chunked,
    Http2,
    /// In HTTP/2, as by gRPC.
    NoLength,
    /// The same, in more frames than are kept apart.
    SmallFrames,
}

fn numbers(length: usize) -> String {
    (0..).flat_map(|number: u32| format!("{number} ").into_bytes()).take(length).map(char::from).collect()
}

async fn upload(activator: SocketAddr, how: Upload, body: String) -> u16 {
    let head = format!("POST / HTTP/1.1\r\nhost: a\r\ncontent-length: {}\r\n\r\n", body.len());
    match how {
        Upload::InOnePiece => h1::fetch(activator, (head + &body).as_bytes()).await.unwrap().status,
        Upload::AfterItsHead => {
            let mut client = h1::Conn::open(activator).await.unwrap();
            client.send(head.as_bytes()).await.unwrap();
            for piece in body.as_bytes().chunks(5000) {
                // The pause only keeps the pieces apart.
                tokio::time::sleep(Duration::from_millis(1)).await;
                client.send(piece).await.unwrap();
            }
            client.response().await.unwrap().status
        }
        Upload::Chunked => {
            let head = "POST / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n";
            let request = format!("{head}{:x}\r\n{body}\r\n0\r\n\r\n", body.len());
            h1::fetch(activator, request.as_bytes()).await.unwrap().status
        }
        Upload::Http2 | Upload::NoLength | Upload::SmallFrames => {
            let mut head = h2c::request("POST", "/");
            if matches!(how, Upload::Http2) {
                head.headers_mut().insert("content-length", body.len().into());
            }
            let client = h2c::Client::open(activator).await.unwrap();
            let (response, mut stream) = client.begin(head, false).await.unwrap();
            let mut body = bytes::Bytes::from(body);
            for _ in 0..if matches!(how, Upload::SmallFrames) { 5000.min(body.len() / 10) } else { 0 } {
                stream.send_data(body.split_to(10), false).unwrap();
                tokio::task::yield_now().await;
            }
            stream.send_data(body, true).unwrap();
            h2c::read(response).await.unwrap().status
        }
    }
}

#[tokio::test]
async fn a_body_of_any_length_framing_and_timing_survives_a_handback() {
    let _alone = ALONE.lock().await;
    runtime::telemetry::metrics::install().unwrap();
    for how in UPLOADS {
        for length in BODY_LENGTHS {
            let body = numbers(length);
            let (gate, calls) = (Arc::new(Notify::new()), Counter::default());
            let shared = (gate.clone(), calls.clone(), body.clone());
            let app = dual::app(move |call| {
                let (gate, calls, body) = shared.clone();
                async move {
                    if call.path == "/gated" {
                        let _waiting = calls.enter();
                        gate.notified().await;
                    }
                    let mut reply = dual::Reply::ok("ok");
                    if call.method == "POST" && call.body != body.as_bytes() {
                        *reply.head.status_mut() = http::StatusCode::BAD_REQUEST;
                    }
                    reply
                }
            });
            let sidecar = TestSidecar::start(app.await, 1).await;
            let activator = TestActivator::start(1).await;
            activator.ready(&[("a", sidecar.address)]).await;
            // This leaves a pooled connection.
            assert_eq!(upload(activator.address, how, body.clone()).await, 200);
            let _direct = send(sidecar.address, "GET /gated HTTP/1.1\r\nhost: a\r\n\r\n").await;
            until("the pod is full", || calls.in_flight() == 1).await;

            let before = handbacks();
            let uploading = tokio::spawn(upload(activator.address, how, body));
            until("the request is handed back", || handbacks() > before || uploading.is_finished()).await;
            gate.notify_one();
            assert_eq!(uploading.await.unwrap(), 200, "{length} bytes, {how:?}");
        }
    }
}

#[tokio::test]
async fn only_a_body_that_cannot_be_kept_waits_for_its_pod_to_ask() {
    let _alone = ALONE.lock().await;
    let pod = dual::app(|call: dual::Call| async move {
        match call.fields.contains_key("k-network-probe") {
            true => dual::Reply::ok("queue").with("x-zeroscale-proxy", "1"),
            false => {
                let mut reply = dual::Reply::ok("");
                if call.fields.contains_key("expect") {
                    *reply.head.status_mut() = http::StatusCode::ACCEPTED;
                }
                reply
            }
        }
    });
    let activator = TestActivator::start(1).await;
    activator.ready(&[("a", pod.await)]).await;
    for how in [Upload::InOnePiece, Upload::AfterItsHead, Upload::Http2] {
        for length in BODY_LENGTHS.into_iter().filter(|length| *length <= 256 << 10) {
            assert_eq!(upload(activator.address, how, numbers(length)).await, 200, "{length} bytes, {how:?}");
        }
    }
    for how in [Upload::Http2, Upload::NoLength] {
        assert_eq!(upload(activator.address, how, numbers(300_000)).await, 200, "flow control bounds {how:?}");
    }
}
