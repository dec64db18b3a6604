//! Presents the runs as text, JSON or HTML.

mod charts;
mod figures;
mod html;

use crate::model::{Event, Outcome, Summary};
use crate::scenario::{PODS_MAX, Policy, Setup};
use crate::text;
use charts::Curves;
use figures::Figure;
use policy::compat::Compat;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

/// The results of all runs of a plan.
#[derive(Debug)]
pub struct Report {
    name: String,
    /// The length of the longest run.
    seconds: usize,
    notes: Vec<String>,
    runs: Vec<Run>,
}

#[derive(Debug)]
struct Run {
    label: String,
    policy: &'static str,
    settings: BTreeMap<String, String>,
    summary: Summary,
    /// The part of the pod-seconds in which a pod dozed, and the pod-seconds with that part at its lower price.
    doze: Option<(f64, f64)>,
    events: Vec<Event>,
    curves: Curves,
}

impl Run {
    fn dozing(&self) -> f64 {
        self.doze.map_or(0.0, |(dozing, _)| dozing)
    }

    fn priced(&self) -> f64 {
        self.doze.map_or(self.summary.pod_seconds, |(_, priced)| (priced * 1e4).round() / 1e4)
    }
}

impl Report {
    pub(crate) fn new(name: &str, seconds: usize, notes: Vec<String>) -> Report {
        Report { name: name.to_owned(), seconds, notes, runs: Vec::new() }
    }

    pub(crate) fn add(
        &mut self,
        label: &str,
        settings: Vec<(String, String)>,
        scenario: &Setup,
        outcome: Outcome,
        dozing_seconds: f64,
    ) {
        let policy = match scenario.policy {
            Policy::Zeroscale { compat: Compat::Better, .. } => "zeroscale",
            Policy::Zeroscale { compat: Compat::Strict, .. } => "knative",
            Policy::Hpa => "hpa",
            Policy::Fixed(_) => "fixed",
        };
        let settings = BTreeMap::from_iter(settings);
        let limit = match outcome.summary.peak_pods {
            _ if policy == "fixed" => None,
            PODS_MAX => Some(format!("The pods reached the simulator's limit of {PODS_MAX}.")),
            peak @ 1..
                if peak.cast_signed() == scenario.service.bounds.max_scale && !settings.contains_key("max-scale") =>
            {
                Some(format!("The pods reached max-scale, which is {peak} unless you set it."))
            }
            _ => None,
        };
        self.notes.extend(limit.filter(|note| !self.notes.contains(note)));
        let curves = Curves::new(scenario, &outcome.timeline, self.seconds);
        let label = if label.is_empty() { policy } else { label }.to_owned();
        let priced = outcome.summary.pod_seconds - dozing_seconds * (1.0 - scenario.doze_cost);
        let doze = (!scenario.service.doze.is_zero()).then_some((dozing_seconds, priced));
        self.runs.push(Run { label, policy, settings, summary: outcome.summary, doze, events: outcome.events, curves });
    }

    /// How the input was interpreted, and what may distort the results.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// A list of figures for one run, or a table with a row for each of several.
    pub fn text(&self, with_events: bool) -> String {
        let mut lines = vec![format!("{}: {}", self.name, self.subtitle()), String::new()];
        for run in self.runs.iter().filter(|_| with_events) {
            lines.extend((self.runs.len() > 1).then(|| run.label.clone()));
            lines.extend(run.events.iter().map(|event| format!("{:>12}  {}", text::duration(event.at), event.kind)));
            lines.push(String::new());
        }
        let rows: Vec<Vec<String>> = match &self.runs[..] {
            [run] => self.figures().map(|figure| vec![figure.name.to_owned(), (figure.text)(run)]).collect(),
            _ => self.comparison(|figure| figure.is_compared),
        };
        let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
        for row in &rows {
            let cell = |(column, cell): (usize, &String)| match (column, width(column)) {
                (0, width) => format!("{cell:<width$}"),
                (_, width) => format!("  {cell:>width$}"),
            };
            lines.push(row.iter().enumerate().map(cell).collect());
        }
        lines.join("\n") + "\n"
    }

    /// One JSON object.
    pub fn json(&self, with_events: bool) -> String {
        let run = |run: &Run| {
            let mut object = json!(run.summary);
            (object["label"], object["policy"], object["settings"]) =
                (json!(run.label), json!(run.policy), json!(run.settings));
            if self.has_doze() {
                (object["dozing_pod_seconds"], object["priced_pod_seconds"]) =
                    (json!(run.dozing()), json!(run.priced()));
            }
            if with_events {
                let event =
                    |event: &Event| json!({"at_seconds": event.at.as_secs_f64(), "what": event.kind.to_string()});
                object["events"] = run.events.iter().map(event).collect();
            }
            object
        };
        let runs: Value = self.runs.iter().map(run).collect();
        format!("{:#}\n", json!({"name": self.name, "seconds": self.seconds, "notes": self.notes, "runs": runs}))
    }

    /// A page that needs no other file.
    pub fn html(&self) -> String {
        html::page(self)
    }

    fn subtitle(&self) -> String {
        let length = text::duration(Duration::from_secs(self.seconds as u64));
        match &self.runs[..] {
            [run] => format!("{length} simulated, policy {}", run.policy),
            runs => format!("{length} simulated, {} runs", runs.len()),
        }
    }

    fn figures(&self) -> impl Iterator<Item = &'static Figure> {
        let has_nodes = self.runs.iter().any(|run| run.summary.node_seconds.is_some());
        let has_doze = self.has_doze();
        figures::ALL.iter().filter(move |figure| (has_nodes || !figure.needs_nodes) && (has_doze || !figure.needs_doze))
    }

    fn has_doze(&self) -> bool {
        self.runs.iter().any(|run| run.doze.is_some())
    }

    /// A header row and a row for each run.
    fn comparison(&self, shown: fn(&Figure) -> bool) -> Vec<Vec<String>> {
        let row = |first: &str, cell: &dyn Fn(&Figure) -> String| -> Vec<String> {
            [first.to_owned()].into_iter().chain(self.figures().filter(|figure| shown(figure)).map(cell)).collect()
        };
        let runs = self.runs.iter().map(|run| row(&run.label, &|figure| (figure.text)(run)));
        [row("run", &|figure| figure.name.to_owned())].into_iter().chain(runs).collect()
    }
}
