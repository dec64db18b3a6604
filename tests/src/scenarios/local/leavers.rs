//! Clients that disconnect before the app has started.

use crate::support::NEVER;
use crate::support::local::client::Request;
use crate::support::local::processes::resident_bytes;
use crate::support::local::{Instance, TestApp};
use crate::support::report::{Report, median_and_worst, show};
use anyhow::Context;
use std::time::Duration;
use tokio::task::JoinSet;

/// From the last one's leaving to the moment at which nobody is held for them.
const NOTICED: Duration = Duration::from_millis(100);
/// No timer may end a held request, or a client would seem to have been noticed.
const FLAGS: &str = "--window 6s --start-timeout 1h --wait-limit 1h --body-timeout 1h";

/// How much is done.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// Clients that leave, in each round.
    pub clients: usize,
    /// So many bytes each of them has to send; `None` = a GET.
    pub body_bytes: Option<usize>,
    /// Crowds, one after the other, each at zero.
    pub rounds: usize,
    /// How long they wait once all of them are held.
    pub patience: Duration,
    /// How much more memory the later rounds may take, in percent.
    pub growth_percent_max: u64,
}

/// Sends crowd after crowd. In each round but the first a patient client is
/// among them.
pub async fn run(size: Size) -> anyhow::Result<Report> {
    let mut report = Report::default();
    let folder = tempfile::tempdir()?;
    let gate = folder.path().join("open");
    let app = TestApp::new(&format!("--open-when {}", gate.display()))?;
    let instance = Instance::start(FLAGS, &app.command).await?;
    let (mut noticed, mut memory, mut served) = (Vec::new(), Vec::new(), 0);
    for round in 1..=size.rounds {
        instance.until_zero().await?;
        if round > 1 {
            std::fs::remove_file(&gate)?;
        }
        let patient = round > 1;
        let address = instance.address;
        let waiting = patient.then(|| tokio::spawn(async move { Request::get("patient").send(address).await }));
        let mut crowd = crowd(&instance, &size);
        instance.until_status("all are held", |status| status.held() == size.clients + usize::from(patient)).await?;
        tokio::time::sleep(size.patience).await;
        crowd.shutdown().await;
        let took =
            instance.until_status("nobody is held for those who left", |status| status.held() == usize::from(patient));
        noticed.push(took.await?);
        std::fs::write(&gate, "")?;
        if let Some(waiting) = waiting {
            served += usize::from(waiting.await?.is_ok_and(|response| response.is_good()));
        }
        instance.until_status("nobody is held", |status| status.held() == 0 && status.in_flight() == 0).await?;
        memory.push(resident_bytes(instance.pid()).context("it is gone")?);
    }
    let seen = app.journal();
    let (median, worst) = median_and_worst(noticed);
    report.note("clients that left, and rounds", format!("{} x {}", size.clients, size.rounds));
    report.note("bytes each had to send", size.body_bytes.map_or("no body".to_owned(), |bytes| bytes.to_string()));
    report.note("all noticed after the last had left, median", show(median));
    report.time("all noticed after the last had left, worst", worst, NOTICED);
    report.count("patient clients served", served, size.rounds - 1);
    let others = seen.of("begin").filter(|begin| begin.id != "patient").count();
    report.count("requests of the others that the app saw", others, 0);
    judge_memory(&mut report, &memory, size.growth_percent_max);
    Ok(report)
}

/// Memory after the last round beside that after the one in the middle.
fn judge_memory(report: &mut Report, memory: &[u64], percent_max: u64) {
    let middle = memory[(memory.len() - 1) / 2] as f64;
    let last = memory[memory.len() - 1] as f64;
    let mebibytes: Vec<String> = memory.iter().map(|bytes| format!("{:.1}", *bytes as f64 / 1048576.0)).collect();
    report.note("resident memory after each round, MiB", mebibytes.join(" "));
    let growth = 100.0 * (last / middle - 1.0);
    report.at_most("growth from the middle round to the last, %", growth.ceil() as u64, percent_max);
}

/// All come at once. Each disconnects when its task ends.
fn crowd(instance: &Instance, size: &Size) -> JoinSet<bool> {
    let mut clients = JoinSet::new();
    for id in 0..size.clients {
        let ask = Request { body_bytes: size.body_bytes, ..Request::get(id) };
        let address = instance.address;
        clients.spawn(async move { ask.leave_after(address, NEVER).await });
    }
    clients
}
