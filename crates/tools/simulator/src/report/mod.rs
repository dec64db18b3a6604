//! Presents the runs as text, JSON or HTML.

mod baseline;
mod charts;
mod figures;
mod html;

use crate::model::requests::{Call, End};
use crate::model::{Event, Simulation, Summary};
use crate::scenario::{PODS_MAX, Policy, Scenario};
use crate::text;
use charts::Curves;
use figures::Figure;
use model::compat::Compat;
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
    /// Each swept key with its value, as `KEY=VALUE`.
    swept: Vec<String>,
    policy: &'static str,
    settings: BTreeMap<String, String>,
    summary: Summary,
    /// The part of the pod-seconds in which a pod dozed, and the pod-seconds with that part at its lower price.
    doze: Option<(f64, f64)>,
    /// Set if the scenario follows single requests.
    calls: Option<Calls>,
    seconds: usize,
    /// The same for all runs of a report.
    always_on_pods: u32,
    events: Vec<Event>,
    curves: Curves,
}

impl Run {
    fn label(&self) -> String {
        if self.swept.is_empty() { self.policy.to_owned() } else { self.swept.join(" ") }
    }

    fn dozing(&self) -> f64 {
        self.doze.map_or(0.0, |(dozing, _)| dozing)
    }

    /// The share of the always-on pod-seconds that it saves. It is negative if it costs more.
    fn saved(&self) -> f64 {
        let always_on = f64::from(self.always_on_pods) * self.seconds as f64;
        share(always_on - self.priced(), always_on)
    }

    fn waited(&self) -> f64 {
        share(self.summary.waited_requests, self.summary.requests)
    }

    fn priced(&self) -> f64 {
        self.doze.map_or(self.summary.pod_seconds, |(_, priced)| (priced * 1e4).round() / 1e4)
    }
}

/// The shares of the clients' calls by how their last try ended.
#[derive(Clone, Copy, Debug)]
struct Calls {
    served: f64,
    gave_up: f64,
    failed: f64,
}

impl Calls {
    fn of(calls: &[Call]) -> Calls {
        let of = |end| share(calls.iter().filter(|call| call.end == end).count() as f64, calls.len() as f64);
        Calls { served: of(End::Served), gave_up: of(End::GaveUp), failed: of(End::Failed) }
    }
}

fn share(part: f64, whole: f64) -> f64 {
    if whole > 0.0 { (part / whole * 1e6).round() / 1e6 + 0.0 } else { 0.0 }
}

impl Report {
    pub(crate) fn new(name: &str, seconds: usize, notes: Vec<String>) -> Report {
        Report { name: name.to_owned(), seconds, notes, runs: Vec::new() }
    }

    pub(crate) fn add(
        &mut self,
        swept: &[String],
        settings: Vec<(String, String)>,
        scenario: &Scenario,
        run: Simulation,
    ) {
        let dozing_seconds = run.dozing_seconds();
        let calls = run.calls().map(Calls::of);
        let events = run.events().to_vec();
        let outcome = run.finish();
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
        let priced = outcome.summary.pod_seconds - dozing_seconds * (1.0 - scenario.doze_cost);
        let doze = (!scenario.service.doze.is_zero()).then_some((dozing_seconds, priced));
        // With a baseline for each run, the dearest could seem to save most.
        let always_on_pods = self.always_on_pods().max(baseline::pods(scenario));
        self.runs.iter_mut().for_each(|run| run.always_on_pods = always_on_pods);
        self.runs.push(Run {
            swept: swept.to_vec(),
            policy,
            settings,
            summary: outcome.summary,
            doze,
            calls,
            seconds: scenario.load.seconds.len(),
            always_on_pods,
            events,
            curves,
        });
    }

    /// How the input was interpreted, and what may distort the results.
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    /// A list of figures for one run, or a table with a row for each of several.
    pub fn text(&self, with_events: bool) -> String {
        let mut lines = vec![format!("{}: {}", self.name, self.subtitle()), String::new()];
        if with_events {
            for run in &self.runs {
                lines.extend((self.runs.len() > 1).then(|| run.label()));
                lines
                    .extend(run.events.iter().map(|Event { at, kind }| format!("{:>12}  {kind}", text::duration(*at))));
                lines.push(String::new());
            }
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
        lines.extend([String::new(), self.baseline()]);
        lines.join("\n") + "\n"
    }

    /// One JSON object.
    pub fn json(&self, with_events: bool) -> String {
        let run = |run: &Run| {
            let mut object = json!(run.summary);
            object["label"] = json!(run.label());
            object["policy"] = json!(run.policy);
            object["settings"] = json!(run.settings);
            object["always_on_pods"] = json!(run.always_on_pods);
            object["saved_share"] = json!(run.saved());
            object["waited_share"] = json!(run.waited());
            if self.has_doze() {
                object["dozing_pod_seconds"] = json!(run.dozing());
                object["priced_pod_seconds"] = json!(run.priced());
            }
            if let Some(calls) = run.calls {
                object["served_share"] = json!(calls.served);
                object["gave_up_share"] = json!(calls.gave_up);
                object["failed_share"] = json!(calls.failed);
            }
            if with_events {
                let event =
                    |Event { at, kind }: &Event| json!({"at_seconds": at.as_secs_f64(), "what": kind.to_string()});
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

    fn always_on_pods(&self) -> u32 {
        self.runs.first().map_or(1, |run| run.always_on_pods)
    }

    /// Says what "saved" is measured against.
    fn baseline(&self) -> String {
        let pods = match self.always_on_pods() {
            1 => "1 pod".to_owned(),
            pods => format!("{pods} pods"),
        };
        let runs = if self.runs.len() > 1 { " of any run" } else { "" };
        format!("Saved is against {pods} always on, sized for the busiest minute{runs}.")
    }

    fn figures(&self) -> impl Iterator<Item = &'static Figure> {
        let has_nodes = self.runs.iter().any(|run| run.summary.node_seconds.is_some());
        let has_doze = self.has_doze();
        let has_calls = self.runs.iter().any(|run| run.calls.is_some());
        figures::ALL.iter().filter(move |figure| {
            (has_nodes || !figure.needs_nodes) && (has_doze || !figure.needs_doze) && (has_calls || !figure.needs_calls)
        })
    }

    fn has_doze(&self) -> bool {
        self.runs.iter().any(|run| run.doze.is_some())
    }

    /// A header row and a row for each run.
    fn comparison(&self, shown: fn(&Figure) -> bool) -> Vec<Vec<String>> {
        let row = |first: &str, cell: &dyn Fn(&Figure) -> String| -> Vec<String> {
            [first.to_owned()].into_iter().chain(self.figures().filter(|figure| shown(figure)).map(cell)).collect()
        };
        let runs = self.runs.iter().map(|run| row(&run.label(), &|figure| (figure.text)(run)));
        [row("run", &|figure| figure.name.to_owned())].into_iter().chain(runs).collect()
    }
}
