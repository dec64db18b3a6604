//! The figures that people see, with their names and formats.

use super::{Calls, Run};

pub(super) struct Figure {
    pub(super) name: &'static str,
    pub(super) text: fn(&Run) -> String,
    /// Whether it is a column in the terminal's table of a sweep.
    pub(super) is_compared: bool,
    pub(super) needs_nodes: bool,
    pub(super) needs_doze: bool,
    pub(super) needs_calls: bool,
}

const fn main(name: &'static str, text: fn(&Run) -> String) -> Figure {
    Figure { name, text, is_compared: true, needs_nodes: false, needs_doze: false, needs_calls: false }
}

const fn detail(name: &'static str, text: fn(&Run) -> String) -> Figure {
    Figure { is_compared: false, ..main(name, text) }
}

pub(super) static ALL: [Figure; 22] = [
    main("saved", |of| percent(of.saved())),
    main("waited", |of| percent(of.waited())),
    Figure { needs_calls: true, ..main("served", |of| of_calls(of, |calls| calls.served)) },
    Figure { needs_calls: true, ..detail("gave up", |of| of_calls(of, |calls| calls.gave_up)) },
    Figure { needs_calls: true, ..detail("failed", |of| of_calls(of, |calls| calls.failed)) },
    main("pod-seconds", |of| whole(of.summary.pod_seconds)),
    Figure { needs_doze: true, ..main("dozing", |of| whole(of.dozing())) },
    Figure { needs_doze: true, ..main("priced pod-seconds", |of| whole(of.priced())) },
    Figure { needs_nodes: true, ..main("node-seconds", |of| of.summary.node_seconds.map_or("-".to_owned(), whole)) },
    main("cold starts", |of| whole(of.summary.cold_starts)),
    detail("waiting time", |of| seconds(of.summary.wait_seconds)),
    main("mean wait", |of| seconds(of.summary.wait_mean_seconds)),
    main("p99 wait", |of| seconds(of.summary.wait_p99_seconds)),
    main("max wait", |of| seconds(of.summary.wait_max_seconds)),
    detail("requests", |of| whole(of.summary.requests)),
    detail("requests that waited", |of| whole(of.summary.waited_requests)),
    main("rejected", |of| whole(of.summary.rejected_requests)),
    main("peak pods", |of| whole(of.summary.peak_pods)),
    detail("pod starts", |of| whole(of.summary.pod_starts)),
    detail("scale changes", |of| whole(of.summary.scale_changes)),
    Figure { needs_nodes: true, ..detail("peak nodes", |of| of.summary.peak_nodes.map_or("-".to_owned(), whole)) },
    Figure { needs_nodes: true, ..detail("pending pod-seconds", |of| whole(of.summary.pending_pod_seconds)) },
];

fn of_calls(run: &Run, share: fn(Calls) -> f64) -> String {
    run.calls.map_or("-".to_owned(), |calls| percent(share(calls)))
}

fn whole(value: impl Into<f64>) -> String {
    let mut digits = format!("{:.0}", value.into());
    for at in (1..=digits.len().saturating_sub(3)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    digits
}

/// A small share keeps enough digits not to read as none.
fn percent(share: f64) -> String {
    let percent = share * 100.0;
    match percent.abs() {
        0.0 => "0%".to_owned(),
        ..0.01 => "<0.01%".to_owned(),
        ..1.0 => format!("{percent:.2}%"),
        _ => format!("{percent:.1}%"),
    }
}

fn seconds(value: f64) -> String {
    match value {
        0.0 => "0 s".to_owned(),
        ..0.01 => format!("{:.1} ms", value * 1000.0),
        ..1.0 => format!("{:.0} ms", value * 1000.0),
        ..100.0 => format!("{value:.1} s"),
        _ => format!("{} s", whole(value)),
    }
}
