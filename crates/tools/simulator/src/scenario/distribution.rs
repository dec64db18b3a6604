//! A time that varies, as `request-duration` and `pod-start` take it.

use super::values::{duration, number};
use crate::random::Random;
use crate::text::quote;
use std::time::Duration;

const PARTS_MAX: usize = 16;
/// The 99th percentile of the standard normal distribution.
const NORMAL_P99: f64 = 2.326_348;
/// The highest ratio of `p99` to `p50`.
const SPREAD_MAX: f64 = 1000.0;
/// Shares such as three times 33.3 % count as a whole.
const SHARES_TOLERANCE: f64 = 0.0051;

/// A mix of parts, each with its share. The shares add up to 1.
#[derive(Clone, Debug, PartialEq)]
pub struct Distribution(Vec<(f64, Part)>);

/// Times are seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Part {
    Fixed(f64),
    Uniform {
        least: f64,
        most: f64,
    },
    LogNormal {
        median: f64,
        sigma: f64,
    },
    /// A connection that stays open.
    Open,
}

impl Distribution {
    pub(crate) fn fixed(time: Duration) -> Distribution {
        Distribution(vec![(1.0, Part::Fixed(time.as_secs_f64()))])
    }

    /// Reads `100ms`, `1s..5s`, `p50=100ms p99=5s`, `open`, or a mix such as `95% 50ms + 5% 20s`.
    pub fn parser(least: Duration, most: Duration) -> impl Fn(&str) -> Result<Distribution, String> {
        move |text| {
            let time = |text: &str| duration(least, most)(text.trim()).map(|time| time.as_secs_f64());
            let lowercase = text.to_lowercase();
            // A single time may have a plus sign, as in `1e+3`.
            let parts = match lowercase.contains('%') {
                true => mix(&lowercase, time)?,
                false => vec![(1.0, Part::parse(&lowercase, time)?)],
            };
            Ok(Distribution(parts))
        }
    }

    pub(crate) fn varies(&self) -> bool {
        !matches!(self.0[..], [(_, Part::Fixed(_))])
    }

    /// The share of connections that stay open.
    pub(crate) fn open_share(&self) -> f64 {
        self.0.iter().filter(|(_, part)| *part == Part::Open).map(|(share, _)| share).sum()
    }

    /// The mean in seconds, to which open connections add nothing.
    pub(crate) fn mean(&self) -> f64 {
        let mean = |part: Part| match part {
            Part::Fixed(time) => time,
            Part::Uniform { least, most } => least.midpoint(most),
            Part::LogNormal { median, sigma } => median * (sigma * sigma / 2.0).exp(),
            Part::Open => 0.0,
        };
        self.0.iter().map(|(share, part)| share * mean(*part)).sum()
    }

    /// A time in seconds, or `None` for a connection that stays open.
    pub(crate) fn draw(&self, random: &mut Random) -> Option<f64> {
        let mut left = random.uniform();
        let chosen = self.0.iter().find(|(share, _)| {
            left -= share;
            left < 0.0
        });
        match chosen.unwrap_or(&self.0[0]).1 {
            Part::Fixed(time) => Some(time),
            Part::Uniform { least, most } => Some(least + (most - least) * random.uniform()),
            Part::LogNormal { median, sigma } => Some(median * (sigma * random.normal()).exp()),
            Part::Open => None,
        }
    }
}

fn mix(text: &str, time: impl Fn(&str) -> Result<f64, String> + Copy) -> Result<Vec<(f64, Part)>, String> {
    if text.matches('%').count() > PARTS_MAX {
        return Err(format!("a mix has at most {PARTS_MAX} parts"));
    }
    let read = |part: &str| {
        let expected = || format!("{} is not a share and a time, such as `5% 20s`", quote(part.trim()));
        let (share, rest) = part.split_once('%').ok_or_else(expected)?;
        Ok((number(0.0, 100.0)(share.trim())? / 100.0, Part::parse(rest, time)?))
    };
    let parts: Vec<(f64, Part)> = text.split(['+', ',']).map(read).collect::<Result<_, String>>()?;
    let total: f64 = parts.iter().map(|(share, _)| share).sum();
    if (total - 1.0).abs() > SHARES_TOLERANCE {
        return Err(format!("the shares add up to {}%, not 100%", (total * 1e4).round() / 100.0));
    }
    Ok(parts.into_iter().map(|(share, part)| (share / total, part)).collect())
}

impl Part {
    fn parse(text: &str, time: impl Fn(&str) -> Result<f64, String>) -> Result<Part, String> {
        let text = text.trim();
        if text == "open" {
            return Ok(Part::Open);
        }
        if let Some((least, most)) = text.split_once("..") {
            let least = time(least)?;
            let most = time(most)?;
            if least > most {
                return Err(format!("{} must begin with the shorter time", quote(text)));
            }
            return Ok(Part::Uniform { least, most });
        }
        if !text.starts_with('p') {
            return time(text).map(Part::Fixed);
        }
        let percentiles = text.strip_prefix("p50").and_then(|rest| rest.split_once("p99"));
        let (median, tail) =
            percentiles.ok_or_else(|| format!("{} is not two percentiles such as `p50=100ms p99=5s`", quote(text)))?;
        let percentile = |text: &str| time(text.trim_matches([' ', '=', ':', ',']));
        let median = percentile(median)?;
        let tail = percentile(tail)?;
        if !(1.0..=SPREAD_MAX).contains(&(tail / median)) {
            return Err(format!("in {}, p99 must be 1 to {SPREAD_MAX} times p50", quote(text)));
        }
        Ok(Part::LogNormal { median, sigma: (tail / median).ln() / NORMAL_P99 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Distribution, String> {
        Distribution::parser(Duration::from_millis(1), Duration::from_secs(3600))(text)
    }

    #[test]
    fn draws_have_the_stated_percentiles_and_mean() {
        for (text, median, tail) in [
            ("2s", 2.0, 2.0),
            ("1s .. 3s", 2.0, 2.98),
            ("p50=100ms p99=2s", 0.1, 2.0),
            ("P50 100ms, P99 2s", 0.1, 2.0),
            ("95% 50ms + 5% 20s", 0.05, 20.0),
            ("33.3 % 1s, 33.3 % 2s, 33.3 % 3s..3s", 2.0, 3.0),
        ] {
            let distribution = parse(text).unwrap();
            let mut random = Random::new(1);
            let mut times = Vec::from_iter((0..50_000).filter_map(|_| distribution.draw(&mut random)));
            times.sort_by(f64::total_cmp);
            let mean = times.iter().sum::<f64>() / 50_000.0;
            for (drawn, stated) in [(times[25_000], median), (times[49_500], tail), (mean, distribution.mean())] {
                assert!((drawn / stated - 1.0).abs() < 0.08, "{text}: {drawn} for {stated}");
            }
        }
    }

    #[test]
    fn errors_say_what_is_wrong() {
        for (text, expected) in [
            ("90% 1s + 5% 2s", "add up to 95%"),
            ("90% 1s + 2s", "`2s` is not a share and a time"),
            ("101% 1s", "not a number from 0 to 100"),
            ("5s..1s", "must begin with the shorter time"),
            ("1s..2h", "`2h` is not between"),
            ("p50=1s p95=2s", "not two percentiles"),
            ("p50=2s p99=1s", "1 to 1000 times p50"),
            ("soon", "`soon` is not a duration"),
            (&["5% 1s"; 20].join("+"), "at most 16 parts"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
