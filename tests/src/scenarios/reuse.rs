//! An app that closes idle connections after 200 ms, and requests that come just then. None reaches the app twice, no
//! GET is lost, and where requests come faster than that, connections are used again.
//!
//! A POST cannot be retried once it is in the app's socket. The sidecar protects it by a margin of 50 ms, which a stall
//! of either process can use up. That no POST is lost is therefore a goal, and `queue_proxy/reuse.rs` tests the margin.

use crate::support::report::Report;
use crate::support::wire::h1::Conn;
use crate::support::*;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

/// When the app closes a connection on which nothing comes.
const IDLE_LIMIT: Duration = Duration::from_millis(200);
/// Requests that come about then.
const CLOSE_CALL: std::ops::RangeInclusive<u64> = 195..=205;
/// Requests that come well before.
const BRISK: Duration = Duration::from_millis(100);
/// A busy machine made it later than that: no wonder that it was not reused.
const BRISK_AT_MOST: Duration = Duration::from_millis(140);
/// On an idle machine at least so many requests are on time, so that their reuse can be judged.
const ON_TIME_MIN: usize = 100;
/// Of those that could reuse a connection, so many must, in percent.
const REUSED_PERCENT: usize = 95;

/// How much is done.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// Requests of each method that come about when the app closes.
    pub close_calls: usize,
    /// Requests of each method that come well before.
    pub brisk: usize,
    /// So many at a time, each with an app and a sidecar of its own.
    pub chains: usize,
}

/// Sends them.
pub async fn run(size: Size) -> anyhow::Result<Report> {
    let mut report = Report::default();
    for method in ["GET", "POST"] {
        let mut close_calls = JoinSet::new();
        for chain in 0..size.chains {
            close_calls.spawn(Chain::run(method, size.close_calls / size.chains, move |n| {
                let span = CLOSE_CALL.end() - CLOSE_CALL.start() + 1;
                Duration::from_millis(CLOSE_CALL.start() + (n * 7 + chain) as u64 % span)
            }));
        }
        let brisk =
            JoinSet::from_iter((0..size.chains).map(|_| Chain::run(method, size.brisk / size.chains, |_| BRISK)));
        let chains = close_calls.join_all().await.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
        judge_loss(&mut report, method, "as the app closes", &chains);
        let chains = brisk.join_all().await.into_iter().collect::<anyhow::Result<Vec<_>>>()?;
        judge_loss(&mut report, method, "well before", &chains);
        judge_reuse(&mut report, &format!("{method}, well before"), &chains);
    }
    Ok(report)
}

fn judge_loss(report: &mut Report, method: &str, pace: &str, chains: &[Chain]) {
    let title = format!("{method}, {pace}");
    let sent: usize = chains.iter().map(|chain| chain.ends.len()).sum();
    let faults: Vec<&String> =
        chains.iter().flat_map(|chain| &chain.ends).filter_map(|end| end.fault.as_ref()).collect();
    let served = sent - faults.len();
    let unretried =
        faults.iter().filter(|fault| method == "POST" && fault.ends_with("502 reset_before_answer")).count();
    report.goal(format!("{title}: lost in the app's close"), unretried == 0, unretried.to_string(), "0".to_owned());
    report.count(format!("{title}: answered with 200"), served, sent - unretried);
    if let Some(first) = faults.first() {
        report.note(format!("{title}: first fault"), first);
    }
    let once = chains.iter().flat_map(|chain| chain.counts.values()).filter(|count| **count == 1).count();
    report.count(format!("{title}: counted once by the app"), once, served);
    let twice = chains.iter().flat_map(|chain| chain.counts.values()).filter(|count| **count > 1).count();
    report.count(format!("{title}: counted more than once"), twice, 0);
    let reused = chains.iter().flat_map(|chain| &chain.ends).filter(|end| end.reused).count();
    report.note(format!("{title}: on a connection used before"), reused);
}

fn judge_reuse(report: &mut Report, title: &str, chains: &[Chain]) {
    let could: Vec<_> = chains.iter().flat_map(Chain::on_time).collect();
    let did = could.iter().filter(|end| end.reused).count();
    let seen = format!("{did} of {}", could.len());
    report.holds(format!("{title}: 95 % reuse a connection"), did * 100 >= could.len() * REUSED_PERCENT, seen);
    let is_enough = could.len() >= ON_TIME_MIN;
    report.goal(format!("{title}: on time"), is_enough, could.len().to_string(), format!(">= {ON_TIME_MIN}"));
}

/// One request after another, over one client connection.
struct Chain {
    ends: Vec<End>,
    /// By number of the request, how often the app had it.
    counts: HashMap<String, usize>,
}

/// How one request ended.
struct End {
    /// The time since the request before, at the app. The sidecar's connection cannot have been idle for longer.
    gap_at_app: Duration,
    /// The app had a request on that connection before.
    reused: bool,
    fault: Option<String>,
}

impl Chain {
    /// The requests between the first one and the first late one. The app closes the connection that a late request
    /// leaves unused, and a delayed sidecar learns too short a timeout from that.
    fn on_time(&self) -> impl Iterator<Item = &End> {
        self.ends.iter().skip(1).take_while(|end| end.gap_at_app <= BRISK_AT_MOST)
    }

    async fn run(method: &str, requests: usize, gap: impl Fn(usize) -> Duration) -> anyhow::Result<Chain> {
        let counts = Arc::new(Mutex::new(HashMap::new()));
        let program = SidecarProcess::start(app(counts.clone()).await, &[]);
        let mut client = Conn::open(program.main).await?;
        let (mut ends, mut answered) = (Vec::new(), Instant::now());
        for number in 0..requests {
            sleep_until(answered + gap(number)).await;
            let request = request(method, number);
            let gap = answered.elapsed();
            client.send(request.as_bytes()).await?;
            let response = client.response().await?;
            answered = Instant::now();
            let good = response.status == 200 && response.whole;
            let fault = (!good).then(|| format!("request {number} after {gap:?}: {}", response.summary()));
            let gap_at_app = response.field("x-gap-ms").parse().map_or(Duration::MAX, Duration::from_millis);
            ends.push(End { gap_at_app, reused: response.field("x-nth") > "1", fault });
            if response.field("connection").eq_ignore_ascii_case("close") {
                client = Conn::open(program.main).await?;
            }
        }
        let counts = std::mem::take(&mut *counts.lock().unwrap_or_else(PoisonError::into_inner));
        Ok(Chain { ends, counts })
    }
}

fn request(method: &str, number: usize) -> String {
    let body = if method == "POST" { "content-length: 5\r\n\r\nhello" } else { "\r\n" };
    format!("{method} /{number} HTTP/1.1\r\nhost: shop.example\r\n{body}")
}

/// Counts what it is asked, and closes a connection when its time has come.
async fn app(counts: Arc<Mutex<HashMap<String, usize>>>) -> SocketAddr {
    let last_request = Arc::new(Mutex::new(Instant::now()));
    listen(move |stream| {
        let last_request = last_request.clone();
        let counts = counts.clone();
        async move {
            let mut conn = Conn::over(stream);
            let mut idle_limit = NEVER;
            for nth in 1.. {
                // From the first byte on it is not idle any more.
                let Ok(Ok(1..)) = timeout(idle_limit, conn.more()).await else { return };
                let Some((head, _)) = conn.request().await else { return };
                *counts.lock().unwrap_or_else(PoisonError::into_inner).entry(head.start).or_default() += 1;
                let now = Instant::now();
                let previous =
                    std::mem::replace(&mut *last_request.lock().unwrap_or_else(PoisonError::into_inner), now);
                let fields = format!("x-nth: {}\r\nx-gap-ms: {}", nth.min(9), (now - previous).as_millis());
                let response = format!("HTTP/1.1 200 OK\r\n{fields}\r\ncontent-length: 2\r\n\r\nok");
                if conn.send(response.as_bytes()).await.is_err() {
                    return;
                }
                idle_limit = IDLE_LIMIT;
            }
        }
    })
    .await
}
