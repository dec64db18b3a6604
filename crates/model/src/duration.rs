//! Durations as Knative's settings write them: `60s`, `1m30s`, `1.5h`, `500ms`. Days, as in `7d`, are ours.

use std::time::Duration;

/// Units, in nanoseconds. The two spellings of micro are different letters.
const UNITS: [(&str, u64); 9] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
];
/// Go has no days.
#[doc(hidden)]
pub const GO_UNITS: &[(&str, u64)] = UNITS.split_at(8).0;

/// Longest duration that is accepted: 100 years, far from any overflow.
const LONGEST: Duration = Duration::from_secs(36_525 * 86_400);

/// What is wrong with a duration.
#[doc(hidden)]
pub enum ParseError<'a> {
    /// A part has no number.
    Invalid,
    NoUnit,
    /// This unit is unknown.
    Unit(&'a str),
    /// It exceeds 292 years.
    TooLong,
}

/// Parses a non-negative duration; a bare `0` needs no unit.
///
/// # Errors
/// A message that quotes the invalid text.
pub fn parse(text: &str) -> Result<Duration, String> {
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    match nanos(text, &UNITS).map(Duration::from_nanos) {
        Ok(span) if span <= LONGEST => Ok(span),
        Ok(_) | Err(ParseError::TooLong) => Err(format!("`{text}` is longer than 100 years")),
        Err(_) => Err(format!("`{text}` is not a duration such as 500ms, 60s, 1m30s or 1.5h")),
    }
}

/// Like [`parse`], and also takes spaces and spelt-out units, as in `10 min` and `1h 30m`.
///
/// # Errors
/// A message that quotes the invalid text.
#[doc(hidden)]
pub fn parse_typed(text: &str) -> Result<Duration, String> {
    parse(text).or_else(|error| respelt(text).and_then(|short| parse(&short).ok()).ok_or(error))
}

/// `None` unless each number has one unit that we know.
fn respelt(text: &str) -> Option<String> {
    let mut short = String::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (number, after) = rest.split_at(rest.find(|c: char| c != '.' && !c.is_ascii_digit())?);
        let after = after.trim_start();
        let (unit, after) = after.split_at(after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len()));
        // A capital M may mean months.
        let unit = match &*unit.to_lowercase() {
            _ if number.is_empty() || unit == "M" => return None,
            "ms" | "msec" | "millisecond" | "milliseconds" => "ms",
            "s" | "sec" | "secs" | "second" | "seconds" => "s",
            "m" | "min" | "mins" | "minute" | "minutes" => "m",
            "h" | "hr" | "hrs" | "hour" | "hours" => "h",
            "d" | "day" | "days" => "d",
            _ => return None,
        };
        short.extend([number, unit]);
        rest = after.trim_start();
    }
    Some(short)
}

/// Adds up the parts of a duration without a sign, as Go does.
///
/// # Errors
/// At the first part that is wrong.
#[doc(hidden)]
pub fn nanos<'a>(text: &'a str, units: &[(&str, u64)]) -> Result<u64, ParseError<'a>> {
    const FARTHEST: u64 = i64::MIN.unsigned_abs();
    if text.is_empty() {
        return Err(ParseError::Invalid);
    }
    let mut rest = text;
    let mut sum = 0_u64;
    while !rest.is_empty() {
        let (whole, after) = digits(rest);
        let (fraction, after) = match after.strip_prefix('.') {
            Some(after) => digits(after),
            None => ("", after),
        };
        if whole.is_empty() && fraction.is_empty() {
            return Err(ParseError::Invalid);
        }
        let end = after.find(|c: char| c == '.' || c.is_ascii_digit()).unwrap_or(after.len());
        let (name, after) = after.split_at(end);
        if name.is_empty() {
            return Err(ParseError::NoUnit);
        }
        let (_, unit) = units.iter().find(|(unit, _)| *unit == name).ok_or(ParseError::Unit(name))?;
        let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().map_err(|_| ParseError::TooLong)? };
        let part = whole.checked_mul(*unit).and_then(|part| part.checked_add(of_fraction(fraction, *unit)));
        sum = part.and_then(|part| sum.checked_add(part)).filter(|&sum| sum <= FARTHEST).ok_or(ParseError::TooLong)?;
        rest = after;
    }
    Ok(sum)
}

/// Splits off the leading digits.
fn digits(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()))
}

/// That fraction of a unit, rounded down; more than 18 digits change nothing.
fn of_fraction(digits: &str, unit: u64) -> u64 {
    let digits = &digits[..digits.len().min(18)];
    let scale = 10_f64.powi(i32::try_from(digits.len()).unwrap_or(0));
    digits.parse::<u64>().map_or(0, |digits| (digits as f64 * (unit as f64 / scale)) as u64)
}

/// A duration as Go prints it: `30s`, `1m30s`, `1.5s`, `300ms`, `0s`.
pub fn text(span: Duration) -> String {
    let nanos = span.as_nanos();
    if nanos == 0 {
        return "0s".to_owned();
    }
    if span < Duration::from_secs(1) {
        let (unit, name) = match nanos {
            0..1_000 => (1, "ns"),
            1_000..1_000_000 => (1_000, "µs"),
            _ => (1_000_000, "ms"),
        };
        return format!("{}{name}", nanos as f64 / unit as f64);
    }
    let hours = span.as_secs() / 3600;
    let minutes = span.as_secs() / 60 % 60;
    let seconds = span.as_secs() % 60;
    let fraction = match span.subsec_nanos() {
        0 => String::new(),
        nanos => format!(".{nanos:09}").trim_end_matches('0').to_owned(),
    };
    match (hours, minutes) {
        (0, 0) => format!("{seconds}{fraction}s"),
        (0, _) => format!("{minutes}m{seconds}{fraction}s"),
        _ => format!("{hours}h{minutes}m{seconds}{fraction}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_like_go() {
        for (nanos, text) in [
            (0, "0s"),
            (5, "5ns"),
            (1_500, "1.5µs"),
            (300_000_000, "300ms"),
            (30_000_000_000, "30s"),
            (333_333_333, "333.333333ms"),
            (1_500_000_000, "1.5s"),
            (90_000_000_000, "1m30s"),
            (3_600_000_000_000, "1h0m0s"),
        ] {
            assert_eq!(super::text(Duration::from_nanos(nanos)), text);
        }
    }

    #[test]
    fn go_duration_syntax_is_parsed() {
        for (text, millis) in [
            ("60s", 60_000),
            ("1m30s", 90_000),
            ("1.5h", 5_400_000),
            ("500ms", 500),
            ("0", 0),
            ("0s", 0),
            (".5s", 500),
            ("1d12h", 129_600_000),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn durations_are_parsed_as_people_type_them() {
        for (text, seconds) in
            [("10min", 600), ("10 min", 600), ("1h 30m", 5400), (" 1.5 Hours ", 5400), ("2 days 1 s", 172_801)]
        {
            assert_eq!(parse_typed(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        for text in ["", "10", "1 0m", "1h 30", "min", "1M", "1 month", "1,5 h", "-5 min", "1h m"] {
            assert!(parse_typed(text).unwrap_err().contains(text), "{text}");
        }
    }

    #[test]
    fn errors_quote_the_invalid_text() {
        for text in ["", "60", "s", "-5s", "1x", "1.2.3s", "1s ", "5 s", "1e9h", "é"] {
            assert!(parse(text).unwrap_err().contains(text), "{text}");
        }
        assert!(parse("99999999h").is_err());
    }
}
