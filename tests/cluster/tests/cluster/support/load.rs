//! Load from the first node, each request on a new connection and with its own times.

use super::*;
use std::collections::{BTreeSet, HashSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Long enough for one retransmitted SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(2500);
const TIMEOUT: Duration = Duration::from_secs(120);

/// One request. Times are seconds since the epoch.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) to: SocketAddr,
    pub(crate) sent: f64,
    pub(crate) ended: f64,
    pub(crate) error: Option<String>,
}

pub(crate) fn now() -> f64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

impl Namespace {
    pub(crate) fn address(&self, service: &str) -> SocketAddr {
        SocketAddr::new(text(&self.get(&format!("services/{service}"))["spec"]["clusterIP"]).parse().unwrap(), 80)
    }
}

/// Takes the source ports in turn. The kernel would reuse one within the two minutes for which
/// conntrack remembers a failed attempt, and so send a new connection to a lost endpoint.
async fn connect(to: SocketAddr) -> std::io::Result<TcpStream> {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    loop {
        let (socket, port) = (TcpSocket::new_v4()?, 11_000 + NEXT.fetch_add(1, Ordering::Relaxed) % 54_000);
        if socket.bind((Ipv4Addr::UNSPECIFIED, port as u16).into()).is_ok() {
            return timeout(CONNECT_TIMEOUT, socket.connect(to)).await?;
        }
    }
}

async fn post(to: SocketAddr) -> Outcome {
    let exchange = async {
        let (mut stream, mut response) = (connect(to).await.map_err(|it| format!("connect: {it}"))?, String::new());
        let request = b"POST / HTTP/1.1\r\nhost: web\r\nconnection: close\r\ncontent-length: 5\r\n\r\nhello";
        stream.write_all(request).await.map_err(|it| format!("write: {it}"))?;
        stream.read_to_string(&mut response).await.map_err(|it| format!("read: {it}"))?;
        let reason = response.lines().find(|line| line.to_lowercase().starts_with("x-zeroscale-reason"));
        let is_whole = response.starts_with("HTTP/1.1 200") && response.ends_with('}');
        is_whole.then_some(()).ok_or_else(|| format!("response: {:?}", reason.or(response.lines().next())))
    };
    let sent = now();
    let error = timeout(TIMEOUT, exchange).await.unwrap_or(Err("no response".to_owned())).err();
    Outcome { to, sent, ended: now(), error }
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(work)
}

pub(crate) fn post_once(to: SocketAddr) -> Outcome {
    block_on(post(to))
}

/// Sends to each of `targets` 100 times a second during `event`, whatever becomes of earlier requests.
pub(crate) fn with_load(mut targets: impl FnMut() -> Vec<SocketAddr> + Send, event: impl FnOnce()) -> Vec<Outcome> {
    let is_over = AtomicBool::new(false);
    let load = || {
        block_on(async {
            let (mut requests, mut ticks) = (JoinSet::new(), tokio::time::interval(Duration::from_millis(10)));
            let (mut outcomes, mut shown) = (Vec::new(), HashSet::new());
            while !is_over.load(Ordering::Relaxed) {
                ticks.tick().await;
                requests.extend(targets().into_iter().map(post));
                for outcome in std::iter::from_fn(|| requests.try_join_next()).flatten() {
                    if outcome.error.is_some() && shown.insert((outcome.to, outcome.sent as u64 / 10)) {
                        println!("{outcome:?}");
                    }
                    outcomes.push(outcome);
                }
            }
            outcomes.extend(requests.join_all().await);
            outcomes
        })
    };
    std::thread::scope(|scope| {
        let load = scope.spawn(load);
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(event));
        is_over.store(true, Ordering::Relaxed);
        let outcomes = load.join().unwrap();
        result.map_or_else(|panic| std::panic::resume_unwind(panic), |()| outcomes)
    })
}

/// Prints what became of the requests to one address. Returns how long after `since` the last failed one was sent.
pub(crate) fn last_failure(what: &str, outcomes: &[Outcome], to: SocketAddr, since: f64) -> Option<f64> {
    let all = || outcomes.iter().filter(|it| it.to == to);
    let failed: Vec<_> = all().filter(|it| it.error.is_some()).collect();
    let last = failed.iter().map(|it| it.sent - since).reduce(f64::max);
    let errors: BTreeSet<_> = failed.iter().filter_map(|it| it.error.as_ref()).collect();
    let slowest = all().filter(|it| it.error.is_none()).map(|it| it.ended - it.sent).fold(0.0, f64::max);
    let (lost, sent) = (failed.len(), all().count());
    println!(
        "figure: {what}: {lost} of {sent} lost, the last at {last:.1?} s {errors:?}; slowest success {slowest:.1} s"
    );
    assert!(lost < sent, "{what}: nothing was served");
    last
}
