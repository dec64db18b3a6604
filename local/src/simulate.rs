//! `zeroscale simulate`: runs a scenario in virtual time and prints its cost.

use crate::EXIT_USAGE;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use input::printable;
use simulator::{Input, InputError, Plan};
use std::cell::Cell;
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
    /// Scenario file, or an apps file, Service or ScaledService to take the settings from [default: the default settings]
    #[arg(value_name = "SCENARIO", required_unless_present_any = ["trace", "set"])]
    scenario: Option<PathBuf>,
    /// Take the load from this CSV file, access log, Prometheus range JSON or Azure trace, gzipped or not, or from a recording
    #[arg(long, value_name = "FILE")]
    trace: Option<PathBuf>,
    /// CSV column that holds the load, by name or position
    #[arg(long, value_name = "NAME")]
    column: Option<String>,
    /// Unit of the load: requests (a count per row), counter (cumulative), events (each row is one request), rps, rpm, rph, concurrency, cpu, millicores or cpu-seconds
    #[arg(long, value_name = "UNIT")]
    unit: Option<String>,
    /// Unit of the requests' durations in the trace: s, ms, us or ns
    #[arg(long, value_name = "UNIT")]
    duration_unit: Option<String>,
    /// Service to take from the trace, and from a file with several
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Override a key of the scenario, such as min-scale=1 or nodes.boot=2m; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Compare runs, such as sleep-after=1m,10m or policy=zeroscale,knative,hpa,fixed; repeatable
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
    let Err(error) = simulate(flags) else { return ExitCode::SUCCESS };
    let code = if matches!(error, InputError::Flag(_)) { ExitCode::from(EXIT_USAGE) } else { ExitCode::FAILURE };
    report!("{}", printable(&error.into_message()));
    code
}

fn simulate(flags: &SimulateFlags) -> Result<(), InputError> {
    let output = flags.html.as_ref().and_then(|path| path.canonicalize().ok());
    if output.is_some() && flags.scenario.iter().chain(&flags.trace).any(|path| path.canonicalize().ok() == output) {
        return Err(InputError::Flag("--html: the report would overwrite an input file".to_owned()));
    }
    let plan = with_progress("reading", |progress| Plan::read_with(&input(flags), progress))?;
    let report = with_progress("simulating", |progress| plan.run(|seconds| progress(seconds, Some(plan.seconds()))))?;
    let text = if flags.json { report.json(flags.events) } else { report.text(flags.events) };
    report.notes().iter().for_each(|note| report!("{note}"));
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            return Err(format!("cannot print the results: {error}").into());
        }
        _ => {}
    }
    let Some(path) = &flags.html else { return Ok(()) };
    std::fs::write(path, report.html()).map_err(|error| format!("cannot write {}: {error}", path.display()).into())
}

fn input(flags: &SimulateFlags) -> Input {
    let mut set: Vec<_> = flags.set.iter().map(|setting| ("--set", setting.clone())).collect();
    let SimulateFlags { column, unit, duration_unit, service, .. } = flags;
    for (flag, value) in
        [("--column", column), ("--unit", unit), ("--duration-unit", duration_unit), ("--service", service)]
    {
        set.extend(value.as_ref().map(|value| (flag, format!("load.{}={value}", &flag[2..]))));
    }
    Input {
        scenario: flags.scenario.clone(),
        trace: flags.trace.clone(),
        set,
        sweep: flags.sweep.clone(),
        read_apps: Some(crate::up::simulated::read),
    }
}

/// Runs `work`, which reports how far it is and of what total. indicatif draws nothing unless stderr is a terminal.
fn with_progress<T>(what: &str, work: impl FnOnce(&dyn Fn(u64, Option<u64>)) -> T) -> T {
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::hidden());
    let is_shown = Cell::new(false);
    let result = work(&|done, total| {
        if !is_shown.get() && bar.elapsed() > PROGRESS_AFTER {
            let shape = if total.is_some() { "{wide_bar} {percent:>3}%, {eta} left" } else { "{bytes}" };
            let style = ProgressStyle::with_template(&format!("{what} {shape}"));
            bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
            total.into_iter().for_each(|total| bar.set_length(total));
            bar.set_draw_target(ProgressDrawTarget::stderr());
            is_shown.set(true);
        }
        bar.set_position(done);
    });
    bar.finish_and_clear();
    result
}
