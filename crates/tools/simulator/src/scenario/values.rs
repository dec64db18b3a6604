//! Parsers for the values of a scenario's keys.

use crate::text::{self, quote};
use std::time::Duration;

pub(crate) fn text(text: &str) -> Result<String, String> {
    Ok(text.to_owned())
}

pub(crate) fn number(least: f64, most: f64) -> impl Fn(&str) -> Result<f64, String> + Copy {
    move |text| {
        let number = text.parse().ok().filter(|number| (least..=most).contains(number));
        number.ok_or_else(|| format!("{} is not a number from {least} to {most}", quote(text)))
    }
}

pub(crate) fn count(least: u32, most: u32) -> impl Fn(&str) -> Result<u32, String> + Copy {
    move |text| {
        let whole = number(least.into(), most.into())(text).ok().filter(|number| number.fract() == 0.0);
        whole
            .map(|number| number as u32)
            .ok_or_else(|| format!("{} is not a whole number from {least} to {most}", quote(text)))
    }
}

/// `0.1`, `10%`, or `100m` as in a Kubernetes quantity.
pub(crate) fn fraction(text: &str) -> Result<f64, String> {
    match (text.strip_suffix('%'), text.strip_suffix('m')) {
        (Some(percent), _) => number(0.0, 100.0)(percent.trim_end()).map(|percent| percent / 100.0),
        (_, Some(millis)) => number(0.0, 1000.0)(millis).map(|millis| millis / 1000.0),
        _ => number(0.0, 1.0)(text),
    }
}

/// Millicores, from `500m` or `0.5`.
pub(crate) fn cpu(least: i64, most: i64) -> impl Fn(&str) -> Result<i64, String> + Copy {
    move |text| {
        let (digits, factor) = text.strip_suffix('m').map_or((text, 1000.0), |digits| (digits, 1.0));
        let millis = digits.parse::<f64>().ok().map(|number| (number * factor).round());
        let millis = millis.filter(|millis| (least as f64..=most as f64).contains(millis)).map(|millis| millis as i64);
        millis.ok_or_else(|| format!("{} is not an amount of CPU from {least}m to {}", quote(text), most / 1000))
    }
}

/// A duration as in `run`'s flags. Days and bare seconds are accepted too.
pub(crate) fn duration(least: Duration, most: Duration) -> impl Fn(&str) -> Result<Duration, String> + Copy {
    move |text| {
        let invalid = || format!("{} is not a duration such as 500ms, 60s, 1m30s, 1.5h or 7d", quote(text));
        let compact = text.replace(' ', "").replace("min", "m");
        let (days, rest) = compact.split_once('d').unwrap_or(("0", &compact));
        let days = number(0.0, 1e5)(days).map_err(|_| invalid())?;
        let rest = match number(0.0, 1e9)(rest) {
            Ok(seconds) if days == 0.0 => Duration::from_secs_f64(seconds),
            _ if rest.is_empty() && !compact.is_empty() => Duration::ZERO,
            _ => model::duration::parse(rest).map_err(|_| invalid())?,
        };
        let span = Duration::from_secs_f64(days * 86_400.0) + rest;
        let outside =
            || format!("{} is not between {} and {}", quote(text), text::duration(least), text::duration(most));
        (least..=most).contains(&span).then_some(span).ok_or_else(outside)
    }
}

pub(crate) fn whole_seconds(least: Duration, most: Duration) -> impl Fn(&str) -> Result<Duration, String> + Copy {
    move |text| {
        let span = duration(least, most)(text)?;
        // `1.1h` is not exact in floating point.
        let whole = Duration::from_secs(span.as_secs_f64().round() as u64);
        let is_whole = whole.abs_diff(span) < Duration::from_micros(1);
        is_whole.then_some(whole).ok_or_else(|| format!("{} is not a whole number of seconds", quote(text)))
    }
}

pub(crate) fn choice<T: Copy>(choices: &[(&str, T)]) -> impl Fn(&str) -> Result<T, String> {
    move |text| {
        let found = choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(text)).map(|(_, value)| *value);
        found.ok_or_else(|| {
            let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
            format!("{} is not one of {}", quote(text), names.join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_people_write_them() {
        let seconds = whole_seconds(Duration::ZERO, Duration::MAX);
        for (text, expected) in
            [("90", 90), ("1m 30s", 90), ("5 min", 300), ("1.1h", 3960), ("1d12h", 129_600), ("2d", 172_800)]
        {
            assert_eq!(seconds(text), Ok(Duration::from_secs(expected)), "{text}");
        }
        for text in ["", "d", "1d5", "-1", "1.5s", "nan", "1e30", "soon"] {
            assert!(seconds(text).is_err(), "{text}");
        }
        assert_eq!(["0.5", "500m"].map(cpu(1, 1000)), [Ok(500), Ok(500)]);
        assert_eq!(["0.1", "10%", "100m"].map(fraction), [Ok(0.1), Ok(0.1), Ok(0.1)]);
    }
}
