//! Extracts one service's load from the files of `zeroscale record`.
//!
//! Only the stats are read. The default is the arrival rate, because the recorded concurrency
//! includes the waiting that the recorded settings caused.

use super::{Profile, SECONDS_MAX, Unit, VALUE_MAX};
use crate::error::InputError;
use crate::scenario::document::Document;
use crate::scenario::values;
use crate::text::{self, quote};
use autoscaler::diagnostics::explain::LINE_MAX;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

const NANOS: i64 = 1_000_000_000;

#[derive(Deserialize)]
struct Line {
    head: Option<Head>,
    revision: Option<Revision>,
    input: Option<Input>,
    gap: Option<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
struct Head {
    format: u32,
}

#[derive(Deserialize)]
struct Revision {
    n: u32,
    id: String,
    view: serde_json::Value,
}

#[derive(Deserialize)]
struct Input {
    n: u32,
    now: i64,
    got: serde_json::Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Stat {
    concurrency: f64,
    proxied_concurrency: f64,
    requests: f64,
    proxied_requests: f64,
}

/// The sum of a second's stats.
#[derive(Clone, Copy, Default)]
struct Sum {
    concurrency: f64,
    requests: f64,
}

#[derive(Default)]
struct Reader {
    wanted: Option<String>,
    /// The revisions of the wanted service in the current file.
    selected: BTreeSet<u32>,
    /// All services as `namespace/name`, and those that are selected.
    services: BTreeSet<String>,
    matching: BTreeSet<String>,
    seconds: BTreeMap<i64, Sum>,
    /// What the sidecars got from activators, which excludes the time in the activators' queues.
    proxied: Sum,
    starts: Vec<u64>,
    gaps: usize,
}

pub(super) fn read(path: &Path, document: &Document, unit: Option<Unit>) -> Result<Profile, InputError> {
    if !matches!(unit, None | Some(Unit::Rps | Unit::Concurrency)) {
        return Err(document.error("load.unit", "must be rps or concurrency for a recording"));
    }
    let mut reader = Reader { wanted: document.get("load.service", values::text)?, ..Reader::default() };
    for file in files(path)? {
        reader.file(&file)?;
    }
    reader.profile(unit).map_err(|problem| format!("{}: {problem}", path.display()).into())
}

fn files(path: &Path) -> Result<Vec<PathBuf>, String> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let entries = path.read_dir().map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|file| !file.is_dir() && file.extension().is_some_and(|extension| extension == "jsonl"));
    files.sort();
    Ok(files)
}

impl Reader {
    fn file(&mut self, path: &Path) -> Result<(), String> {
        let unreadable = |error| format!("cannot read {}: {error}", path.display());
        let mut file = BufReader::new(input::decode_stream(File::open(path).map_err(unreadable)?));
        let mut line = String::new();
        for number in 1_u64.. {
            line.clear();
            let length = (&mut file).take(LINE_MAX as u64).read_line(&mut line).map_err(unreadable)?;
            let result = match serde_json::from_str(&line) {
                Ok(line) => self.line(line),
                // A killed recorder truncates its last line.
                Err(_) if !line.ends_with('\n') && length < LINE_MAX => break,
                Err(_) if line.trim().is_empty() => Ok(()),
                Err(error) => Err(format!("not a line of a recording: {error}")),
            };
            result.map_err(|problem| format!("{}:{number}: {problem}", path.display()))?;
        }
        Ok(())
    }

    fn line(&mut self, line: Line) -> Result<(), String> {
        match line.head {
            Some(Head { format: 1 }) => self.selected.clear(),
            Some(Head { format }) => return Err(format!("`format`: unsupported version {format}")),
            None => {}
        }
        self.gaps += usize::from(line.gap.is_some());
        if let Some(revision) = line.revision {
            self.revision(&revision);
        }
        line.input.filter(|input| self.selected.contains(&input.n)).map_or(Ok(()), |input| self.input(&input))
    }

    fn revision(&mut self, Revision { n, id, view }: &Revision) {
        let (namespace, name) = id.split_once('/').unwrap_or(("", id));
        let service = view["spec"]["service"].as_str().unwrap_or(name);
        let qualified = format!("{namespace}/{service}");
        if self.wanted.as_deref().is_none_or(|wanted| [service, &qualified, name, id].contains(&wanted)) {
            self.selected.insert(*n);
            self.matching.insert(qualified.clone());
        }
        self.services.insert(qualified);
    }

    fn input(&mut self, Input { now, got, .. }: &Input) -> Result<(), String> {
        let pods = got["view"]["pods"].as_array().into_iter().flatten();
        self.starts.extend(pods.filter_map(|pod| pod["start_took"].as_u64()));
        let report = if got["stat"].is_null() { &got["scraped"] } else { &got["stat"] };
        // The autoscaler has dropped a stat that is not a number.
        let stat = Stat::deserialize(&report["stat"]).unwrap_or_default();
        // A regular report covers the second before it.
        let is_regular = !report.is_null() && report["urgent"] != true;
        let sum = self.seconds.entry(now / NANOS - i64::from(is_regular)).or_default();
        sum.concurrency += stat.concurrency - stat.proxied_concurrency;
        sum.requests += stat.requests - stat.proxied_requests;
        self.proxied.concurrency += stat.proxied_concurrency;
        self.proxied.requests += stat.proxied_requests;
        match self.span() {
            Some((first, last)) if last - first >= SECONDS_MAX as i64 => Err("the recording exceeds 31 days".into()),
            _ => Ok(()),
        }
    }

    fn span(&self) -> Option<(i64, i64)> {
        Some((*self.seconds.first_key_value()?.0, *self.seconds.last_key_value()?.0))
    }

    fn profile(mut self, unit: Option<Unit>) -> Result<Profile, String> {
        let names = self.services.iter().take(10).map(|name| quote(name)).collect::<Vec<_>>().join(", ");
        let (service, (first, last)) = match (self.matching.len(), self.matching.first(), self.span()) {
            (1, Some(service), Some(span)) => (quote(service), span),
            (2.., ..) => return Err(format!("choose a service with --service or load.service: {names}")),
            (0, ..) if !names.is_empty() => return Err(format!("no such service; the recording has {names}")),
            _ => return Err("no recorded load found".to_owned()),
        };
        let total = self.seconds.values().fold(Sum::default(), |total, sum| Sum {
            concurrency: total.concurrency + sum.concurrency,
            requests: total.requests + sum.requests,
        });
        // Connections that were opened before the recording have no arrivals in it.
        let unit = unit.unwrap_or(if total.requests >= 1.0 { Unit::Rps } else { Unit::Concurrency });
        let value = |second| {
            let sum = self.seconds.get(&second).copied().unwrap_or_default();
            if unit == Unit::Rps { sum.requests } else { sum.concurrency }.clamp(0.0, VALUE_MAX)
        };
        let mut profile = Profile::new((first..=last).map(value).collect(), unit);
        let measured = if self.proxied.requests * 2.0 >= total.requests { self.proxied } else { total };
        let duration = Duration::try_from_secs_f64(measured.concurrency / measured.requests).ok();
        profile.request_duration = duration.map(in_millis);
        self.starts.sort_unstable();
        profile.pod_start = self.starts.get(self.starts.len() / 2).map(|nanos| in_millis(Duration::from_nanos(*nanos)));
        profile.notes.push(format!("Read {} of {service} from the recording.", unit.description()));
        for (key, measured) in [("request-duration", profile.request_duration), ("pod-start", profile.pod_start)] {
            profile.notes.extend(measured.map(|span| format!("The recorded {key} is {}.", text::duration(span))));
        }
        if self.gaps > 0 {
            profile.notes.push(format!("The recording has {} gaps, in which load is missing.", self.gaps));
        }
        Ok(profile)
    }
}

/// Rounds to whole milliseconds within the range of a scenario's durations.
fn in_millis(span: Duration) -> Duration {
    Duration::from_millis((span.as_secs_f64() * 1000.0).round().clamp(1.0, 3_600_000.0) as u64)
}
