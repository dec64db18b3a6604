//! `zeroscale demo --doze`: a slow-starting app has a cold start, dozes, and responds again at once.

use super::sample_app::{self, SLOW_STARTUP_TIME};
use crate::assemble::Components;
use crate::instance;
use anyhow::{Context, ensure};
use http::Request;
use http_proxy::client::simple::{SimpleClient, read_body};
use model::doze::Doze;
use model::service::Snapshot;
use policy::scaling::doze::{self, mebibytes};
use runtime::signals::{Ending, Signals};
use std::io::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Ordinary `run` flags, with the shortest window.
pub(super) const FLAGS: &[&str] = &[
    "zeroscale",
    "run",
    "--name=sample",
    "--listen=127.0.0.1:0",
    "--window=6s",
    "--doze=1h",
    "--doze-warm=/",
    "--log-level=error",
    "--",
    "/proc/self/exe",
    sample_app::ARGUMENT,
    sample_app::SLOW,
];
/// Far longer than the start, the window and the reclaim together.
const TIMEOUT: Duration = Duration::from_secs(90);
/// The sample app responds with one line.
const BODY_BYTES_MAX: usize = 1024;

pub(super) async fn play(components: Components, mut signals: Signals) -> anyhow::Result<ExitCode> {
    let (shown, ending) = tokio::select! {
        shown = tokio::time::timeout(TIMEOUT, show(&components)) => {
            (shown.context("the app did not doze in time").flatten(), Ending::Terminated)
        }
        ending = signals.next() => (Ok(()), ending),
    };
    let code = instance::end(components, signals, ending).await;
    shown.map(|()| code)
}

async fn show(components: &Components) -> anyhow::Result<()> {
    // A closed stdout does not fail the demo.
    let row = |label: &str, text: &str| _ = writeln!(std::io::stdout(), "{label:12}{text}");
    row("app", &format!("takes {SLOW_STARTUP_TIME:?} to start, and runs with --window 6s --doze 1h --doze-warm /"));
    row("cold start", &get(components).await?);
    row("running", &get(components).await?);
    row("idle", "waiting for the window to pass");
    let settled = |snapshot: &Snapshot| {
        let state = snapshot.revisions.values().find_map(|view| doze::dozing_state(view));
        state.filter(|state| state.memory.is_some() || !state.problems.is_empty()).cloned()
    };
    let mut snapshots = components.snapshots.clone();
    let state =
        snapshots.wait_for(|snapshot| settled(snapshot).is_some()).await.ok().and_then(|snapshot| settled(&snapshot));
    let Doze { memory, problems, .. } = state.context("the platform stopped unexpectedly")?;
    row("dozing", &doze::describe(memory.map(|(before, after)| (mebibytes(before), mebibytes(after))), &problems));
    row("wake-up", &get(components).await?);
    Ok(())
}

/// One request's time and response.
async fn get(components: &Components) -> anyhow::Result<String> {
    let began = Instant::now();
    let response = SimpleClient::connect(&components.address.to_string()).await?.send(Request::get("/")).await?;
    ensure!(response.status().is_success(), "the response has status {}", response.status());
    let body = read_body(response, BODY_BYTES_MAX).await?;
    Ok(format!("{:.1} ms, {}", began.elapsed().as_secs_f64() * 1e3, String::from_utf8_lossy(&body).trim_end()))
}
