//! Pushing stats to a tonic server that stops, restarts and hangs.

use proto::push::{PUSH, PushReply};
use proto::stats::{Stat, WireStatMessage, WireStatMessages};
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tests::replay::cases::env::BASE;
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic_prost::ProstCodec;

const SHORT: (&str, &str) = ("ZEROSCALE_DRAIN_SETTLE", "200ms");
const ADDR: &str = "ZEROSCALE_STATS_ADDR";

/// What a receiver has seen, over all its lives.
#[derive(Default)]
struct Seen {
    calls: Mutex<Vec<WireStatMessages>>,
    /// Calls in the handler.
    handler: Counter,
    /// While true no call is answered.
    hangs: AtomicBool,
}

impl Seen {
    fn count(&self) -> usize {
        self.calls.lock().unwrap().len()
    }

    /// The one stat of a call.
    fn of_call(&self, index: usize) -> WireStatMessage {
        let calls = self.calls.lock().unwrap();
        let [message] = &calls[index].messages[..] else { panic!("one stat a call: {calls:?}") };
        message.clone()
    }

    /// The seconds between the last two stats, by the sidecar's clock.
    fn last_interval(&self) -> f64 {
        let count = self.count();
        let [before, last] = [count - 2, count - 1].map(|index| self.of_call(index).stat.expect("a stat"));
        last.process_uptime - before.process_uptime
    }

    fn has(&self, stat: &Stat) -> bool {
        self.calls.lock().unwrap().iter().any(|call| call.messages[0].stat.as_ref() == Some(stat))
    }

    async fn take(self: Arc<Self>, messages: WireStatMessages) -> PushReply {
        let inside = self.handler.enter();
        self.calls.lock().unwrap().push(messages);
        while self.hangs.load(Ordering::SeqCst) {
            sleep(Duration::from_millis(5)).await;
        }
        drop(inside);
        PushReply {}
    }
}

/// A tonic server on a thread of its own, which dies with it, connections
/// included.
struct Receiver {
    _thread: Background,
    address: SocketAddr,
}

impl Receiver {
    fn start(address: &str, seen: &Arc<Seen>) -> Receiver {
        let listener = std::net::TcpListener::bind(address).unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let serving = serve(listener, seen.clone());
        let ((), _thread) = Background::start(async || drop(tokio::spawn(async { serving.await.unwrap() })));
        Receiver { _thread, address }
    }
}

async fn serve(listener: std::net::TcpListener, seen: Arc<Seen>) -> Result<(), tonic::transport::Error> {
    let service = tower::service_fn(move |request: http::Request<tonic::body::Body>| {
        let seen = seen.clone();
        async move {
            assert_eq!(request.uri().path(), PUSH);
            let taken = tower::service_fn(move |request: tonic::Request<WireStatMessages>| {
                let seen = seen.clone();
                async move { Ok::<_, tonic::Status>(tonic::Response::new(seen.take(request.into_inner()).await)) }
            });
            let mut grpc = tonic::server::Grpc::new(ProstCodec::<PushReply, WireStatMessages>::default());
            Ok::<_, !>(grpc.unary(taken, request).await)
        }
    });
    let incoming = TcpIncoming::from(TcpListener::from_std(listener).unwrap());
    Server::builder().serve_with_incoming(service, incoming).await
}

/// A sidecar that pushes to `address`, and the app of its app.
async fn pushing(address: SocketAddr, changes: &[(&str, &str)]) -> (SidecarProcess, App) {
    let app = App::gated().await;
    let address = address.to_string();
    let all: Vec<_> = [(ADDR, address.as_str()), SHORT].into_iter().chain(changes.iter().copied()).collect();
    (SidecarProcess::start(app.address, &all), app)
}

/// Waits for so many more calls.
async fn got(seen: &Seen, more: usize) {
    let before = seen.count();
    poll(TIMEOUT, async || seen.count() - before, |count| *count >= more).await.expect("more stats");
}

#[tokio::test]
async fn each_second_the_stat_that_is_scraped_is_pushed_too() {
    for mode in ["better", "strict"] {
        let seen = Arc::new(Seen::default());
        let receiver = Receiver::start("127.0.0.1:0", &seen);
        let began = Instant::now();
        let (program, app) =
            pushing(receiver.address, &[("ZEROSCALE_COMPAT", mode), ("SERVING_REVISION", "rev-7")]).await;
        let running = send(program.main, GET).await;
        until("the request is at the app", || app.in_flight() == 1).await;
        got(&seen, 4).await;
        let took = began.elapsed();
        assert!(took >= Duration::from_millis(3_900), "one a second: four in {took:?}");
        until("two reports in a row are pushed", || seen.last_interval() < 1.5).await;
        let message = seen.of_call(seen.count() - 1);
        assert_eq!(message.revision().name.as_ref(), "rev-7");
        let stat = message.stat.expect("a stat");
        assert_eq!((stat.average_concurrent_requests, stat.timestamp), (1.0, 0), "{stat:?}");
        assert_eq!(stat.observed().pod_name.as_ref(), "pod-1");
        program.stat_with("a stat that was pushed", |scraped| seen.has(scraped)).await;
        app.release();
        drop(running);
        program.assert_stops().await;
    }
}

#[tokio::test]
async fn a_restarted_receiver_is_reconnected_and_gets_no_old_stats() {
    let seen = Arc::new(Seen::default());
    // An address of its own, so that nobody takes the port meanwhile.
    let receiver = Receiver::start("127.0.0.77:0", &seen);
    let (program, app) = pushing(receiver.address, &[]).await;
    got(&seen, 2).await;
    let address = receiver.address.to_string();
    drop(receiver);
    program.logged("stats cannot be pushed").await;
    // The request path does not notice.
    for _ in 0..50 {
        let mut stream = send(program.main, GET).await;
        app.release();
        assert_ok(&mut stream).await;
    }
    let before = seen.count();
    sleep(Duration::from_millis(2500)).await;
    assert_eq!(seen.count(), before);
    let newest = program.stat().await;
    let back = Receiver::start(&address, &seen);
    got(&seen, 3).await;
    let first = seen.of_call(before).stat.expect("a stat");
    assert!(first.process_uptime >= newest.process_uptime, "{first:?}, not older than {newest:?}");
    program.assert_stops().await;
    let lines = program.lines();
    assert_eq!(lines.iter().filter(|line| line.contains("stats cannot be pushed")).count(), 1, "{lines:#?}");
    drop(back);
}

#[tokio::test]
async fn a_receiver_that_hangs_has_one_call_and_then_the_newest_stat() {
    let seen = Arc::new(Seen::default());
    let receiver = Receiver::start("127.0.0.1:0", &seen);
    let (program, app) = pushing(receiver.address, &[]).await;
    got(&seen, 1).await;
    seen.hangs.store(true, Ordering::SeqCst);
    // The sidecar and the receiver have the same timeout, so the error may be either's.
    program.logged("stats cannot be pushed").await;
    let mut stream = send(program.main, GET).await;
    app.release();
    assert_ok(&mut stream).await;
    drop(stream);
    sleep(Duration::from_millis(1500)).await;
    seen.hangs.store(false, Ordering::SeqCst);
    until("what hung is gone", || seen.handler.in_flight() == 0).await;
    let (newest, before) = (program.stat().await, seen.count());
    got(&seen, 3).await;
    assert_eq!(seen.handler.max_in_flight(), 1, "one call at a time");
    // One may have been on its way while that one was made.
    let next = seen.of_call(before).stat.expect("a stat");
    assert!(next.process_uptime > newest.process_uptime - 1.5, "{next:?}, {newest:?}");
    program.assert_stops().await;
    drop(receiver);
}

#[tokio::test]
async fn shutdown_never_waits_for_the_receiver() {
    // One that hangs in its call.
    let seen = Arc::new(Seen::default());
    let hanging = Receiver::start("127.0.0.1:0", &seen);
    seen.hangs.store(true, Ordering::SeqCst);
    let (program, _gate) = pushing(hanging.address, &[]).await;
    got(&seen, 1).await;
    program.assert_stops().await;
    // One that never reads, one that is no gRPC server, and one that is not there.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let web = listen(|mut stream| async move {
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
    })
    .await;
    let nobody = closed_address();
    for address in [silent.local_addr().unwrap(), web, nobody] {
        let (program, app) = pushing(address, &[]).await;
        sleep(Duration::from_millis(1200)).await;
        let mut stream = send(program.main, GET).await;
        app.release();
        assert_ok(&mut stream).await;
        drop(stream);
        assert_eq!(program.stat().await.observed().pod_name.as_ref(), "pod-1", "the scrape goes on");
        program.assert_stops().await;
    }
}

#[tokio::test(start_paused = true)]
async fn shutdown_does_not_wait_for_the_timeout_of_a_call() {
    pace_clock();
    let seen = Arc::new(Seen::default());
    seen.hangs.store(true, Ordering::SeqCst);
    let hanging = Receiver::start("127.0.0.1:0", &seen);
    let receiver = Some(hanging.address.into());
    let sidecar = TestSidecar::with(closed_address(), 0, |config| config.stats_push = receiver).await;
    until("the call hangs", || seen.count() > 0).await;
    sidecar.shutdown.drain();
    timeout(Duration::from_millis(100), sidecar.ended).await.expect("it leaves the call behind").unwrap();
}

/// In namespaces of its own: a nameserver that never answers, then the sidecar,
/// which gets TERM once its query is out. 77 where that cannot be set up.
const UNDER_A_SILENT_NAMESERVER: &str = r#"
mount --bind "$RESOLV" /etc/resolv.conf && ip link set lo up &&
    ip link add near type veth peer name far && ip addr add 10.99.0.2/24 dev near &&
    ip link set near up && ip link set far up &&
    ip neigh add 10.99.0.1 lladdr 02:00:00:00:00:01 dev near nud permanent || exit 77
timeout 2 getent hosts stats.example
[ $? = 124 ] || exit 77
"$BINARY" &
pid=$!
until grep -q ':0035 ' /proc/net/udp; do sleep 0.05; done
kill -TERM $pid
wait $pid
"#;

#[tokio::test]
async fn a_hanging_dns_lookup_does_not_delay_shutdown() {
    let resolv = tempfile::NamedTempFile::new().unwrap();
    // The lookup takes 150 s, the most that the resolver allows.
    std::fs::write(resolv.path(), "nameserver 10.99.0.1\noptions timeout:30 attempts:5\n").unwrap();
    let mut command = std::process::Command::new("unshare");
    command.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child=KILL",
        "--",
        "sh",
        "-c",
        UNDER_A_SILENT_NAMESERVER,
    ]);
    command.env("RESOLV", resolv.path()).env("BINARY", binaries::queue_proxy().unwrap());
    command.envs(BASE.iter().copied()).envs([(ADDR, "stats.example:1"), SHORT]);
    let Ok(child) = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn() else {
        tests::skip("there is no unshare (util-linux)");
        return;
    };
    let script = Process::from(child);
    let code = script.exit_code().await;
    let output = script.lines().join("\n");
    match code {
        0 => {}
        1 if output.contains("unshare failed") => tests::skip(&format!("no namespaces here: {output}")),
        77 => tests::skip(&format!("cannot set up a nameserver here: {output}")),
        _ => panic!("exit code {code}\n{output}"),
    }
}
