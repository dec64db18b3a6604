//! `zeroscale simulate`: runs a scenario in virtual time and prints its cost.

use crate::EXIT_USAGE;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use input::printable;
use simulator::{Input, Plan, Report};
use std::io::{ErrorKind, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

const NOTES: &str = "\
A scenario is YAML. Its scaling keys are the flags of `zeroscale run`:

  duration: 1h
  container-concurrency: 10
  pod-start: 5s
  request-duration: 200ms
  load:
    unit: rps
    steps: {0s: 10, 10m: 200, 30m: 0}

Exit codes: 0 on success, 1 for an invalid or unreadable file, 64 for invalid usage.

Example: zeroscale simulate shop.yaml --sweep policy=zeroscale,knative,hpa,fixed --html report.html";

/// A shorter run shows no progress bar.
const PROGRESS_AFTER: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
#[command(after_help = NOTES)]
pub(crate) struct SimulateFlags {
    /// Scenario file [default: the default settings]
    #[arg(value_name = "SCENARIO", required_unless_present_any = ["trace", "set"])]
    scenario: Option<PathBuf>,
    /// Take the load from this CSV file, or from a recording's directory or file
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// CSV column that holds the load, by name or position
    #[arg(long, value_name = "NAME")]
    column: Option<String>,
    /// Unit of the load: concurrency, rps, rpm, requests (per row), cpu or millicores
    #[arg(long, value_name = "UNIT")]
    unit: Option<String>,
    /// Service or revision to take from a recording
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Override a key of the scenario, such as min-scale=1 or nodes.boot=2m; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Compare runs, such as window=30s,60s,5m or policy=zeroscale,knative,hpa,fixed; repeatable
    #[arg(long, value_name = "KEY=A,B,C")]
    sweep: Vec<String>,
    /// Also print the events of pods and nodes
    #[arg(long)]
    events: bool,
    /// Print JSON
    #[arg(long)]
    json: bool,
    /// Also write a self-contained report with charts
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

pub(crate) fn main(flags: &SimulateFlags) -> ExitCode {
    let Err(message) = simulate(flags) else { return ExitCode::SUCCESS };
    report!("{}", printable(&message));
    // A message starts with the flag or the file at fault.
    if message.starts_with("--") { ExitCode::from(EXIT_USAGE) } else { ExitCode::FAILURE }
}

fn simulate(flags: &SimulateFlags) -> Result<(), String> {
    let output = flags.html.as_ref().and_then(|path| path.canonicalize().ok());
    if output.is_some() && flags.scenario.iter().chain(&flags.trace).any(|path| path.canonicalize().ok() == output) {
        return Err("--html: the report would overwrite an input file".to_owned());
    }
    let report = run(&Plan::read(&input(flags))?)?;
    let text = if flags.json { report.json(flags.events) } else { report.text(flags.events) };
    report.notes().iter().for_each(|note| report!("{note}"));
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            return Err(format!("cannot print the results: {error}"));
        }
        _ => {}
    }
    let Some(path) = &flags.html else { return Ok(()) };
    std::fs::write(path, report.html()).map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn input(flags: &SimulateFlags) -> Input {
    let mut set: Vec<_> = flags.set.iter().map(|setting| ("--set", setting.clone())).collect();
    for (flag, value) in [("--column", &flags.column), ("--unit", &flags.unit), ("--service", &flags.service)] {
        set.extend(value.as_ref().map(|value| (flag, format!("load.{}={value}", &flag[2..]))));
    }
    Input { scenario: flags.scenario.clone(), trace: flags.trace.clone(), set, sweep: flags.sweep.clone() }
}

/// indicatif draws nothing unless stderr is a terminal.
fn run(plan: &Plan) -> Result<Report, String> {
    let style = ProgressStyle::with_template("simulating {wide_bar} {percent:>3}%, {eta} left");
    let bar = ProgressBar::with_draw_target(Some(plan.seconds()), ProgressDrawTarget::hidden());
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    let mut shown = false;
    let report = plan.run(|seconds| {
        if !shown && bar.elapsed() > PROGRESS_AFTER {
            bar.set_draw_target(ProgressDrawTarget::stderr());
            shown = true;
        }
        bar.set_position(seconds);
    });
    bar.finish_and_clear();
    report
}
