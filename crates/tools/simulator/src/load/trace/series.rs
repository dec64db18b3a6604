//! Turns series of values at intervals into one value per second.

use super::{Error, Options};
use crate::load::{Profile, SECONDS_MAX, Unit, VALUE_MAX};
use crate::text;
use std::time::Duration;

/// The largest number in a file. A counter may be far above any load.
pub(super) const NUMBER_MAX: f64 = 1e15;
/// The most rows of a file. A row for each second of the longest simulation makes about half as many.
const ROWS_MAX: usize = 5_000_000;

/// Refuses a file with too many rows before they take memory. Each row has one of the `marks`.
pub(super) fn check_rows(text: &str, marks: &[char]) -> Result<(), Error> {
    if marks.iter().any(|mark| text.matches(*mark).count() > ROWS_MAX) {
        return Err(Error::new(format!("more than {ROWS_MAX} rows, which is the limit; use a longer interval")));
    }
    Ok(())
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Row {
    /// In milliseconds.
    pub(super) at: i64,
    pub(super) value: Option<f64>,
    pub(super) line: Option<u64>,
}

/// The sum of the series so far.
struct Seconds {
    /// The time at which the first value begins, in milliseconds.
    origin: i64,
    values: Vec<f64>,
    /// The rows at which a gap begins, or a counter falls.
    irregular: Vec<Row>,
}

/// `source` completes "Read 5 rows of requests per second".
pub(super) fn profile(
    mut all: Vec<Vec<Row>>,
    unit: Unit,
    source: &str,
    mut notes: Vec<String>,
    options: &Options,
) -> Result<Profile, Error> {
    all.iter_mut().try_for_each(|rows| sort(rows))?;
    let interval = options.interval.map_or_else(|| usual_interval(&all), |interval| interval.as_millis() as i64);
    let origin = all.iter().filter_map(|rows| rows.first()).map(|row| row.at).min();
    let last = all.iter().filter_map(|rows| rows.last()).max_by_key(|row| row.at);
    let (origin, last) = origin.zip(last).ok_or_else(|| Error::new("the file has no rows"))?;
    // A counter says nothing of the time after its last row.
    let length = (last.at - origin + if unit.is_cumulative() { 0 } else { interval }).unsigned_abs().div_ceil(1000);
    match length {
        0 => return Err(Error::new("a counter needs at least two rows")),
        _ if length > SECONDS_MAX as u64 => {
            return Err(last.error(format!("the rows span {} days; the limit is 31", length.div_ceil(86_400))));
        }
        _ => {}
    }
    // Holding a count over a gap would invent requests.
    let gaps_are_zero = options.gaps_are_zero == Some(true) || unit == Unit::Requests;
    let mut seconds = Seconds { origin, values: vec![0.0; length as usize], irregular: Vec::new() };
    for rows in &all {
        if unit.is_cumulative() {
            seconds.add_counter(rows)
        } else {
            seconds.add_rows(rows, interval, unit, gaps_are_zero)
        }?;
    }

    let count = all.iter().map(Vec::len).sum::<usize>();
    let every = Duration::from_millis(interval.unsigned_abs());
    notes.insert(
        0,
        format!("Read {count} rows of {}{source}, one every {}.", unit.description(), text::duration(every)),
    );
    if let Some(first) = seconds.irregular.first() {
        let what = match gaps_are_zero {
            _ if unit.is_cumulative() => "Where the counter falls, it has been reset",
            true => "Gaps count as zero",
            false => "Gaps keep the previous value (load.gaps: zero changes that)",
        };
        let place = first.line.map(|line| format!(", the first at line {line}")).unwrap_or_default();
        notes.push(format!("{what}; found {}{place}.", seconds.irregular.len()));
    }
    Ok(Profile { notes, ..Profile::new(seconds.values, unit) })
}

impl Row {
    fn error(&self, problem: String) -> Error {
        Error { line: self.line, problem }
    }
}

fn sort(rows: &mut [Row]) -> Result<(), Error> {
    rows.sort_by_key(|row| row.at);
    let Some(pair) = rows.windows(2).find(|pair| pair[0].at == pair[1].at) else { return Ok(()) };
    let other = pair[0].line.map_or_else(|| "another sample".to_owned(), |line| format!("line {line}"));
    Err(pair[1].error(format!(
        "the same time as {other}; export one column per series with unrounded times, and in UTC if daylight \
         saving time ends in the period, or give --unit events if each row is one request"
    )))
}

/// The median time between rows, in milliseconds.
fn usual_interval(all: &[Vec<Row>]) -> i64 {
    let mut intervals: Vec<i64> =
        all.iter().flat_map(|rows| rows.windows(2)).map(|pair| pair[1].at - pair[0].at).collect();
    intervals.sort_unstable();
    intervals.get(intervals.len().saturating_sub(1) / 2).copied().unwrap_or(1000)
}

impl Seconds {
    /// Adds a rate from a row's time until `until`.
    fn add(&mut self, row: &Row, until: i64, rate: f64) -> Result<(), Error> {
        if rate > VALUE_MAX {
            return Err(row.error(format!("the load is above {VALUE_MAX}")));
        }
        let from = row.at - self.origin;
        let to = until - self.origin;
        for second in from / 1000..=(to - 1) / 1000 {
            let covered = to.min(second * 1000 + 1000) - from.max(second * 1000);
            self.values[second as usize] += rate * (covered as f64 / 1000.0);
        }
        Ok(())
    }

    /// A row applies from its time until the next row.
    fn add_rows(&mut self, rows: &[Row], interval: i64, unit: Unit, gaps_are_zero: bool) -> Result<(), Error> {
        let mut previous = 0.0;
        for (index, row) in rows.iter().enumerate() {
            let mut until = rows.get(index + 1).map_or(row.at + interval, |next| next.at);
            let rows_are_missing = (until - row.at) * 2 > interval * 3;
            if rows_are_missing || row.value.is_none() {
                self.irregular.push(*row);
            }
            if rows_are_missing && gaps_are_zero {
                until = row.at + interval;
            }
            let filling = if gaps_are_zero { 0.0 } else { previous };
            previous = row.value.map_or(filling, |value| unit.to_base(value, (until - row.at) as f64 / 1000.0));
            self.add(row, until, previous)?;
        }
        Ok(())
    }

    /// Spreads each increase over the time in which it happened.
    fn add_counter(&mut self, rows: &[Row]) -> Result<(), Error> {
        let known: Vec<(&Row, f64)> = rows.iter().filter_map(|row| Some((row, row.value?))).collect();
        let seconds = |pair: &[(&Row, f64)]| (pair[1].0.at - pair[0].0.at) as f64 / 1000.0;
        let rise = |pair: &[(&Row, f64)]| (pair[1].1 - pair[0].1) / seconds(pair);
        let steepest = known.windows(2).map(rise).fold(0.0, f64::max);
        for pair in known.windows(2) {
            let mut rate = rise(pair);
            if rate < 0.0 {
                self.irregular.push(*pair[1].0);
                // A sum of counters does not fall to zero when one of them does, so its value is no increase.
                rate = Some(pair[1].1 / seconds(pair)).filter(|rate| *rate <= 2.0 * steepest).unwrap_or(0.0);
            }
            self.add(pair[0].0, pair[1].0.at, rate)?;
        }
        Ok(())
    }
}
