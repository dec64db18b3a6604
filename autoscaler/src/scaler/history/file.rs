//! The file that stores the histories, as lines of JSON.
//!
//! A head with the version is followed by one line for each revision. Later saves append lines with changes. Such a
//! line replaces the revision's records from the time of the line's first record on, and a line without records
//! removes them all. Invalid lines are skipped.

use super::{AGE_MAX, BYTES_MAX, History, Reasons, Record, Summary};
use crate::scaler::demand::SignalsReport;
use crate::scaler::kept::KeptReport;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Path;
use policy::scaling::limit::{LimitKind, Step};
use policy::scaling::scale::Undecided;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Read, Write};
use std::sync::Arc;
use std::time::Duration;

const VERSION: u32 = 1;
/// Maximum length of a line, in bytes.
const LINE_MAX: u64 = 1 << 20;
/// How far in the future a record may end. Later records were written before the clock stepped back.
const FUTURE_MAX: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Head {
    /// The version of the format.
    zeroscale_history: u32,
}

#[derive(Default, Serialize, Deserialize)]
struct Line {
    revision: String,
    /// Oldest first.
    records: Vec<Row>,
    /// The signals' demand of each record that has one, by its index in `records`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    signals: BTreeMap<usize, Arc<SignalsReport>>,
    /// The need that has raised a record's order, by the record's index.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    needs: BTreeMap<usize, KeptReport>,
    /// The indexes of the records that a learned capacity has raised. Their rows spell that limit as a schedule's.
    #[serde(rename = "capacity", default, skip_serializing_if = "BTreeSet::is_empty")]
    by_capacity: BTreeSet<usize>,
}

/// A [`Record`] as an array, which keeps the file small. [`Row::record`] names the elements. Times are Unix
/// milliseconds.
#[derive(Serialize, Deserialize)]
struct Row(i64, i64, u32, Option<u32>, bool, i32, Result<SummaryRow, String>, Vec<StepRow>);

/// A [`Step`] as an array: the limit's name, and the pod count before and after it.
type StepRow = (String, i32, i32);

/// A [`Summary`] as an array. [`SummaryRow::summary`] names the elements.
#[derive(Serialize, Deserialize)]
struct SummaryRow(i32, i32, u32, u32, f64, f64, f64, f64, (f32, f32), (f32, f32), bool, bool);

impl Row {
    fn of(record: &Record) -> Row {
        let Record { at, last, times, wanted, path, bounded, summary, reasons: _ } = record;
        let summary = match summary {
            Ok(summary) => Ok(SummaryRow::of(summary)),
            Err(undecided) => Err(undecided.as_str().to_owned()),
        };
        let stored = |limit| if limit == LimitKind::Capacity { LimitKind::Schedule } else { limit };
        let steps =
            record.steps().iter().map(|step| (stored(step.limit).as_str().to_owned(), step.from, step.to)).collect();
        let is_direct = *path == Path::Direct;
        Row(at.unix_millis(), last.unix_millis(), *times, *wanted, is_direct, *bounded, summary, steps)
    }

    /// Returns the time of the record's first decision.
    fn at(&self) -> Moment {
        let Row(at, ..) = self;
        Moment::from_unix_millis(*at)
    }

    /// Returns `None` for an invalid row.
    fn record(
        self,
        signals: Option<Arc<SignalsReport>>,
        kept: Option<KeptReport>,
        by_capacity: bool,
    ) -> Option<Record> {
        let Row(at, last, times, wanted, is_direct, bounded, summary, step_rows) = self;
        if at > last {
            return None;
        }
        let summary = match summary {
            Ok(row) => Ok(row.summary()?),
            Err(undecided) => Err(Undecided::parse(&undecided)?),
        };
        let mut steps = Vec::new();
        for (limit, from, to) in step_rows {
            let limit = match LimitKind::parse(&limit)? {
                LimitKind::Schedule if by_capacity => LimitKind::Capacity,
                limit => limit,
            };
            steps.push(Step { limit, from, to });
        }
        Some(Record {
            at: Moment::from_unix_millis(at),
            last: Moment::from_unix_millis(last),
            times,
            wanted,
            path: if is_direct { Path::Direct } else { Path::Activator },
            bounded,
            summary,
            reasons: Reasons::new(steps.into(), signals, kept),
        })
    }
}

impl SummaryRow {
    fn of(summary: &Summary) -> SummaryRow {
        SummaryRow(
            summary.desired,
            summary.excess_burst_capacity,
            summary.ready,
            summary.starting,
            summary.target,
            summary.stable,
            summary.panic,
            summary.ratio,
            summary.stable_range,
            summary.panic_range,
            summary.in_panic,
            summary.by_panic_window,
        )
    }

    /// Returns `None` if a number is not finite.
    fn summary(self) -> Option<Summary> {
        let SummaryRow(
            desired,
            excess_burst_capacity,
            ready,
            starting,
            target,
            stable,
            panic,
            ratio,
            stable_range,
            panic_range,
            in_panic,
            by_panic_window,
        ) = self;
        let summary = Summary {
            desired,
            excess_burst_capacity,
            ready,
            starting,
            target,
            stable,
            panic,
            ratio,
            stable_range,
            panic_range,
            in_panic,
            by_panic_window,
        };
        summary.is_finite().then_some(summary)
    }
}

impl Line {
    fn push(&mut self, record: &Record) {
        let index = self.records.len();
        self.records.push(Row::of(record));
        if let Some(signals) = record.signals() {
            self.signals.insert(index, signals.clone());
        }
        if let Some(kept) = record.kept() {
            self.needs.insert(index, kept.clone());
        }
        if record.is_by_capacity() {
            self.by_capacity.insert(index);
        }
    }

    /// Replaces the records of `history` from the line's first record on.
    fn apply_to(self, history: &mut History, now: Moment) {
        let Line { records, mut signals, mut needs, by_capacity, .. } = self;
        // A line without records replaces the whole history.
        let replaced_from = records.first().map_or(Moment::MIN, Row::at);
        history.truncate(replaced_from);
        if history.records.is_empty() {
            // Spare capacity counts toward the limit, and would cost a full history its oldest records.
            history.records.reserve_exact(records.len().min(super::BYTES_MAX / size_of::<Record>()));
        }
        let mut previous_end = history.newest_first().next().map_or(Moment::MIN, |record| record.last);
        for (index, row) in records.into_iter().enumerate() {
            let signals = signals.remove(&index);
            let kept = needs.remove(&index);
            let Some(record) = row.record(signals, kept, by_capacity.contains(&index)) else { continue };
            let is_in_order = record.at >= previous_end;
            let is_in_future = record.last > now + FUTURE_MAX;
            let has_expired = now.since(record.last) > AGE_MAX;
            if is_in_order && !is_in_future && !has_expired {
                previous_end = record.last;
                history.push(record);
            }
        }
        history.shrink_to(BYTES_MAX);
    }
}

/// For each revision in a file, the time at which its newest record there began.
pub(crate) type Written = BTreeMap<RevisionId, Moment>;

pub(crate) fn write_head(to: &mut dyn Write) -> io::Result<()> {
    serde_json::to_writer(&mut *to, &Head { zeroscale_history: VERSION })?;
    to.write_all(b"\n")
}

/// Writes a line with a revision's records. If `records` is empty, the line removes the revision's history.
pub(crate) fn write_line(to: &mut dyn Write, revision: &RevisionId, records: &[Record]) -> io::Result<()> {
    let mut line = Line { revision: revision.to_string(), ..Line::default() };
    for record in records {
        // JSON cannot represent NaN or infinity, which an average can be in strict mode.
        let is_representable = record.summary.as_ref().map_or(true, Summary::is_finite);
        if is_representable {
            line.push(record);
        }
    }
    // If every record was left out, the line would wrongly remove the history.
    if line.records.is_empty() && !records.is_empty() {
        return Ok(());
    }
    serde_json::to_writer(&mut *to, &line)?;
    to.write_all(b"\n")
}

/// Reads the records that have not expired. While the histories exceed `bytes_max`, new revisions are skipped.
pub(crate) fn read(mut from: impl BufRead, now: Moment, bytes_max: usize) -> io::Result<BTreeMap<RevisionId, History>> {
    let mut buffer = Vec::new();
    read_line(&mut from, &mut buffer)?;
    check_head(&buffer)?;

    let mut histories = BTreeMap::<RevisionId, History>::new();
    let mut used_bytes = 0;
    while read_line(&mut from, &mut buffer)? {
        let Ok(line) = serde_json::from_slice::<Line>(&buffer) else { continue };
        let Some((namespace, name)) = line.revision.split_once('/') else { continue };
        let id = RevisionId::new(namespace, name);
        if used_bytes > bytes_max && !histories.contains_key(&id) {
            continue;
        }
        let mut history = histories.remove(&id).unwrap_or_default();
        used_bytes -= history.bytes();
        line.apply_to(&mut history, now);
        if !history.records.is_empty() {
            used_bytes += history.bytes();
            histories.insert(id, history);
        }
    }
    Ok(histories)
}

/// Replaces the content of `buffer` with the next line. Returns false at the end of the file.
fn read_line(from: &mut impl BufRead, buffer: &mut Vec<u8>) -> io::Result<bool> {
    buffer.clear();
    from.take(LINE_MAX).read_until(b'\n', buffer)?;
    if buffer.len() as u64 == LINE_MAX {
        return Err(io::Error::other("a line is too long"));
    }
    Ok(!buffer.is_empty())
}

fn check_head(line: &[u8]) -> io::Result<()> {
    let Ok(Head { zeroscale_history: version }) = serde_json::from_slice(line) else {
        return Err(io::Error::other("not a history file"));
    };
    if version != VERSION {
        return Err(io::Error::other(format!("unsupported format {version}; expected {VERSION}")));
    }
    Ok(())
}
