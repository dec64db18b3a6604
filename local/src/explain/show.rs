//! Prints a replay: each change of decision, each difference from the recording, and a summary.

use autoscaler::diagnostics::explain::{Difference, Outcome, Step, Told};
use autoscaler::diagnostics::text::Rows;
use serde::Serialize;
use std::collections::BTreeMap;
use std::io::{BufWriter, Stdout, Write};
use std::time::Duration;

/// A decision counts toward pod-seconds for at most this long.
const INTERVAL_MAX: Duration = Duration::from_secs(60);

pub(super) struct Printer {
    json: bool,
    /// The settings are those of the recording.
    as_recorded: bool,
    to: BufWriter<Stdout>,
    revisions: BTreeMap<String, Last>,
    sum: Summary,
}

/// A revision's previous decision.
#[derive(Default)]
struct Last {
    shown: Option<(Option<Outcome>, Option<Outcome>, bool)>,
    step: Option<(model::moment::Moment, u32, u32)>,
}

#[derive(Debug, Default, Serialize)]
struct Summary {
    revisions: usize,
    decisions: u64,
    differ: u64,
    /// Inputs that are missing.
    lost: u64,
    /// Wanted pods, integrated over time.
    pod_seconds_recorded: f64,
    pod_seconds_now: f64,
}

impl Printer {
    pub(super) fn new(json: bool, as_recorded: bool) -> Printer {
        let to = BufWriter::new(std::io::stdout());
        Printer { json, as_recorded, to, revisions: BTreeMap::new(), sum: Summary::default() }
    }

    pub(super) fn print(&mut self, event: &Told) {
        match event {
            Told::Nothing => return,
            Told::Decision(step) => self.count(step),
            Told::Gap { lost, .. } => self.sum.lost += lost,
            Told::Head { .. } => {}
        }
        if self.json {
            let text = serde_json::to_string(event).unwrap_or_default();
            return self.put(&text);
        }
        match event {
            Told::Head { version, mode, at } => {
                self.put(&format!("{at}  recorded by zeroscale {version}, {mode} mode"))
            }
            Told::Gap { at, lost } => self.put(&format!("{at}  gap in the recording; inputs missing: {lost}")),
            Told::Decision(step) => self.step(step),
            Told::Nothing => {}
        }
    }

    fn count(&mut self, step: &Step) {
        self.sum.decisions += 1;
        self.sum.differ += u64::from(step.differs.is_some());
        let pods = |decided: &Option<autoscaler::diagnostics::explain::Decided>, before: u32| {
            decided.as_ref().map_or(before, |decided| decided.ordered().unwrap_or(0))
        };
        let last = self.revisions.entry(step.revision.clone()).or_default();
        let (at, recorded, now) = last.step.unwrap_or((step.moment, 0, 0));
        let apart = step.moment.since(at).min(INTERVAL_MAX).as_secs_f64();
        self.sum.pod_seconds_recorded += f64::from(recorded) * apart;
        self.sum.pod_seconds_now += f64::from(now) * apart;
        last.step = Some((step.moment, pods(&step.recorded, recorded), pods(&step.now, now)));
    }

    /// Prints a decision unless it repeats the previous one.
    fn step(&mut self, step: &Step) {
        let outcome =
            |decided: &Option<autoscaler::diagnostics::explain::Decided>| decided.as_ref().map(|made| made.outcome());
        let shown = (outcome(&step.recorded), outcome(&step.now), step.differs.is_some());
        let last = self.revisions.entry(step.revision.clone()).or_default();
        if last.shown.as_ref() == Some(&shown) {
            return;
        }
        last.shown = Some(shown);
        let (recorded, now) = step.in_words();
        // Each description has the form `OUTCOME: REASON`.
        let mut rows = Rows::new(4, if step.differs.is_some() { 14 } else { 4 });
        let headline = match &step.differs {
            None => {
                let (outcome, reason) = recorded.split_once(": ").unwrap_or((&recorded, ""));
                rows.add("", reason);
                outcome.to_owned()
            }
            Some(Difference { what, recorded: old, now: new }) => {
                rows.add("recorded", &recorded.replacen(": ", "\n", 1));
                rows.add("now", &now.replacen(": ", "\n", 1));
                let [old, new] = [old, new].map(|value| if value.is_empty() { "none" } else { value.as_str() });
                format!("differs in {what}: recorded {old}, now {new}")
            }
        };
        self.put(&format!("{}  {}  {headline}\n{}", step.at, step.revision, rows.finish().trim_end()));
    }

    /// Prints the summary, whose format scripts rely on. Returns true if no decision differs.
    pub(super) fn end(&mut self) -> bool {
        self.sum.revisions = self.revisions.len();
        let Summary { revisions, decisions, differ, lost, pod_seconds_recorded, pod_seconds_now } = self.sum;
        if self.json {
            let text = serde_json::to_string(&BTreeMap::from([("sum", &self.sum)])).unwrap_or_default();
            self.put(&text);
        } else {
            let lost = if lost > 0 { format!(", {lost} inputs missing") } else { String::new() };
            let differ = match (decisions, differ) {
                (0, _) => "nothing to compare".to_owned(),
                (_, 0) => "none differs".to_owned(),
                _ => format!("{differ} differ"),
            };
            let each = if revisions == 1 { "revision" } else { "revisions" };
            self.put(&format!("{decisions} decisions on {revisions} {each}, {differ}{lost}"));
            if !self.as_recorded {
                let then = pod_seconds_recorded.round();
                let now = pod_seconds_now.round();
                self.put(&format!("pods ordered: {then} pod-seconds recorded, {now} now"));
            }
        }
        self.flush();
        differ == 0
    }

    fn put(&mut self, line: &str) {
        // Ignore a closed pipe, as in `explain | head`.
        let _ = writeln!(self.to, "{line}");
    }

    pub(super) fn flush(&mut self) {
        let _ = self.to.flush();
    }
}
