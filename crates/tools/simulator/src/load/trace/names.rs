//! Finds the unit of a series from its name and its values, or says that it cannot.

use super::series::Row;
use super::{Error, Options};
use crate::load::Unit;
use crate::text::quote;

/// More cores than this, in a column that only says `cpu`, may be a percentage.
const UNITLESS_CPU_MAX: f64 = 10.0;

/// Words that show a quantity other than load, or one that a query has scaled.
const NOT_LOAD: &str = "percent,pct,utilization,utilisation,ratio,latency,duration,time,bytes,size,memory,error,errors,\
    failure,failures,failed,success,hit rate,bounce,id,increase,delta,quantile,bucket";
/// Words that imply a unit. The first match wins.
const HINTS: [(&str, Unit); 9] = [
    ("millicores,mcpu,cpu m", Unit::Millicores),
    ("cpu,cores", Unit::Cores),
    ("concurrency,concurrent,in flight,inflight,in progress,active requests,requests active", Unit::Concurrency),
    ("rph,req h,requests h,requests hour,per hour,per h", Unit::Rph),
    ("rpm,req m,req min,requests min,requests minute,per min,per minute", Unit::Rpm),
    ("rps,qps,req s,requests s,req sec,requests sec,requests second,per sec,per second", Unit::Rps),
    ("rate,irate", Unit::Rps),
    ("cumulative,counter", Unit::Counter),
    ("request,requests,reqs,hits,invocations,calls,queries,views,pageviews", Unit::Requests),
];

/// The runs of letters and digits in a name, in lowercase.
pub(super) fn words(name: &str) -> Vec<String> {
    name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

/// A name's [`words`], also those of camel case, with a space before and after each.
pub(super) struct Words(String);

impl Words {
    pub(super) fn of(name: &str) -> Words {
        let mut spaced = String::new();
        // A series' labels say nothing of its unit.
        for c in name.split(['{', '}']).step_by(2).flat_map(|part| part.chars().chain([' '])) {
            if c.is_uppercase() && spaced.ends_with(char::is_lowercase) {
                spaced.push(' ');
            }
            spaced.push(c);
        }
        Words(format!(" {} ", words(&spaced).join(" ")))
    }

    /// Whether it has one of these phrases, which are separated by commas.
    pub(super) fn has(&self, phrases: &str) -> bool {
        phrases.split(',').any(|phrase| self.0.contains(&format!(" {phrase} ")))
    }
}

/// What a name suggests. `Err` if it shows that the values are something else, or have been scaled.
pub(super) fn suggests(name: &str) -> Option<Result<Unit, ()>> {
    let words = Words::of(name);
    let metric = name.split(['{', '[']).next().unwrap_or_default().trim();
    let after_query = match name.rsplit_once(')') {
        Some((_, rest)) if words.has("rate,irate") => rest,
        _ => "",
    };
    let is_scaled = name.contains('%') || name.contains('(') && (name.contains('*') || after_query.contains('/'));
    // A histogram of durations also counts its requests.
    let is_histogram = words.has("seconds count,milliseconds count,ms count");
    let is_counter = is_histogram || metric.trim_end_matches(')').to_lowercase().ends_with("_total");
    let found = HINTS.iter().find(|(phrases, _)| words.has(phrases)).map(|(_, unit)| *unit);
    Some(Ok(match found {
        _ if is_scaled || words.has(NOT_LOAD) && !is_histogram => return Some(Err(())),
        Some(Unit::Cores) if is_counter && !words.has("rate,irate") => Unit::CpuSeconds,
        None | Some(Unit::Requests) if is_counter => Unit::Counter,
        Some(Unit::Requests) if words.has("per") => return Some(Err(())),
        None if [" count ", " total ", " total count "].contains(&&*words.0) => Unit::Requests,
        found => found?,
    }))
}

/// `written` is the unit that follows the values.
pub(super) fn unit(
    name: Option<&str>,
    written: Option<Unit>,
    rows: &[Row],
    options: &Options,
    notes: &mut Vec<String>,
) -> Result<Unit, Error> {
    let suggested = name.and_then(suggests);
    let subject = name.map_or_else(|| "the values".to_owned(), quote);
    let doubt = match (written, options.unit, suggested) {
        (Some(written), Some(set), _) if written.demand() != set.demand() => {
            let written = written.description();
            let set = set.description();
            return Err(Error::new(format!("the values are {written}, but load.unit says {set}")));
        }
        (Some(unit), ..) => return Ok(unit),
        (None, Some(unit), _) => {
            let other = suggested.and_then(Result::ok).filter(|other| *other != unit);
            notes.extend(other.map(|other| format!("The name {subject} suggests {} instead.", other.description())));
            return Ok(unit);
        }
        (None, None, Some(Ok(unit))) => match contradiction(unit, name.unwrap_or_default(), rows) {
            Some(doubt) => doubt,
            None => return Ok(unit),
        },
        (None, None, None) if let Some(unit) = options.fallback_unit => {
            notes.push(
                "The file names no unit, so the scenario's applies; set --unit or load.unit if that is wrong.".into(),
            );
            return Ok(unit);
        }
        (None, None, _) => "",
    };
    Err(Error::new(format!(
        "cannot tell the unit of {subject}{doubt}; give --unit: requests (a count per row), counter (cumulative), \
         events (each row is one request), rps, rpm, rph, concurrency, cpu (cores), millicores or cpu-seconds"
    )))
}

/// How the values speak against the unit that the name suggests.
fn contradiction(unit: Unit, name: &str, rows: &[Row]) -> Option<&'static str> {
    let mut known: Vec<(i64, f64)> = rows.iter().filter_map(|row| Some((row.at, row.value?))).collect();
    known.sort_by_key(|(at, _)| *at);
    let count = |holds: fn(&f64, &f64) -> bool| known.windows(2).filter(|pair| holds(&pair[1].1, &pair[0].1)).count();
    let steps = known.len().saturating_sub(1);
    let rises = count(f64::gt);
    let falls = count(f64::lt);
    let is_large = known.iter().any(|(_, value)| *value > UNITLESS_CPU_MAX);
    match unit {
        _ if unit.is_cumulative() && (rises <= falls || falls > 1 + steps / 10) => {
            Some(", which does not rise like a counter")
        }
        Unit::Requests if rises >= 4 && falls <= rises / 20 => Some(", which rises like a counter"),
        Unit::Cores if is_large && !Words::of(name).has("cores,rate,irate") => Some(", which may be a percentage"),
        _ => None,
    }
}
