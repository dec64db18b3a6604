//! Parses a column of timestamps, clock times or numbers into milliseconds.

use super::{Cell, Error, numbers};
use crate::load::trace::names::words;
use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::fmt::strtime::BrokenDownTime;
use jiff::tz::Offset;

pub(super) const DAY: i64 = 86_400_000;
/// The largest numeric time, in milliseconds: the year 5138.
const MILLIS_MAX: f64 = 1e14;

/// Date formats with one meaning. Separators have been replaced with dashes.
const DATES: [&str; 6] = ["%Y-%m-%d", "%d-%b-%Y", "%d-%B-%Y", "%b-%d-%Y", "%B-%d-%Y", "%d-%b-%y"];
const DAY_FIRST: [&str; 2] = ["%d-%m-%Y", "%d-%m-%y"];
const MONTH_FIRST: [&str; 2] = ["%m-%d-%Y", "%m-%d-%y"];
const CLOCKS: [&str; 4] = ["%I:%M:%S%.f %p", "%I:%M %p", "%H:%M:%S%.f", "%H:%M"];
const OFFSETS: [&str; 3] = ["%:z", "%z", "%:::z"];

/// Words that name a time column or follow its numbers, and their length in milliseconds.
const UNITS: [(&[&str], i64); 5] = [
    (&["ms", "millis", "milliseconds"], 1),
    (&["s", "sec", "secs", "second", "seconds"], 1000),
    (&["m", "min", "mins", "minute", "minutes"], 60_000),
    (&["h", "hr", "hour", "hours"], 3_600_000),
    (&["day", "days"], DAY),
];
const NAMES: [&str; 9] = ["t", "ts", "time", "timestamp", "date", "datetime", "epoch", "elapsed", "offset"];

fn unit(word: &str) -> Option<i64> {
    UNITS.iter().find(|(names, _)| names.contains(&word)).map(|(_, millis)| *millis)
}

pub(super) fn is_time_name(name: &str) -> bool {
    match Vec::from_iter(words(name).iter().map(String::as_str))[..] {
        [.., "timestamp"] | ["start" | "end" | "arrival", "time"] => true,
        [first, ..] => NAMES.contains(&first) || unit(first).is_some(),
        [] => false,
    }
}

pub(super) fn is_timestamp(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
        && (timestamp(text, DAY_FIRST).or_else(|| timestamp(text, MONTH_FIRST)).is_some() || clock(text).is_some())
}

/// How the cells of a column are written.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Format {
    Clock,
    /// With the formats that apply if day and month can be swapped.
    Dated([&'static str; 2]),
    /// With the milliseconds per unit.
    Numeric(f64),
}

impl Format {
    /// The formats that a column with these first cells may have. The wrong order of day and month
    /// turns each midnight into a jump of a month, so the one that gives the shortest trace is right.
    pub(super) fn of(name: &str, cells: &[Cell]) -> Vec<Format> {
        match cells.first().map_or("", |cell| &cell.text) {
            first if clock(first).is_some() => vec![Format::Clock],
            first if unambiguous(first).is_some() => vec![Format::Dated(DAY_FIRST)],
            first if is_timestamp(first) => vec![Format::Dated(DAY_FIRST), Format::Dated(MONTH_FIRST)],
            _ => vec![Format::Numeric(numeric_unit(name, cells))],
        }
    }

    pub(super) fn parse(self, cell: &Cell) -> Result<i64, Error> {
        let millis = match self {
            Format::Clock => clock(&cell.text),
            Format::Dated(order) => timestamp(&cell.text, order),
            Format::Numeric(unit) => numeric(&cell.text, unit),
        };
        millis
            .ok_or_else(|| cell.error("is not a time like the others; expected 2026-05-04 09:30:00, 09:30 or seconds"))
    }
}

pub(super) fn column(name: &str, cells: &[Cell]) -> Result<Vec<i64>, Error> {
    let read = |format: Format| {
        let times = cells.iter().map(|cell| format.parse(cell)).collect::<Result<_, _>>()?;
        Ok(if format == Format::Clock { across_midnight(times) } else { times })
    };
    let better = |a: Result<Vec<i64>, Error>, b: Result<Vec<i64>, Error>| match (a, b) {
        (Ok(a), Ok(b)) => Ok(if span(&a) <= span(&b) { a } else { b }),
        (Ok(times), Err(_)) | (Err(_), Ok(times)) => Ok(times),
        (Err(a), Err(b)) => Err(if a.line > b.line { a } else { b }),
    };
    Format::of(name, cells).into_iter().map(read).reduce(better).unwrap_or(Ok(Vec::new()))
}

/// The time of a line in a log: ISO 8601, the common log format, or Unix time.
pub(in crate::load::trace) fn of_log(text: &str) -> Option<i64> {
    let unix = || text.parse().ok().filter(|number| *number >= 1e8).and_then(|number| numeric(text, unix_unit(number)));
    unambiguous(text).or_else(unix).or_else(|| unambiguous(&text.replace("\\/", "/")))
}

/// The two forms that programs write, which are far faster to parse than the rest.
fn unambiguous(text: &str) -> Option<i64> {
    let at = match text.as_bytes() {
        [_, _, _, _, b'-', _, _, b'-', _, _, b'T' | b' ', _, _, b':', _, _, b':', rest @ ..] => {
            match rest.iter().all(|byte| byte.is_ascii_digit() || *byte == b'.') {
                true => Offset::UTC.to_timestamp(text.parse().ok()?).ok()?,
                false => text.parse().ok()?,
            }
        }
        [_, _, b'/', _, _, _, b'/', _, _, _, _, b':', _, _, b':', _, _, b':', _, _] => {
            Timestamp::strptime("%d/%b/%Y:%T %z", format!("{text} +0000")).ok()?
        }
        [_, _, b'/', _, _, _, b'/', _, _, _, _, b':', ..] => Timestamp::strptime("%d/%b/%Y:%T%.f %z", text).ok()?,
        _ => return None,
    };
    Some(at.as_millisecond())
}

fn span(times: &[i64]) -> Option<i64> {
    Some(times.iter().max()? - times.iter().min()?)
}

/// Adds a day whenever the clock wraps around.
fn across_midnight(mut times: Vec<i64>) -> Vec<i64> {
    if times.is_sorted_by(|a, b| a > b) && span(&times) < Some(DAY / 2) {
        return times;
    }
    let newest_first = times.windows(2).filter(|pair| pair[0] > pair[1]).count() * 2 > times.len();
    let direction = if newest_first { -1 } else { 1 };
    let mut days = 0;
    for index in 1..times.len() {
        if (times[index - 1] - (times[index] + days)) * direction > DAY / 2 {
            days += DAY * direction;
        }
        times[index] += days;
    }
    times
}

/// Milliseconds per unit of a numeric column: Unix time, a spreadsheet's days, or elapsed time.
fn numeric_unit(name: &str, cells: &[Cell]) -> f64 {
    let value = |index: usize| cells.get(index).and_then(|cell| number(numbers::split(&cell.text).0));
    let first = value(0).unwrap_or(0.0);
    let words = words(name);
    let step = value(1).map(|second| (second - first).abs());
    match words.iter().rev().find_map(|word| unit(word)) {
        Some(millis) => millis as f64,
        None if (30_000.0..80_000.0).contains(&first) && (step < Some(1.0) || words == ["date"]) => DAY as f64,
        None => unix_unit(first),
    }
}

/// Milliseconds per unit of a Unix time of this size.
fn unix_unit(time: f64) -> f64 {
    match time {
        1e17.. => 1e-6,
        1e14.. => 1e-3,
        1e11.. => 1.0,
        _ => 1000.0,
    }
}

fn number(digits: &str) -> Option<f64> {
    numbers::parse(digits, '.').or_else(|| numbers::parse(digits, ','))
}

fn numeric(text: &str, column_unit: f64) -> Option<i64> {
    let (digits, suffix) = numbers::split(text);
    let millis = match (suffix, unit(suffix)) {
        // Spreadsheets round their fractions of a day.
        ("", _) if column_unit == DAY as f64 => {
            (digits.replace(',', ".").parse::<f64>().ok()? * 86_400.0).round() * 1000.0
        }
        ("", _) => number(digits)? * column_unit,
        (_, Some(unit)) => number(digits)? * unit as f64,
        (_, None) => model::duration::parse(text).ok()?.as_millis() as f64,
    };
    (millis.abs() < MILLIS_MAX).then(|| millis.round() as i64)
}

/// A date with an optional clock time. Without an offset it counts as UTC.
fn timestamp(text: &str, order: [&str; 2]) -> Option<i64> {
    if let Some(at) = unambiguous(text) {
        return Some(at);
    }
    let (date, time) = match text.find(':') {
        Some(colon) => text.split_at(text[..colon].trim_end_matches(|c: char| c.is_ascii_digit()).len()),
        None => (text, ""),
    };
    let mut parts: Vec<&str> = date.trim_end_matches('T').split(['-', '/', '.', ',', ' ']).collect();
    parts.retain(|part| !part.is_empty());
    if parts.len() == 4 && BrokenDownTime::parse("%a", parts[0].get(..3)?).is_ok() {
        parts.remove(0);
    }
    if parts.len() != 3 {
        return None;
    }
    let date = parts.join("-");
    // `%Y` would take the `01` of `01/02/24` for a year.
    let parse = |format: &&str| Date::strptime(format, &date).ok().filter(|date| date.year() >= 1900);
    let date = DATES.iter().chain(&order).find_map(parse)?;
    let days = date.duration_since(Date::constant(1970, 1, 1)).as_secs() * 1000;
    Some(days + if time.is_empty() { 0 } else { clock(time)? })
}

/// A time of day with an optional offset, as milliseconds since midnight UTC.
fn clock(text: &str) -> Option<i64> {
    let text = text.replace(',', ".").replace(['\u{a0}', '\u{202f}'], " ").to_uppercase();
    let (parsed, length) = CLOCKS.iter().find_map(|format| BrokenDownTime::parse_prefix(format, &text).ok())?;
    let millis = parsed.to_time().ok()?.duration_since(Time::midnight()).as_millis() as i64;
    let zone = text[length..].trim().trim_start_matches("UTC").trim_start_matches("GMT").trim_start_matches('Z');
    let offset = match zone.split(['[', ' ']).next().unwrap_or_default() {
        "" => 0,
        // Abbreviations are ambiguous, but only the summer hour changes the time between rows.
        name if name.len() <= 5 && name.ends_with('T') && name.bytes().all(|byte| byte.is_ascii_alphabetic()) => {
            if name.ends_with("DT") || ["CEST", "EEST", "WEST", "BST"].contains(&name) { 3600 } else { 0 }
        }
        offset => OFFSETS.iter().find_map(|format| BrokenDownTime::parse(format, offset).ok()?.offset())?.seconds(),
    };
    Some(millis - i64::from(offset) * 1000)
}
