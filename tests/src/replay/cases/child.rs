//! `replay __case`: one case in the namespace that it was started in.
//!
//! The job comes as a line of JSON on stdin, the report leaves as JSON on stdout. A
//! process of its own can have a namespace of its own without `unsafe`, and
//! whatever goes wrong in it stays there.

use super::case::{Case, Kind, Step};
use super::observed::Observed;
use super::stage::Stage;
use super::untimed::{self, Timeline};
use super::{compare, judge, steps, table};
use crate::replay::row::Miss;
use crate::support::TIMEOUT;
use anyhow::{Context, bail};
use model::compat::Compat;
use rustix::process::{Signal, kill_current_process_group};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::io::{self, BufRead, Write};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::thread;
use std::time::{Duration, Instant};

/// The hidden word on the command line.
pub const WORD: &str = "__case";

/// What a child is to do.
#[derive(Debug, Deserialize, Serialize)]
pub struct Job {
    /// The row, as it stands in the file: the order of routes counts.
    pub row: String,
    /// The sidecar.
    pub binary: PathBuf,
    /// In strict mode.
    pub strict: bool,
    /// The namespace is its own, and loopback is still down.
    pub namespace: bool,
    /// The row runs without upper limits on time.
    pub is_untimed: bool,
}

/// What came of a case.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct Report {
    /// Why it does not pass.
    pub why: Option<String>,
    /// The first step that is not as recorded, of a row to be matched.
    pub step: Option<usize>,
    /// There is no check for it.
    pub not_judged: bool,
    /// The outcome of each step that was taken.
    pub got: Vec<Value>,
    /// The end of what the sidecar wrote.
    pub last_words: String,
}

/// How long a step whose outcome lags may take until it is as recorded.
const LAGS_AT_MOST: Duration = Duration::from_millis(400);

/// How often it is looked at again.
const LOOK: Duration = Duration::from_millis(20);

/// Runs the job on stdin.
pub fn main() -> ExitCode {
    let report = work().unwrap_or_else(|error| Report { why: Some(format!("{error:#}")), ..Report::default() });
    let written = serde_json::to_vec(&report).map_err(io::Error::other);
    match written.and_then(|text| io::stdout().lock().write_all(&text)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn work() -> anyhow::Result<Report> {
    let mut text = String::new();
    io::stdin().lock().read_line(&mut text)?;
    thread::spawn(end_with_the_parent);
    let job: Job = serde_json::from_str(&text).context("the job makes no sense")?;
    let mut case: Case = serde_json::from_str(&job.row).context("malformed row")?;
    if job.is_untimed {
        untimed::lift_upper_limits(&mut case);
    }
    if job.namespace {
        loopback_up()?;
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let mode = if job.strict { Compat::Strict } else { Compat::Better };
    Ok(runtime.block_on(run(&case, mode, &job)))
}

/// The parent holds the other end of stdin for as long as it wants the
/// report: when it is interrupted or killed, nothing of the case may stay.
fn end_with_the_parent() {
    let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
    let _ = kill_current_process_group(Signal::KILL);
    // The first process of a namespace outlives signals, but not this; and
    // the namespace does not outlive it.
    std::process::exit(1);
}

fn loopback_up() -> anyhow::Result<()> {
    let mut ip = Command::new("ip");
    // The report alone goes to stdout.
    ip.args(["link", "set", "lo", "up"]).stdin(Stdio::null()).stdout(Stdio::null());
    let set = ip.status().context("running `ip` (iproute2)")?;
    if !set.success() {
        bail!("`ip link set lo up` failed");
    }
    Ok(())
}

async fn run(case: &Case, mode: Compat, job: &Job) -> Report {
    let mut report = Report::default();
    let mut fault = None;
    let staged = Instant::now();
    match Stage::set(case, mode, &job.binary).await {
        Err(error) => fault = Some(format!("{error:#}")),
        Ok(mut stage) => {
            let mut timeline = Timeline::new(case, staged);
            for (number, step) in case.steps.iter().enumerate() {
                stage.log.hold_pauses(step.patience.recorded_max_ms);
                if let Err(error) = take(&mut stage, &mut timeline, case, mode, &mut report.got).await {
                    fault = Some(format!("step {number} ({}): {error:#}", step.op.name()));
                    report.step = Some(number);
                    break;
                }
                if judge::decides(case) && compare::step(step, &report.got[number]).is_err() {
                    break;
                }
            }
            report.last_words = stage.last_words();
        }
    }
    let mut steps = case.steps.iter().zip(&report.got);
    report.step = steps.position(|(step, got)| compare::step(step, got).is_err()).or(report.step);
    match judge::judge(&Observed { case, got: &report.got, mode }) {
        // A difference seen before says more than where it led to.
        Err(Miss::Differs(why)) => report.why = Some(fault.map_or(why.clone(), |fault| format!("{why}; then {fault}"))),
        Err(Miss::NotJudged) => report.not_judged = true,
        Ok(()) => report.why = fault,
    }
    report
}

/// Takes the next step and appends its outcome to `got`. It looks again for a while when that outcome may lag.
async fn take(
    stage: &mut Stage,
    timeline: &mut Timeline,
    case: &Case,
    mode: Compat,
    got: &mut Vec<Value>,
) -> anyhow::Result<()> {
    let step = &case.steps[got.len()];
    let began = Instant::now();
    loop {
        let mut outcome = steps::take(stage, step).await?;
        timeline.note(step, &mut outcome);
        let lags = steps::lags(&step.op, &outcome);
        got.push(outcome);
        if !lags || began.elapsed() >= lag_max(step, &Observed { case, got, mode }) {
            return Ok(());
        }
        got.pop();
        tokio::time::sleep(LOOK).await;
    }
}

/// How long the step that was taken last may take to show another outcome.
fn lag_max(step: &Step, seen: &Observed) -> Duration {
    let case = seen.case;
    let number = seen.got.len() - 1;
    let is_as_recorded = compare::step(step, &seen.got[number]).is_ok();
    let is_named = table::difference(case, seen.mode).is_some_and(|named| named.step == number);
    let fails = match case.verdict {
        Kind::Match => !is_as_recorded && !is_named,
        // Named checks need the outcome of every step.
        Kind::Quirk | Kind::Flaw => {
            number + 1 == case.steps.len() && matches!(judge::judge(seen), Err(Miss::Differs(_)))
        }
    };
    if fails && case.is_untimed {
        TIMEOUT
    } else if is_as_recorded || case.verdict == Kind::Flaw {
        Duration::ZERO
    } else {
        LAGS_AT_MOST
    }
}
