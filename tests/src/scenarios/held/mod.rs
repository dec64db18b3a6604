//! Memory per request held at zero, and how fast the queue drains once pods are ready.
//!
//! The activator is a process of its own; clients and pods share this one.

mod crowd;

pub use crowd::Protocol;

use crate::support::local::processes::resident_bytes;
use crate::support::report::{Report, show};
use crate::support::wire::dual::{self, Call, Reply};
use crate::support::*;
use anyhow::Context;
use crowd::Crowd;
use runtime::net::fds;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Pods that are there after the wake.
const PODS: u32 = 5;
/// Requests at one of them at a time.
const LIMIT: u32 = 20;
/// How long a response takes there.
const TAKES: Duration = Duration::from_millis(100);
/// How much longer than the pods' own pace all responses may take.
const BEHIND_PERCENT: f64 = 10.0;

/// How much is done.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// By which protocol.
    pub protocol: Protocol,
    /// Memory is compared between so many held requests,
    pub low: usize,
    /// and so many.
    pub top: usize,
    /// Bytes that one may cost.
    pub bytes_max: u64,
}

/// Holds the crowd, wakes the pods, and reads the responses.
pub async fn run(size: Size) -> anyhow::Result<Report> {
    let Size { protocol, low, top, .. } = size;
    fds::raise()?;
    let mut report = Report::default();
    let first = Arc::new(Mutex::new(None));
    let mut pods = Vec::new();
    for _ in 0..PODS {
        pods.push(pod(first.clone()).await);
    }
    let activator = IsolatedActivator::start(&format!("--limit {LIMIT} --held-max {} --wait-limit 3600000", 2 * top))?;
    let mut crowd = Crowd::new(protocol, activator.address);
    crowd.grow_to(low).await?;
    activator.until("some are held", |load| load.held == low).await?;
    let before = resident_bytes(activator.pid()).context("it runs")?;
    crowd.grow_to(top).await?;
    activator.until("all are held", |load| load.held == top).await?;
    let after = resident_bytes(activator.pid()).context("it runs")?;
    let each = after.saturating_sub(before) / (top - low) as u64;
    report.note(format!("{protocol:?}: resident memory at {low} and {top}, KiB"), kib(before) + " " + &kib(after));
    report.at_most(format!("{protocol:?}: bytes of memory for each held request"), each, size.bytes_max);
    activator.pods(&pods)?;
    let answered = crowd.responses().await;
    let last = Instant::now();
    report.count(format!("{protocol:?}: answered after the wake"), answered, top);
    let began = first.lock().unwrap_or_else(PoisonError::into_inner).context("no pod was asked")?;
    let took = last - began;
    let own = TAKES.mul_f64(top as f64 / f64::from(PODS * LIMIT));
    report.note(format!("{protocol:?}: the pods' own pace for all of them"), show(own));
    report.note(format!("{protocol:?}: from the first slot to the last answer"), show(took));
    let behind = 100.0 * (took.as_secs_f64() / own.as_secs_f64() - 1.0);
    report.percent(format!("{protocol:?}: slower than that by"), behind, BEHIND_PERCENT);
    activator.until("nothing is left behind", |load| load.held + load.in_flight == 0).await?;
    Ok(report)
}

fn kib(bytes: u64) -> String {
    (bytes / 1024).to_string()
}

/// A pod; notes when the first of all requests has come.
async fn pod(first: Arc<Mutex<Option<Instant>>>) -> SocketAddr {
    dual::app(move |_: Call| {
        first.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(Instant::now);
        async move {
            tokio::time::sleep(TAKES).await;
            Reply::ok("ok")
        }
    })
    .await
}
