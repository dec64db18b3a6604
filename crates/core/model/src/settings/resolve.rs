//! Turns the values that a user gave into a [`ServiceSpec`].

use super::table::*;
use super::{Platform, Setting, Value};
use crate::revision::{Metric, WindowSpec};
use crate::service::ServiceSpec;
use std::sync::LazyLock;
use std::time::Duration;

/// The values that a user gave. An unreadable value is kept, so that it is reported with the other problems.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Given {
    /// A later entry for a setting replaces an earlier one.
    entries: Vec<(&'static Setting, Result<Value, String>)>,
}

/// Why a value was not used as given.
#[derive(Clone, Debug, PartialEq)]
pub struct Problem {
    pub setting: &'static Setting,
    /// Set if the value is valid by itself, but exceeds another setting.
    pub above: Option<Conflict>,
    /// What is wrong. If `above` is set, this is only the value, and [`Problem::message`] completes the sentence.
    pub message: String,
    /// Whether an earlier release accepted the value, so that existing files and resources must still load.
    pub is_tolerated: bool,
}

/// The setting that a value must not exceed.
#[derive(Clone, Debug, PartialEq)]
pub struct Conflict {
    pub(crate) setting: &'static Setting,
    pub value: Value,
}

impl Problem {
    fn new(setting: &'static Setting, message: String) -> Problem {
        Problem { setting, above: None, message, is_tolerated: false }
    }

    fn tolerated(setting: &'static Setting, message: String) -> Problem {
        Problem { is_tolerated: true, ..Problem::new(setting, message) }
    }

    /// Returns the message, without the name of its setting. `spell` returns a setting's name as the user writes
    /// it, for example as a flag.
    pub fn message(&self, spell: impl Fn(&Setting) -> String) -> String {
        let Some(Conflict { setting, value }) = &self.above else { return self.message.clone() };
        format!("{} is above {} {}", self.message, spell(setting), setting.text(value))
    }
}

impl Given {
    fn has_idle_time(&self) -> bool {
        [&WINDOW, &SCALE_DOWN_DELAY, &RETENTION].iter().any(|time| self.get(time).is_some())
    }

    /// Sets or replaces a value.
    pub fn set(&mut self, setting: &'static Setting, value: impl Into<Value>) {
        self.entries.push((setting, Ok(value.into())));
    }

    /// Sets or replaces a value from its text.
    pub fn read(&mut self, setting: &'static Setting, text: &str) {
        self.entries.push((setting, setting.parse(text)));
    }

    /// Returns the setting's value, if a readable one was given.
    pub fn get(&self, setting: &Setting) -> Option<&Value> {
        self.entry(setting)?.as_ref().ok()
    }

    pub fn remove(&mut self, setting: &Setting) {
        self.entries.retain(|(other, _)| *other != setting);
    }

    /// Adds the values of `other`, which take precedence.
    pub fn extend(&mut self, other: &Given) {
        self.entries.extend_from_slice(&other.entries);
    }

    /// Returns the problems of single values. Only [`Given::resolve`] finds conflicts between settings.
    pub fn check(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for setting in ALL {
            self.check_value(setting, &mut problems);
        }
        problems
    }

    /// Returns the settings of a service, and all problems.
    ///
    /// The default replaces an unusable value, so that a bad edit need not take a running service down. A scale above
    /// the maximum is reported but kept.
    pub fn resolve(&self, name: &str, platform: Platform) -> (ServiceSpec, Vec<Problem>) {
        let mut spec = ServiceSpec::blank(name);
        let mut problems = Vec::new();
        for setting in ALL {
            let given = self.check_value(setting, &mut problems);
            let value = given.or_else(|| setting.fixed_default(platform)).or_else(|| setting.derived_default(&spec));
            // Every row has a default, so `value` is `None` only if the table's default does not parse.
            (setting.set)(&mut spec, value.unwrap_or(Value::Number(0.0)));
        }
        spec.has_target = self.get(&TARGET).is_some();
        spec.has_idle_time = self.has_idle_time();
        let least_pods = spec.bounds.min_scale.max(spec.scale.activation_scale).max(spec.scale.initial_scale);
        if platform == Platform::Local && self.entry(&MAX_SCALE).is_none() && least_pods > 1 {
            // Whoever asks for several pods has an app that may run several times.
            (MAX_SCALE.set)(&mut spec, usual_max_scale());
        }

        if spec.learns_capacity && spec.container_concurrency > 0 {
            let message = "cannot be combined with a concurrency limit, which already gives a pod's capacity";
            problems.push(Problem::new(&LEARN_CAPACITY, message.to_owned()));
            spec.learns_capacity = false;
        }
        if spec.scale.metric == Metric::Concurrency {
            problems.extend(self.check_not_above(&TARGET, &CONCURRENCY, &spec));
        }
        problems.extend(self.check_not_above(&MIN_SCALE, &MAX_SCALE, &spec));
        problems.extend(self.check_not_above(&ACTIVATION_SCALE, &MAX_SCALE, &spec));
        (spec, problems)
    }

    fn entry(&self, setting: &Setting) -> Option<&Result<Value, String>> {
        let (_, entry) = self.entries.iter().rfind(|(other, _)| *other == setting)?;
        Some(entry)
    }

    /// Returns the value to use for a setting, if a usable one was given. Adds what is wrong with it to `problems`.
    fn check_value(&self, setting: &'static Setting, problems: &mut Vec<Problem>) -> Option<Value> {
        match self.entry(setting)? {
            Ok(Value::Number(number)) => check_number(setting, *number, problems).map(Value::Number),
            Ok(text_or_list) => Some(text_or_list.clone()),
            Err(message) => {
                problems.push(Problem::new(setting, message.clone()));
                None
            }
        }
    }

    /// Returns a problem if the value given for `setting` is above that of `bound` in `spec`. A bound of 0 is no bound.
    fn check_not_above(
        &self,
        setting: &'static Setting,
        bound: &'static Setting,
        spec: &ServiceSpec,
    ) -> Option<Problem> {
        let value = self.get(setting)?;
        let max = bound.of(spec).number();
        // A pod count in `spec` saturates at `UNBOUNDED`, so the given value must saturate too.
        let number = value.number().min(UNBOUNDED);
        if max == 0.0 || number <= max {
            return None;
        }
        Some(Problem {
            setting,
            above: Some(Conflict { setting: bound, value: max.into() }),
            message: setting.text(value),
            // Earlier releases accepted an activation scale above the maximum.
            is_tolerated: *setting == ACTIVATION_SCALE,
        })
    }
}

/// Returns the number to use, or `None` if it is out of range. Adds what is wrong with it to `problems`.
///
/// A window with a fraction of a second, and a burst capacity between -1 and 0, are rounded down.
fn check_number(setting: &'static Setting, number: f64, problems: &mut Vec<Problem>) -> Option<f64> {
    if !setting.range.contains(&number) {
        // Earlier releases accepted a start timeout outside its range.
        let is_tolerated = *setting == START_TIMEOUT;
        problems.push(Problem { is_tolerated, ..Problem::new(setting, out_of_range(setting, number)) });
        return None;
    }
    if *setting == WINDOW {
        // The margin is for values such as `1.1h`, which are not exact in floating point.
        const MARGIN: f64 = 1e-6;
        if (number - number.round()).abs() > MARGIN {
            let message = format!("{} is not a whole number of seconds", setting.text(&number.into()));
            problems.push(Problem::tolerated(setting, message));
        }
        return Some((number + MARGIN).floor());
    }
    if *setting == BURST_CAPACITY && -1.0 < number && number < 0.0 {
        problems.push(Problem::tolerated(setting, format!("must be -1, or 0 or more, not {number}")));
        return Some(-1.0);
    }
    Some(number)
}

fn out_of_range(setting: &Setting, number: f64) -> String {
    let text = setting.text(&number.into());
    let max = *setting.range.end();
    if max < UNBOUNDED {
        format!("`{text}` is not {}", setting.range_text())
    } else if number > max {
        format!("must be at most {max}, not {text}")
    } else {
        format!("must be {}, not {text}", setting.range_text())
    }
}

/// Overrides some settings of a resolved service. The other settings keep their values, but a derived default is
/// derived anew: a longer window has a longer panic window, and a lower limit has a lower target.
pub fn change(old: &ServiceSpec, given: &Given) -> ServiceSpec {
    let mut new = old.clone();
    let mut ignored_problems = Vec::new();
    for setting in ALL {
        let value = given.check_value(setting, &mut ignored_problems).or_else(|| carried_over(setting, old, &new));
        if let Some(value) = value {
            (setting.set)(&mut new, value);
        }
    }
    new.has_target |= given.get(&TARGET).is_some();
    new.has_idle_time |= given.has_idle_time();
    new
}

/// Returns the value to give `new` for a setting that [`change`] does not override, or `None` to leave it alone.
///
/// A spec does not record which values were given, so a value that equals its derived default counts as derived.
fn carried_over(setting: &'static Setting, old: &ServiceSpec, new: &ServiceSpec) -> Option<Value> {
    let old_value = setting.of(old);
    // The initial scale applies only while a revision is new, so it does not follow a later change of the minimum.
    let was_derived = *setting != INITIAL_SCALE && setting.derived_default(old).as_ref() == Some(&old_value);
    let value = if was_derived { setting.derived_default(new)? } else { old_value };
    // A percentage is stored as the value computed from it, so setting it again could add a rounding error.
    let is_percentage = [&UTILIZATION, &PANIC_WINDOW, &PANIC_THRESHOLD].contains(&setting);
    if is_percentage && setting.of(new) == value { None } else { Some(value) }
}

/// The default maximum of a service that may run several times.
pub fn usual_max_scale() -> Value {
    MAX_SCALE.fixed_default(Platform::Kubernetes).unwrap_or(Value::Number(0.0))
}

/// Returns how long the last pod stays after the last request, before it dozes or stops.
pub fn idle_time(spec: &ServiceSpec) -> Duration {
    spec.windows.stable + spec.scale.scale_down_delay + spec.bounds.retention
}

/// Makes the last pod stop `time` after the last request. The stable window, the scale-down delay and the retention
/// pass in turn, so the retention gets the time that the other two leave. A window that is too long is shortened.
///
/// # Errors
/// If the delay leaves no time for a window, or too little for a window that the user chose (`window_is_chosen`).
pub fn sleep_after(spec: &mut ServiceSpec, time: Duration, window_is_chosen: bool) -> Result<(), String> {
    let windows = &mut spec.windows;
    let delay = spec.scale.scale_down_delay;
    // A window is a whole number of seconds.
    let window_max = Duration::from_secs(time.saturating_sub(delay).as_secs());
    if window_max.is_zero() {
        return Err(format!("{time:?} is not longer than the scale-down delay of {delay:?}"));
    }
    if windows.stable > window_max {
        if window_is_chosen {
            let least = windows.stable + delay;
            return Err(format!("{time:?} is shorter than the window and the scale-down delay, {least:?} together"));
        }
        let panic_percentage = 100.0 * windows.panic.div_duration_f64(windows.stable);
        windows.panic = WindowSpec::panic_of(window_max, panic_percentage);
        windows.stable = window_max;
        spec.scale.stable_window = window_max;
    }
    spec.bounds.retention = time - delay - windows.stable;
    spec.has_idle_time = true;
    Ok(())
}

impl ServiceSpec {
    /// Returns a service with the defaults of a snapshot file, which are Knative's.
    pub fn named(name: &str) -> ServiceSpec {
        static DEFAULTS: LazyLock<ServiceSpec> = LazyLock::new(|| {
            let (spec, _) = Given::default().resolve("", Platform::File);
            spec
        });
        ServiceSpec { service: name.into(), configuration: name.into(), ..DEFAULTS.clone() }
    }
}
