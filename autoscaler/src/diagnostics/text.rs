//! Phrases and layout shared by `status`, `why`, `explain` and the demo, so that all four use
//! the same terms.

use model::settings::{Setting, UTILIZATION};
use policy::scaling::limit::LimitKind;
use std::fmt::Write;

const COLUMNS: usize = 80;

/// Rows of a label and a value, with the value wrapped at 80 columns.
#[derive(Debug)]
pub struct Rows {
    label_column: usize,
    value_column: usize,
    text: String,
}

impl Rows {
    /// Labels and values start at the given zero-based columns.
    pub fn new(label_column: usize, value_column: usize) -> Rows {
        Rows { label_column, value_column, text: String::new() }
    }

    /// Adds a row. Each line of `value` keeps its indentation when it wraps. Words are never split.
    pub fn add(&mut self, label: &str, value: &str) {
        let mut label = " ".repeat(self.label_column) + label;
        for line in value.lines() {
            let mut remaining = line.trim_start_matches(' ');
            let column = self.value_column + line.len() - remaining.len();
            while !remaining.is_empty() {
                let (head, tail) = split_line(remaining, COLUMNS.saturating_sub(column));
                let _ = writeln!(self.text, "{label:column$}{head}");
                // Only the first line shows the label.
                label.clear();
                remaining = tail;
            }
        }
    }

    /// Returns the rows, each ending in a newline.
    pub fn finish(self) -> String {
        self.text
    }
}

/// Splits off a line of at most `width` characters: after a comma in the line's second half, or else at its last space.
/// A longer word gets a line of its own.
fn split_line(text: &str, width: usize) -> (&str, &str) {
    let Some((limit_offset, first_excess)) = text.char_indices().nth(width) else { return (text, "") };
    // The search includes the first character that does not fit, because a space there ends a full line.
    let searched = &text[..limit_offset + first_excess.len_utf8()];
    let space_offset = match searched.rfind(", ").map(|comma_offset| comma_offset + 1) {
        Some(offset) if offset > limit_offset / 2 => Some(offset),
        _ => searched.rfind(' ').or_else(|| text.find(' ')),
    };
    match space_offset {
        Some(offset) => (&text[..offset], &text[offset + 1..]),
        None => (text, ""),
    }
}

/// Formats a count as `1 pod` or `2 pods`.
pub fn pods(count: i64) -> String {
    if count == 1 { "1 pod".to_owned() } else { format!("{count} pods") }
}

/// Describes how requests reach the pods.
pub fn path(direct: bool) -> &'static str {
    if direct { "direct" } else { "through the activator" }
}

/// Describes a limit's effect on the number of pods, such as `max-scale 7 -> 5`.
///
/// A negative `from` or `to` means that the number is not set. A limit that only postpones a change, such as the grace
/// period, is recorded with the postponed number as both `from` and `to`.
pub fn limit(name: &str, from: i32, to: i32) -> String {
    // A start timeout is recorded as 0 -> 0 too, but it scales to zero at once.
    let is_start_timeout = name == LimitKind::StartTimedOut.as_str();
    if to < 0 {
        format!("{name} leaves the scale unchanged")
    } else if from < 0 || is_start_timeout {
        format!("{name} sets {to}")
    } else if from == to {
        format!("{name} delays scaling to {to}")
    } else {
        format!("{name} {from} -> {to}")
    }
}

/// Describes the result of a decision, such as `2 pods, through the activator`.
pub(super) fn outcome(wanted: Option<u32>, direct: bool) -> String {
    let scale = match wanted {
        Some(wanted) => pods(wanted.into()),
        None => "scale not set yet".to_owned(),
    };
    format!("{scale}, {}", path(direct))
}

pub(super) fn no_decision(reason: &str) -> String {
    format!("no new decision ({reason})")
}

/// The arithmetic of a decision before limits.
pub(super) struct Calculation<'a> {
    pub(super) metric: &'a str,
    pub(super) window: &'a str,
    pub(super) load: f64,
    pub(super) target: f64,
    pub(super) needed_pods: f64,
    pub(super) in_panic: bool,
}

impl std::fmt::Display for Calculation<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Calculation { metric, window, load, .. } = self;
        // Rounding hides binary noise such as 2.0999999999999996.
        let target = (self.target * 1e6).round() / 1e6;
        let needed = pods(self.needed_pods as i64);
        let mode = if self.in_panic { ", panic mode" } else { "" };
        write!(f, "{metric} {load:.2} over the {window} window / target {target} = {needed}{mode}")
    }
}

/// Returns the name under which `why` shows a setting. That is Knative's key in `config-autoscaler`, or else the last
/// part of the annotation, or else Zeroscale's name.
pub(crate) fn knative_name(setting: &Setting) -> &'static str {
    // The utilization's key in `config-autoscaler` speaks only of concurrency, so its annotation is the better name.
    if !setting.config.is_empty() && *setting != UTILIZATION {
        return setting.config;
    }
    let annotation_key = setting.annotation.rsplit('/').next().unwrap_or_default();
    if annotation_key.is_empty() { setting.name } else { annotation_key }
}

/// Formats with at most two decimals and no trailing zeros.
pub(crate) fn number(number: f64) -> String {
    let rounded = (number * 100.0).round() / 100.0;
    // This comparison also catches -0.0, which would print with its sign.
    if rounded == 0.0 { "0".to_owned() } else { rounded.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_wrap_at_80_characters_and_keep_their_indentation() {
        let fits = "ü".repeat(72);
        let too_long = "x".repeat(90);
        let mut rows = Rows::new(2, 6);
        rows.add("row", &format!("a {fits} b\n  {too_long} c"));
        assert_eq!(rows.finish(), format!("  row a {fits}\n      b\n        {too_long}\n        c\n"));
    }

    #[test]
    fn a_limit_never_shows_a_negative_number_of_pods() {
        assert_eq!(limit("min-scale", -1, 2), "min-scale sets 2");
        assert_eq!(limit("starting", 0, -1), "starting leaves the scale unchanged");
        assert_eq!(limit("grace", 0, 0), "grace delays scaling to 0");
    }
}
