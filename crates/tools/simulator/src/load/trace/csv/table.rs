//! Finds the delimiter, the header, and the time and value columns.

use super::{Cell, Error, numbers, times};
use crate::load::trace::names;
use crate::text::quote;
use std::io::Read;

/// Lines that are examined for the delimiter and the header.
const SAMPLE: usize = 100;
/// Delimits nothing: a file with one column may have unquoted decimal commas.
const NO_DELIMITER: u8 = 0;

/// What the first lines show of a file.
pub(super) struct Layout {
    pub(super) delimiter: u8,
    /// The number of records above the data.
    pub(super) above: usize,
    pub(super) header: Option<Record>,
    pub(super) sample: Vec<Record>,
    /// No column, one, or a date column and a time column.
    pub(super) time: Vec<usize>,
}

/// The two columns of interest.
pub(super) struct Table {
    /// The time column's name, which may be empty, and its cells.
    pub(super) times: Option<(String, Vec<Cell>)>,
    pub(super) value_name: Option<String>,
    pub(super) values: Vec<Cell>,
}

#[derive(Clone)]
pub(super) struct Record {
    pub(super) line: u64,
    pub(super) cells: Vec<String>,
}

impl Layout {
    /// `column` is the column of load, if the user has chosen one.
    pub(super) fn find(head: &str, column: Option<&str>) -> Result<Layout, Error> {
        let delimiter = delimiter(head)?;
        let mut sample: Vec<Record> = records(head, delimiter).take(SAMPLE).collect();
        // A number with such a byte, as between its thousands, would make its row pass for a title.
        if let Some(error) = sample.iter().find_map(Record::undecoded_number) {
            return Err(error);
        }
        // A row that stands for a request needs no number but its time.
        let first_time = || {
            let has_times = sample.first()?.filled().any(times::is_time_name);
            let is_time = |cell| times::is_timestamp(cell) || has_times && numbers::is_number(cell);
            sample.iter().position(|record| record.filled().any(is_time))
        };
        let Some(above) = first_data_row(&sample).or_else(first_time) else {
            return Err(Error::new("found no rows of numbers; expected a time column and a column of load"));
        };
        let titles: Vec<Record> = sample.drain(..above).collect();
        let header = header(&titles, &sample).cloned();
        Ok(Layout { delimiter, above, time: time_columns(header.as_ref(), &sample, column), header, sample })
    }

    pub(super) fn name(&self, index: usize) -> &str {
        self.header.as_ref().map_or("", |header| header.cell(index))
    }

    pub(super) fn column(&self, name: &str) -> Option<usize> {
        (0..self.width()).find(|index| self.name(*index).eq_ignore_ascii_case(name))
    }

    pub(super) fn width(&self) -> usize {
        self.header.as_ref().or(self.sample.first()).map_or(0, |record| record.cells.len())
    }

    /// True for a summary row, and for the header of a file that was appended.
    pub(super) fn skips(&self, record: &Record) -> bool {
        record.is_total() || self.header.as_ref().is_some_and(|header| header.cells == record.cells)
    }

    pub(super) fn time_of(&self, record: &Record) -> Cell {
        let parts: Vec<&str> = self.time.iter().map(|index| record.cell(*index)).collect();
        Cell { line: record.line, text: parts.join(" ").into() }
    }
}

impl Table {
    pub(super) fn read(text: &str, layout: &Layout, column: Option<&str>) -> Result<Table, Error> {
        let width = layout.width();
        let time = &layout.time;
        let value = value_column(layout.header.as_ref(), &layout.sample, time, column)?;
        let mut times = Vec::new();
        let mut values = Vec::new();
        for record in records(text, layout.delimiter).skip(layout.above).filter(|record| !layout.skips(record)) {
            let line = record.line;
            if record.cells.iter().skip(width).any(|cell| !cell.is_empty()) {
                return Err(Error::at(line, format!("more than {width} fields; quote numbers that contain a comma")));
            }
            times.extend((!time.is_empty()).then(|| layout.time_of(&record)));
            values.push(Cell { line, text: record.cell(value).into() });
        }
        let times = time.first().map(|index| (layout.name(*index).to_owned(), times));
        let value_name = Some(layout.name(value).to_owned()).filter(|name| !name.is_empty());
        Ok(Table { times, value_name, values })
    }
}

impl Record {
    /// Trims the cells. `None` for a blank record or a comment.
    pub(super) fn new(line: u64, cells: &csv::ByteRecord, delimiter: u8) -> Option<Record> {
        let cells = cells.iter().filter(|cell| delimiter != b' ' || !cell.is_empty()).map(String::from_utf8_lossy);
        // Spreadsheets protect text as `="12"` or `'12`.
        let trim =
            |cell: &str| cell.trim().trim_start_matches(['\u{feff}', '=', '\'']).trim_matches('"').trim().to_owned();
        let record = Record { line, cells: cells.map(|cell| trim(&cell)).collect() };
        (record.cells.iter().any(|cell| !cell.is_empty()) && !record.is_comment()).then_some(record)
    }

    pub(super) fn cell(&self, index: usize) -> &str {
        self.cells.get(index).map_or("", String::as_str)
    }

    fn undecoded_number(&self) -> Option<Error> {
        let is_undecoded = |cell: &&str| {
            let (digits, rest) = numbers::split(cell);
            let after = rest.strip_prefix(char::REPLACEMENT_CHARACTER);
            !digits.is_empty()
                && after.is_some_and(|after| after.starts_with(|next: char| next.is_ascii_alphanumeric()))
        };
        self.filled().find(is_undecoded).map(|cell| Error::at(self.line, format!("{} is not a number", quote(cell))))
    }

    fn filled(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(String::as_str).filter(|cell| !numbers::is_missing(cell))
    }

    /// Series may be named by numbers, as in `Time,200,500`, so one number does not make a data row.
    fn is_data(&self) -> bool {
        let mut stamps = 0;
        let mut numbers = 0;
        let mut words = 0;
        for cell in self.filled() {
            match cell {
                _ if times::is_timestamp(cell) => stamps += 1,
                _ if numbers::is_number(cell) => numbers += 1,
                _ if times::is_time_name(cell) => return false,
                _ => words += 1,
            }
        }
        let starts_with_time = self.cells.len() > 1 && times::is_timestamp(self.cell(0));
        starts_with_time || stamps + numbers >= 2 || (numbers == 1 && words == 0)
    }

    /// A spreadsheet's errors, such as `#REF!`, are not comments.
    fn is_comment(&self) -> bool {
        let is_error = |name: &str| name.len() > 2 && !name.contains(|c: char| c == ' ' || c.is_lowercase());
        self.cell(0).strip_prefix('#').is_some_and(|rest| !is_error(rest) || rest.starts_with(['#', '-', '=']))
    }

    /// A spreadsheet's summary row.
    fn is_total(&self) -> bool {
        let label = self.filled().next().unwrap_or_default().trim_end_matches(':');
        ["total", "totals", "grand total", "sum", "average", "mean"].iter().any(|word| label.eq_ignore_ascii_case(word))
    }
}

pub(super) fn reader<R: Read>(bytes: R, delimiter: u8) -> csv::Reader<R> {
    csv::ReaderBuilder::new().delimiter(delimiter).has_headers(false).flexible(true).from_reader(bytes)
}

/// The records that are neither blank nor comments.
fn records(text: &str, delimiter: u8) -> impl Iterator<Item = Record> {
    // A record's position precedes the blank lines that the reader skips.
    let line = move |position: &csv::Position| {
        let blank = text.as_bytes().iter().skip(position.byte() as usize).take_while(|byte| **byte == b'\n');
        position.line() + blank.count() as u64
    };
    // A flexible reader of valid UTF-8 in memory has no errors.
    let records = reader(text.as_bytes(), delimiter).into_byte_records().flatten();
    records.filter_map(move |record| Record::new(record.position().map_or(0, line), &record, delimiter))
}

fn delimiter(text: &str) -> Result<u8, Error> {
    let first = text.lines().next().unwrap_or_default().trim_start_matches('"').to_ascii_lowercase();
    if let Some(&[declared @ 0..=0x7f, ..]) = first.strip_prefix("sep=").map(str::as_bytes) {
        return Ok(declared);
    }
    let sample = |delimiter| records(text, delimiter).take(SAMPLE).collect::<Vec<_>>();
    let splits = |delimiter: &u8| {
        let sample = sample(*delimiter);
        let data = sample.iter().filter(|record| record.is_data());
        let (split, whole): (Vec<_>, Vec<_>) = data.partition(|record| record.cells.len() > 1);
        let names_time = sample.first().is_some_and(|first| first.filled().any(times::is_time_name));
        split.len() > whole.len() || *delimiter != b' ' && names_time && sample.iter().all(|row| row.cells.len() > 1)
    };
    // The comma comes last, because it may be the decimal mark.
    if let Some(delimiter) = b"\t;|".iter().copied().find(splits) {
        return Ok(delimiter);
    }
    let lines = sample(NO_DELIMITER);
    let (above, rows) = lines.split_at(lines.iter().position(Record::is_data).unwrap_or(lines.len()));
    let all_numbers = !rows.is_empty() && rows.iter().all(|row| row.filled().all(numbers::is_number));
    let has_comma = |record: &Record| record.cell(0).contains(',');
    if all_numbers && rows.iter().any(has_comma) && !above.last().is_some_and(has_comma) {
        // `1,5` is a decimal number, or a time and a value.
        let times: Option<Vec<u64>> = rows.iter().map(|row| row.cell(0).split_once(',')?.0.parse().ok()).collect();
        return match (times.is_some_and(|times| times.is_sorted_by(|a, b| a < b)), above.last()) {
            (false, _) => Ok(NO_DELIMITER),
            (true, None) => Ok(b','),
            (true, Some(title)) => Err(Error::at(
                title.line,
                "one column name, but the rows could have two columns; name both, or start the file with `sep=;`",
            )),
        };
    }
    Ok(if !all_numbers && !splits(&b',') && splits(&b' ') { b' ' } else { b',' })
}

/// Damaged rows below a header count as data, so that they are reported rather than skipped.
fn first_data_row(sample: &[Record]) -> Option<usize> {
    let first = sample.iter().position(Record::is_data)?;
    let width = sample[first].filled().count();
    let is_damaged = |row: &Record| row.filled().any(numbers::is_number) && !row.filled().any(times::is_time_name);
    let header = sample[..first].iter().rposition(|row| !is_damaged(row));
    Some(header.filter(|header| sample[*header].filled().count() >= width.max(2)).map_or(first, |header| header + 1))
}

/// The fullest row above the data, unless it is only a title.
fn header<'a>(above: &'a [Record], data: &[Record]) -> Option<&'a Record> {
    let width = data.first().map_or(0, |record| record.filled().count());
    let candidates = above.iter().filter(|record| !record.cell(0).to_ascii_lowercase().starts_with("sep="));
    let fullest = candidates.max_by_key(|record| record.filled().count().min(width));
    fullest.filter(|record| record.filled().count() >= width.min(2) || record.cell(0).is_empty())
}

/// The first value of each column.
pub(super) fn first_values(data: &[Record]) -> Vec<&str> {
    let width = data.iter().map(|record| record.cells.len()).max().unwrap_or(0);
    let first = |index| data.iter().map(|record| record.cell(index)).find(|cell| !numbers::is_missing(cell));
    (0..width).map(|index| first(index).unwrap_or_default()).collect()
}

fn time_columns(header: Option<&Record>, data: &[Record], value: Option<&str>) -> Vec<usize> {
    let cells = first_values(data);
    if let Some(index) = cells.iter().position(|cell| times::is_timestamp(cell)) {
        let joined = cells.get(index + 1).map(|next| format!("{} {next}", cells[index]));
        let has_clock = joined.is_some_and(|joined| joined.contains(':') && times::is_timestamp(&joined));
        return if has_clock && !cells[index].contains(':') { vec![index, index + 1] } else { vec![index] };
    }
    let name = |index| header.map_or("", |header| header.cell(index));
    let filled: Vec<usize> = (0..cells.len()).filter(|index| !cells[*index].is_empty()).collect();
    let [first, _, ..] = filled[..] else {
        return filled.into_iter().filter(|index| *index == 0 && times::is_time_name(name(0))).collect();
    };
    let is_value = value.is_some_and(|value| is_named(name(first), first, value))
        || names::suggests(name(first)).is_some_and(|unit| unit.is_ok());
    let unnamed = (!is_value).then_some(first);
    // A timestamp outranks names such as `elapsed`, which beside it mean a duration.
    let named = filled.into_iter().filter(|index| times::is_time_name(name(*index)));
    named.min_by_key(|index| !name(*index).to_lowercase().contains("timestamp")).or(unnamed).into_iter().collect()
}

fn is_named(name: &str, index: usize, wanted: &str) -> bool {
    name.to_lowercase() == wanted.to_lowercase() || (name.is_empty() && wanted.parse() == Ok(index + 1))
}

fn value_column(
    header: Option<&Record>,
    data: &[Record],
    time: &[usize],
    wanted: Option<&str>,
) -> Result<usize, Error> {
    let cells = first_values(data);
    let name = |index| header.map_or("", |header| header.cell(index));
    let width = header.map_or(0, |header| header.cells.len()).max(cells.len());
    let others: Vec<usize> = (0..width).filter(|index| !time.contains(index)).collect();
    let list = |columns: &[usize]| {
        let label = |index: &usize| if name(*index).is_empty() { (index + 1).to_string() } else { quote(name(*index)) };
        columns.iter().take(20).map(label).collect::<Vec<_>>().join(", ")
    };
    if let Some(wanted) = wanted {
        let by_position = wanted.parse().ok().and_then(|position: usize| position.checked_sub(1));
        let found = others.iter().copied().find(|index| is_named(name(*index), *index, wanted));
        return found
            .or(by_position.filter(|index| others.contains(index)))
            .ok_or_else(|| Error::new(format!("no column {}; the file has {}", quote(wanted), list(&others))));
    }
    // A nameless column under a header is a row index or padding. A named one may start with gaps.
    let is_candidate = |index: &usize| match cells.get(*index).copied().unwrap_or_default() {
        _ if header.is_some() && name(*index).is_empty() => false,
        "" => header.is_some() && data.len() + 10 >= SAMPLE,
        cell => numbers::is_number(cell),
    };
    match others.iter().copied().filter(is_candidate).collect::<Vec<_>>()[..] {
        [only] => Ok(only),
        [] if others.len() == 1 => Ok(others[0]),
        [] => {
            Err(Error::new("found no column of load beside the times; give --unit events if each row is one request"))
        }
        ref several => Err(Error::new(format!(
            "choose a column with --column or load.column: {}; or give --unit events if each row is one request",
            list(several)
        ))),
    }
}
