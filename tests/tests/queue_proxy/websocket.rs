//! WebSockets: many at once, half-closed, idle, and during shutdown.

use model::compat::Compat;
use policy::sidecar::drain::Rules;
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::websocket::{BINARY, CLOSE, PING, PONG, SWITCH_TO_RAW, Socket, TEXT};
use tests::support::*;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

const SOCKETS: usize = 1_000;
/// Opened at a time, so that no backlog overflows.
const AT_ONCE: usize = 50;

/// `/ws` echoes frames; `/raw` and `/first` speak no frames, see below; all
/// else answers at once.
async fn app() -> SocketAddr {
    listen(|stream| serve(stream, mpsc::channel(1).0)).await
}

async fn serve(mut stream: TcpStream, after_end: mpsc::Sender<(String, bool)>) {
    loop {
        let head = read_head(&mut stream).await;
        let path = head.split(' ').nth(1).unwrap_or_default().to_owned();
        match path.as_str() {
            "" => return,
            "/ws" => return websocket::serve_echo(stream, &head).await,
            "/raw" => return websocket::serve_raw(stream).await,
            // Ends first, and tells the test what came later.
            "/first" => {
                stream.write_all(SWITCH_TO_RAW).await.unwrap();
                stream.write_all(b"that is all").await.unwrap();
                stream.shutdown().await.unwrap();
                after_end.send(read_to_end(&mut stream).await).await.unwrap();
                return;
            }
            _ => {
                if stream.write_all(OK).await.is_err() {
                    return;
                }
            }
        }
    }
}

fn raw(path: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: raw\r\n\r\n")
}

#[tokio::test]
async fn a_thousand_sockets_each_hold_a_slot_and_give_it_back() {
    let limit = SOCKETS.to_string();
    let program = SidecarProcess::start(app().await, &[("CONTAINER_CONCURRENCY", limit.as_str())]);
    let address = program.main;
    let mut sockets = Vec::new();
    while sockets.len() < SOCKETS {
        let opening: Vec<_> = (0..AT_ONCE).map(|_| tokio::spawn(Socket::open(address, "/ws"))).collect();
        for socket in opening {
            sockets.push(socket.await.unwrap().expect("a websocket"));
        }
    }
    let mut waiting = send(address, GET).await;
    let echoes: Vec<_> = sockets
        .into_iter()
        .enumerate()
        .map(|(number, mut socket)| {
            tokio::spawn(async move {
                for turn in 0..3 {
                    let text = format!("socket {number}, turn {turn}").repeat(10);
                    let echo = socket.exchange(TEXT, text.as_bytes()).await.expect("an echo");
                    assert_eq!((echo.opcode, echo.payload.as_slice()), (TEXT, text.as_bytes()));
                }
                socket
            })
        })
        .collect();
    let mut sockets = Vec::new();
    for echo in echoes {
        sockets.push(timeout(TIMEOUT, echo).await.expect("in time").expect("its own echo"));
    }
    let early = timeout(Duration::from_millis(50), read_until(&mut waiting, "ok")).await;
    assert!(early.is_err(), "there is no slot left: {early:?}");
    // One slot is free, and it is enough.
    let mut one = sockets.pop().expect("a thousand");
    let close = one.exchange(CLOSE, &1000_u16.to_be_bytes()).await.expect("its close frame");
    assert_eq!(close.code(), Some(1000));
    assert_eq!(one.reader.next().await.expect("a clean end"), None);
    // Until then it is half-closed, and might go on.
    drop(one);
    assert_ok(&mut waiting).await;
    // Some leave without a word.
    drop(sockets.split_off(SOCKETS / 2));
    for mut socket in sockets {
        let close = socket.exchange(CLOSE, &1000_u16.to_be_bytes()).await.expect("its close frame");
        assert_eq!(close.code(), Some(1000));
    }
    // All slots are free: as many again.
    let mut again = Vec::new();
    while again.len() < SOCKETS {
        let opening: Vec<_> = (0..AT_ONCE).map(|_| tokio::spawn(Socket::open(address, "/ws"))).collect();
        for socket in opening {
            again.push(timeout(TIMEOUT, socket).await.expect("a slot").unwrap().expect("a websocket"));
        }
    }
}

#[tokio::test]
#[ignore = "needs Node"]
async fn pings_pass_both_ways() {
    let program = SidecarProcess::start(app().await, &[]);
    let mut socket = Socket::open(program.main, "/ws").await.expect("a websocket");
    let pong = socket.exchange(PING, b"there?").await.expect("a pong");
    assert_eq!((pong.opcode, pong.payload.as_slice()), (PONG, &b"there?"[..]));
    // And from an app whose library asks by itself.
    let Some(node) = tests::support::apps::RealApp::node("http") else { return };
    let program = SidecarProcess::start(node.address, &[]);
    let mut socket = Socket::open(program.main, "/ws").await.expect("a websocket");
    let ping = socket.exchange(TEXT, b"ping me").await.expect("a ping");
    assert_eq!((ping.opcode, ping.payload.as_slice()), (PING, &b"are you there"[..]));
    let seen = socket.exchange(PONG, &ping.payload).await.expect("it was seen");
    assert_eq!(seen.payload, b"pong: are you there");
}

#[tokio::test]
async fn a_half_closed_tunnel_goes_on_the_other_way() {
    let (after_end, mut read_by_app) = mpsc::channel(1);
    let app = listen(move |stream| serve(stream, after_end.clone())).await;
    let program = SidecarProcess::start(app, &[("CONTAINER_CONCURRENCY", "1")]);
    let mut client = send(program.main, &raw("/raw")).await;
    assert!(read_until(&mut client, "\r\n\r\n").await.starts_with("HTTP/1.1 101"));
    client.write_all(b"hello").await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(read_to_end(&mut client).await, ("hello true bye".to_owned(), true));
    // With the switch, or after it; the slot of the first one is free again.
    let mut client = send(program.main, &raw("/first")).await;
    let (said, ended) = read_to_end(&mut client).await;
    assert!(ended && said.ends_with("that is all"), "{said}");
    client.write_all(b"and this").await.unwrap();
    client.shutdown().await.unwrap();
    assert_eq!(timeout(TIMEOUT, read_by_app.recv()).await.unwrap(), Some(("and this".to_owned(), true)));
    let mut next = send(program.main, GET).await;
    assert_ok(&mut next).await;
}

#[tokio::test(start_paused = true)]
async fn the_idle_timeout_closes_a_websocket_and_any_frame_restarts_it() {
    pace_clock();
    let sidecar = TestSidecar::with(app().await, 0, |config| {
        config.timeouts.idle = Some(Duration::from_secs(1));
        config.timeouts.response_start = Some(Duration::from_secs(1));
    })
    .await;
    let mut socket = Socket::open(sidecar.address, "/ws").await.expect("a websocket");
    for (sent, echoed) in [(PING, PONG), (BINARY, BINARY)].repeat(4) {
        sleep(Duration::from_millis(250)).await;
        assert_eq!(socket.exchange(sent, b"x").await.expect("it lives on").opcode, echoed);
    }
    let last = Instant::now();
    let ended = timeout(TIMEOUT, socket.reader.next()).await.unwrap();
    // A close frame is fine, and so is an end without one.
    assert!(!matches!(&ended, Ok(Some(frame)) if frame.opcode != CLOSE), "{ended:?}");
    assert!((950..2000).contains(&last.elapsed().as_millis()), "{:?}", last.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_websocket_has_the_upgrade_timeout_instead_of_the_request_timeout() {
    pace_clock();
    let sidecar = TestSidecar::with(app().await, 0, |config| {
        config.timeouts.total = Duration::from_secs(1);
        config.timeouts.upgrade = Some(Duration::from_secs(2));
    })
    .await;
    let began = Instant::now();
    let mut socket = Socket::open(sidecar.address, "/ws").await.expect("a websocket");
    while matches!(socket.exchange(BINARY, b"x").await, Ok(frame) if frame.opcode == BINARY) {
        assert!(began.elapsed() < Duration::from_millis(2500), "it outlives its limit");
        sleep(Duration::from_millis(50)).await;
    }
    assert!(began.elapsed() >= Duration::from_secs(2), "{:?}", began.elapsed());
}

#[tokio::test]
async fn at_the_end_of_the_pod_a_socket_is_closed_with_going_away() {
    let sidecar = TestSidecar::with(app().await, 0, |config| {
        config.drain = Rules::new(Compat::Better, Some(Duration::from_millis(200)), None);
        config.tunnel_timeout = Duration::from_millis(800);
    })
    .await;
    let mut quiet = Socket::open(sidecar.address, "/ws").await.expect("a websocket");
    // One whose app is in the middle of a frame most of the time.
    let mut busy = Socket::open(sidecar.address, "/ws").await.expect("a websocket");
    let busy = tokio::spawn(async move {
        let payload = vec![7; 100_000];
        loop {
            let frame = busy.exchange(BINARY, &payload).await.expect("whole frames, and a close frame at the end");
            if frame.opcode == CLOSE {
                return (frame.code(), busy.reader.next().await.expect("a clean end"));
            }
            assert!(frame.opcode == BINARY && frame.payload == payload, "a frame of ours within the app's");
        }
    });
    let echo = quiet.exchange(TEXT, b"hello").await.expect("an echo");
    assert_eq!(echo.payload, b"hello");
    let began = Instant::now();
    sidecar.shutdown.drain();
    let close = timeout(TIMEOUT, quiet.reader.next()).await.unwrap().expect("a frame").expect("a frame");
    assert_eq!(close.code(), Some(1001));
    assert!(began.elapsed() >= Duration::from_millis(950), "{:?}", began.elapsed());
    // As the protocol has it: the same code back, then the end.
    quiet.writer.send(CLOSE, &1001_u16.to_be_bytes()).await.expect("it is taken");
    assert_eq!(timeout(TIMEOUT, quiet.reader.next()).await.unwrap().expect("a clean end"), None);
    assert_eq!(timeout(TIMEOUT, busy).await.unwrap().expect("no frame was broken"), (Some(1001), None));
    timeout(TIMEOUT, sidecar.ended).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_busy_pod_drains_on_time_and_loses_nothing() {
    tests::scenarios::pod_end::run(Duration::from_millis(100)).await.unwrap().assert();
}
