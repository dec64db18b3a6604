//! The figures that people see, with their names and formats.

use crate::model::Summary;

pub(super) struct Figure {
    pub(super) name: &'static str,
    pub(super) text: fn(&Summary) -> String,
    /// Whether it is a column in the terminal's table of a sweep.
    pub(super) is_compared: bool,
    pub(super) needs_nodes: bool,
}

const fn main(name: &'static str, text: fn(&Summary) -> String) -> Figure {
    Figure { name, text, is_compared: true, needs_nodes: false }
}

const fn detail(name: &'static str, text: fn(&Summary) -> String) -> Figure {
    Figure { is_compared: false, ..main(name, text) }
}

pub(super) static ALL: [Figure; 15] = [
    main("pod-seconds", |of| whole(of.pod_seconds)),
    main("node-seconds", |of| of.node_seconds.map_or("-".to_owned(), whole)),
    main("cold starts", |of| whole(of.cold_starts)),
    detail("waiting time", |of| seconds(of.wait_seconds)),
    main("mean wait", |of| seconds(of.wait_mean_seconds)),
    main("p99 wait", |of| seconds(of.wait_p99_seconds)),
    main("max wait", |of| seconds(of.wait_max_seconds)),
    detail("requests", |of| whole(of.requests)),
    main("waited", |of| whole(of.waited_requests)),
    main("rejected", |of| whole(of.rejected_requests)),
    main("peak pods", |of| whole(of.peak_pods)),
    detail("pod starts", |of| whole(of.pod_starts)),
    detail("scale changes", |of| whole(of.scale_changes)),
    Figure { needs_nodes: true, ..detail("peak nodes", |of| of.peak_nodes.map_or("-".to_owned(), whole)) },
    Figure { needs_nodes: true, ..detail("pending pod-seconds", |of| whole(of.pending_pod_seconds)) },
];

fn whole(value: impl Into<f64>) -> String {
    let mut digits = format!("{:.0}", value.into());
    for at in (1..=digits.len().saturating_sub(3)).rev().step_by(3) {
        digits.insert(at, ',');
    }
    digits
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
