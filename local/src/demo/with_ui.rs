//! `zeroscale demo --ui`: repeats the load while the dashboard shows it.

use super::schedule::Schedule;
use super::tally::Tally;
use super::{DemoFlags, PEAK_RATE, show, view};
use crate::admin::folder;
use crate::assemble::Components;
use crate::client::Port;
use crate::{instance, run, ui};
use anyhow::Context;
use runtime::critical;
use runtime::signals::{Ending, Signals};
use runtime::telemetry::log_writer;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long the service stays at zero between two rounds of load.
const PAUSE: Duration = Duration::from_secs(3);

/// Runs until a signal arrives.
pub(super) async fn play(flags: &DemoFlags, components: Components, mut signals: Signals) -> anyhow::Result<ExitCode> {
    let played = tokio::select! {
        Err(error) = dashboard(flags.open) => Err(error),
        Err(error) = repeat(&components, flags.load) => Err(error),
        error = critical::ended() => Err(anyhow::Error::msg(error)),
        ending = signals.next() => Ok(ending),
    };
    let code = instance::end(components, signals, *played.as_ref().unwrap_or(&Ending::Terminated)).await;
    played.map(|_| code)
}

/// Runs on its own thread, so that viewers cannot delay the autoscaler.
async fn dashboard(open: bool) -> anyhow::Result<!> {
    let socket = Port::Socket(folder::own()?.join(folder::file_name(std::process::id())));
    let (failed, failure) = oneshot::channel();
    let serve = move || failed.send(run::on_runtime(ui::serve(ui::ANY_PORT, ui::Sources::Given(vec![socket]), open)));
    std::thread::Builder::new().name("dashboard".to_owned()).spawn(serve)?;
    failure.await.context("the dashboard stopped unexpectedly")?
}

async fn repeat(components: &Components, load: Duration) -> anyhow::Result<!> {
    loop {
        let tally = Arc::new(Tally::new()?);
        let history = show(components, Schedule::new(load, PEAK_RATE), &tally, drop).await?;
        let counts = tally.read();
        let completed = counts.completed;
        let lost = counts.losses();
        let latency = view::latency(&counts);
        let line = format!("{completed} completed, {lost} lost; pods 0 -> {} -> 0; {latency}\n", history.peak);
        log_writer::stdout().push(line.as_bytes());
        tokio::time::sleep(PAUSE).await;
    }
}
