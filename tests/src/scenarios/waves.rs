//! Queued clients that disconnect release their positions, and their requests never reach the app.

use crate::support::report::Report;
use crate::support::wire::dual::{self, Call, Reply};
use crate::support::wire::h1::Conn;
use crate::support::wire::h2c;
use crate::support::*;
use anyhow::Context;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// Places to wait.
const QUEUE: usize = 10;
/// How long each client waits.
const STAYS: Duration = Duration::from_millis(100);
/// How long the request at the app takes, at least.
const HOLDS: Duration = Duration::from_secs(5);

/// How the crowd speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// A connection each, which is closed.
    Http1,
    /// One connection for all; streams are reset.
    Http2,
}

#[derive(Default)]
struct Seen {
    requests: Counter,
    of_waves: AtomicUsize,
}

/// Sends so many waves.
pub async fn run(protocol: Protocol, waves: usize) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let seen = Arc::new(Seen::default());
    let (gate, opened) = watch::channel(false);
    let app = app(seen.clone(), opened).await;
    let depth = QUEUE.to_string();
    let never = NEVER.as_secs().to_string();
    let changes =
        [("CONTAINER_CONCURRENCY", "1"), ("ZEROSCALE_QUEUE_DEPTH", &depth), ("REVISION_TIMEOUT_SECONDS", &never)];
    let program = SidecarProcess::start(app, &changes);
    let crowd = Crowd::new(protocol, program.main).await?;
    let until = Instant::now() + HOLDS;
    let slow = tokio::spawn(crowd.clone().ask("/hold"));
    poll(TIMEOUT, async || seen.requests.in_flight(), |count| *count == 1).await.context("the app gets no request")?;
    for wave in 1..=waves {
        let stuck = crowd.wave().await;
        if stuck > 0 || wave == waves {
            report.count(format!("{protocol:?}: clients of wave {wave} that found no place"), stuck, 0);
        }
        if stuck > 0 {
            return Ok(report);
        }
    }
    sleep_until(until).await;
    // The sidecar refuses a request that arrives together with the resets, because their places are not free yet.
    program.stat_with("the last wave has left", |stat| stat.average_concurrent_requests == 1.0).await;
    let mut waiting = JoinSet::new();
    for _ in 0..QUEUE {
        waiting.spawn(crowd.clone().ask("/last"));
    }
    program.stat_with("the queue is full", |stat| stat.average_concurrent_requests > QUEUE as f64 + 0.5).await;
    let full = crowd.clone().ask("/one-more").await? == (503, "queue_full".to_owned());
    report.holds(format!("{protocol:?}: {QUEUE} wait, and one more is refused"), full, full);
    gate.send_replace(true);
    report.count(format!("{protocol:?}: the request at the app is answered"), slow.await??.0.into(), 200);
    let mut served = 0;
    while let Some(response) = waiting.join_next().await {
        served += usize::from(response??.0 == 200);
    }
    report.count(format!("{protocol:?}: those that wait are served"), served, QUEUE);
    report.count(format!("{protocol:?}: and the next"), crowd.ask("/next").await?.0.into(), 200);
    report.count(format!("{protocol:?}: most at the app at once"), seen.requests.max_in_flight(), 1);
    let of_waves = seen.of_waves.load(Ordering::SeqCst);
    report.count(format!("{protocol:?}: requests of those who left that it saw"), of_waves, 0);
    Ok(report)
}

#[derive(Clone)]
struct Crowd {
    sidecar: SocketAddr,
    /// Over HTTP/2.
    client: Option<h2c::Client>,
}

impl Crowd {
    async fn new(protocol: Protocol, sidecar: SocketAddr) -> anyhow::Result<Crowd> {
        let client = match protocol {
            Protocol::Http1 => None,
            Protocol::Http2 => Some(h2c::Client::open(sidecar).await?),
        };
        Ok(Crowd { sidecar, client })
    }

    /// A whole exchange: status, and reason.
    async fn ask(self, path: &'static str) -> anyhow::Result<(u16, String)> {
        match self.client {
            None => {
                let request = format!("GET {path} HTTP/1.1\r\nhost: shop.example\r\n\r\n");
                let mut conn = Conn::open(self.sidecar).await?;
                conn.send(request.as_bytes()).await?;
                let response = conn.response().await.context("no response")?;
                Ok((response.status, response.field("x-zeroscale-reason").to_owned()))
            }
            Some(client) => {
                let response = client.fetch(h2c::request("GET", path)).await?;
                Ok((response.status, response.field("x-zeroscale-reason").to_owned()))
            }
        }
    }

    /// As many as may wait come, wait, and leave. Those that found no place.
    async fn wave(&self) -> usize {
        let mut all = JoinSet::new();
        for number in 0..QUEUE {
            let crowd = self.clone();
            all.spawn(async move {
                let began = Instant::now();
                // Who comes before the last wave's leaving was noticed is refused,
                // and tries again.
                while !crowd.stay(number).await.unwrap_or(false) {
                    if began.elapsed() > TIMEOUT {
                        return false;
                    }
                    sleep(Duration::from_millis(5)).await;
                }
                true
            });
        }
        all.join_all().await.into_iter().filter(|waited| !waited).count()
    }

    /// Waits and leaves; true when no response came in between.
    async fn stay(&self, number: usize) -> anyhow::Result<bool> {
        let Some(client) = &self.client else {
            let mut conn = Conn::open(self.sidecar).await?;
            conn.send(Crowd::leaver(number).as_bytes()).await?;
            return Ok(timeout(STAYS, conn.head()).await.is_err());
        };
        let with_body = number % 2 == 1;
        let method = if with_body { "POST" } else { "GET" };
        let (response, mut stream) = client.begin(h2c::request(method, "/wave"), !with_body).await?;
        if with_body {
            stream.send_data("half of it".into(), number.is_multiple_of(3))?;
        }
        let waited = timeout(STAYS, response).await.is_err();
        stream.send_reset(h2::Reason::CANCEL);
        Ok(waited)
    }

    /// Without a body, with one that has come, and with one that has not.
    fn leaver(number: usize) -> &'static str {
        match number % 3 {
            0 => "GET /wave HTTP/1.1\r\nhost: shop.example\r\n\r\n",
            1 => "POST /wave HTTP/1.1\r\nhost: shop.example\r\ncontent-length: 5\r\n\r\nhello",
            _ => "POST /wave HTTP/1.1\r\nhost: shop.example\r\ncontent-length: 50000\r\n\r\nhello",
        }
    }
}

/// `/hold` waits for the gate.
async fn app(seen: Arc<Seen>, opened: watch::Receiver<bool>) -> SocketAddr {
    dual::app(move |call: Call| {
        let (seen, mut opened) = (seen.clone(), opened.clone());
        async move {
            let _in_flight = seen.requests.enter();
            seen.of_waves.fetch_add(usize::from(call.path == "/wave"), Ordering::SeqCst);
            if call.path == "/hold" {
                let _ = opened.wait_for(|open| *open).await;
            }

            Reply::ok("ok")
        }
    })
    .await
}
