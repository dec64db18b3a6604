//! Apps that are killed, one after another, under a steady load of requests
//! that must not be sent twice.

use crate::support::local::client::{Request, Response};
use crate::support::local::instance::kill;
use crate::support::local::{Instance, TestApp};
use crate::support::report::{Report, show};
use crate::support::*;
use anyhow::Context;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

/// How much is done.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// Pods.
    pub pods: usize,
    /// Requests a second.
    pub rate: u32,
    /// For how long.
    pub time: Duration,
    /// Apps that are killed meanwhile.
    pub kills: u32,
}

/// Requests at one pod at a time, and how long each takes.
const LIMIT: usize = 10;
const WORK_MS: u32 = 20;

/// Sends the load, kills, and judges by what the apps wrote down.
pub async fn run(size: Size) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let app = TestApp::new(&format!("--work {WORK_MS}"))?;
    let pods = size.pods;
    let flags = format!("--window 6s --container-concurrency {LIMIT} --min-scale {pods} --max-scale {pods}");
    let instance = Instance::start(&flags, &app.command).await?;
    instance.until_status("the pods are ready", |status| status.pods("ready") == pods).await?;

    let began = Instant::now();
    let mut clients = JoinSet::new();
    for n in 0..(f64::from(size.rate) * size.time.as_secs_f64()) as u32 {
        let (address, due) = (instance.address, began + Duration::from_secs(1) * n / size.rate);
        clients.spawn(async move {
            sleep_until(due).await;
            let id = format!("post-{n}");
            (id.clone(), Request::get(id).body(10).send(address).await.unwrap_or_default())
        });
    }
    for killed in 1..=size.kills as usize {
        // Each pause begins when all pods are ready, because an exit in a pod's first moments is a failed start.
        sleep(size.time / (size.kills + 1)).await;
        kill(instance.apps().first().context("an app runs")?.pid, Signal::KILL)?;
        wait_for("another app listens", async || app.journal().of("open").count() >= pods + killed).await?;
        instance.until_status("the pods are ready again", |status| status.pods("ready") == pods).await?;
    }
    let responses = clients.join_all().await;
    let took = began.elapsed();

    let seen = app.journal();
    let mut begins: BTreeMap<&str, usize> = BTreeMap::new();
    seen.of("begin").for_each(|begin| *begins.entry(&begin.id).or_default() += 1);
    let failed: Vec<&(String, Response)> = responses.iter().filter(|response| !response.1.is_good()).collect();
    let told = |response: &Response| response.status == 502 && response.reason() == Some("reset_before_answer");
    let untold = failed.iter().filter(|response| !told(&response.1));
    let texts: Vec<&str> = untold.map(|response| response.1.text.lines().next().unwrap_or("no response")).collect();
    report.holds("failures without their reason", texts.is_empty(), format!("{texts:?}"));
    let in_hands = size.kills as usize * LIMIT;
    report.at_most("requests that failed", failed.len() as u64, in_hands as u64);
    let unseen = failed.iter().filter(|response| !begins.contains_key(response.0.as_str()));
    report.note("of them, in an app's hands and not read by it yet", unseen.count());
    report.count("requests that apps saw twice", begins.values().filter(|times| **times > 1).count(), 0);
    report.count("processes", seen.of("open").count(), pods + size.kills as usize);
    report.note("requests", responses.len());
    report.note("all answered after", show(took));
    report.time("later than the load itself", took.saturating_sub(size.time), Duration::from_secs(1));
    Ok(report)
}
