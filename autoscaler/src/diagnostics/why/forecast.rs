//! Converts the policy's forecast to the [`Changes`] of an explanation, and puts each change into words.

use super::{Change, Changes};
use crate::diagnostics::status::snap_to_zero;
use crate::diagnostics::text;
use policy::scaling::forecast::{self, Edge, Forecast, When};

/// Converts a forecast. `metric` is the name of the load's unit, such as `rps`.
pub(super) fn describe(forecast: &Forecast, metric: &str) -> Changes {
    let (current_load, change_at_current_load) = forecast.as_now.unwrap_or_default();
    Changes {
        list: forecast.more.iter().chain(&forecast.fewer).map(|change| describe_change(change, metric)).collect(),
        more_held: forecast.more_held.map(|limit| limit.as_str().to_owned()),
        fewer_held: forecast.fewer_held.map(|limit| limit.as_str().to_owned()),
        as_now: snap_to_zero(current_load),
        then: change_at_current_load.map(|change| describe_change(&change, metric)),
        cut_short: forecast.cut_short,
    }
}

fn describe_change(change: &forecast::Change, metric: &str) -> Change {
    let (when, threshold) = match change.when {
        When::Any => ("any", None),
        When::FirstRequest => ("request", None),
        When::Above(threshold) => ("above", Some(threshold)),
        When::Below(threshold) => ("below", Some(threshold)),
        When::Nothing => ("nothing", None),
    };
    Change {
        when: when.to_owned(),
        does: threshold.map(|threshold| threshold.does),
        does_not: threshold.map(|threshold| threshold.does_not),
        seconds: change.seconds,
        pods: change.pods,
        words: format!("{}: {}", describe_condition(change, metric), text::pods(change.pods.into())),
    }
}

/// Describes the load that causes a change, such as `rps above 14.0 for 6 s`.
fn describe_condition(change: &forecast::Change, metric: &str) -> String {
    let seconds = change.seconds;
    match change.when {
        When::Any if seconds == 0 => "at any load, from the next decision".to_owned(),
        When::Any => format!("at any load, in {seconds} s"),
        When::FirstRequest => "a request arrives".to_owned(),
        When::Above(threshold) => format!("{metric} {} for {seconds} s", describe_above(threshold)),
        When::Below(threshold) => format!("{metric} {} for {seconds} s", describe_below(threshold)),
        When::Nothing => format!("no requests for {seconds} s"),
    }
}

/// Describes the loads above a threshold. A threshold lies between a load that causes the change (`does`) and a load
/// that does not (`does_not`). The phrase uses the load with fewer digits: `above 14.0` rather than `of 14.01 or more`.
fn describe_above(threshold: Edge) -> String {
    if threshold.does_not == 0.0 {
        return "above 0".to_owned();
    }
    let inclusive = format_load(threshold.does);
    let exclusive = format_load(threshold.does_not);
    if inclusive.len() < exclusive.len() { format!("of {inclusive} or more") } else { format!("above {exclusive}") }
}

/// Like [`describe_above`], for the loads below a threshold.
fn describe_below(threshold: Edge) -> String {
    let inclusive = format_load(threshold.does);
    let exclusive = format_load(threshold.does_not);
    if inclusive.len() < exclusive.len() { format!("of {inclusive} or less") } else { format!("below {exclusive}") }
}

/// Formats a load with at least one decimal.
fn format_load(load: f64) -> String {
    if load.fract() == 0.0 { format!("{load:.1}") } else { load.to_string() }
}
