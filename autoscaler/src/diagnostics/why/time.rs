//! Parses `--at` and formats times.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime, civil};
use model::moment::Moment;

/// Returns the time zone of this process.
pub fn zone() -> TimeZone {
    TimeZone::try_system().unwrap_or(TimeZone::UTC)
}

/// Parses `2026-05-04T09:30:00Z` (RFC 3339), `-5m` (relative to `now`), or `9:30` and `09:30:15` (the most
/// recent such time in `zone`).
///
/// # Errors
/// A message that lists the accepted forms.
pub fn parse(text: &str, now: Moment, zone: &TimeZone) -> Result<Moment, String> {
    try_parse(text, now, zone).ok_or_else(|| {
        format!("`{text}` is not a valid time; use -5m (five minutes ago), 9:30 or 2026-05-04T09:30:00Z")
    })
}

fn try_parse(text: &str, now: Moment, zone: &TimeZone) -> Option<Moment> {
    if let Some(duration) = text.strip_prefix('-') {
        let ago = model::duration::parse(duration).ok()?;
        return Some(now - ago);
    }
    if let Ok(timestamp) = text.parse::<Timestamp>() {
        return to_moment(timestamp);
    }
    if let Some(time) = parse_time_of_day(text) {
        return latest_occurrence(time, now, zone);
    }
    parse_date_and_time(text, zone)
}

/// Parses `H:M` or `H:M:S`.
fn parse_time_of_day(text: &str) -> Option<civil::Time> {
    let fields = text.split(':').map(parse_time_field).collect::<Option<Vec<_>>>()?;
    match fields[..] {
        [hour, minute] => civil::Time::new(hour, minute, 0, 0).ok(),
        [hour, minute, second] => civil::Time::new(hour, minute, second, 0).ok(),
        _ => None,
    }
}

/// Parses one or two digits.
fn parse_time_field(text: &str) -> Option<i8> {
    let is_valid = (1..=2).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_valid { text.parse().ok() } else { None }
}

/// Returns today's occurrence of a time of day, or yesterday's if today's is still to come.
fn latest_occurrence(time: civil::Time, now: Moment, zone: &TimeZone) -> Option<Moment> {
    let today = Timestamp::from_millisecond(now.unix_millis()).ok()?.to_zoned_datetime(zone.clone()).date();
    if let Some(at) = occurrence_on(today, time, zone)
        && at <= now
    {
        return Some(at);
    }
    occurrence_on(today.yesterday().ok()?, time, zone)
}

fn occurrence_on(date: civil::Date, time: civil::Time, zone: &TimeZone) -> Option<Moment> {
    let zoned = date.to_datetime(time).to_zoned_datetime(zone.clone()).ok()?;
    Some(Moment::from_unix_millis(zoned.timestamp().as_millisecond()))
}

/// Parses `2026-05-04 09:30:15`, the form in which `why` prints the times of other days.
fn parse_date_and_time(text: &str, zone: &TimeZone) -> Option<Moment> {
    // A date without a time would otherwise be read as midnight.
    if !text.contains(':') {
        return None;
    }
    let local: civil::DateTime = text.parse().ok()?;
    to_moment(local.to_zoned_datetime(zone.clone()).ok()?.timestamp())
}

/// Returns `None` if the timestamp is outside the range of a [`Moment`].
fn to_moment(timestamp: Timestamp) -> Option<Moment> {
    let nanos = i64::try_from(timestamp.as_nanosecond()).ok()?;
    Some(Moment::from_unix_nanos(nanos))
}

/// Formats a time in UTC, to the millisecond.
pub fn rfc3339(at: Moment) -> String {
    match Timestamp::from_millisecond(at.unix_millis()) {
        Ok(time) => format!("{time:.3}"),
        Err(_) => format!("{} ms since 1970", at.unix_millis()),
    }
}

/// Formats a time as `09:30:15`, preceded by its date unless that is today. `at` and `now` are Unix seconds.
pub(super) fn format_local(at: f64, now: f64, zone: &TimeZone) -> String {
    let at = to_zoned(at, zone);
    let time = format!("{:02}:{:02}:{:02}", at.hour(), at.minute(), at.second());
    let is_today = at.date() == to_zoned(now, zone).date();
    if is_today { time } else { format!("{} {time}", at.date()) }
}

fn to_zoned(unix_seconds: f64, zone: &TimeZone) -> ZonedDateTime {
    // The cast saturates, and turns NaN into 0.
    let millis = (unix_seconds * 1000.0) as i64;
    Timestamp::from_millisecond(millis).unwrap_or_default().to_zoned_datetime(zone.clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn read(text: &str) -> Result<String, String> {
        // 15:00 in Berlin.
        let now = parse("2026-05-04T13:00:00Z", Moment::default(), &TimeZone::UTC).unwrap();
        parse(text, now, &TimeZone::get("Europe/Berlin").unwrap()).map(rfc3339)
    }

    #[test]
    fn times_are_read_in_three_ways() {
        for (text, time) in [
            ("2026-05-04T09:30:00+02:00", "2026-05-04T07:30:00.000Z"),
            ("2026-05-04T09:30:00.25Z", "2026-05-04T09:30:00.250Z"),
            ("2026-05-03 09:30:15", "2026-05-03T07:30:15.000Z"),
            ("-5m", "2026-05-04T12:55:00.000Z"),
            ("-90s", "2026-05-04T12:58:30.000Z"),
            ("14:59", "2026-05-04T12:59:00.000Z"),
            ("9:30:15", "2026-05-04T07:30:15.000Z"),
            ("15:01", "2026-05-03T13:01:00.000Z"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(time), "{text}");
        }
        for bad in ["", "5m", "yesterday", "25:00", "9:5:4:3", "-", "-x", "12:", "2026-05-04"] {
            assert!(read(bad).unwrap_err().starts_with(&format!("`{bad}` is not a valid time")), "{bad}");
        }
    }

    #[test]
    fn times_are_utc_to_the_millisecond() {
        assert_eq!(rfc3339(Moment::from_unix_millis(1_767_225_600_100)), "2026-01-01T00:00:00.100Z");
        assert_eq!(rfc3339(Moment::from_unix_millis(i64::MAX)), "2262-04-11T23:47:16.854Z");
    }

    #[test]
    fn the_day_is_shown_where_it_is_not_todays() {
        let at = |text| parse(text, Moment::default(), &TimeZone::UTC).unwrap();
        let seconds = |at: Moment| at.unix_millis() as f64 / 1000.0;
        let now = at("2026-05-04T00:10:00Z");
        let shown = |of: Moment| format_local(seconds(of), seconds(now), &TimeZone::UTC);
        assert_eq!(shown(now - Duration::from_secs(60)), "00:09:00");
        assert_eq!(shown(now - Duration::from_secs(3600)), "2026-05-03 23:10:00");
        assert_eq!(format_local(f64::NAN, 0.0, &TimeZone::UTC), "00:00:00");
    }
}
