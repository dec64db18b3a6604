//! Formats `status` as a table, with one row for each service.

use super::cluster::Cluster;
use super::layout;
use super::units::{ago, rough_span, size};
use dashboard::summaries;
use dashboard::summary::Summary;
use status::{Document, Instance, State};
use std::collections::BTreeSet;
use std::fmt::Write;

/// How long the table mentions an exit. The details keep it.
const NOTE_SECONDS: f64 = 3600.0;
const HEADINGS: [&str; 6] = ["SERVICE", "STATE", "PODS", "LAST USED", "SLEEPS IN", "MEMORY"];

pub(super) fn instances(all: &[Instance]) -> String {
    let of_instance = |instance: &Instance| {
        let rows = summaries([Document::Instance(instance.clone())]);
        format!("{}\n{}{}", layout::heading(instance), table(&rows, |row| row.name.clone()), notes(instance, &rows))
    };
    with_hint(all.iter().map(of_instance).collect::<Vec<_>>().join("\n"), "zeroscale status NAME")
}

/// What the table has no column for.
fn notes(instance: &Instance, rows: &[Summary]) -> String {
    let mut text = String::new();
    for Summary { name, condition, .. } in rows {
        if let Some(obstacle) = &condition.obstacle {
            let _ = writeln!(text, "note: {name}: {}", input::printable(obstacle));
        }
    }
    let failing = rows.iter().filter(|row| row.condition.state == State::Failing);
    let failing = BTreeSet::from_iter(failing.map(|row| row.name.as_str()));
    for revision in &instance.revisions {
        if let Some(left) = revision.asleep_for_seconds.map(rough_span) {
            let service = &revision.status.service;
            let _ = writeln!(text, "note: {service}: `zeroscale sleep` holds its requests for another {left}");
        }
        // A service that fails now has its error above.
        if !failing.contains(revision.service_name())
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
        for problem in &service.condition.problems {
            let Some(label) = layout::label_of(problem) else { continue };
            let _ = writeln!(text, "{label}: {}: {}", name(service), input::printable(&problem.line));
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
    [name, service.condition.label.to_owned(), pods, last_used, sleeps_in, memory]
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
