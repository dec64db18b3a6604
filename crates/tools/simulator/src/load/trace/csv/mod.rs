//! Reads a load from CSV, as spreadsheets, Grafana and load generators export it.
//!
//! `table` finds the delimiter, the header and the columns. `times` and `numbers` each interpret a
//! whole column, because one cell alone is often ambiguous. `requests` reads a row per request.

mod numbers;
mod requests;
mod table;
#[cfg(test)]
mod tests;
pub(super) mod times;

use super::series::{self, Row};
use super::services::Services;
use super::stream::Stream;
use super::{Error, Options, names};
use crate::load::{Profile, Unit};
use crate::text::quote;
use table::{Layout, Table};

/// A cell of the time or the value column.
#[derive(Debug)]
struct Cell {
    line: u64,
    text: Box<str>,
}

impl Cell {
    fn error(&self, problem: &str) -> Error {
        Error::at(self.line, format!("{} {problem}", quote(&self.text)))
    }
}

pub(super) fn read(stream: Stream<'_>, options: &Options, services: &mut Services) -> Result<Profile, Error> {
    let layout = Layout::find(&stream.head, options.column.as_deref())?;
    let is_chosen = options.unit.is_some() || options.column.is_some();
    if options.unit == Some(Unit::Events) || !is_chosen && requests::are_rows(&layout) {
        return requests::read(stream, &layout, options, services);
    }
    let text = stream.into_text()?;
    series::check_rows(&text, &['\n', '\r'])?;
    let table = Table::read(&text, &layout, options.column.as_deref())?;
    drop(text);
    let (values, suffix) = numbers::column(&table.values, options.decimal, layout.delimiter)?;
    let mut notes = Vec::new();
    let times = match &table.times {
        Some((name, cells)) => times::column(name, cells)?,
        None => {
            let note = "The file has no time column; set load.interval if a row is not one second.";
            notes.extend(options.interval.is_none().then(|| note.to_owned()));
            let interval = options.interval.map_or(1000, |interval| interval.as_millis() as i64);
            (0..values.len() as i64).map(|row| row * interval).collect()
        }
    };
    let cells = times.into_iter().zip(values).zip(&table.values);
    let rows: Vec<Row> = cells.map(|((at, value), cell)| Row { at, value, line: Some(cell.line) }).collect();
    let unit = names::unit(table.value_name.as_deref(), suffix, &rows, options, &mut notes)?;
    let column = table.value_name.as_deref().map(|name| format!(" from column {}", quote(name))).unwrap_or_default();
    series::profile(vec![rows], unit, &column, notes, options)
}
