//! The scripted HTTP/1 app. It counts and records every request, and the path says how it responds:
//!
//! | Path | Response |
//! | --- | --- |
//! | `/work/MS` | `ok` after that many milliseconds |
//! | `/bytes/N` | that many `x` |
//! | `/status/CODE` | that status without a body, and `location: /ready` |
//! | `/hang` | none, but the connection stays open |
//! | `/close` | none |
//! | `/cut` | 4 of 100 bytes |
//! | `/echo` | an upgrade, and then every byte back |
//! | `/ws`, `/raw` | [`websocket::serve_echo`], [`websocket::serve_raw`] |
//! | any other | `ok` |

use super::{ANY_PORT, Counter, TcpServer, read_head, websocket};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::sleep;

/// The simplest response.
pub const OK: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";
/// A request that opens a tunnel to an [`App`]'s echo.
pub const UPGRADE: &str = "GET /echo HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n";
/// The response of Knative's sidecar to a probe that passes.
pub const PROBE_PASSED: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nqueue";
const PROBE_FAILED: &[u8] = b"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n";

/// What an [`App`] does with every request.
#[derive(Clone, Copy, Default)]
pub struct Script {
    /// Where it listens; a free port by default.
    pub address: Option<SocketAddr>,
    /// How long each request takes.
    pub work: Duration,
    /// Each request waits for [`App::release`].
    pub gated: bool,
    /// It imitates a pod with Knative's sidecar: it responds to probes, and must get no offer.
    pub knative_sidecar: bool,
}

/// A running app, and the [`Counter`] of its requests.
pub struct App {
    /// Where it listens.
    pub address: SocketAddr,
    server: TcpServer,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    script: Script,
    gate: Notify,
    unready: AtomicBool,
    probes: AtomicUsize,
    counter: Counter,
    /// By the first segment of the path.
    by_path: Mutex<BTreeMap<String, Counter>>,
    heads: Mutex<Vec<String>>,
    bodies: Mutex<Vec<String>>,
}

impl std::ops::Deref for App {
    type Target = Counter;

    fn deref(&self) -> &Counter {
        &self.state.counter
    }
}

impl App {
    /// An app that follows `script`.
    pub async fn with(script: Script) -> App {
        let state = Arc::new(State { script, ..State::default() });
        let shared = state.clone();
        let server =
            TcpServer::start(script.address.unwrap_or(ANY_PORT), move |stream| serve(stream, shared.clone())).await;
        App { address: server.address, server, state }
    }

    /// An app that responds at once.
    pub async fn start() -> App {
        App::with(Script::default()).await
    }

    /// An app at `address` that responds at once.
    pub async fn at(address: SocketAddr) -> App {
        App::with(Script { address: Some(address), ..Script::default() }).await
    }

    /// An app that takes `work` for each request.
    pub async fn slow(work: Duration) -> App {
        App::with(Script { work, ..Script::default() }).await
    }

    /// An app whose requests wait for [`App::release`].
    pub async fn gated() -> App {
        App::with(Script { gated: true, ..Script::default() }).await
    }

    /// A pod with Knative's sidecar and no concurrency limit.
    pub async fn knative_pod(address: SocketAddr, work: Duration) -> App {
        App::with(Script { address: Some(address), work, gated: false, knative_sidecar: true }).await
    }

    /// Lets one waiting request go on, or else the next to arrive.
    pub fn release(&self) {
        self.state.gate.notify_one();
    }

    /// Lets all waiting requests go on.
    pub fn release_all(&self) {
        self.state.gate.notify_waiters();
    }

    /// Sets whether probes pass.
    pub fn set_ready(&self, ready: bool) {
        self.state.unready.store(!ready, Ordering::SeqCst);
    }

    /// The probes so far.
    pub fn probes(&self) -> usize {
        self.state.probes.load(Ordering::SeqCst)
    }

    /// One count for each first path segment that was requested.
    pub fn by_path(&self, count: fn(&Counter) -> usize) -> BTreeMap<String, usize> {
        self.state.by_path.lock().unwrap().iter().map(|(path, counter)| (path.clone(), count(counter))).collect()
    }

    /// The request heads since the last call, with header names in lower case.
    pub fn take_heads(&self) -> Vec<String> {
        std::mem::take(&mut self.state.heads.lock().unwrap())
    }

    /// The bodies that have arrived with a `Content-Length`.
    pub fn bodies(&self) -> Vec<String> {
        self.state.bodies.lock().unwrap().clone()
    }

    /// See [`TcpServer::stop`].
    pub async fn stop(&self) {
        self.server.stop().await;
    }
}

async fn serve(mut stream: TcpStream, state: Arc<State>) -> Option<()> {
    loop {
        let head = Some(read_head(&mut stream).await).filter(|head| !head.is_empty())?;
        if state.script.knative_sidecar && head.contains("k-network-probe: queue") {
            state.probes.fetch_add(1, Ordering::SeqCst);
            stream
                .write_all(if state.unready.load(Ordering::SeqCst) { PROBE_FAILED } else { PROBE_PASSED })
                .await
                .ok()?;
            continue;
        }
        assert!(!state.script.knative_sidecar || !head.contains("x-zeroscale-offer"), "an offer to Knative: {head}");
        let mut segments = head.split(' ').nth(1).unwrap_or_default().split('/').skip(1);
        let (path, number) = (segments.next().unwrap_or_default(), segments.next().and_then(|it| it.parse().ok()));
        state.heads.lock().unwrap().push(head.clone());
        let in_flight =
            (state.counter.enter(), state.by_path.lock().unwrap().entry(path.to_owned()).or_default().enter());
        if let Some(length) = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok()) {
            let mut body = vec![0; length];
            stream.read_exact(&mut body).await.ok()?;
            state.bodies.lock().unwrap().push(String::from_utf8_lossy(&body).into_owned());
        }
        if state.script.gated {
            state.gate.notified().await;
        }
        let work = number.filter(|_| path == "work").map_or(state.script.work, Duration::from_millis);
        if !work.is_zero() {
            sleep(work).await;
        }
        let response = match (path, number) {
            ("bytes", Some(length)) => {
                format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n{}", "x".repeat(length as usize)).into()
            }
            ("status", Some(code)) => {
                format!("HTTP/1.1 {code} X\r\nlocation: /ready\r\ncontent-length: 0\r\n\r\n").into()
            }
            ("hang", _) => Vec::new(),
            ("close" | "cut" | "echo" | "ws" | "raw", _) => break take_over(stream, path, &head).await,
            _ => OK.to_vec(),
        };
        // The next request may arrive as soon as the response is written.
        drop(in_flight);
        stream.write_all(&response).await.ok()?;
    }
}

/// The paths after which the connection carries no further request.
async fn take_over(mut stream: TcpStream, path: &str, head: &str) -> Option<()> {
    match path {
        "cut" => stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\npart").await.ok()?,
        "echo" => {
            stream.write_all(b"HTTP/1.1 101 Switching\r\nconnection: upgrade\r\nupgrade: echo\r\n\r\n").await.ok()?;
            let (mut reader, mut writer) = stream.split();
            tokio::io::copy(&mut reader, &mut writer).await.ok()?;
        }
        "ws" => websocket::serve_echo(stream, head).await,
        "raw" => websocket::serve_raw(stream).await,
        _ => {}
    }
    Some(())
}
