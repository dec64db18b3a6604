//! Reads CSV with one row per request, in one pass.

use super::table::{self, Layout, Record};
use super::times::{self, DAY, Format};
use super::{Cell, Error, Options, numbers};
use crate::load::Profile;
use crate::load::trace::arrivals::Arrivals;
use crate::load::trace::names::Words;
use crate::load::trace::request_time::{SECONDS, UNITS, millis};
use crate::load::trace::services::Services;
use crate::load::trace::stream::{LINE_BYTES_MAX, Stream};
use crate::text::quote;
use std::io::Read;

/// Words in the names of columns that only a single request has.
const DESCRIBE: &str =
    "path,url,uri,endpoint,method,status,response code,ip,client,remote addr,user agent,request id,func";
/// Words in the names of other numbers that a request has.
const MEASURE: &str = "bytes,size,length,tokens,code,id,port,pid,threads,connect,time,timestamp,version";
const DURATIONS: &str = "duration,elapsed,latency,response time,request time,time taken,rt";
/// Words that show a summary of several requests.
const SUMMARISE: &str = "count,total,requests,hits,sum,avg,average,mean,median,min,max";
const SERVICES: [&str; 6] = ["service", "app", "func", "function", "host", "backend"];

/// Whether the columns leave no doubt that each row is one request.
pub(super) fn are_rows(layout: &Layout) -> bool {
    let Some(&time) = layout.time.first() else { return false };
    let first = table::first_values(&layout.sample);
    let others: Vec<usize> =
        (0..first.len()).filter(|index| !layout.time.contains(index) && !first[*index].is_empty()).collect();
    let is_of_request = |index: &usize| {
        let name = layout.name(*index);
        let words = Words::of(layout.name(*index));
        let is_known = [DESCRIBE, MEASURE, DURATIONS].iter().any(|phrases| words.has(phrases));
        // A nameless column under a header is a row index.
        let is_index = name.is_empty() && layout.header.is_some();
        let is_summary = words.has(SUMMARISE) || name.contains(|c: char| c.is_ascii_digit());
        // A damaged or missing first value does not make a column of load one of text.
        let is_text = others.len() > 1 && !layout.sample.iter().any(|row| numbers::is_number(row.cell(*index)));
        is_text || is_index || is_known && !is_summary
    };
    let is_time = times::is_timestamp(first[time]) || times::is_time_name(layout.name(time));
    let describes = others.iter().any(|index| Words::of(layout.name(*index)).has(DESCRIBE));
    // A column that is empty so far may be one of load.
    let is_bare = !others.is_empty() || layout.width() == layout.time.len();
    is_time && others.iter().all(is_of_request) && (describes || is_bare && !is_regular(layout))
}

/// Whether most rows are one and the same interval apart, as samples are.
fn is_regular(layout: &Layout) -> bool {
    let times = times::column(layout.name(layout.time[0]), &sample_times(layout)).unwrap_or_default();
    let mut steps: Vec<u64> = times.windows(2).map(|pair| pair[0].abs_diff(pair[1])).collect();
    steps.sort_unstable();
    let Some(&median) = steps.get(steps.len() / 2) else { return true };
    median > 0 && steps.iter().filter(|step| step.abs_diff(median) * 10 <= median).count() * 2 > steps.len()
}

fn sample_times(layout: &Layout) -> Vec<Cell> {
    layout.sample.iter().filter(|record| !layout.skips(record)).map(|record| layout.time_of(record)).collect()
}

/// The column of durations.
#[derive(Clone, Copy)]
struct Durations {
    index: usize,
    /// Seconds per unit of its plain numbers.
    unit: f64,
    decimal: char,
}

impl Durations {
    fn find(layout: &Layout, options: &Options) -> Result<Option<Durations>, Error> {
        let of_jmeter = layout.column("responseCode").and(layout.column("elapsed"));
        let mut others = (0..layout.width()).filter(|index| !layout.time.contains(index));
        let named = others.find(|index| Words::of(layout.name(*index)).has(DURATIONS));
        let Some(index) = of_jmeter.or(named) else { return Ok(None) };
        let name = layout.name(index);
        let words = Words::of(layout.name(index));
        let cells: Vec<_> =
            layout.sample.iter().map(|row| Cell { line: row.line, text: row.cell(index).into() }).collect();
        let has_suffixes = cells.iter().all(|cell| !cell.text.ends_with(|c: char| c.is_ascii_digit()));
        let in_seconds = is_azure(layout) || name == "request_time" || has_suffixes;
        let in_name = UNITS.into_iter().find(|(phrases, _)| words.has(phrases)).map(|(_, unit)| unit);
        match options.duration_unit.or(in_name).or(of_jmeter.map(|_| 1e-3)).or(in_seconds.then_some(1.0)) {
            Some(unit) => {
                let decimal = options.decimal.map_or_else(|| numbers::decimal_mark(&cells, layout.delimiter), Ok)?;
                Ok(Some(Durations { index, unit, decimal }))
            }
            None if options.has_duration => Ok(None),
            None => Err(Error::new(format!(
                "cannot tell the unit of {}; give --duration-unit s, ms, us or ns, or set request-duration",
                quote(name)
            ))),
        }
    }

    /// In seconds.
    fn of(self, record: &Record) -> Result<Option<f64>, Error> {
        let text = record.cell(self.index);
        if numbers::is_missing(text) {
            return Ok(None);
        }
        let (digits, suffix) = numbers::split(text);
        let unit = UNITS.iter().find(|(names, _)| names.split(',').any(|name| name == suffix)).map(|(_, unit)| *unit);
        let seconds = match unit.or(suffix.is_empty().then_some(self.unit)) {
            Some(unit) => numbers::parse(digits, self.decimal).map(|count| count * unit),
            None => model::duration::parse(text).ok().map(|span| span.as_secs_f64()),
        };
        let invalid = || Error::at(record.line, format!("{} is not a request's duration", quote(text)));
        seconds.filter(|seconds| SECONDS.contains(seconds)).map(Some).ok_or_else(invalid)
    }
}

/// The Azure Functions trace of 2021, whose times and durations are seconds.
fn is_azure(layout: &Layout) -> bool {
    layout.column("func").and(layout.column("end_timestamp")).is_some()
}

pub(super) fn read(
    stream: Stream<'_>,
    layout: &Layout,
    options: &Options,
    services: &mut Services,
) -> Result<Profile, Error> {
    let name = layout.name(*layout.time.first().ok_or_else(|| Error::new("found no column of times"))?);
    let durations = Durations::find(layout, options)?;
    let time_is_end = Words::of(name).has("end,finished,completed");
    let names: Vec<usize> = SERVICES.iter().filter_map(|name| layout.column(name)).collect();
    let formats = Format::of(if is_azure(layout) { "seconds" } else { name }, &sample_times(layout));
    let mut readings: Vec<_> = formats.into_iter().map(|format| (format, Arrivals::default())).collect();
    let mut latest = None;
    each_row(stream, layout, |record| {
        if !services.admits(names.iter().map(|index| record.cell(*index))) {
            return Ok(());
        }
        let duration = durations.map(|column| column.of(record)).transpose()?.flatten();
        let before = if time_is_end { millis(duration) } else { 0 };
        let cell = layout.time_of(record);
        let mut outcome = Ok(());
        readings.retain_mut(|(format, arrivals)| {
            outcome = format.parse(&cell).and_then(|mut at| {
                if *format == Format::Clock {
                    // The day that puts it closest to the previous row.
                    at += latest.map_or(0, |latest: i64| (latest - at + DAY / 2).div_euclid(DAY) * DAY);
                    latest = Some(at);
                }
                arrivals.add(record.line, at - before, duration)
            });
            outcome.is_ok()
        });
        if readings.is_empty() { outcome } else { Ok(()) }
    })?;
    let shortest = readings.into_iter().map(|(_, arrivals)| arrivals).min_by_key(Arrivals::seconds);
    shortest.unwrap_or_default().finish("a table with one in each row")
}

fn each_row(
    stream: Stream<'_>,
    layout: &Layout,
    mut take: impl FnMut(&Record) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut reader = table::reader(stream.reader.take(LINE_BYTES_MAX), layout.delimiter);
    let mut cells = csv::ByteRecord::new();
    let mut above = layout.above;
    while reader.read_byte_record(&mut cells).map_err(std::io::Error::from)? {
        let line = cells.position().map_or(0, csv::Position::line);
        // A quote that is never closed takes the following rows for its text.
        let has_row = |cell: &[u8]| {
            cell.split(|byte| *byte == b'\n')
                .skip(1)
                .any(|line| line.split(|byte| *byte == layout.delimiter).count() >= layout.width())
        };
        if reader.get_ref().limit() == 0 || cells.iter().any(has_row) {
            return Err(Error::at(line, "a quote is not closed, or the row is longer than 1 MiB"));
        }
        reader.get_mut().set_limit(LINE_BYTES_MAX);
        match Record::new(line, &cells, layout.delimiter) {
            Some(_) if above > 0 => above -= 1,
            Some(record) if !layout.skips(&record) => take(&record)?,
            _ => {}
        }
    }
    Ok(())
}
