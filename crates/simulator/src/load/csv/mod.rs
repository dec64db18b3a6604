//! Reads a load from CSV, as spreadsheets and Grafana export it.
//!
//! `table` finds the delimiter, the header and the columns. `times` and `numbers` each interpret a
//! whole column, because one cell alone is often ambiguous.

mod numbers;
mod table;
#[cfg(test)]
mod tests;
mod times;

use super::{Profile, SECONDS_MAX, Unit};
use crate::scenario::document::Document;
use crate::scenario::values;
use crate::text::{self, quote};
use std::path::Path;
use std::time::Duration;
use table::Table;

pub(super) const MIB_MAX: u64 = 128;

/// The scenario's keys under `load` that apply to CSV.
#[derive(Debug)]
pub(super) struct Options {
    column: Option<String>,
    unit: Option<Unit>,
    fallback_unit: Unit,
    interval: Option<Duration>,
    decimal: Option<char>,
    gaps_are_zero: bool,
}

#[derive(Debug)]
pub(super) struct Error {
    line: Option<u64>,
    problem: String,
}

/// A cell of the time or the value column.
#[derive(Debug)]
struct Cell {
    line: u64,
    text: Box<str>,
}

/// A row: its time in milliseconds, its value unless that is missing, and its line.
type Row = (i64, Option<f64>, u64);

impl Options {
    pub(super) fn read(document: &Document, unit: Option<Unit>, fallback_unit: Unit) -> Result<Options, String> {
        let interval = values::duration(Duration::from_millis(1), Duration::from_secs(86_400));
        Ok(Options {
            column: document.get("load.column", values::text)?,
            unit,
            fallback_unit,
            interval: document.get("load.interval", interval)?,
            decimal: document.get("load.decimal", values::choice(&[("point", '.'), ("comma", ',')]))?,
            gaps_are_zero: document.or("load.gaps", false, values::choice(&[("previous", false), ("zero", true)]))?,
        })
    }
}

impl Error {
    fn new(problem: impl Into<String>) -> Error {
        Error { line: None, problem: problem.into() }
    }

    fn at(line: u64, problem: impl Into<String>) -> Error {
        Error { line: Some(line), problem: problem.into() }
    }

    pub(super) fn in_file(self, path: &Path) -> String {
        let line = self.line.map(|line| format!(":{line}")).unwrap_or_default();
        format!("{}{line}: {}", path.display(), self.problem)
    }
}

impl Cell {
    fn error(&self, problem: &str) -> Error {
        Error::at(self.line, format!("{} {problem}", quote(&self.text)))
    }
}

pub(super) fn parse(text: &str, options: &Options) -> Result<Profile, Error> {
    let table = Table::read(text, options.column.as_deref())?;
    let (values, suffix) = numbers::column(&table.values, options.decimal, table.delimiter)?;
    let mut notes = Vec::new();
    let unit = unit(&table, suffix, options, &mut notes)?;
    let times = match &table.times {
        Some((name, cells)) => times::column(name, cells)?,
        None => {
            let interval = options.interval.map_or(1000, |interval| interval.as_millis() as i64);
            (0..values.len() as i64).map(|row| row * interval).collect()
        }
    };
    let lines = table.values.iter().map(|cell| cell.line);
    let rows = sort(times.into_iter().zip(values).zip(lines).map(|((at, value), line)| (at, value, line)).collect())?;
    let interval = options.interval.map_or_else(|| usual_interval(&rows), |interval| interval.as_millis() as i64);
    let (values, gaps) = resample(&rows, interval, unit, options.gaps_are_zero)?;

    let column = table.value_name.as_deref().map(|name| format!(" from column {}", quote(name))).unwrap_or_default();
    let every = text::duration(Duration::from_millis(interval.unsigned_abs()));
    notes.insert(0, format!("Read {} rows of {}{column}, one every {every}.", rows.len(), unit.description()));
    if table.times.is_none() && options.interval.is_none() {
        notes.push("The file has no time column; set load.interval if a row is not one second.".to_owned());
    }
    if let Some(line) = gaps.first() {
        let filling = match options.gaps_are_zero || unit == Unit::Requests {
            true => "count as zero",
            false => "keep the previous value (load.gaps: zero changes that)",
        };
        notes.push(format!("Gaps {filling}; found {}, the first at line {line}.", gaps.len()));
    }
    Ok(Profile { notes, ..Profile::new(values, unit) })
}

fn unit(table: &Table, suffix: Option<Unit>, options: &Options, notes: &mut Vec<String>) -> Result<Unit, Error> {
    let hint = table.value_name.as_deref().and_then(Unit::of_column);
    match (suffix, options.unit) {
        (Some(written), Some(set)) if written.demand() != set.demand() => Err(Error::new(format!(
            "the values are {}, but load.unit says {}",
            written.description(),
            set.description()
        ))),
        (Some(unit), _) => Ok(unit),
        (None, Some(unit)) => {
            let other = hint.filter(|hint| *hint != unit);
            notes.extend(other.map(|hint| format!("The column's name suggests {} instead.", hint.description())));
            Ok(unit)
        }
        (None, None) => Ok(hint.unwrap_or_else(|| {
            notes.push("The file names no unit; set --unit or load.unit if this one is wrong.".to_owned());
            options.fallback_unit
        })),
    }
}

fn sort(mut rows: Vec<Row>) -> Result<Vec<Row>, Error> {
    rows.sort_by_key(|(at, ..)| *at);
    match rows.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        None => Ok(rows),
        Some(pair) => Err(Error::at(
            pair[1].2,
            format!(
                "the same time as line {}; export one column per series with unrounded times, \
                 and in UTC if daylight saving time ends in the period",
                pair[0].2
            ),
        )),
    }
}

/// The median time between rows, in milliseconds.
fn usual_interval(rows: &[Row]) -> i64 {
    let mut intervals: Vec<i64> = rows.windows(2).map(|pair| pair[1].0 - pair[0].0).collect();
    intervals.sort_unstable();
    intervals.get(intervals.len().saturating_sub(1) / 2).copied().unwrap_or(1000)
}

/// Averages the rows over each second. A row applies from its time until the next row. Also returns
/// the lines at which gaps begin.
fn resample(rows: &[Row], interval: i64, unit: Unit, gaps_are_zero: bool) -> Result<(Vec<f64>, Vec<u64>), Error> {
    let (Some(&(first, ..)), Some(&(last, _, last_line))) = (rows.first(), rows.last()) else {
        return Err(Error::new("the file has no rows"));
    };
    let length = (last - first + interval).unsigned_abs().div_ceil(1000);
    if length > SECONDS_MAX as u64 {
        let days = length.div_ceil(86_400);
        return Err(Error::at(last_line, format!("the rows span {days} days; the limit is 31")));
    }
    // Holding a count over a gap would invent requests.
    let gaps_are_zero = gaps_are_zero || unit == Unit::Requests;
    let (mut seconds, mut gaps, mut previous) = (vec![0.0; length as usize], Vec::new(), 0.0);
    for (index, &(at, value, line)) in rows.iter().enumerate() {
        let mut until = rows.get(index + 1).map_or(at + interval, |next| next.0);
        let rows_are_missing = (until - at) * 2 > interval * 3;
        if rows_are_missing || value.is_none() {
            gaps.push(line);
        }
        if rows_are_missing && gaps_are_zero {
            until = at + interval;
        }
        let filling = if gaps_are_zero { 0.0 } else { previous };
        previous = value.map_or(filling, |value| unit.to_base(value, (until - at) as f64 / 1000.0));
        let (from, to) = (at - first, until - first);
        for second in from / 1000..=(to - 1) / 1000 {
            let covered = to.min(second * 1000 + 1000) - from.max(second * 1000);
            seconds[second as usize] += previous * (covered as f64 / 1000.0);
        }
    }
    Ok((seconds, gaps))
}
