//! Reads a load from a file, whose format is recognised by its content.
//!
//! | format | module | collected by |
//! | --- | --- | --- |
//! | CSV with a value per interval | `csv` | `series`, after `names` has found the unit |
//! | Prometheus range JSON | `prometheus` | the same |
//! | CSV with a row per request | `csv::requests` | `arrivals` |
//! | access logs | `log` | `arrivals` |
//! | Azure Functions 2019 | `azure` | |

mod arrivals;
mod azure;
mod csv;
mod durations;
mod log;
mod names;
mod prometheus;
mod request_time;
mod series;
mod services;
mod stream;
#[cfg(test)]
mod tests;

use super::{Profile, Unit, recording};
use crate::error::InputError;
use crate::scenario::document::Document;
use crate::scenario::values;
use services::Services;
use std::path::Path;
use std::time::Duration;
use stream::Stream;

#[derive(Clone, Copy)]
pub(crate) struct Trace<'a> {
    pub(crate) path: &'a Path,
    /// The unit of a column whose name says nothing. Without one, that is an error.
    pub(crate) fallback_unit: Option<Unit>,
    /// Gets the bytes read so far, and their total if it is known.
    pub(crate) progress: &'a dyn Fn(u64, Option<u64>),
}

/// The scenario's keys that apply to a trace.
#[derive(Clone, Debug, Default)]
struct Options {
    column: Option<String>,
    service: Option<String>,
    /// `service` has chosen among the services of a manifest.
    service_is_used: bool,
    unit: Option<Unit>,
    fallback_unit: Option<Unit>,
    interval: Option<Duration>,
    decimal: Option<char>,
    gaps_are_zero: Option<bool>,
    /// In seconds.
    duration_unit: Option<f64>,
    /// The scenario sets `request-duration`.
    has_duration: bool,
}

#[derive(Debug)]
struct Error {
    line: Option<u64>,
    problem: String,
}

impl Trace<'_> {
    pub(super) fn read(self, document: &Document, unit: Option<Unit>) -> Result<Profile, InputError> {
        if self.path.is_dir() {
            return recording::read(self.path, document, unit);
        }
        let stream = Stream::open(self.path, self.progress)?;
        if stream.head.starts_with(r#"{"head":"#) {
            return recording::read(self.path, document, unit);
        }
        let interval = values::duration(Duration::from_millis(1), Duration::from_secs(86_400));
        let options = Options {
            column: document.get("load.column", values::text)?,
            service: document.get("load.service", values::text)?,
            service_is_used: document.is_chosen_by_service,
            unit,
            fallback_unit: self.fallback_unit,
            interval: document.get("load.interval", interval)?,
            decimal: document.get("load.decimal", values::choice(&[("point", '.'), ("comma", ',')]))?,
            gaps_are_zero: document.get("load.gaps", values::choice(&[("previous", false), ("zero", true)]))?,
            duration_unit: document.get("load.duration-unit", values::choice(&request_time::short_units()))?,
            has_duration: document.has("request-duration"),
        };
        parse(stream, &options).map_err(|error| error.in_file(self.path).into())
    }
}

fn parse(stream: Stream<'_>, options: &Options) -> Result<Profile, Error> {
    let mut services = Services::new(options.service.clone(), options.service_is_used);
    let profile = match stream.head.as_str() {
        head if prometheus::is_response(head) => prometheus::read(stream, options, &mut services),
        head if azure::is_table(head) => options.only(Unit::Requests).and_then(|()| azure::read(stream, &mut services)),
        head if log::is_log(head) => {
            options.only(Unit::Events).and_then(|()| log::read(stream, options, &mut services))
        }
        _ => csv::read(stream, options, &mut services),
    };
    if profile.is_err() && !services.has_rows() {
        return profile;
    }
    // A misspelled service is the cause of finding no requests.
    let note = services.finish()?;
    let mut profile = profile?;
    profile.notes.extend(note);
    Ok(profile)
}

impl Options {
    /// For a format that has its own unit.
    fn only(&self, unit: Unit) -> Result<(), Error> {
        match self.unit.filter(|set| set.demand() != unit.demand()) {
            Some(set) => Err(Error::new(format!("the file has requests, but --unit says {}", set.description()))),
            None => Ok(()),
        }
    }
}

impl Error {
    fn new(problem: impl Into<String>) -> Error {
        Error { line: None, problem: problem.into() }
    }

    fn at(line: u64, problem: impl Into<String>) -> Error {
        Error { line: Some(line), problem: problem.into() }
    }

    fn in_file(self, path: &Path) -> String {
        let line = self.line.map(|line| format!(":{line}")).unwrap_or_default();
        let has_replaced_byte = self.problem.contains(char::REPLACEMENT_CHARACTER);
        let advice = if has_replaced_byte { "; save the file as UTF-8" } else { "" };
        format!("{}{line}: {}{advice}", path.display(), self.problem)
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Error {
        Error::new(format!("cannot read it to the end: {error}"))
    }
}
