//! The history file: a JSON line for each revision, and one for each later change. Such a line replaces the revision's
//! records from the time of its first one, and a line without records removes them all. Invalid lines are skipped.

use super::{AGE_MAX, BYTES_MAX, History, Reasons, Record, Summary};
use crate::scaler::demand::SignalsReport;
use crate::scaler::kept::KeptReport;
use model::moment::Moment;
use model::revision::RevisionId;
use model::world::Path;
use policy::scaling::limit::{LimitKind, Step};
use policy::scaling::scale::Undecided;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Read, Write};
use std::sync::Arc;

const VERSION: u32 = 1;
/// Maximum length of a line, in bytes.
const LINE_MAX: u64 = 1 << 20;

#[derive(Serialize, Deserialize)]
struct Head {
    zeroscale_history: u32,
}

#[derive(Serialize, Deserialize)]
struct Line {
    revision: String,
    /// Oldest first.
    records: Vec<Row>,
    /// Keyed by record index.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    signals: BTreeMap<usize, Arc<SignalsReport>>,
    /// Keyed the same way.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    needs: BTreeMap<usize, KeptReport>,
    /// The indexes of the records that a learned capacity has raised.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    capacity: BTreeSet<usize>,
}

/// A [`Record`] as an array. Times are Unix milliseconds, and the `bool` marks the direct path.
#[derive(Serialize, Deserialize)]
struct Row(i64, i64, u32, Option<u32>, bool, i32, Result<SummaryRow, String>, Vec<(String, i32, i32)>);

/// A [`Summary`] as an array, in field order.
#[derive(Serialize, Deserialize)]
struct SummaryRow(i32, i32, u32, u32, f64, f64, f64, f64, (f32, f32), (f32, f32), bool, bool);

impl Row {
    fn of(record: &Record) -> Row {
        let Record { at, last, times, ordered, path, want, summary, reasons: _ } = record;
        let summary = summary.as_ref().map_err(|why| why.as_str().to_owned()).map(|summary| {
            let stable = summary.stable_range;
            let panic = summary.panic_range;
            SummaryRow(
                summary.desired,
                summary.excess_burst_capacity,
                summary.ready,
                summary.starting,
                summary.target,
                summary.stable,
                summary.panic,
                summary.ratio,
                stable,
                panic,
                summary.in_panic,
                summary.by_panic_window,
            )
        });
        let steps = record.steps().iter().map(|step| (step.limit.as_str().to_owned(), step.from, step.to)).collect();
        let direct = *path == Path::Direct;
        Row(at.unix_millis(), last.unix_millis(), *times, *ordered, direct, *want, summary, steps)
    }

    /// Returns `None` for an invalid row.
    fn record(
        self,
        signals: Option<Arc<SignalsReport>>,
        kept: Option<KeptReport>,
        by_capacity: bool,
    ) -> Option<Record> {
        let Row(at, last, times, ordered, direct, want, summary, steps) = self;
        let summary = match summary {
            Ok(row) => Ok(row.summary(by_capacity)?),
            Err(why) => Err(Undecided::parse(&why)?),
        };
        let step = |(limit, from, to): (String, i32, i32)| Some(Step { limit: LimitKind::parse(&limit)?, from, to });
        (at <= last).then_some(())?;
        Some(Record {
            at: Moment::from_unix_millis(at),
            last: Moment::from_unix_millis(last),
            times,
            ordered,
            path: if direct { Path::Direct } else { Path::Activator },
            want,
            summary,
            reasons: Reasons::new(steps.into_iter().map(step).collect::<Option<_>>()?, signals, kept),
        })
    }
}

impl SummaryRow {
    fn summary(self, by_capacity: bool) -> Option<Summary> {
        let SummaryRow(desired, spare, ready, starting, target, stable, panic, ratio, low, high, in_panic, by_panic) =
            self;
        let summary = Summary {
            desired,
            excess_burst_capacity: spare,
            ready,
            starting,
            target,
            stable,
            panic,
            ratio,
            stable_range: low,
            panic_range: high,
            in_panic,
            by_panic_window: by_panic,
            by_capacity,
        };
        summary.is_finite().then_some(summary)
    }
}

/// When the newest record began that a file has of each revision.
pub(crate) type Written = BTreeMap<RevisionId, Moment>;

pub(crate) fn write_head(to: &mut dyn Write) -> io::Result<()> {
    serde_json::to_writer(&mut *to, &Head { zeroscale_history: VERSION })?;
    to.write_all(b"\n")
}

pub(crate) fn write_line(to: &mut dyn Write, revision: &RevisionId, records: &[Record]) -> io::Result<()> {
    // JSON cannot represent NaN or infinity, which an average can be in strict mode.
    let is_valid = |record: &&Record| record.summary.as_ref().map_or(true, Summary::is_finite);
    let valid = || records.iter().filter(is_valid);
    if !records.is_empty() && valid().next().is_none() {
        return Ok(());
    }
    let records = valid().map(Row::of).collect();
    let signals = valid().enumerate().filter_map(|(index, record)| Some((index, record.signals()?.clone()))).collect();
    let needs = valid().enumerate().filter_map(|(index, record)| Some((index, record.kept()?.clone()))).collect();
    let capacity = valid().enumerate().filter(|(_, record)| record.is_by_capacity()).map(|(index, _)| index).collect();
    serde_json::to_writer(&mut *to, &Line { revision: revision.to_string(), records, signals, needs, capacity })?;
    to.write_all(b"\n")
}

/// Reads the records that have not expired. Once they exceed `bytes_max`, it reads no further revision.
pub(crate) fn read(mut from: impl BufRead, now: Moment, bytes_max: usize) -> io::Result<BTreeMap<RevisionId, History>> {
    let mut line = Vec::new();
    let mut next = |line: &mut Vec<u8>| -> io::Result<bool> {
        line.clear();
        from.by_ref().take(LINE_MAX).read_until(b'\n', line)?;
        if line.len() as u64 == LINE_MAX {
            return Err(io::Error::other("a line is too long"));
        }
        Ok(!line.is_empty())
    };
    let head: Option<Head> = if next(&mut line)? { serde_json::from_slice(&line).ok() } else { None };
    match head {
        Some(Head { zeroscale_history: VERSION }) => {}
        Some(Head { zeroscale_history: other }) => {
            return Err(io::Error::other(format!("unsupported format {other}; expected {VERSION}")));
        }
        None => return Err(io::Error::other("not a history file")),
    }
    let mut all = BTreeMap::<RevisionId, History>::new();
    let mut used = 0;
    while next(&mut line)? {
        let Ok(line) = serde_json::from_slice::<Line>(&line) else { continue };
        let Some((namespace, name)) = line.revision.split_once('/') else { continue };
        let id = RevisionId::new(namespace, name);
        let Some(mut history) = all.remove(&id).or_else(|| (used <= bytes_max).then(History::default)) else {
            continue;
        };
        used -= history.bytes();
        line.apply_to(&mut history, now);
        if history.since().is_some() {
            used += history.bytes();
            all.insert(id, history);
        }
    }
    Ok(all)
}

impl Line {
    fn apply_to(self, history: &mut History, now: Moment) {
        let Line { records, mut signals, mut needs, capacity, .. } = self;
        history.truncate(records.first().map_or(Moment::MIN, |first| Moment::from_unix_millis(first.0)));
        let mut newest = history.newest_first().next().map_or(Moment::MIN, |record| record.last);
        let record = |(index, row): (usize, Row)| {
            row.record(signals.remove(&index), needs.remove(&index), capacity.contains(&index))
        };
        for record in records.into_iter().enumerate().filter_map(record) {
            let is_valid = record.at >= newest && record.last <= now + std::time::Duration::from_secs(1);
            if is_valid && now.since(record.last) <= AGE_MAX {
                newest = record.last;
                history.push(record);
            }
        }
        history.shrink_to(BYTES_MAX);
    }
}
