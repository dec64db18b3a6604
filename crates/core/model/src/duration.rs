//! Durations as Knative's settings write them: `60s`, `1m30s`, `1.5h`, `500ms`.
//!
//! This is Go's syntax, to which Zeroscale adds days, as in `7d`.

use std::time::Duration;

/// The units, with their lengths in nanoseconds. The two spellings of micro are the micro sign and the Greek mu.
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
/// The units that Go accepts, which are all but days.
pub const GO_UNITS: &[(&str, u64)] = UNITS.split_at(8).0;

/// The longest duration that is accepted: 100 years, far from any overflow.
const LONGEST: Duration = Duration::from_secs(36_525 * 86_400);

/// What is wrong with a duration.
pub enum ParseError<'a> {
    /// A part has no number.
    Invalid,
    /// A number has no unit.
    NoUnit,
    /// This unit is unknown.
    UnknownUnit(&'a str),
    /// The duration exceeds Go's limit of 292 years.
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

/// Like [`parse`], but also accepts spaces and spelt-out units, as in `10 min` and `1h 30m`.
///
/// # Errors
/// A message that quotes the invalid text.
pub fn parse_lenient(text: &str) -> Result<Duration, String> {
    let error = match parse(text) {
        Ok(span) => return Ok(span),
        Err(error) => error,
    };
    let Some(abbreviated) = abbreviate(text) else { return Err(error) };
    // The first error is reported, because it quotes the text as it was typed.
    parse(&abbreviated).map_err(|_| error)
}

/// Rewrites `1 hour 30 min` as `1h30m`. Returns `None` unless each number has one known unit.
fn abbreviate(text: &str) -> Option<String> {
    let mut abbreviated = String::new();
    let mut rest = text.trim();
    while !rest.is_empty() {
        let (number, after_number) = split_while(rest, is_in_number);
        if number.is_empty() {
            return None;
        }
        let (unit, after_unit) = split_while(after_number.trim_start(), char::is_alphabetic);
        abbreviated.push_str(number);
        abbreviated.push_str(abbreviate_unit(unit)?);
        rest = after_unit.trim_start();
    }
    Some(abbreviated)
}

fn abbreviate_unit(unit: &str) -> Option<&'static str> {
    // A capital M may mean months.
    if unit == "M" {
        return None;
    }
    match unit.to_lowercase().as_str() {
        "ms" | "msec" | "millisecond" | "milliseconds" => Some("ms"),
        "s" | "sec" | "secs" | "second" | "seconds" => Some("s"),
        "m" | "min" | "mins" | "minute" | "minutes" => Some("m"),
        "h" | "hr" | "hrs" | "hour" | "hours" => Some("h"),
        "d" | "day" | "days" => Some("d"),
        _ => None,
    }
}

/// Parses a duration without a sign into nanoseconds. As in Go, its parts are added up, such as `1m` and `30s`.
///
/// # Errors
/// The error of the first part that is wrong.
pub fn nanos<'a>(text: &'a str, units: &[(&str, u64)]) -> Result<u64, ParseError<'a>> {
    /// The magnitude of Go's most negative duration.
    const NANOS_MAX: u64 = i64::MIN.unsigned_abs();
    if text.is_empty() {
        return Err(ParseError::Invalid);
    }
    let mut rest = text;
    let mut sum = 0_u64;
    while !rest.is_empty() {
        let (part, after_part) = first_part(rest, units)?;
        sum = sum.checked_add(part).ok_or(ParseError::TooLong)?;
        if sum > NANOS_MAX {
            return Err(ParseError::TooLong);
        }
        rest = after_part;
    }
    Ok(sum)
}

/// Parses the number and the unit at the start of `text`. Returns their nanoseconds, and the rest of the text.
fn first_part<'a>(text: &'a str, units: &[(&str, u64)]) -> Result<(u64, &'a str), ParseError<'a>> {
    let (whole, rest) = split_while(text, |c| c.is_ascii_digit());
    let (fraction, rest) = match rest.strip_prefix('.') {
        Some(rest) => split_while(rest, |c| c.is_ascii_digit()),
        None => ("", rest),
    };
    if whole.is_empty() && fraction.is_empty() {
        return Err(ParseError::Invalid);
    }
    let (unit, rest) = split_while(rest, |c| !is_in_number(c));
    if unit.is_empty() {
        return Err(ParseError::NoUnit);
    }
    let &(_, unit_nanos) = units.iter().find(|(name, _)| *name == unit).ok_or(ParseError::UnknownUnit(unit))?;
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().map_err(|_| ParseError::TooLong)? };
    let whole_nanos = whole.checked_mul(unit_nanos).ok_or(ParseError::TooLong)?;
    let nanos = whole_nanos.checked_add(fraction_nanos(fraction, unit_nanos)).ok_or(ParseError::TooLong)?;
    Ok((nanos, rest))
}

/// Converts the `digits` after a decimal point to nanoseconds, rounded down.
///
/// Only the first 18 digits are read, so that they fit into a `u64`. The others are worth less than a nanosecond.
fn fraction_nanos(digits: &str, unit_nanos: u64) -> u64 {
    let digits = &digits[..digits.len().min(18)];
    let scale = 10_f64.powi(i32::try_from(digits.len()).unwrap_or(0));
    digits.parse::<u64>().map_or(0, |digits| (digits as f64 * (unit_nanos as f64 / scale)) as u64)
}

/// Splits off the leading characters for which `keep` holds.
fn split_while(text: &str, keep: impl Fn(char) -> bool) -> (&str, &str) {
    let end = text.find(|c| !keep(c)).unwrap_or(text.len());
    text.split_at(end)
}

fn is_in_number(c: char) -> bool {
    c == '.' || c.is_ascii_digit()
}

/// Formats a duration as Go prints it: `30s`, `1m30s`, `1.5s`, `300ms`, `0s`.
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
            assert_eq!(parse_lenient(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        for text in ["", "10", "1 0m", "1h 30", "min", "1M", "1 month", "1,5 h", "-5 min", "1h m"] {
            assert!(parse_lenient(text).unwrap_err().contains(text), "{text}");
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
