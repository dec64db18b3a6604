//! Requests whose client leaves while the app works on them.

use super::*;
use futures::future::join_all;
use model::service::HoldSlot;
use policy::admission::abandoned::{HOLD_MAX, HOLD_MIN, HOLDS_WITHOUT_LIMIT_MAX};
use std::ops::RangeInclusive;
use tests::support::apps::RealApp;
use tests::support::wire::h2c;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

/// In paused time, longer than the proxies need to pass on a request or a disconnect.
const NOTICED: Duration = Duration::from_millis(300);
/// In paused time, well below [`HOLD_MAX`], after which every abandoned request frees its slot.
const PROMPTLY: Duration = Duration::from_secs(10);

const CHUNKED: &str = "GET / HTTP/1.1\r\nhost: a\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n";

#[derive(Clone, Copy, Debug)]
enum Leaving {
    /// On a pooled connection to the app.
    Close,
    Reset,
    OnGeneralPath,
    ResetStream,
}

const LEAVINGS: [Leaving; 4] = [Leaving::Close, Leaving::Reset, Leaving::OnGeneralPath, Leaving::ResetStream];

impl Leaving {
    /// Sends a request, and leaves once it `has_arrived` at the app.
    async fn abandon(self, front: &Front, has_arrived: impl Future<Output = ()>) {
        if let Leaving::ResetStream = self {
            let client = h2c::Client::open(front.address).await.unwrap();
            let (_response, mut stream) = client.begin(h2c::request("GET", "/"), true).await.unwrap();
            has_arrived.await;
            stream.send_reset(h2::Reason::CANCEL);
            return front.settle().await;
        }
        let client = send(front.address, if let Leaving::OnGeneralPath = self { CHUNKED } else { GET }).await;
        has_arrived.await;
        if let Leaving::Reset = self {
            client.set_zero_linger().unwrap();
        }
    }
}

fn cases() -> impl Iterator<Item = (Entry, Leaving)> {
    // Without a sidecar, an HTTP/2 client's request goes to the app in HTTP/2.
    let is_http1_at_app = |case: &_| !matches!(case, (Entry::ActivatorAlone, Leaving::ResetStream));
    ENTRIES.into_iter().flat_map(|entry| LEAVINGS.map(|leaving| (entry, leaving))).filter(is_http1_at_app)
}

/// An app that responds when its gate opens. It reports each request's arrival, and the end of its input.
struct SlowApp {
    address: SocketAddr,
    events: mpsc::UnboundedReceiver<&'static str>,
    gate: Arc<tokio::sync::Semaphore>,
}

impl SlowApp {
    /// If it `cancels`, it closes a connection whose input has ended.
    async fn start(cancels: bool) -> SlowApp {
        let (tell, events) = mpsc::unbounded_channel();
        let gate = Arc::new(tokio::sync::Semaphore::new(0));
        let shared = gate.clone();
        let address = listen(move |mut stream| {
            let (tell, gate) = (tell.clone(), shared.clone());
            async move {
                while read_head(&mut stream).await.contains("HTTP/1.1") {
                    tell.send("request").unwrap();
                    let input_ends = async {
                        while matches!(stream.read(&mut [0; 64]).await, Ok(1..)) {}
                        tell.send("end of input").unwrap();
                        if !cancels {
                            std::future::pending::<()>().await;
                        }
                    };
                    tokio::select! {
                        () = input_ends => return,
                        permit = gate.acquire() => permit.unwrap().forget(),
                    }
                    let _ = stream.write_all(OK).await;
                }
                let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n").await;
            }
        })
        .await;
        SlowApp { address, events, gate }
    }

    async fn expect(&mut self, event: &str) {
        assert_eq!(timeout(PROMPTLY, self.events.recv()).await.expect(event), Some(event));
    }

    async fn serve(&mut self, mut client: TcpStream, work: Duration) {
        self.expect("request").await;
        sleep(work).await;
        self.gate.add_permits(1);
        assert_ok(&mut client).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_app_sees_the_disconnect_at_once_and_the_slot_stays_taken_until_it_responds() {
    pace_clock();
    let case = async |(entry, leaving): (Entry, Leaving)| {
        let mut app = SlowApp::start(false).await;
        let front = Front::start(entry, app.address, 1, Compat::Better).await;
        app.serve(front.request("/", "").await, PROMPTLY).await;
        leaving.abandon(&front, app.expect("request")).await;
        app.expect("end of input").await;
        let next = front.request("/", "").await;
        sleep(NOTICED).await;
        assert!(app.events.is_empty(), "{entry:?}, {leaving:?}: the limit is exceeded");
        app.gate.add_permits(1);
        app.serve(next, Duration::ZERO).await;
    };
    join_all(cases().map(case)).await;
}

#[tokio::test(start_paused = true)]
async fn under_a_limit_the_app_is_not_told_that_a_writer_has_left_and_the_slot_stays_taken_until_it_responds() {
    pace_clock();
    let case = async |entry, method: &str, uses_http2: bool| {
        let mut app = SlowApp::start(true).await;
        let front = Front::start(entry, app.address, 1, Compat::Better).await;
        app.serve(front.request("/", "").await, Duration::ZERO).await;
        if uses_http2 {
            let client = h2c::Client::open(front.address).await.unwrap();
            let (_response, mut stream) = client.begin(h2c::request(method, "/"), true).await.unwrap();
            app.expect("request").await;
            stream.send_reset(h2::Reason::CANCEL);
        } else {
            let _client = send(front.address, &GET.replace("GET", method)).await;
            app.expect("request").await;
        }
        let next = front.request("/", "").await;
        sleep(HOLD_MAX + PROMPTLY).await;
        assert!(app.events.is_empty(), "{entry:?}, {method}, {uses_http2}: {:?}", app.events.try_recv());
        app.gate.add_permits(1);
        app.serve(next, Duration::ZERO).await;
    };
    for entry in [Entry::Sidecar, Entry::Both, Entry::Called] {
        join_all([("POST", false), ("DELETE", false), ("PUT", true)].map(|(method, h2)| case(entry, method, h2))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_an_unfinished_upload_and_a_write_without_a_limit_or_with_the_opt_out_are_cancelled() {
    pace_clock();
    let case = async |(limit, hold_slot, headers): (u32, HoldSlot, &str)| {
        let mut app = SlowApp::start(true).await;
        let sidecar = TestSidecar::with(app.address, limit, |config| config.hold_slot = hold_slot).await;
        let client = send(sidecar.address, &format!("POST / HTTP/1.1\r\nhost: a\r\n{headers}\r\n")).await;
        app.expect("request").await;
        drop(client);
        app.expect("end of input").await;
        app.serve(send(sidecar.address, GET).await, Duration::ZERO).await;
    };
    let cases = [
        (1, HoldSlot::Writes, "content-type: application/grpc-web\r\n"),
        (1, HoldSlot::Writes, "content-length: 10000000\r\n\r\nthe start"),
        (0, HoldSlot::Writes, ""),
        (1, HoldSlot::Never, ""),
    ];
    join_all(cases.map(case)).await;
}

#[tokio::test(start_paused = true)]
async fn an_app_that_cancels_frees_the_slot_at_once_as_any_does_in_strict_mode() {
    pace_clock();
    let case = async |(entry, leaving): (Entry, Leaving), compat| {
        let mut app = SlowApp::start(compat == Compat::Better).await;
        let front = Front::start(entry, app.address, 1, compat).await;
        leaving.abandon(&front, app.expect("request")).await;
        app.expect("end of input").await;
        let _next = front.request("/", "").await;
        app.expect("request").await;
    };
    join_all(cases().map(|it| case(it, Compat::Better))).await;
    join_all(ENTRIES.map(|entry| case((entry, Leaving::Reset), Compat::Strict))).await;
}

#[tokio::test(start_paused = true)]
async fn an_app_that_never_responds_gets_the_next_request_after_the_timeout_or_the_bound() {
    pace_clock();
    let case = async |total: Duration| {
        let mut app = SlowApp::start(false).await;
        let sidecar = TestSidecar::with(app.address, 1, |config| config.timeouts.total = total).await;
        let began = Instant::now();
        let client = send(sidecar.address, GET).await;
        app.expect("request").await;
        drop(client);
        app.expect("end of input").await;
        let bound = total.min(HOLD_MAX);
        sleep(bound / 2).await;
        let _next = send(sidecar.address, GET).await;
        assert_eq!(timeout(bound / 2 + PROMPTLY, app.events.recv()).await, Ok(Some("request")));
        assert!(began.elapsed() >= bound, "{total:?}: freed after {:?}", began.elapsed());
    };
    join_all([Duration::from_secs(6), Duration::from_secs(300)].map(case)).await;
}

#[tokio::test(start_paused = true)]
async fn a_slot_is_held_for_three_times_the_longest_recent_response() {
    pace_clock();
    let case = async |entry, work: Duration| {
        let mut app = SlowApp::start(false).await;
        let front = Front::start(entry, app.address, 1, Compat::Better).await;
        app.serve(front.request("/", "").await, work).await;
        Leaving::Close.abandon(&front, app.expect("request")).await;
        let left = Instant::now();
        app.expect("end of input").await;
        let _next = front.request("/", "").await;
        let hold = HOLD_MIN.max(3 * work);
        assert_eq!(timeout(hold + PROMPTLY, app.events.recv()).await, Ok(Some("request")), "{entry:?}, {work:?}");
        assert!(left.elapsed() >= hold, "{entry:?}, {work:?}: freed after {:?}", left.elapsed());
    };
    let works = [Duration::ZERO, Duration::from_secs(4)];
    join_all(ENTRIES.into_iter().flat_map(|entry| works.map(|work| case(entry, work)))).await;
}

#[tokio::test(start_paused = true)]
async fn a_response_to_a_request_that_was_sent_after_the_client_left_frees_the_slot_and_an_earlier_one_does_not() {
    pace_clock();
    let case = async |entry, is_sent_after: bool| {
        let app = App::start().await;
        let front = Front::start(entry, app.address, 2, Compat::Better).await;
        let mut poll = Some(front.request("/work/3600000", "").await);
        until("the app has the poll", || app.in_flight() == 1).await;
        if is_sent_after {
            poll = None;
            sleep(NOTICED).await;
        }
        let mut other = front.request("/work/9000", "").await;
        until("the app has both", || app.in_flight() == 2).await;
        drop(poll);
        assert_ok(&mut other).await;
        app.take_heads();
        let _next = join_all([(); 2].map(|()| front.request("/work/3600000", ""))).await;
        sleep(PROMPTLY / 2).await;
        assert_eq!(app.take_heads().len(), if is_sent_after { 2 } else { 1 }, "{entry:?}");
    };
    join_all(ENTRIES.into_iter().flat_map(|entry| [case(entry, true), case(entry, false)])).await;
}

#[tokio::test(start_paused = true)]
async fn abandoned_requests_keep_the_last_pod_but_add_none() {
    pace_clock();
    for (limit, abandoned) in [(3, 3), (0, HOLDS_WITHOUT_LIMIT_MAX + 8)] {
        let app = App::gated().await;
        let mut front = Front::start(Entry::Both, app.address, limit, Compat::Better).await;
        let clients = join_all((0..abandoned).map(|_| send(front.address, GET))).await;
        until("the app has them", || app.in_flight() == abandoned).await;
        let mut until_load = async |wanted: RangeInclusive<f64>| {
            let load = async || front.sidecar.stats.next().await.unwrap().stats[0].1.average_concurrency;
            timeout(PROMPTLY, poll(TIMEOUT, load, |load| wanted.contains(load))).await.unwrap().unwrap();
        };
        until_load(abandoned as f64..=abandoned as f64).await;
        drop(clients);
        until_load(0.001..=0.01).await;
        assert_eq!(app.in_flight(), abandoned);
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_of_202_keeps_the_last_pod_for_its_time() {
    pace_clock();
    let app = listen(|mut stream| async move {
        read_head(&mut stream).await;
        let _ = stream.write_all(b"HTTP/1.1 202 Accepted\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").await;
    });
    let mut sidecar = TestSidecar::with(app.await, 0, |config| config.awake_after_accepted = Some(PROMPTLY)).await;
    assert!(get(sidecar.address, "/", "").await.starts_with("HTTP/1.1 202"));
    let accepted = Instant::now();
    let mut load = async || sidecar.stats.next().await.unwrap().stats[0].1.average_concurrency;
    poll(TIMEOUT, &mut load, |load| *load > 0.0).await.unwrap();
    poll(TIMEOUT, &mut load, |load| *load == 0.0).await.unwrap();
    assert!(accepted.elapsed() > PROMPTLY / 2, "{:?}", accepted.elapsed());
}

#[tokio::test(start_paused = true)]
#[ignore = "needs gunicorn"]
async fn gunicorn_finishes_an_abandoned_request_before_it_gets_the_next() {
    pace_clock();
    let Some(app) = RealApp::gunicorn() else { return };
    let front = Front::start(Entry::Both, app.address, 1, Compat::Better).await;
    assert!(get(front.address, "/work/1000", "").await.starts_with("HTTP/1.1 200"));
    let began = std::time::Instant::now();
    let client = front.request("/work/2000", "").await;
    sleep(NOTICED).await;
    drop(client);
    assert_ok(&mut front.request("/", "").await).await;
    assert!(began.elapsed() >= Duration::from_secs(2), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
#[ignore = "needs Node and uvicorn"]
async fn node_and_uvicorn_close_an_abandoned_request_and_get_the_next_at_once() {
    pace_clock();
    for app in [RealApp::node("http"), RealApp::uvicorn()].into_iter().flatten() {
        let front = Front::start(Entry::Both, app.address, 1, Compat::Better).await;
        assert!(get(front.address, "/work/4000", "").await.starts_with("HTTP/1.1 200"));
        // The rounds share one guard, which they would trip if each slot were held for three times that response.
        let rounds = async {
            for _ in 0..=TIMEOUT.as_secs() / 10 {
                let client = front.request("/work/3600000", "").await;
                sleep(NOTICED).await;
                drop(client);
                assert!(get(front.address, "/", "").await.starts_with("HTTP/1.1 200"));
            }
        };
        timeout(TIMEOUT, rounds).await.expect("the slots are freed");
    }
}
