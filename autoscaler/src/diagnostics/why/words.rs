//! Formats explanations as text, one block per revision.

use super::lead;
use super::time::clock;
use super::{Change, Changes, Decision, Explanation, Inputs, Limit, Load, Setting, Why, Window};
use crate::diagnostics::needs::NeedsReport;
use crate::diagnostics::signals::SignalsReport;
use crate::diagnostics::text::{self, Calculation, Rows, number, pods};
use jiff::tz::TimeZone;
use model::profile::Profile;
use policy::scaling::needs;
use std::fmt::Write;

/// Seconds that the sparkline shows, one per column.
const SAMPLES_MAX: usize = 60;
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const NO_DATA: char = '·';

/// The text that `zeroscale why` prints, with times in `zone`.
pub fn explain(all: &[Explanation], zone: &TimeZone) -> String {
    all.iter().map(|whole| Block::new(whole, zone, false).write()).collect::<Vec<_>>().join("\n")
}

/// [`explain`] for an instance on one machine.
#[doc(hidden)]
pub fn explain_local(all: &[Explanation], zone: &TimeZone) -> String {
    let block = |whole| format!("{}\n\n{}", lead::sentence(whole), Block::new(whole, zone, true).write());
    all.iter().map(block).collect::<Vec<_>>().join("\n")
}

/// Like [`explain`], for revisions without signals.
pub fn text(all: &[Why], zone: &TimeZone) -> String {
    explain(&all.iter().cloned().map(Explanation::from).collect::<Vec<_>>(), zone)
}

struct Block<'a> {
    whole: &'a Explanation,
    why: &'a Why,
    zone: &'a TimeZone,
    rows: Rows,
    /// On one machine every request passes the activator, so the path matters only once it is `direct`.
    is_local: bool,
}

impl<'a> Block<'a> {
    fn new(whole: &'a Explanation, zone: &'a TimeZone, is_local: bool) -> Block<'a> {
        Block { whole, why: &whole.why, zone, rows: Rows::new(2, 11), is_local }
    }

    fn shows_path(&self, decision: &Decision) -> bool {
        !self.is_local || decision.path == "direct"
    }

    fn outcome(&self, decision: &Decision) -> String {
        match decision.wanted {
            Some(wanted) if !self.shows_path(decision) => pods(wanted.into()),
            wanted => text::outcome(wanted, decision.path == "direct"),
        }
    }

    fn write(mut self) -> String {
        let why = self.why;
        if let Some(decision) = &why.decision {
            self.decision(decision);
        }
        if let Some(changes) = &why.changes {
            self.rows.add("what if", &forecast(changes, &why.metric));
        }
        let Explanation { signals_before, signals_after, .. } = self.whole;
        for (label, other, signals) in [("before", &why.before, signals_before), ("after", &why.after, signals_after)] {
            if let Some(other) = other {
                let reason = reason(other, signals.as_deref(), &why.metric);
                self.rows.add(label, &format!("{}: {}\n{reason}", self.period(other), self.outcome(other)));
            }
        }
        if let Some(woken) = &self.whole.woken {
            self.rows.add("woken", &format!("at {} by {}", self.clock(why.now - woken.since_seconds), woken.by));
        }
        if let Some(since) = why.history_since {
            self.rows.add("history", &format!("since {}", self.clock(since)));
        }
        let outcome = why.decision.as_ref().map_or("no decision yet".to_owned(), |decision| self.outcome(decision));
        format!("{} ({}) at {}: {outcome}\n{}", why.service, why.revision, self.clock(why.at), self.rows.finish())
    }

    fn decision(&mut self, decision: &Decision) {
        let inputs = self.why.inputs.as_ref();
        let repeated = match (decision.times, inputs) {
            (0 | 1, _) => String::new(),
            (times, Some(_)) => format!(", {times} times"),
            (times, None) => format!(", {times} times (showing the last)"),
        };
        self.rows.add("decided", &(self.period(decision) + &repeated));
        if self.why.undecided {
            self.rows.add("", "the autoscaler was not running at the requested time");
        }
        let signals = self.whole.signals.as_deref();
        match (&decision.load, signals.and_then(SignalsReport::instead_of_load), &decision.no_decision) {
            (Some(load), None, _) => self.load(load),
            (Some(load), Some(requests), _) => {
                self.rows.add("requests", requests);
                self.rows.add("pods", &pod_counts(load, inputs));
            }
            (None, _, Some(reason)) => self.rows.add("load", &text::no_decision(reason)),
            (None, _, None) => {}
        }
        if let Some(signals) = signals {
            self.rows.add("signals", &signals.lines().join("\n"));
        }
        if let Some(error) = inputs.and_then(|inputs| inputs.trouble.as_ref()) {
            self.rows.add("error", error);
        }
        for (label, text) in self.whole.needs.iter().flat_map(NeedsReport::rows) {
            self.rows.add(label, &text);
        }
        if let Some(doze) = &self.whole.doze {
            self.rows
                .add("dozing", &format!("since {}: {}", self.clock(self.why.now - doze.for_seconds), doze.summary));
        }
        if let Some(Profile { request, start, longest }) = self.whole.profile.as_deref().map(Profile::parse) {
            let times = [("a request takes", request), ("at times", longest), ("a pod starts in", start)];
            let known = times.into_iter().filter_map(|(what, time)| Some(format!("{what} {:?}", time?)));
            self.rows.add("learned", &Vec::from_iter(known).join(", "));
        }
        if let Some(backlog) = &self.whole.backlog {
            self.rows.add("backlog", &backlog.lines().join("\n"));
        }
        if let Some(capacity) = &self.whole.capacity {
            self.rows.add("capacity", &capacity.text());
        }
        let limits: String = decision.limits.iter().map(limit).collect();
        self.rows.add("limits", if limits.is_empty() { "none applied" } else { &limits });
        let mut wanted = self.outcome(decision);
        if let Some(excess) = decision.excess_burst_capacity
            && self.shows_path(decision)
        {
            let _ = write!(wanted, " (excess burst capacity {excess})");
        }
        self.rows.add("wanted", &wanted);
    }

    fn load(&mut self, load: &Load) {
        let inputs = self.why.inputs.as_ref();
        let target = number(load.target);
        let share = inputs.map(|now| format!(" ({:.0}% of {})", now.target / now.total * 100.0, number(now.total)));
        self.rows.add("target", &format!("{} {target} per pod{}", self.why.metric, share.unwrap_or_default()));
        if let Some(inputs) = inputs {
            self.rows.add("load", &sparkline(&inputs.stable));
        }
        for (label, average, window, needed, (low, high)) in [
            ("stable", load.stable, inputs.map(|now| &now.stable), load.wish_stable, load.stable_range),
            ("panic", load.panic, inputs.map(|now| &now.panic), load.wish_panic, load.panic_range),
        ] {
            let length = window.map(|window| format!(" over {} s", window.seconds)).unwrap_or_default();
            let range = if high - low < 0.01 {
                String::new()
            } else {
                format!(" (range {:.2} to {high:.2})", low.max(0.0).abs())
            };
            self.rows.add(label, &format!("average {average:.2}{length} / {target} = {}{range}", pods(needed as i64)));
        }
        self.rows.add("mode", &self.mode(load));
        self.rows.add("pods", &pod_counts(load, inputs));
        let needed = if load.window == "panic" { load.wish_panic } else { load.wish_stable };
        self.rows.add("needed", &format!("{}, from the {} window", pods(needed as i64), load.window));
    }

    fn mode(&self, load: &Load) -> String {
        let demand = format!("the panic window needs {:.0}% of the ready pods", load.ratio.abs() * 100.0);
        let Some(inputs) = &self.why.inputs else {
            return format!("{}; {demand}", if load.in_panic { "panic" } else { "stable" });
        };
        let threshold = number(inputs.panic_threshold * 100.0);
        match inputs.panic_until.zip(inputs.panic_pods) {
            Some((until, minimum)) => {
                let until = if until > self.why.now { self.clock(until) } else { "the next decision".to_owned() };
                let minimum = pods(minimum.into());
                format!("panic until {until}, keeping at least {minimum}\n{demand}; {threshold}% extends panic")
            }
            None => format!("stable\n{demand}; {threshold}% starts panic"),
        }
    }

    fn clock(&self, seconds: f64) -> String {
        clock(seconds, self.why.now, self.zone)
    }

    fn period(&self, decision: &Decision) -> String {
        match (self.clock(decision.from), self.clock(decision.to)) {
            (from, to) if from == to => from,
            (from, to) => format!("{from} to {to}"),
        }
    }
}

/// One bar per second, newest last, and a legend. Only zero load gets the lowest bar.
fn sparkline(window: &Window) -> String {
    let samples = &window.samples[window.samples.len().saturating_sub(SAMPLES_MAX)..];
    let Some(latest) = samples.iter().flatten().next_back() else {
        return format!("none reported in the last {} s", samples.len());
    };
    let peak = samples.iter().flatten().copied().fold(0.0, f64::max);
    let bar = |sample: &Option<f64>| match *sample {
        None => NO_DATA,
        // Samples are sums and differences, which leave rounding errors around zero.
        Some(load) if load < 1e-6 => BARS[0],
        Some(load) => BARS[((load / peak * 7.0).round() as usize).clamp(1, 7)],
    };
    let bars: String = samples.iter().map(bar).collect();
    let legend = if samples.contains(&None) { format!(" ({NO_DATA} = no data)") } else { String::new() };
    format!("{bars}\nlast {} s: peak {}, latest {}{legend}", samples.len(), number(peak), number(*latest))
}

fn pod_counts(load: &Load, now: Option<&Inputs>) -> String {
    let mut line = format!("{} ready, {} starting", load.ready, load.starting);
    let Some(now) = now else { return line };
    if (now.ready, now.starting) != (load.ready, load.starting) {
        let _ = write!(line, "; now {} ready, {} starting", now.ready, now.starting);
    }
    for (count, state) in [(now.terminating, "terminating"), (now.no_room, "blocked by --max-pods")] {
        if count > 0 {
            let _ = write!(line, ", {count} {state}");
        }
    }
    line
}

fn forecast(changes: &Changes, metric: &str) -> String {
    let steady = format!("{metric} stays at {}", number(changes.as_now));
    let mut lines = vec![match changes.then {
        None => format!("{steady}: no change"),
        Some(Change { seconds: 0, pods: count, .. }) => {
            format!("{steady}: {} at the next decision", pods(count.into()))
        }
        Some(Change { seconds, pods: count, .. }) => format!("{steady} for {seconds} s: {}", pods(count.into())),
    }];
    lines.extend(changes.more_held.iter().map(|limit| format!("more load: {limit} prevents scaling up")));
    lines.extend(changes.list.iter().map(|change| change.words.clone()));
    lines.extend(changes.fewer_held.iter().map(|limit| format!("no load: {limit} prevents scaling down further")));
    if changes.cut_short {
        lines.push("(incomplete: the forecast would take too long)".to_owned());
    }
    lines.join("\n")
}

/// A decision's calculation and limits in one sentence.
fn reason(decision: &Decision, signals: Option<&SignalsReport>, metric: &str) -> String {
    let start = match &decision.load {
        Some(seen @ Load { window, target, in_panic, .. }) => {
            let (load, needed) =
                if window == "panic" { (seen.panic, seen.wish_panic) } else { (seen.stable, seen.wish_stable) };
            Calculation { metric, window, load, target: *target, needed, in_panic: *in_panic }.to_string()
        }
        None => text::no_decision(decision.no_decision.as_deref().unwrap_or("unknown")),
    };
    let start = SignalsReport::sentence(signals, start);
    let phrase = |limit: &Limit| match &*limit.limit {
        needs::RULE => limit.what.clone(),
        name => text::limit(name, limit.from, limit.to),
    };
    decision.limits.iter().fold(start, |line, limit| line + ", " + &phrase(limit))
}

fn limit(limit: &Limit) -> String {
    let mut lines = format!("{}: {}\n", text::limit(&limit.limit, limit.from, limit.to), limit.what);
    if let Some(Setting { name, value, places }) = &limit.setting {
        // Omit a key that only repeats the setting's name.
        let places = places.iter().map(|place| match place.split_once(' ') {
            Some((kind, key)) if key.rsplit('/').next() == Some(name) => kind,
            _ => place,
        });
        let _ = writeln!(lines, "  {name} = {value}\n  set by: {}", places.collect::<Vec<_>>().join(", "));
    }
    lines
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
