//! Steps on the process: its end, and what it wrote.

use super::super::pattern::Pattern;
use super::super::stage::Stage;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

pub(super) fn signal(stage: &mut Stage, name: &str) -> anyhow::Result<()> {
    let signal = match name {
        "TERM" => Signal::TERM,
        "INT" => Signal::INT,
        other => anyhow::bail!("malformed row: signal {other}"),
    };
    stage.signalled = Instant::now();
    crate::support::local::instance::kill(stage.sidecar.pid(), signal)
}

pub(super) async fn wait_exit(stage: &Stage, limit: Duration) -> Value {
    match stage.sidecar.exit_code_within(limit).await {
        Some(code) => {
            json!({ "exit_code": code, "elapsed_ms_since_signal_or_start": stage.signalled.elapsed().as_millis() })
        }
        None => json!({ "running": true }),
    }
}

/// The lines that match; and all of them, for checks that look for more than
/// the original's words.
pub(super) fn lines(all: Vec<String>, grep: Option<&str>) -> anyhow::Result<Value> {
    let grep = grep.map(Pattern::new).transpose()?;
    let fits = |line: &&String| grep.as_ref().is_none_or(|grep| grep.is_match(line));
    let lines: Vec<&String> = all.iter().filter(fits).collect();
    Ok(json!({ "lines": lines, "all": all }))
}
