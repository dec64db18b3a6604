//! The figures of a scenario, each with its limit and verdict.
//!
//! A check holds on any host. A goal needs an optimised build and an idle machine, so only campaigns judge it.

use std::fmt;
use std::time::Duration;

/// Figures and verdicts, in order.
#[derive(Debug, Default)]
pub struct Report {
    /// One line a figure.
    pub rows: Vec<Row>,
}

/// One figure.
#[derive(Clone, Debug)]
pub struct Row {
    /// Of what.
    pub what: String,
    /// As it was.
    pub figure: String,
    /// As it should be; empty where it is only told.
    pub limit: String,
    /// `None` where it is only told.
    pub passed: Option<bool>,
    /// The verdict depends on the host's speed.
    is_goal: bool,
}

impl Report {
    /// A goal for a time.
    pub fn time(&mut self, what: impl Into<String>, time: Duration, limit: Duration) {
        self.goal(what, time <= limit, show(time), format!("<= {}", show(limit)));
    }

    /// A goal for any other figure that depends on the host's speed.
    pub fn goal(&mut self, what: impl Into<String>, is_met: bool, figure: String, limit: String) {
        self.rows.push(Row { what: what.into(), figure, limit, passed: Some(is_met), is_goal: true });
    }

    /// A number that is known beforehand.
    pub fn count(&mut self, what: impl Into<String>, count: usize, wanted: usize) {
        self.row(what, count.to_string(), wanted.to_string(), Some(count == wanted));
    }

    /// A number that has a limit.
    pub fn at_most(&mut self, what: impl Into<String>, count: u64, limit: u64) {
        self.row(what, count.to_string(), format!("<= {limit}"), Some(count <= limit));
    }

    /// A goal for a share, in percent.
    pub fn percent(&mut self, what: impl Into<String>, percent: f64, limit: f64) {
        self.goal(what, percent <= limit, format!("{percent:.2} %"), format!("<= {limit:.0} %"));
    }

    /// Something that must hold; `seen` says what was.
    pub fn holds(&mut self, what: impl Into<String>, holds: bool, seen: impl fmt::Display) {
        self.row(what, seen.to_string(), "holds".to_owned(), Some(holds));
    }

    /// A figure beside the others.
    pub fn note(&mut self, what: impl Into<String>, figure: impl fmt::Display) {
        self.row(what, figure.to_string(), String::new(), None);
    }

    fn row(&mut self, what: impl Into<String>, figure: String, limit: String, passed: Option<bool>) {
        self.rows.push(Row { what: what.into(), figure, limit, passed, is_goal: false });
    }

    /// Judges the checks for a test, and ignores the goals.
    ///
    /// # Panics
    /// Showing everything, when a check failed or there was none.
    pub fn assert(&self) {
        let checks = Vec::from_iter(self.rows.iter().filter(|row| !row.is_goal).filter_map(|row| row.passed));
        assert!(!checks.is_empty(), "the report has no checks:\n{self}");
        assert!(!checks.contains(&false), "\n{self}");
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Row { what, figure, limit, passed, is_goal } in &self.rows {
            let verdict = match passed {
                Some(true) => "ok",
                Some(false) if *is_goal => "goal missed",
                Some(false) => "FAILED",
                None => "",
            };
            let line = format!("{what:<62} {figure:>14}  {limit:<12} {verdict}");
            writeln!(f, "{}", line.trim_end())?;
        }
        Ok(())
    }
}

/// A time, to two digits behind the point.
pub fn show(time: Duration) -> String {
    match time.as_secs_f64() {
        seconds if seconds >= 10.0 => format!("{seconds:.1} s"),
        seconds => format!("{:.2} ms", seconds * 1e3),
    }
}

/// The middle of the times, and the longest.
pub fn median_and_worst(mut times: Vec<Duration>) -> (Duration, Duration) {
    times.sort_unstable();
    let at = |index: usize| times.get(index).copied().unwrap_or_default();
    (at(times.len() / 2), times.last().copied().unwrap_or_default())
}
