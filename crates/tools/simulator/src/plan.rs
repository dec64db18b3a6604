//! Combines a scenario file with the command line into a list of runs.

use crate::error::InputError;
use crate::load::{Profile, Trace, Unit};
use crate::model::{STEPS, Simulation};
use crate::report::Report;
use crate::scenario::document::{self, Document, Origin};
use crate::scenario::{Scenario, apps, manifest, scaling, values};
use crate::text::quote;
use input::error::Errors;
use input::field::Field;
use input::printable;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const SCENARIO_MIB_MAX: u64 = 1;
const SWEEP: Origin = Origin::Flag("--sweep");
const RUNS_MAX: usize = 64;
/// Simulated seconds between calls of the progress callback.
const PROGRESS_EVERY: u64 = 60;

/// What the command line says.
#[derive(Clone, Debug, Default)]
pub struct Input {
    pub scenario: Option<PathBuf>,
    /// A trace or a recording that replaces the scenario's load.
    pub trace: Option<PathBuf>,
    /// Overrides, each as the flag that gave it and `KEY=VALUE`.
    pub set: Vec<(&'static str, String)>,
    /// Each is `KEY=A,B,C`. Every combination is run.
    pub sweep: Vec<String>,
    /// Without it, the scenario cannot be a file of `up`.
    pub read_apps: Option<apps::Reader>,
}

/// The validated runs.
#[derive(Debug)]
pub struct Plan {
    name: String,
    runs: Vec<Run>,
    /// Each run's length in seconds.
    lengths: Vec<usize>,
    source: Source,
    /// The load of the first run, and of all if no key of the load is swept.
    profile: Profile,
    load_varies: bool,
}

/// A run's swept keys as `KEY=VALUE`, and all its settings.
type Run = (Vec<String>, Document);

/// Where the load comes from.
#[derive(Debug)]
struct Source {
    /// The scenario's folder, to which `load.trace` is relative.
    folder: PathBuf,
    trace: Option<PathBuf>,
    /// The unit of the scenario's own load, if `trace` replaces that.
    replaced_unit: Option<Unit>,
    metric_unit: Unit,
}

impl Plan {
    /// Reads the files and validates every run.
    ///
    /// # Errors
    /// A message that starts with the file and line, or with the flag, that is at fault.
    pub fn read(input: &Input) -> Result<Plan, String> {
        Plan::read_with(input, &|_, _| {}).map_err(InputError::into_message)
    }

    /// [`Plan::read`]. `progress` gets the bytes of the trace that have been read, and their total if it is known.
    pub fn read_with(input: &Input, progress: &dyn Fn(u64, Option<u64>)) -> Result<Plan, InputError> {
        let (mut document, notes) =
            input.scenario.as_deref().map(|path| settings(path, input)).transpose()?.unwrap_or_default();
        let replaced_unit = if input.trace.is_some() { remove_load(&mut document)? } else { None };
        for (flag, setting) in &input.set {
            let (key, value) = setting
                .split_once('=')
                .ok_or_else(|| InputError::Flag(format!("{flag}: {} is not KEY=VALUE", quote(setting))))?;
            document.set(key, value, &Origin::Flag(flag))?;
        }
        let source = Source {
            folder: input.scenario.as_deref().and_then(Path::parent).unwrap_or(Path::new("")).to_owned(),
            trace: input.trace.clone(),
            replaced_unit,
            metric_unit: scaling::default_unit(&document)?,
        };
        let file = input.scenario.as_ref().or(input.trace.as_ref()).and_then(|path| path.file_stem());
        let name =
            document.or("name", file.unwrap_or("scenario".as_ref()).to_string_lossy().into_owned(), values::text)?;
        let runs = input.sweep.iter().try_fold(vec![(Vec::new(), document)], |runs, sweep| expand(&runs, sweep))?;
        let first = &runs[0].1;
        let differs = |section| runs.iter().any(|(_, run)| !run.agrees_with(first, section, "load.scale"));
        let load_varies = differs("load") || differs("duration");
        let mut profile = source.read(first, progress)?;
        profile.notes.splice(..0, notes);
        let mut plan = Plan { name: printable(&name), runs, lengths: Vec::new(), source, profile, load_varies };
        let lengths = plan.runs.iter().map(|(_, run)| Ok(plan.scenario(run)?.load.seconds.len()));
        plan.lengths = lengths.collect::<Result<_, InputError>>()?;
        Ok(plan)
    }

    /// The simulated seconds of all runs.
    pub fn seconds(&self) -> u64 {
        self.lengths.iter().sum::<usize>() as u64
    }

    /// Simulates every run. `progress` gets the seconds simulated so far.
    ///
    /// # Errors
    /// If a swept trace can no longer be read.
    pub fn run(&self, mut progress: impl FnMut(u64)) -> Result<Report, String> {
        let longest = self.lengths.iter().copied().max().unwrap_or(0);
        let mut report = Report::new(&self.name, longest, self.profile.notes.clone());
        let mut steps: u64 = 0;
        for (swept, document) in &self.runs {
            let scenario = Arc::new(self.scenario(document).map_err(InputError::into_message)?);
            let mut simulation = Simulation::new(scenario.clone());
            while simulation.step() {
                steps += 1;
                if steps.is_multiple_of(PROGRESS_EVERY * STEPS) {
                    progress(steps / STEPS);
                }
            }
            report.add(swept, document.values(), &scenario, simulation);
        }
        Ok(report)
    }

    fn scenario(&self, document: &Document) -> Result<Scenario, InputError> {
        let own = self.load_varies.then(|| self.source.read(document, &|_, _| {})).transpose()?;
        Scenario::read(document, own.as_ref().unwrap_or(&self.profile))
    }
}

impl Source {
    fn read(&self, document: &Document, progress: &dyn Fn(u64, Option<u64>)) -> Result<Profile, InputError> {
        let named = document.get("load.trace", values::text)?.map(|path| self.folder.join(path));
        let trace = match &named {
            // A scenario that names its trace has always had the metric's unit as its default.
            Some(path) => Some(Trace { path, fallback_unit: Some(self.metric_unit), progress }),
            None => self.trace.as_deref().map(|path| Trace { path, fallback_unit: self.replaced_unit, progress }),
        };
        Profile::read(document, trace, self.metric_unit)
    }
}

/// Reads a scenario, or the settings of a service with notes on what the model lacks.
fn settings(path: &Path, input: &Input) -> Result<(Document, Vec<String>), InputError> {
    let file = path.display().to_string();
    let wanted = input.set.iter().rev().find_map(|(_, setting)| setting.strip_prefix("load.service="));
    if let Some(reader) = input.read_apps.filter(|_| path.is_dir()) {
        return apps::read(path, reader, wanted);
    }
    let text = input::read_text(path, SCENARIO_MIB_MAX).map_err(|error| format!("cannot read {file}: {error}"))?;
    let roots = document::trees(&file, &text)?;
    let has = |key| roots.iter().any(|root| Field::root(root, path, &Errors::default()).get(key).exists());
    match input.read_apps {
        Some(reader) if has("apps") => apps::read(path, reader, wanted),
        _ if has("kind") => manifest::read(path, &roots, wanted),
        _ => Ok((Document::of(&file, roots)?, Vec::new())),
    }
}

/// Makes room for `--trace`. The duration and the unit of a removed load do not describe the trace,
/// so the unit is only returned as a fallback.
fn remove_load(document: &mut Document) -> Result<Option<Unit>, InputError> {
    let sources = ["constant", "steps", "ramp", "sine", "bursts", "trace"];
    if !sources.map(|source| document.remove(&format!("load.{source}"))).contains(&true) {
        return Ok(None);
    }
    let unit = document.get("load.unit", Unit::parse)?;
    document.remove("duration");
    document.remove("load.unit");
    Ok(unit)
}

/// Multiplies the runs by the values of one sweep.
fn expand(runs: &[Run], sweep: &str) -> Result<Vec<Run>, InputError> {
    let parts =
        sweep.split_once('=').map(|(key, list)| (key.trim(), list.split(',').map(str::trim).collect::<Vec<_>>()));
    let Some((key, list)) = parts.filter(|(_, list)| !list.contains(&"")) else {
        return Err(InputError::Flag(format!("--sweep: {} is not KEY=A,B,C", quote(sweep))));
    };
    if runs.len() * list.len() > RUNS_MAX {
        return Err(InputError::Flag(format!("--sweep: more than {RUNS_MAX} combinations")));
    }
    if runs[0].1.origin(key) == Some(&SWEEP) {
        return Err(InputError::Flag(format!("--sweep: {} is swept twice", quote(key))));
    }
    let mut expanded = Vec::new();
    for (swept, document) in runs {
        for value in &list {
            let mut document = document.clone();
            document.set(key, value, &SWEEP)?;
            expanded.push(([&swept[..], &[printable(&format!("{key}={value}"))]].concat(), document));
        }
    }
    Ok(expanded)
}
