//! Runs a row without upper limits on time (`--no-upper-limits`), so that a slow host does not fail it.
//!
//! Order and lower limits still hold:
//!
//! - A step waits for the sidecar up to the guard against hanging, unless the row records that its wait runs out.
//! - A pause of an HTTP/1 app outlasts each step that was recorded as shorter. So a response that came during the
//!   pause must still come before its end.
//! - A lower limit counts from when the row meant to send the request, because the driver may be late too.
//!
//! The sidecar's own timers run as the row sets them. A stall of some hundred milliseconds can still change their order.

use super::case::{Case, Kind, Op, Step};
use crate::support::{NEVER, TIMEOUT};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The keys of a step's windows of time.
const WINDOWS: [&str; 2] = ["elapsed_ms", "elapsed_ms_since_signal_or_start"];

/// This row's requests stay beyond their first report, so a lower limit on that average limits when they arrive.
const ARRIVALS_STAY: &str = "stat-waiting-counts";

/// How a step waits. The default is as recorded.
#[derive(Clone, Copy, Debug, Default)]
pub struct Patience {
    /// What is added to the row's timeout.
    pub extra_wait: Duration,
    /// The step waits for recorded input before it watches for silence.
    pub awaits_recorded: bool,
    /// The longest that the step took in the recording. Longer pauses of the apps do not end during it.
    pub recorded_max_ms: Option<u64>,
}

/// Removes the upper limits from a row.
pub fn lift_upper_limits(case: &mut Case) {
    case.is_untimed = true;
    // The sidecar does not repeat a flaw, so that recording does not say what will happen.
    let is_repeated = case.verdict != Kind::Flaw;
    for step in &mut case.steps {
        let runs_out = is_repeated && (step.expect["timeout"] == true || step.expect["running"] == true);
        step.patience = Patience {
            extra_wait: if runs_out { Duration::ZERO } else { TIMEOUT },
            awaits_recorded: is_repeated,
            recorded_max_ms: Some(recorded_max_ms(step, is_repeated)),
        };
        open_windows(&mut step.expect);
        if let Some(stat) = step.expect.get_mut("stat") {
            open_averages(stat, case.name == ARRIVALS_STAY);
        }
    }
}

fn recorded_max_ms(step: &Step, is_repeated: bool) -> u64 {
    match (&step.op, step.expect["elapsed_ms"][1].as_u64()) {
        (Op::Send { .. } | Op::Close { .. } | Op::HalfClose { .. }, _) => 0,
        (Op::Sleep { ms }, _) => *ms,
        (_, Some(high)) if is_repeated => high,
        (op, _) => op.timeout_ms(),
    }
}

fn open_windows(expect: &mut Value) {
    for key in WINDOWS {
        if let Some(window) = expect.get_mut(key) {
            window[1] = json!(NEVER.as_millis());
        }
    }
    for response in expect.get_mut("responses").and_then(Value::as_array_mut).into_iter().flatten() {
        open_windows(response);
    }
}

/// The average concurrency of a second grows with the time that its requests take, up to their number. In a second
/// without arrivals it depends on no time.
fn open_averages(stat: &mut Value, arrivals_stay: bool) {
    for (average, count) in [
        ("average_concurrent_requests", "request_count"),
        ("average_proxied_concurrent_requests", "proxied_request_count"),
    ] {
        let arrivals = stat[count].as_f64().unwrap_or_default();
        if let Some(low) = stat[average][0].as_f64()
            && arrivals > 0.0
        {
            stat[average] = json!([if arrivals_stay { 0.0 } else { low }, arrivals]);
        }
    }
}

/// When the row means each step to happen, by its sleeps alone.
pub struct Timeline {
    /// It is `None` where the upper limits apply, and times count as measured.
    due: Option<Instant>,
    /// How late each connection's last send was.
    delays: BTreeMap<String, Duration>,
}

impl Timeline {
    /// Begins with the first step, or at `staged` if an app's delayed start counts from there.
    pub fn new(case: &Case, staged: Instant) -> Timeline {
        let has_delayed_app = case.all_apps().any(|app| app.start_after_ms > 0);
        let begin = if has_delayed_app { staged } else { Instant::now() };
        Timeline { due: case.is_untimed.then_some(begin), delays: BTreeMap::new() }
    }

    /// Notes a step that has just ended, and makes its elapsed time count from when its request was due.
    pub fn note(&mut self, step: &Step, outcome: &mut Value) {
        let Some(due) = &mut self.due else { return };
        let conn = step.op.conn().unwrap_or_default();
        match step.op {
            Op::Sleep { ms } => *due += Duration::from_millis(ms),
            Op::Send { .. } => _ = self.delays.insert(conn.to_owned(), due.elapsed()),
            _ => {
                if let (Some(elapsed), Some(delay)) = (outcome["elapsed_ms"].as_u64(), self.delays.get(conn)) {
                    outcome["elapsed_ms"] = json!(u128::from(elapsed) + delay.as_millis());
                }
            }
        }
    }
}
