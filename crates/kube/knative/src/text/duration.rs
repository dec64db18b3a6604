//! Parses durations as Go does.

use super::Misread;
use super::quote::quoted;
use model::duration::{GO_UNITS, ParseError, nanos};

/// Parses a duration such as `1m30s`, `1.5h`, `-1s` or a bare `0` into nanoseconds.
///
/// # Errors
/// [`Misread::Syntax`], also for one beyond 292 years.
pub fn duration(text: &str) -> Result<i64, Misread> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    if unsigned == "0" {
        return Ok(0);
    }
    let nanos = nanos(unsigned, GO_UNITS).map_err(|error| misread(&error, text))?;
    let negative = text.starts_with('-');
    match (negative, i64::try_from(nanos)) {
        (true, Ok(nanos)) => Ok(-nanos),
        (false, Ok(nanos)) => Ok(nanos),
        (true, Err(_)) if nanos == i64::MIN.unsigned_abs() => Ok(i64::MIN),
        _ => Err(misread(&ParseError::TooLong, text)),
    }
}

fn misread(error: &ParseError<'_>, text: &str) -> Misread {
    let text = quoted(text);
    Misread::Syntax(match error {
        ParseError::Invalid | ParseError::TooLong => format!("time: invalid duration {text}"),
        ParseError::NoUnit => format!("time: missing unit in duration {text}"),
        ParseError::UnknownUnit(unit) => format!("time: unknown unit {} in duration {text}", quoted(unit)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    fn error(text: &str) -> String {
        duration(text).unwrap_err().as_str().to_owned()
    }

    #[test]
    fn parts_fractions_and_signs_are_taken() {
        let read = ["1m30s", "1.5h", "-1s", "+0", "100000ms", "1h1s", ".5s", "1.s", "3µs", "7us", "1ns"].map(duration);
        let nanos =
            [90 * SECOND, 5400 * SECOND, -SECOND, 0, 100 * SECOND, 3601 * SECOND, SECOND / 2, SECOND, 3000, 7000, 1];
        assert_eq!(read, nanos.map(Ok));
        assert_eq!(duration("0.0000000019s"), Ok(1));
    }

    #[test]
    fn each_error_has_the_message_of_go() {
        assert_eq!(error("60"), "time: missing unit in duration \"60\"");
        assert_eq!(error("5x"), "time: unknown unit \"x\" in duration \"5x\"");
        assert_eq!(error("-5 s"), "time: unknown unit \" s\" in duration \"-5 s\"");
        for text in ["", "-", "abc", ".s", "1s.", "9223372037s", "99999999999999999999s", "1s-1s"] {
            assert!(duration(text).is_err(), "{text:?}: {:?}", duration(text));
        }
        assert_eq!(error("abc"), "time: invalid duration \"abc\"");
        assert_eq!(duration("-9223372036854775808ns"), Ok(i64::MIN));
    }
}
