//! `zeroscale demo`: scales a built-in app from zero and back under a built-in load, using the
//! same components as `run`.
//!
//! | job | module |
//! | --- | --- |
//! | the app | [`sample_app`] |
//! | scheduling, sending and counting requests | [`schedule`], [`load`], [`tally`] |
//! | tracking pods | [`pod_history`] |
//! | `--ui`, `--doze` | [`with_ui`], [`doze`] |
//! | output | [`view`], [`screen`], [`summary`] |

mod doze;
mod load;
mod pod_history;
pub(crate) mod sample_app;
mod schedule;
mod screen;
mod summary;
mod tally;
mod view;
mod with_ui;

use crate::assemble::{self, Components};
use crate::cli::{Cli, Command};
use crate::settings::{self, Settings};
use crate::{EXIT_USAGE, admin, run};
use anyhow::Context;
use clap::Parser;
use pod_history::PodHistory;
use runtime::signals::{Ending, Signals};
use schedule::Schedule;
use screen::Screen;
use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};
use summary::Summary;
use tally::Tally;
use tokio_util::sync::{CancellationToken, DropGuard};
use view::Stage;

/// Ordinary `run` flags. The short window keeps the demo under a minute, and the small burst capacity lets
/// the path switch to direct.
const FLAGS: [&str; 18] = [
    "zeroscale",
    "run",
    "--name=sample",
    "--listen=127.0.0.1:0",
    "--container-concurrency=4",
    "--window=6s",
    "--target-burst-capacity=4",
    "--max-scale=10",
    "--grace=0s",
    "--stop-timeout=2s",
    "--start-timeout=20s",
    "--shutdown-timeout=2s",
    "--wait-limit=20s",
    "--timeout=20s",
    "--log-level=error",
    "--",
    "/proc/self/exe",
    sample_app::ARGUMENT,
];
/// Peak requests per second. At 40 ms each, that is a concurrency of 12 against a target of 2.8 per pod.
const PEAK_RATE: f64 = 300.0;
/// How long the idle service is shown before the load starts.
const IDLE_TIME: Duration = Duration::from_secs(1);
/// Counted from the last response; far longer than the window.
const SCALE_DOWN_TIMEOUT: Duration = Duration::from_secs(60);
const LOAD_MIN: Duration = Duration::from_secs(1);
const LOAD_MAX: Duration = Duration::from_secs(3600);

#[derive(Debug, clap::Args)]
pub(crate) struct DemoFlags {
    /// How long to send requests (1s to 1h)
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = model::duration::parse)]
    pub(crate) load: Duration,
    /// Show it in the dashboard, and repeat the load until Ctrl-C
    #[arg(long)]
    ui: bool,
    /// Open the dashboard in a browser
    #[arg(long, requires = "ui")]
    open: bool,
    /// Show a slow-starting app that dozes, and then wakes at once
    #[arg(long, conflicts_with_all = ["load", "ui"])]
    doze: bool,
}

pub(crate) fn main(flags: &DemoFlags) -> ExitCode {
    if !(LOAD_MIN..=LOAD_MAX).contains(&flags.load) {
        report!("--load: {:?} is not between 1s and 1h", flags.load);
        return ExitCode::from(EXIT_USAGE);
    }
    let settings =
        settings(if flags.doze { doze::FLAGS } else { &FLAGS }).map_err(|errors| anyhow::anyhow!(errors.join("; ")));
    match settings.and_then(|settings| run::on_runtime(play(flags, settings))) {
        Ok(code) => code,
        Err(error) => {
            report!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn settings(flags: &[&str]) -> Result<Settings, Vec<String>> {
    match Cli::try_parse_from(flags).map_err(|error| vec![error.to_string()])?.command {
        Command::Run(flags) => settings::from_flags(&flags),
        other => Err(vec![format!("the demo's flags are those of {other:?}")]),
    }
}

/// Installs no logger, because log lines would overwrite the view.
async fn play(flags: &DemoFlags, settings: Settings) -> anyhow::Result<ExitCode> {
    let signals = Signals::new()?;
    let listener = runtime::net::listen::listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))
        .context("cannot listen on 127.0.0.1")?;
    let (reaper, budget) = run::prepare();
    // Lets `status` and `why` find the demo from another terminal. Only the dashboard needs it.
    let socket = if flags.ui { Some(admin::open()?) } else { admin::open().ok() };
    let components = assemble::start(settings, vec![listener], None, reaper, budget)?;
    let source = admin::Source::new(&components, Default::default());
    let admin = socket.map(|socket| socket.serve(source.clone()));
    let code = if flags.ui {
        with_ui::play(flags, components, signals).await
    } else if flags.doze {
        doze::play(components, signals).await
    } else {
        in_terminal(flags.load, components, &source, signals).await
    };
    if let Some(admin) = admin {
        admin.close().await;
    }
    code
}

async fn in_terminal(
    load: Duration,
    components: Components,
    source: &admin::Source,
    mut signals: Signals,
) -> anyhow::Result<ExitCode> {
    let schedule = Schedule::new(load, PEAK_RATE);
    let tally = Arc::new(Tally::new()?);
    let screen = Screen::start(source.clone(), tally.clone(), schedule.peak())?;
    let played = tokio::select! {
        history = show(&components, schedule, &tally, |stage| screen.enter(stage)) => Ok(history),
        error = runtime::critical::ended() => Ok(Err(anyhow::Error::msg(error))),
        ending = signals.next() => Err(ending),
    };
    let peak_rates = screen.close();
    match played {
        Err(ending) => Ok(run::end(components, signals, ending).await),
        Ok(history) => {
            let decisions = source.decisions();
            let code = run::end(components, signals, Ending::Terminated).await;
            let summary = Summary { load, counts: tally.read(), peak_rates, history: history?, decisions };
            let text: String = summary.lines().iter().map(|line| format!("{line}\n")).collect();
            // A closed stdout does not fail the demo.
            let _ = std::io::stdout().write_all(format!("\n{text}").as_bytes());
            Ok(if summary.is_good() { code } else { ExitCode::FAILURE })
        }
    }
}

/// Runs the load, then waits for the last pod to exit.
async fn show(
    components: &Components,
    schedule: Schedule,
    tally: &Arc<Tally>,
    enter: impl Fn(Stage),
) -> anyhow::Result<PodHistory> {
    let mut snapshots = components.snapshots.clone();
    tokio::time::sleep(IDLE_TIME).await;
    enter(Stage::Load);
    let stop = CancellationToken::new();
    // Stops the load if this future is cancelled.
    let _stopping: DropGuard = stop.clone().drop_guard();
    let mut loading = load::start(components.address, schedule, tally.clone(), stop)?;
    let mut history = PodHistory::default();
    let mut limit = None::<Instant>;
    loop {
        history.observe(&snapshots.borrow_and_update(), Instant::now());
        if limit.is_some() && history.zero_since.is_some() {
            return Ok(history);
        }
        tokio::select! {
            changed = snapshots.changed() => changed.context("the platform stopped unexpectedly")?,
            over = &mut loading, if limit.is_none() => {
                over.context("the load generator stopped unexpectedly")?;
                enter(Stage::ScaleDown);
                limit = Some(Instant::now() + SCALE_DOWN_TIMEOUT);
            }
            () = until(limit) => return Ok(history),
        }
    }
}

async fn until(limit: Option<Instant>) {
    match limit {
        Some(limit) => tokio::time::sleep_until(limit.into()).await,
        None => std::future::pending().await,
    }
}
