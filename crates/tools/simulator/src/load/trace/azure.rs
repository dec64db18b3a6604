//! Reads the Azure Functions trace of 2019, which has a row for each function and a column for each minute.

use super::Error;
use super::services::Services;
use super::stream::Stream;
use crate::load::{Profile, SECONDS_MAX, Unit};
use crate::text::quote;

/// The columns before the minutes.
const NAMES: [&str; 4] = ["HashOwner", "HashApp", "HashFunction", "Trigger"];
const DELIMITERS: [char; 3] = [',', ';', '\t'];

fn cells(line: &str) -> impl Iterator<Item = &str> {
    line.trim_end_matches(DELIMITERS).split(DELIMITERS).map(|cell| cell.trim_matches(['"', ' ']))
}

pub(super) fn is_table(head: &str) -> bool {
    head.lines().take(10).any(|line| cells(line).take(2).eq(NAMES[..2].iter().copied()))
}

pub(super) fn read(stream: Stream<'_>, services: &mut Services) -> Result<Profile, Error> {
    let mut minutes = Vec::<f64>::new();
    let mut functions = 0;
    stream.lines(|line, text| {
        let mut cells = cells(text);
        let names: Vec<&str> = cells.by_ref().take(NAMES.len()).collect();
        if names[0] == NAMES[0] {
            let numbers: Option<Vec<usize>> = cells.map(|cell| cell.parse().ok()).collect();
            let numbers = numbers.filter(|numbers| names == NAMES && numbers.is_sorted_by(|a, b| a + 1 == *b));
            let count = numbers.map(|numbers| numbers.len()).filter(|count| (1..=SECONDS_MAX / 60).contains(count));
            let problem = match count {
                None => "expected a table of invocations, with a column for each minute after Trigger",
                Some(_) if !minutes.is_empty() => "a second header; give one day's file",
                Some(count) => {
                    minutes.resize(count, 0.0);
                    return Ok(());
                }
            };
            return Err(Error::at(line, problem));
        }
        // A spreadsheet adds titles, blank rows and a total, none of which names a function.
        let is_function = !minutes.is_empty() && names.get(2).is_some_and(|name| !name.is_empty());
        if !is_function || !services.admits(names.iter().skip(1).copied()) {
            return Ok(());
        }
        functions += 1;
        for minute in &mut minutes {
            let cell = cells.next().ok_or_else(|| Error::at(line, "fewer fields than the header has"))?;
            let count = cell.parse::<f64>().ok().filter(|count| (0.0..=1e9).contains(count));
            *minute += count.ok_or_else(|| Error::at(line, format!("{} is not a count", quote(cell))))?;
        }
        cells.next().map_or(Ok(()), |_| Err(Error::at(line, "more fields than the header has")))
    })?;
    let total: f64 = minutes.iter().sum();
    let notes = vec![format!("Read {total} invocations of {functions} functions, in {} minutes.", minutes.len())];
    let values = minutes.iter().flat_map(|count| [count / 60.0; 60]).collect();
    Ok(Profile { notes, ..Profile::new(values, Unit::Requests) })
}
