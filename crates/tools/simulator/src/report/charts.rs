//! The data of the report's charts. `crates/tools/dashboard/web/report/` draws them.

use super::{Report, Run};
use crate::load::Demand;
use crate::model::State;
use crate::scenario::Scenario;
use serde_json::{Value, json};

/// Points per curve. In a longer run each point covers several seconds.
const POINTS_MAX: usize = 3000;

#[derive(Debug)]
pub(super) struct Curves {
    demand: Demand,
    load: Vec<f64>,
    wanted: Vec<f64>,
    ready: Vec<f64>,
    pending: Vec<f64>,
    waiting: Vec<f64>,
    nodes: Vec<f64>,
}

/// Seconds per point, rounded up to a length that people read easily.
pub(super) fn interval(seconds: usize) -> usize {
    let least = seconds.div_ceil(POINTS_MAX);
    [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900].into_iter().find(|round| *round >= least).unwrap_or(least)
}

fn points<T>(seconds: &[T], interval: usize, point: impl Fn(&[T]) -> f64) -> Vec<f64> {
    seconds.chunks(interval).map(|chunk| (point(chunk) * 1000.0).round() / 1000.0).collect()
}

fn maxima<T>(seconds: &[T], interval: usize, value: impl Fn(&T) -> f64) -> Vec<f64> {
    points(seconds, interval, |chunk| chunk.iter().map(&value).fold(0.0, f64::max))
}

impl Curves {
    pub(super) fn new(scenario: &Scenario, timeline: &[State], longest: usize) -> Curves {
        let interval = interval(longest);
        let factor = scenario.requests.concurrency_per(scenario.demand);
        let count = |count: fn(&State) -> u32| maxima(timeline, interval, |state| count(state).into());
        Curves {
            demand: scenario.demand,
            load: maxima(&scenario.load.seconds, interval, |second| second.offered / factor),
            wanted: count(|state| state.wanted),
            // With maxima, a night of short wake-ups would look like a pod that never stops.
            ready: points(timeline, interval, |chunk| {
                chunk.iter().map(|sample| f64::from(sample.ready)).sum::<f64>() / chunk.len() as f64
            }),
            pending: count(|state| state.pending),
            waiting: maxima(timeline, interval, |state| state.waiting),
            nodes: count(|state| state.nodes),
        }
    }
}

pub(super) fn data(report: &Report) -> Value {
    let Some(Run { curves: first, .. }) = report.runs.first() else { return Value::Null };
    let series =
        |label: &str, color: Option<usize>, values: &[f64]| json!({"label": label, "color": color, "values": values});
    let chart = |title: &str, series: Vec<Value>| json!({"title": title, "lanes": report.runs.len() > 1 && series.len() > 1, "series": series});
    let per_run = |curve: fn(&Curves) -> &[f64]| -> Vec<Value> {
        let of_run = |(index, run): (usize, &Run)| {
            let mut series = series(&run.label(), Some(index), curve(&run.curves));
            let values = run.swept.iter().filter_map(|setting| setting.split_once('=')).map(|(_, value)| value);
            series["short"] = json!(Vec::from_iter(values).join(", "));
            series
        };
        report.runs.iter().enumerate().map(of_run).collect()
    };
    let load = match report.runs.iter().all(|run| run.curves.load == first.load) {
        true => vec![series("load", None, &first.load)],
        false => per_run(|curves| &curves.load),
    };
    let has_nodes = report.runs.iter().any(|run| run.summary.node_seconds.is_some());
    let mut charts = vec![chart(&format!("Load in {}", first.demand.base().description()), load)];
    let (pods, nodes, waiting) = if report.runs.len() == 1 {
        let mut pods = vec![series("ready", Some(0), &first.ready), series("wanted", Some(1), &first.wanted)];
        pods.extend(has_nodes.then(|| series("pending", Some(3), &first.pending)));
        let nodes = vec![series("nodes", Some(2), &first.nodes)];
        (chart("Pods", pods), nodes, vec![series("waiting", Some(3), &first.waiting)])
    } else {
        (chart("Ready pods", per_run(|of| &of.ready)), per_run(|of| &of.nodes), per_run(|of| &of.waiting))
    };
    charts.push(pods);
    charts.extend(has_nodes.then(|| chart("Nodes", nodes)));
    charts.push(chart("Waiting requests", waiting));
    json!({"interval": interval(report.seconds), "charts": charts})
}
