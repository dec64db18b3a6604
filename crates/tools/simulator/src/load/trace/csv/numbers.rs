//! Parses a column of numbers with any decimal mark, digit grouping, SI prefix and unit.

use super::{Cell, Error};
use crate::load::Unit;
use crate::load::trace::series::NUMBER_MAX;

/// Characters that only ever group digits.
const SPACERS: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’'];
const PREFIXES: [(&str, f64); 5] = [("Mil", 1e6), ("M", 1e6), ("K", 1e3), ("k", 1e3), ("m", 1e-3)];

pub(super) fn is_missing(text: &str) -> bool {
    let words = ["", "-", "–", "—", "nan", "null", "none", "na", "n/a", "#n/a", "undefined", "no data"];
    words.iter().any(|word| text.eq_ignore_ascii_case(word))
}

/// Whether the text is a number, possibly with a unit that is not one of load.
pub(super) fn is_number(text: &str) -> bool {
    let (digits, suffix) = split(text);
    let is_unit = scale(suffix).is_some() || ["%", "ms", "s", "min", "h"].contains(&suffix);
    is_unit && (parse(digits, '.').is_some() || parse(digits, ',').is_some())
}

/// The values, with `None` for missing ones, and the unit that follows them.
pub(super) fn column(
    cells: &[Cell],
    decimal: Option<char>,
    delimiter: u8,
) -> Result<(Vec<Option<f64>>, Option<Unit>), Error> {
    let decimal = decimal.map_or_else(|| decimal_mark(cells, delimiter), Ok)?;
    let mut column_unit = None;
    let mut values = Vec::with_capacity(cells.len());
    for cell in cells {
        if is_missing(&cell.text) {
            values.push(None);
            continue;
        }
        let (digits, suffix) = split(&cell.text);
        let mark = if decimal == '.' { "point" } else { "comma" };
        let number = parse(digits, decimal).ok_or_else(|| match is_number(&cell.text) {
            true => cell.error(&format!("is not a number with a decimal {mark}, like the others")),
            false => cell.error("is not a number"),
        })?;
        let (factor, unit) = scale(suffix).ok_or_else(|| cell.error("is not in requests, a request rate or cores"))?;
        if unit.is_some_and(|unit| *column_unit.get_or_insert(unit) != unit) {
            return Err(cell.error("has a different unit than the rows above"));
        }
        if !(0.0..=NUMBER_MAX).contains(&(number * factor)) {
            return Err(cell.error(&format!("is not between 0 and {NUMBER_MAX:e}")));
        }
        values.push(Some(number * factor));
    }
    if values.iter().all(Option::is_none) {
        return Err(Error::new("the column of load has no values"));
    }
    Ok((values, column_unit))
}

/// The first cell that can be read in only one way decides.
pub(super) fn decimal_mark(cells: &[Cell], delimiter: u8) -> Result<char, Error> {
    let mut ambiguous = None;
    for cell in cells {
        let digits = split(&cell.text).0;
        match (parse(digits, '.'), parse(digits, ',')) {
            (Some(_), None) => return Ok('.'),
            (None, Some(_)) => return Ok(','),
            // Semicolons indicate a locale in which a point may group digits.
            (Some(a), Some(b)) if a != b && (digits.contains(',') || delimiter == b';') => {
                ambiguous.get_or_insert(cell)
            }
            _ => continue,
        };
    }
    let advice = "is ambiguous; add --set load.decimal=point or --set load.decimal=comma";
    ambiguous.map_or(Ok('.'), |cell| Err(cell.error(advice)))
}

/// Splits a cell into its number and the rest.
pub(super) fn split(text: &str) -> (&str, &str) {
    let is_exponent =
        |at: usize| at > 0 && text[at + 1..].starts_with(|c: char| c.is_ascii_digit() || "+-".contains(c));
    let is_numeric = |(at, c): &(usize, char)| {
        c.is_ascii_digit() || ".,+-".contains(*c) || SPACERS.contains(c) || ("eE".contains(*c) && is_exponent(*at))
    };
    let end = text.char_indices().find(|item| !is_numeric(item)).map_or(text.len(), |(at, _)| at);
    (text[..end].trim_end_matches(SPACERS), &text[end..])
}

/// Parses a number whose digits may be grouped in threes, or in the Indian way.
pub(super) fn parse(digits: &str, decimal: char) -> Option<f64> {
    let grouping = if decimal == '.' { ',' } else { '.' };
    let (whole, fraction) = digits.split_once(decimal).unwrap_or((digits, ""));
    let groups: Vec<&str> = whole.split(|c| c == grouping || SPACERS.contains(&c)).collect();
    if let [first, ref middle @ .., last] = groups[..] {
        let first = first.trim_start_matches(['+', '-']);
        let leads = (1..=3).contains(&first.len()) && !first.starts_with('0');
        let is_group = |group: &str| group.bytes().all(|byte| byte.is_ascii_digit());
        if !leads || last.len() != 3 || !is_group(last) || middle.iter().any(|group| !(2..=3).contains(&group.len())) {
            return None;
        }
    }
    let point = if digits.contains(decimal) { "." } else { "" };
    format!("{}{point}{fraction}", groups.concat()).parse().ok()
}

/// The factor and the unit of a suffix such as `K req/s`.
fn scale(suffix: &str) -> Option<(f64, Option<Unit>)> {
    let unit = |text: &str| if text.is_empty() { Some(None) } else { Unit::of_suffix(text).map(Some) };
    if suffix == "m" {
        return Some((1e-3, Some(Unit::Cores)));
    }
    let prefixed = |(prefix, factor): &(&str, f64)| Some((*factor, unit(suffix.strip_prefix(prefix)?.trim())?));
    unit(suffix).map(|unit| (1.0, unit)).or_else(|| PREFIXES.iter().find_map(prefixed))
}
