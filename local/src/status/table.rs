//! Formats `status` as a table, with one row for each service.

use super::cluster::Cluster;
use super::layout;
use super::units::{ago, rough_span, size};
use dashboard::summaries;
use dashboard::summary::{State, Summary};
use status::{Document, Instance};
use std::fmt::Write;

/// How long the table mentions an exit. The details keep it.
const NOTE_SECONDS: f64 = 3600.0;
const HEADINGS: [&str; 6] = ["SERVICE", "STATE", "PODS", "LAST USED", "SLEEPS IN", "MEMORY"];

pub(super) fn instances(all: &[Instance]) -> String {
    let of_instance = |instance: &Instance| {
        let rows = summaries([Document::Instance(instance.clone())]);
        format!("{}\n{}{}", layout::heading(instance), table(&rows, |row| row.name.clone()), notes(instance))
    };
    with_hint(all.iter().map(of_instance).collect::<Vec<_>>().join("\n"), "zeroscale status NAME")
}

/// What the table has no column for.
fn notes(instance: &Instance) -> String {
    let mut text = String::new();
    for revision in &instance.revisions {
        if let Some(obstacle) = &revision.obstacle {
            let _ = writeln!(text, "note: {}: {}", revision.status.service, input::printable(obstacle));
        }
        if let Some(left) = revision.asleep_for_seconds.map(rough_span) {
            let service = &revision.status.service;
            let _ = writeln!(text, "note: {service}: `zeroscale sleep` holds its requests for another {left}");
        }
        // A service that fails now has its error above.
        if !revision.is_failing()
            && let Some(exit) = &revision.last_exit
            && exit.since_seconds < NOTE_SECONDS
        {
            let _ = writeln!(
                text,
                "note: {}: {}: {}",
                revision.status.service,
                ago(exit.since_seconds),
                input::printable(&exit.text)
            );
        }
    }
    text + &layout::left_alone(instance)
}

pub(super) fn clusters(all: &[Cluster], details: &str) -> String {
    let text = if all.is_empty() {
        String::new()
    } else {
        let documents = all.iter().map(|cluster| Document::Autoscaler(cluster.revisions().collect()));
        table(&summaries(documents), |row| format!("{}/{}", row.namespace, row.name))
    };
    with_hint(text, details)
}

fn with_hint(text: String, command: &str) -> String {
    if text.is_empty() { text } else { format!("{text}\nFor details: {command}\n") }
}

fn table(services: &[Summary], name: impl Fn(&Summary) -> String) -> String {
    let rows = services.iter().map(|service| cells(service, name(service)));
    let rows = Vec::from_iter([HEADINGS.map(str::to_owned)].into_iter().chain(rows));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: [usize; HEADINGS.len()] = std::array::from_fn(width);
    let mut text = String::new();
    for row in &rows {
        let padded = Vec::from_iter(row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}")));
        let _ = writeln!(text, "{}", padded.join("  ").trim_end());
    }
    for service in services {
        if let Some(error) = &service.error {
            let _ = writeln!(text, "error: {}: {}", name(service), input::printable(error));
        }
        for warning in &service.warnings {
            let _ = writeln!(text, "warning: {}: {}", name(service), input::printable(warning));
        }
    }
    text
}

fn cells(service: &Summary, name: String) -> [String; HEADINGS.len()] {
    let Summary { ready, usage, .. } = service;
    let pods = match service.wanted {
        Some(wanted) if wanted != *ready => format!("{ready}/{wanted}"),
        _ => ready.to_string(),
    };
    let sleeps_in = match (usage.kept_by.as_deref(), usage.sleeps_in_seconds) {
        (Some("min-scale"), _) => Some("never".to_owned()),
        (Some("needs"), _) => Some("needed".to_owned()),
        (Some(_), _) => Some("triggered".to_owned()),
        (None, Some(..1.0)) => Some("soon".to_owned()),
        (None, seconds) => seconds.map(rough_span),
    };
    let [last_used, sleeps_in, memory] = [usage.last_used_seconds.map(ago), sleeps_in, usage.memory_bytes.map(size)]
        .map(|cell| cell.unwrap_or_else(|| "-".to_owned()));
    [name, state(service).to_owned(), pods, last_used, sleeps_in, memory]
}

fn state(service: &Summary) -> &'static str {
    match service.state {
        State::Unknown => "unknown",
        State::Failing => "failing",
        State::TriggerFailing => "trigger failing",
        State::EditFailed => "edit failed",
        State::Degraded => "degraded",
        State::Blocked => "no room",
        State::Waking => "waking",
        State::NotReady => "not ready",
        State::ScalingUp => "scaling up",
        // Panic mode is the usual response to a burst, and no fault.
        State::Panic if service.wanted > Some(service.ready) => "scaling up",
        State::Panic | State::Running => "running",
        State::ScalingDown if service.wanted == Some(0) => "stopping",
        State::ScalingDown => "scaling down",
        State::Dozing => "dozing",
        State::Asleep => "asleep",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_that_are_unknown_are_dashes() {
        let expected = "\
zeroscale 0.1.0, pid 17, up 75.2 s, listening on http://127.0.0.1:8080

SERVICE  STATE       PODS  LAST USED  SLEEPS IN  MEMORY
shop     scaling up  1/2   -          -          -

For details: zeroscale status NAME
";
        assert_eq!(instances(&[layout::sample()]), expected);
        assert_eq!(instances(&[]), "");
    }
}
