//! Formats explanations as text, one block per revision. A block is a heading and labelled rows, as the first test
//! below shows.
//!
//! An explanation of a past time has no [`Why::inputs`], so its block leaves out what only the inputs can tell.

use super::time::format_local;
use super::{Change, Changes, Decision, Explanation, Inputs, Limit, Load, Setting, Why, Window};
use crate::diagnostics::signals::{SignalsReport, describe_inputs};
use crate::diagnostics::text::{self, Calculation, Rows, number, pods};
use jiff::tz::TimeZone;
use model::profile::Profile;
use policy::scaling::needs;
use std::fmt::Write;

const LABEL_COLUMN: usize = 2;
const VALUE_COLUMN: usize = 11;

/// The most seconds that the sparkline shows, one per column.
const SAMPLES_MAX: usize = 60;
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const NO_DATA: char = '·';

/// Returns the text that `zeroscale why` prints, with times in `zone`.
pub fn explain(explanations: &[Explanation], zone: &TimeZone) -> String {
    let mut blocks = Vec::new();
    for explanation in explanations {
        blocks.push(Block::new(explanation, zone).render());
    }
    blocks.join("\n")
}

/// Like [`explain`], for an instance on one machine. Each service begins with a plain sentence.
pub fn explain_local(explanations: &[Explanation], zone: &TimeZone) -> String {
    let mut blocks = Vec::new();
    let mut last_lead = String::new();
    for explanation in explanations {
        let lead = lead(explanation);
        // The revisions of a service have the same verdict.
        let shown_lead = if lead == last_lead { "" } else { &lead };
        let block = Block { is_local: true, ..Block::new(explanation, zone) };
        let advice = String::from_iter(explanation.advice.iter().map(|advice| format!("Advice: {advice}.\n")));
        blocks.push(format!("{shown_lead}{advice}\n{}", block.render()).trim_start().to_owned());
        last_lead = lead;
    }
    blocks.join("\n")
}

/// Returns the lines that say what the service does, and what is wrong with it.
fn lead(explanation: &Explanation) -> String {
    let Why { service, decision, inputs, .. } = &explanation.why;
    match (&explanation.verdict, decision) {
        (Some(verdict), _) => {
            let problems = String::from_iter(verdict.problems.iter().map(|problem| format!("Problem: {problem}\n")));
            format!("{service} {}.\n{problems}", verdict.sentence)
        }
        // Only an explanation of the present has inputs.
        (None, Some(decision)) if inputs.is_none() => {
            format!("At that time, {service} was meant to have {}.\n", pods(decision.wanted.unwrap_or(0).into()))
        }
        (None, _) => String::new(),
    }
}

fn describe_silent_pods(names: &[std::sync::Arc<str>]) -> String {
    const SHOWN_MAX: usize = 10;
    let mut list = names[..names.len().min(SHOWN_MAX)].join(", ");
    if names.len() > SHOWN_MAX {
        let _ = write!(list, " and {} more", names.len() - SHOWN_MAX);
    }
    format!("no stats come from {}\na standalone sidecar needs --autoscaler, --service and --pod", list.escape_debug())
}

/// Collects the rows of one revision.
struct Block<'a> {
    explanation: &'a Explanation,
    why: &'a Why,
    zone: &'a TimeZone,
    rows: Rows,
    /// Whether the instance runs on one machine.
    is_local: bool,
}

impl<'a> Block<'a> {
    fn new(explanation: &'a Explanation, zone: &'a TimeZone) -> Block<'a> {
        let rows = Rows::new(LABEL_COLUMN, VALUE_COLUMN);
        Block { explanation, why: &explanation.why, zone, rows, is_local: false }
    }

    fn render(mut self) -> String {
        let explanation = self.explanation;
        let why = self.why;
        if let Some(obstacle) = &explanation.obstacle {
            self.rows.add("waiting", obstacle);
        }
        if let Some(decision) = &why.decision {
            self.add_decision_time(decision);
            self.add_load_and_signals(decision);
            self.add_details();
            self.add_result(decision);
        }
        if !explanation.silent_pods.is_empty() {
            self.rows.add("silent", &describe_silent_pods(&explanation.silent_pods));
        }
        if let Some(changes) = &why.changes {
            self.rows.add("what if", &describe_forecast(changes, &why.metric));
        }
        if let Some(before) = &why.before {
            self.add_adjacent_decision("before", before, explanation.signals_before.as_deref());
        }
        if let Some(after) = &why.after {
            self.add_adjacent_decision("after", after, explanation.signals_after.as_deref());
        }
        if let Some(woken) = &explanation.woken {
            self.rows.add("woken", &format!("at {} by {}", self.time(why.now - woken.since_seconds), woken.by));
        }
        if let Some(since) = why.history_since {
            self.rows.add("history", &format!("since {}", self.time(since)));
        }
        for advice in explanation.advice.iter().filter(|_| !self.is_local) {
            self.rows.add("advice", advice);
        }
        let outcome = match &why.decision {
            Some(decision) => self.outcome(decision),
            None => "no decision yet".to_owned(),
        };
        format!("{} ({}) at {}: {outcome}\n{}", why.service, why.revision, self.time(why.at), self.rows.finish())
    }

    /// Adds when and how often the decision was made.
    fn add_decision_time(&mut self, decision: &Decision) {
        let is_past = self.why.inputs.is_none();
        let mut line = self.period(decision);
        if decision.times > 1 {
            let _ = write!(line, ", {} times", decision.times);
            if is_past {
                line.push_str(" (showing the last)");
            }
        }
        self.rows.add("decided", &line);
        if self.why.undecided {
            self.rows.add("", "the autoscaler was not running at the requested time");
        }
    }

    fn add_load_and_signals(&mut self, decision: &Decision) {
        let signals = self.explanation.signals.as_deref();
        if let Some(load) = &decision.load {
            if let Some(note) = signals.and_then(SignalsReport::note_instead_of_load) {
                self.rows.add("requests", note);
                self.rows.add("pods", &describe_pod_counts(load, self.why.inputs.as_ref()));
            } else {
                self.add_load(load);
            }
        } else if let Some(reason) = &decision.no_decision {
            self.rows.add("load", &text::no_decision(reason));
        }
        if let Some(signals) = signals {
            self.rows.add("signals", &signals.lines().join("\n"));
        }
    }

    /// Adds the calculation that leads from the request load to a number of pods.
    fn add_load(&mut self, load: &Load) {
        let inputs = self.why.inputs.as_ref();
        let target = format!("{} {} per pod", self.why.metric, number(load.target));
        if let Some(inputs) = inputs {
            let utilization = inputs.target / inputs.total * 100.0;
            self.rows.add("target", &format!("{target} ({utilization:.0}% of {})", number(inputs.total)));
            self.rows.add("load", &sparkline(&inputs.stable));
        } else {
            self.rows.add("target", &target);
        }
        let stable_seconds = inputs.map(|inputs| inputs.stable.seconds);
        let panic_seconds = inputs.map(|inputs| inputs.panic.seconds);
        self.rows.add("stable", &WindowLoad::stable(load).describe(stable_seconds, load.target));
        self.rows.add("panic", &WindowLoad::panic(load).describe(panic_seconds, load.target));
        self.rows.add("mode", &self.describe_mode(load));
        self.rows.add("pods", &describe_pod_counts(load, inputs));
        let needed = pods(WindowLoad::followed(load).needed_pods as i64);
        self.rows.add("needed", &format!("{needed}, from the {} window", load.window));
    }

    /// Adds the rows that only some revisions have.
    fn add_details(&mut self) {
        let explanation = self.explanation;
        if let Some(error) = self.why.inputs.as_ref().and_then(|inputs| inputs.trouble.as_ref())
            && !(self.is_local && explanation.verdict.is_some())
        {
            self.rows.add("error", error);
        }
        if let Some(needs) = &explanation.needs {
            for (label, text) in needs.rows() {
                self.rows.add(label, &text);
            }
        }
        if let Some(doze) = &explanation.doze {
            let since = self.time(self.why.now - doze.for_seconds);
            self.rows.add("dozing", &format!("since {since}: {}", doze.summary));
        }
        if let Some(profile) = &explanation.profile {
            self.rows.add("learned", &describe_profile(Profile::parse(profile)));
        }
        if let Some(backlog) = explanation.backlog.as_ref().filter(|backlog| backlog.allows_several_pods()) {
            self.rows.add("backlog", &backlog.lines().join("\n"));
        }
        if let Some(capacity) = &explanation.capacity {
            self.rows.add("capacity", &capacity.text());
        }
    }

    /// Adds the limits that applied, and the resulting pod count.
    fn add_result(&mut self, decision: &Decision) {
        let limits: String = decision.limits.iter().map(limit_lines).collect();
        self.rows.add("limits", if limits.is_empty() { "none applied" } else { &limits });
        let mut wanted = self.outcome(decision);
        if let Some(excess) = decision.excess_burst_capacity
            && self.shows_path(decision)
        {
            let _ = write!(wanted, " (excess burst capacity {excess})");
        }
        self.rows.add("wanted", &wanted);
    }

    /// Adds a summary of the decision before or after the explained one.
    fn add_adjacent_decision(&mut self, label: &str, decision: &Decision, signals: Option<&SignalsReport>) {
        let reason = describe_reason(decision, signals, &self.why.metric);
        self.rows.add(label, &format!("{}: {}\n{reason}", self.period(decision), self.outcome(decision)));
    }

    /// Says whether the revision is in panic mode, and how far its load is from the panic threshold.
    fn describe_mode(&self, load: &Load) -> String {
        let demand = format!("the panic window needs {:.0}% of the ready pods", load.ratio.abs() * 100.0);
        let Some(inputs) = &self.why.inputs else {
            return format!("{}; {demand}", if load.in_panic { "panic" } else { "stable" });
        };
        let threshold = number(inputs.panic_threshold * 100.0);
        match inputs.panic_until.zip(inputs.panic_pods) {
            Some((until, minimum)) => {
                let until = if until > self.why.now { self.time(until) } else { "the next decision".to_owned() };
                let minimum = pods(minimum.into());
                format!("panic until {until}, keeping at least {minimum}\n{demand}; {threshold}% extends panic")
            }
            None => format!("stable\n{demand}; {threshold}% starts panic"),
        }
    }

    /// Describes the pod count, and the request path where that is of interest.
    fn outcome(&self, decision: &Decision) -> String {
        if let Some(wanted) = decision.wanted
            && !self.shows_path(decision)
        {
            return pods(wanted.into());
        }
        let is_direct = decision.path == "direct";
        text::outcome(decision.wanted, is_direct)
    }

    fn shows_path(&self, decision: &Decision) -> bool {
        // On one machine every request passes the activator, so the path matters only once it is `direct`.
        !self.is_local || decision.path == "direct"
    }

    /// Formats the time from when a decision was first made until it was last made.
    fn period(&self, decision: &Decision) -> String {
        let from = self.time(decision.from);
        let to = self.time(decision.to);
        if from == to { from } else { format!("{from} to {to}") }
    }

    fn time(&self, unix_seconds: f64) -> String {
        format_local(unix_seconds, self.why.now, self.zone)
    }
}

/// The part of a [`Load`] that belongs to one of its two windows.
struct WindowLoad {
    average: f64,
    /// The lowest and the highest average among the merged decisions.
    range: (f32, f32),
    needed_pods: f64,
}

impl WindowLoad {
    fn stable(load: &Load) -> WindowLoad {
        WindowLoad { average: load.stable, range: load.stable_range, needed_pods: load.wish_stable }
    }

    fn panic(load: &Load) -> WindowLoad {
        WindowLoad { average: load.panic, range: load.panic_range, needed_pods: load.wish_panic }
    }

    /// Returns the window that the decision followed.
    fn followed(load: &Load) -> WindowLoad {
        if load.window == "panic" { WindowLoad::panic(load) } else { WindowLoad::stable(load) }
    }

    /// Returns a line such as `average 3.84 over 60 s / 7 = 1 pod (range 3.10 to 4.00)`. The window's length is unknown
    /// for a past decision.
    fn describe(&self, length_seconds: Option<u64>, target: f64) -> String {
        let length = length_seconds.map(|seconds| format!(" over {seconds} s")).unwrap_or_default();
        let needed = pods(self.needed_pods as i64);
        let line = format!("average {:.2}{length} / {} = {needed}", self.average, number(target));
        let (low, high) = self.range;
        // A narrower range would not show in two decimals.
        if high - low < 0.01 {
            return line;
        }
        // Rounding errors must not print as `-0.00`.
        format!("{line} (range {:.2} to {high:.2})", low.max(0.0).abs())
    }
}

/// Draws one bar per second, newest last, above a line with the peak and the latest load.
fn sparkline(window: &Window) -> String {
    let first_shown = window.samples.len().saturating_sub(SAMPLES_MAX);
    let samples = &window.samples[first_shown..];
    let Some(latest) = samples.iter().flatten().next_back() else {
        return format!("none reported in the last {} s", samples.len());
    };
    let peak = samples.iter().flatten().copied().fold(0.0, f64::max);
    let bars: String = samples.iter().map(|&sample| bar(sample, peak)).collect();
    let legend = if samples.contains(&None) { format!(" ({NO_DATA} = no data)") } else { String::new() };
    format!("{bars}\nlast {} s: peak {}, latest {}{legend}", samples.len(), number(peak), number(*latest))
}

/// Returns the bar for one second. Only zero load gets the lowest bar.
fn bar(sample: Option<f64>, peak: f64) -> char {
    let Some(load) = sample else { return NO_DATA };
    // Samples are sums and differences, which leave rounding errors around zero.
    if load < 1e-6 {
        return BARS[0];
    }
    let tallest = BARS.len() - 1;
    let height = (load / peak * tallest as f64).round() as usize;
    BARS[height.clamp(1, tallest)]
}

/// Lists the pods at the time of the decision, and the `current` pods where they differ.
fn describe_pod_counts(load: &Load, current: Option<&Inputs>) -> String {
    let mut line = format!("{} ready, {} starting", load.ready, load.starting);
    let Some(current) = current else { return line };
    if current.ready != load.ready || current.starting != load.starting {
        let _ = write!(line, "; now {} ready, {} starting", current.ready, current.starting);
    }
    if current.terminating > 0 {
        let _ = write!(line, ", {} terminating", current.terminating);
    }
    if current.no_room > 0 {
        let _ = write!(line, ", {} blocked by --max-pods", current.no_room);
    }
    line
}

fn describe_profile(profile: Profile) -> String {
    let times =
        [("a request takes", profile.request), ("at times", profile.longest), ("a pod starts in", profile.start)];
    let mut phrases = Vec::new();
    for (prefix, time) in times {
        if let Some(time) = time {
            phrases.push(format!("{prefix} {time:?}"));
        }
    }
    phrases.join(", ")
}

/// Returns one line for the current load, and one for each load that would change the pod count.
fn describe_forecast(changes: &Changes, metric: &str) -> String {
    let condition = format!("{metric} stays at {}", number(changes.as_now));
    let at_current_load = match changes.then {
        None => format!("{condition}: no change"),
        Some(Change { seconds: 0, pods: count, .. }) => {
            format!("{condition}: {} at the next decision", pods(count.into()))
        }
        Some(Change { seconds, pods: count, .. }) => format!("{condition} for {seconds} s: {}", pods(count.into())),
    };
    let mut lines = vec![at_current_load];
    if let Some(limit) = &changes.more_held {
        lines.push(format!("more load: {limit} prevents scaling up"));
    }
    lines.extend(changes.list.iter().map(|change| change.words.clone()));
    if let Some(limit) = &changes.fewer_held {
        lines.push(format!("no load: {limit} prevents scaling down further"));
    }
    if changes.cut_short {
        lines.push("(incomplete: the forecast would take too long)".to_owned());
    }
    lines.join("\n")
}

/// Describes a decision's inputs and limits in one sentence.
fn describe_reason(decision: &Decision, signals: Option<&SignalsReport>, metric: &str) -> String {
    let load_calculation = match &decision.load {
        Some(load) => calculation(load, metric).to_string(),
        None => text::no_decision(decision.no_decision.as_deref().unwrap_or("unknown")),
    };
    let mut parts = vec![describe_inputs(load_calculation, signals)];
    for limit in &decision.limits {
        if limit.limit == needs::RULE {
            // The description of a need names the dependant, which says more than the pod counts.
            parts.push(limit.what.clone());
        } else {
            parts.push(text::limit(&limit.limit, limit.from, limit.to));
        }
    }
    parts.join(", ")
}

fn calculation<'a>(load: &'a Load, metric: &'a str) -> Calculation<'a> {
    let followed = WindowLoad::followed(load);
    Calculation {
        metric,
        window: &load.window,
        load: followed.average,
        target: load.target,
        needed_pods: followed.needed_pods,
        in_panic: load.in_panic,
    }
}

/// Describes a limit in one line, followed by two lines for its setting if it has one.
fn limit_lines(limit: &Limit) -> String {
    let mut lines = format!("{}: {}\n", text::limit(&limit.limit, limit.from, limit.to), limit.what);
    if let Some(Setting { name, value, places, .. }) = &limit.setting {
        let places: Vec<_> = places.iter().map(|place| shorten_place(place, name)).collect();
        let _ = writeln!(lines, "  {name} = {value}\n  set by: {}", places.join(", "));
    }
    lines
}

/// Omits a place's key if it only repeats the setting's name, so that `config-autoscaler max-scale` becomes
/// `config-autoscaler`.
fn shorten_place<'a>(place: &'a str, setting_name: &str) -> &'a str {
    let Some((kind, key)) = place.split_once(' ') else { return place };
    let repeats_name = key.rsplit('/').next() == Some(setting_name);
    if repeats_name { kind } else { place }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decision() -> Decision {
        Decision {
            from: 1_000.0,
            to: 1_008.0,
            times: 5,
            no_decision: None,
            load: Some(Load {
                stable: 3.84,
                stable_range: (3.1, 4.0),
                panic: 0.76,
                panic_range: (0.76, 0.76),
                target: 7.0,
                wish_stable: 1.0,
                wish_panic: 1.0,
                ratio: 0.5,
                in_panic: true,
                window: "stable".to_owned(),
                ready: 1,
                starting: 1,
            }),
            limits: vec![Limit {
                limit: "panic-floor".to_owned(),
                from: 1,
                to: 2,
                what: "panic mode never scales down".to_owned(),
                setting: Some(Setting {
                    row: None,
                    name: "panic-threshold-percentage".to_owned(),
                    value: "200".to_owned(),
                    places: vec![
                        "annotation autoscaling.knative.dev/panic-threshold-percentage".to_owned(),
                        "--panic-threshold-percentage".to_owned(),
                    ],
                }),
            }],
            desired: Some(2),
            wanted: Some(2),
            path: "activator".to_owned(),
            excess_burst_capacity: Some(-192),
        }
    }

    fn why() -> Why {
        let window = |seconds, samples: &[Option<f64>]| Window { seconds, average: 1.0, samples: samples.to_vec() };
        let samples = [None, None, None, Some(10.0), Some(0.0), Some(1.52), Some(0.0)];
        Why {
            revision: "default/shop-00001".to_owned(),
            service: "shop".to_owned(),
            at: 1_009.5,
            now: 1_009.5,
            history_since: Some(900.0),
            metric: "concurrency".to_owned(),
            inputs: Some(Inputs {
                target: 7.0,
                total: 10.0,
                stable: window(7, &samples),
                panic: window(2, &samples[5..]),
                panic_threshold: 2.0,
                panic_until: Some(1_030.0),
                panic_pods: Some(2),
                ready: 2,
                starting: 0,
                terminating: 1,
                no_room: 0,
                trouble: Some("no such command".to_owned()),
                activity: "active".to_owned(),
                activity_since: 1_000.0,
                floor: None,
            }),
            decision: Some(decision()),
            undecided: false,
            changes: Some(Changes {
                list: vec![Change {
                    when: "nothing".to_owned(),
                    does: None,
                    does_not: None,
                    seconds: 21,
                    pods: 0,
                    words: "no requests for 21 s: 0 pods".to_owned(),
                }],
                more_held: Some("max-scale".to_owned()),
                fewer_held: None,
                as_now: 0.76,
                then: None,
                cut_short: false,
            }),
            before: Some(Decision { from: 900.0, to: 900.0, limits: Vec::new(), ..decision() }),
            after: None,
        }
    }

    fn text(revisions: &[Why], zone: &TimeZone) -> String {
        explain(&Vec::from_iter(revisions.iter().cloned().map(Explanation::from)), zone)
    }

    #[test]
    fn every_input_and_every_limit_has_its_line() {
        let expected = "\
shop (default/shop-00001) at 00:16:49: 2 pods, through the activator
  decided  00:16:40 to 00:16:48, 5 times
  target   concurrency 7 per pod (70% of 10)
  load     ···█▁▂▁
           last 7 s: peak 10, latest 0 (· = no data)
  stable   average 3.84 over 7 s / 7 = 1 pod (range 3.10 to 4.00)
  panic    average 0.76 over 2 s / 7 = 1 pod
  mode     panic until 00:17:10, keeping at least 2 pods
           the panic window needs 50% of the ready pods; 200% extends panic
  pods     1 ready, 1 starting; now 2 ready, 0 starting, 1 terminating
  needed   1 pod, from the stable window
  error    no such command
  limits   panic-floor 1 -> 2: panic mode never scales down
             panic-threshold-percentage = 200
             set by: annotation, --panic-threshold-percentage
  wanted   2 pods, through the activator (excess burst capacity -192)
  what if  concurrency stays at 0.76: no change
           more load: max-scale prevents scaling up
           no requests for 21 s: 0 pods
  before   00:15:00: 2 pods, through the activator
           concurrency 3.84 over the stable window / target 7 = 1 pod,
           panic mode
  history  since 00:15:00
";
        assert_eq!(text(&[why()], &TimeZone::UTC), expected);
    }

    #[test]
    fn a_past_decision_shows_what_the_history_kept() {
        let mut past = why();
        past.at = 1_100.0;
        past.inputs = None;
        past.changes = None;
        past.undecided = true;
        let no_decision = Some("no-data".to_owned());
        past.after =
            Some(Decision { from: 1_200.0, to: 1_300.0, load: None, no_decision, limits: Vec::new(), ..decision() });
        past.now = 90_000.0;
        let text = text(&[past.clone(), past], &TimeZone::UTC);
        for part in [
            "1970-01-01 00:18:20: 2 pods",
            "5 times (showing the last)",
            "the autoscaler was not running at the requested time",
            "mode     panic; the panic window needs 50% of the ready pods",
            "stable   average 3.84 / 7 = 1 pod",
            "after    1970-01-01 00:20:00 to 1970-01-01 00:21:40: 2 pods,",
            "no new decision (no-data)",
        ] {
            assert!(text.contains(part), "{part:?} is not in\n{text}");
        }
        assert_eq!(text.matches("\n\nshop (").count(), 1);
    }

    #[test]
    fn the_sparkline_shows_the_last_minute_and_distinguishes_zero_from_low_load() {
        let draw = |samples| sparkline(&Window { seconds: 0, average: 0.0, samples });
        let hour = (0..3600).map(|second| Some(f64::from(second) / 3.0)).collect();
        assert_eq!(draw(hour), "█".repeat(60) + "\nlast 60 s: peak 1199.67, latest 1199.67");
        assert!(draw([0.0, -1e-12, 0.001, 60.0, 100.0].map(Some).into()).starts_with("▁▁▂▅█\n"));
        assert_eq!(draw(vec![Some(0.0); 2]), "▁▁\nlast 2 s: peak 0, latest 0");
        assert_eq!(draw(vec![None; 6]), "none reported in the last 6 s");
    }
}
