//! Parses a column of timestamps, clock times or numbers into milliseconds.

use super::{Cell, Error, numbers};
use jiff::civil::{Date, Time};
use jiff::fmt::strtime::BrokenDownTime;

const DAY: i64 = 86_400_000;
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

fn words(name: &str) -> Vec<String> {
    name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

fn unit(word: &str) -> Option<i64> {
    UNITS.iter().find(|(names, _)| names.contains(&word)).map(|(_, millis)| *millis)
}

pub(super) fn is_time_name(name: &str) -> bool {
    words(name).first().is_some_and(|word| NAMES.contains(&word.as_str()) || unit(word).is_some())
}

pub(super) fn is_timestamp(text: &str) -> bool {
    text.contains(|c: char| c.is_ascii_digit())
        && (timestamp(text, DAY_FIRST).or_else(|| timestamp(text, MONTH_FIRST)).is_some() || clock(text).is_some())
}

pub(super) fn column(name: &str, cells: &[Cell]) -> Result<Vec<i64>, Error> {
    let all = |parse: &dyn Fn(&str) -> Option<i64>| -> Result<Vec<i64>, &Cell> {
        cells.iter().map(|cell| parse(&cell.text).ok_or(cell)).collect()
    };
    let first = cells.first().map_or("", |cell| &cell.text);
    let times = if clock(first).is_some() {
        all(&clock).map(across_midnight)
    } else if is_timestamp(first) {
        // The wrong order of day and month turns each midnight into a jump of a month.
        match (all(&|text| timestamp(text, DAY_FIRST)), all(&|text| timestamp(text, MONTH_FIRST))) {
            (Ok(a), Ok(b)) => Ok(if span(&a) <= span(&b) { a } else { b }),
            (Ok(times), Err(_)) | (Err(_), Ok(times)) => Ok(times),
            (Err(a), Err(b)) => Err(if a.line > b.line { a } else { b }),
        }
    } else {
        let millis = numeric_unit(name, cells);
        all(&|text| numeric(text, millis))
    };
    times.map_err(|cell| cell.error("is not a time like the others; expected 2026-05-04 09:30:00, 09:30 or seconds"))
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
    let (first, words) = (value(0).unwrap_or(0.0), words(name));
    let step = value(1).map(|second| (second - first).abs());
    match words.iter().rev().find_map(|word| unit(word)) {
        Some(millis) => millis as f64,
        None if first >= 1e17 => 1e-6,
        None if first >= 1e14 => 1e-3,
        None if first >= 1e11 => 1.0,
        None if (30_000.0..80_000.0).contains(&first) && (step < Some(1.0) || words == ["date"]) => DAY as f64,
        None => 1000.0,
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
        (_, None) => policy::duration::parse(text).ok()?.as_millis() as f64,
    };
    (millis.abs() < MILLIS_MAX).then(|| millis.round() as i64)
}

/// A date with an optional clock time. Without an offset it counts as UTC.
fn timestamp(text: &str, order: [&str; 2]) -> Option<i64> {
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
