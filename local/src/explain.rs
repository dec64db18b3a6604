//! `zeroscale explain`: replays a recording and compares the decisions.

mod show;

use crate::EXIT_USAGE;
use crate::cli::{ExplainFlags, ModeFlag};
use crate::record::files;
use anyhow::{Context, bail};
use autoscaler::diagnostics::explain::changes::Changes;
use autoscaler::diagnostics::explain::{Fault, LINE_MAX, Replay, Step, Told};
use model::compat::Compat;
use show::Printer;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// A replayed decision differs from the recorded one.
const EXIT_DIFFERS: u8 = 1;
/// A file is unreadable or invalid.
const EXIT_BAD_FILE: u8 = 2;

pub(crate) fn main(flags: &ExplainFlags) -> ExitCode {
    let mut changes = Changes::default();
    changes.compat = flags.mode.map(|mode| match mode {
        ModeFlag::Default => Compat::Better,
        ModeFlag::Strict => Compat::Strict,
    });
    for set in &flags.set {
        if let Err(fault) = changes.set(set) {
            report!("--set: {fault}");
            return ExitCode::from(EXIT_USAGE);
        }
    }
    let mut show = Printer::new(flags.json, changes.is_none() && changes.compat.is_none());
    let mut replay = Replay::new(changes);
    match explain(flags, &mut replay, &mut show) {
        Ok(_) if !replay.unknown_signals().is_empty() => {
            show.flush();
            replay.unknown_signals().iter().for_each(|name| report!("--set: the recording has no signal `{name}`"));
            ExitCode::from(EXIT_USAGE)
        }
        Ok(unknown) if !unknown.is_empty() => {
            show.flush();
            unknown.iter().for_each(|name| report!("--service: the recording has no decision for `{name}`"));
            ExitCode::from(EXIT_USAGE)
        }
        Ok(_) if show.end() => ExitCode::SUCCESS,
        Ok(_) => ExitCode::from(EXIT_DIFFERS),
        Err(error) => {
            show.flush();
            report!("{error:#}");
            ExitCode::from(EXIT_BAD_FILE)
        }
    }
}

/// Returns the names given with `--service` that no decision matched.
fn explain(flags: &ExplainFlags, replay: &mut Replay, show: &mut Printer) -> anyhow::Result<Vec<String>> {
    let mut unknown = flags.service.clone();
    for path in all(&flags.files)? {
        read(&path, |line| {
            let told = replay.line(line)?;
            if let Told::Decision(step) = &told {
                unknown.retain(|name| !is_called(step, name));
                if !flags.service.is_empty() && !flags.service.iter().any(|name| is_called(step, name)) {
                    return Ok(());
                }
            }
            show.print(&told);
            Ok(())
        })?;
    }
    Ok(unknown)
}

fn is_called(step: &Step, name: &str) -> bool {
    *name == *step.service
        || name == step.revision
        || step.revision.split_once('/').is_some_and(|(_, short)| short == name)
}

/// Expands each directory into its recording files, in order.
fn all(given: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for path in given {
        if path.is_dir() {
            let found = files::of(path)?;
            if found.is_empty() {
                bail!("no recording found in {}", path.display());
            }
            paths.extend(found);
        } else {
            paths.push(path.clone());
        }
    }
    Ok(paths)
}

/// Passes each line to `take`. A truncated last line, as left by a killed recorder, is skipped with a
/// warning.
fn read(path: &Path, mut take: impl FnMut(&[u8]) -> Result<(), Fault>) -> anyhow::Result<()> {
    let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
    let mut lines = BufReader::new(input::decode_stream(file));
    let mut line = Vec::new();
    let mut empty = true;
    for number in 1_u64.. {
        line.clear();
        let mut bounded = (&mut lines).take(LINE_MAX as u64);
        let length = bounded.read_until(b'\n', &mut line).with_context(|| format!("cannot read {}", path.display()))?;
        if length == 0 {
            if empty {
                bail!("{}: the file is empty", path.display());
            }
            break;
        }
        let terminated = line.ends_with(b"\n");
        if !terminated && length == LINE_MAX {
            bail!("{}:{number}: the line is longer than {LINE_MAX} bytes", path.display());
        }
        // Editors add blank lines, and remove the last newline.
        let line = line.trim_ascii_end();
        if line.is_empty() {
            continue;
        }
        if !terminated && serde_json::from_slice::<serde::de::IgnoredAny>(line).is_err() {
            if empty {
                bail!("{}: the file has no complete line", path.display());
            }
            report!("{}:{number}: skipping a truncated last line", path.display());
            break;
        }
        empty = false;
        if let Err(Fault { column, what }) = take(line) {
            let column = column.map(|column| format!(":{column}")).unwrap_or_default();
            bail!("{}:{number}{column}: {what}", path.display());
        }
    }
    Ok(())
}
