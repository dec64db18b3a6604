//! A burst at zero, for an app with a concurrency limit of one.

use crate::support::local::client::{Request, Response};
use crate::support::local::{Instance, TestApp};
use crate::support::report::{Report, show};
use crate::support::wait_for;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// All pods that a burst needs are made within this: nobody waits for the next
/// report of a second.
const ORDERED_WITHIN: Duration = Duration::from_millis(50);
/// A pod with a free slot gets a waiting request within this.
const GAP_MAX: Duration = Duration::from_millis(5);
/// A new pod gets a waiting request within this.
const FIRST_WAIT_MAX: Duration = Duration::from_millis(200);

/// How much is done.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// Requests, all at once.
    pub requests: usize,
    /// Pods at most.
    pub pods: usize,
    /// How long the app takes for each.
    pub work: Duration,
}

/// Sends the burst and judges by what the app wrote down.
pub async fn run(size: Size) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let folder = tempfile::tempdir()?;
    let gate = folder.path().join("open");
    let app = TestApp::new(&format!("--work {} --open-when {}", size.work.as_millis(), gate.display()))?;
    let flags = format!("--window 6s --container-concurrency 1 --max-scale {}", size.pods);
    let instance = Instance::start(&flags, &app.command).await?;
    let began = Instant::now();
    let clients = at_once(&instance, size.requests);
    // The apps wait, or the first pods could serve the whole burst before a slow host has started the others.
    instance.until_status("all pods are starting", |status| status.pods("starting") >= size.pods).await?;
    std::fs::write(gate, "")?;
    let responses = clients.join_all().await;
    let took = began.elapsed();
    wait_for("all pods listen", async || app.journal().of("open").count() >= size.pods).await?;
    report.count("answers 200", responses.iter().filter(|response| response.is_good()).count(), size.requests);
    let seen = app.journal();
    report.count("requests that the app saw", seen.of("begin").count(), size.requests);
    report.count("pods", seen.of("open").count(), size.pods);
    let made = || seen.of("exec").map(|exec| exec.at);
    let spread = made().max().unwrap_or(0).saturating_sub(made().min().unwrap_or(0));
    report.time("from the first process to the last", Duration::from_nanos(spread), ORDERED_WITHIN);
    report.count("most at once in one pod", seen.most_at_once(), 1);
    report.time("longest gap in a pod while a client waited", seen.longest_gap(), GAP_MAX);
    report.time("longest time from a pod's open port to its first request", seen.longest_first_wait(), FIRST_WAIT_MAX);
    report.note("all answered after", show(took));
    let requests = u32::try_from(size.requests).unwrap_or(u32::MAX);
    report.note("as fast as all pods from the start could", show(size.work * requests / size.pods as u32));
    Ok(report)
}

fn at_once(instance: &Instance, requests: usize) -> JoinSet<Response> {
    let mut clients = JoinSet::new();
    for id in 0..requests {
        let address = instance.address;
        clients.spawn(async move { Request::get(id).send(address).await.unwrap_or_default() });
    }
    clients
}
