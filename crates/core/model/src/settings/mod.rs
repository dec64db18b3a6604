//! A service's settings, defined once.
//!
//! `table` has a row for each setting. A *front end* is a reader of settings, such as the flags or the snapshot file.
//! It walks [`ALL`], looks each setting up under the name that its format uses, and collects the values in a
//! [`Given`]. It then reports each [`Problem`] at the flag or key that caused it.

mod resolve;
mod table;
#[cfg(test)]
mod tests;
mod value;

pub use resolve::{Conflict, Given, Problem, change, idle_time, sleep_after, usual_max_scale};
pub use table::*;
pub use value::{Kind, Value};

use crate::service::ServiceSpec;
use std::ops::RangeInclusive;

/// One row of the table.
///
/// `name`, `file`, `resource`, `annotation`, `config` and `compose` are the setting's *spellings* in the front ends. A
/// spelling is empty if that front end lacks the setting.
#[derive(Debug)]
pub struct Setting {
    /// The flag without its dashes, and the key in the short form, in `simulate` and in `explain`.
    pub name: &'static str,
    pub help: &'static str,
    pub kind: Kind,
    /// The valid numbers; in seconds for a duration.
    pub range: RangeInclusive<f64>,
    default: DefaultValue,
    /// The defaults that differ by platform.
    except: &'static [(Platform, &'static str)],
    /// The flag's heading in `--help`; empty if there is no flag.
    pub heading: &'static str,
    /// The key in a snapshot file's revision.
    pub file: &'static str,
    /// The field below a ScaledService's `spec`.
    pub resource: &'static str,
    /// The annotation of a Knative Service.
    pub annotation: &'static str,
    /// The key in Knative's `config-autoscaler`.
    pub config: &'static str,
    /// The key with the same meaning in a Compose file.
    pub compose: &'static str,
    /// Whether scaling decisions depend on the setting, so that `simulate` and `explain` take it.
    pub decides: bool,
    /// Whether a change under `up` replaces the pods, because they or their sidecars use the setting.
    pub restarts_pods: bool,
    /// Whether the setting applies only to requests. A worker serves none, so it must not have the setting.
    pub needs_requests: bool,
    /// Whether the setting fits only one app, so that `up` has no flag that sets it for all.
    pub is_per_app: bool,
    /// Why a container cannot have the setting; empty if it can.
    pub not_for_containers: &'static str,
    get: fn(&ServiceSpec) -> Value,
    /// The setter, which may read the settings above it in the table.
    set: fn(&mut ServiceSpec, Value),
}

impl PartialEq for Setting {
    fn eq(&self, other: &Setting) -> bool {
        self.name == other.name
    }
}

/// A setting's default.
#[derive(Debug)]
enum DefaultValue {
    /// A value, as a user would write it.
    Fixed(&'static str),
    /// A description for the manual, and the function that computes the value from the settings above it in the table.
    Derived(&'static str, fn(&ServiceSpec) -> Value),
}

/// Where a service runs, which selects the defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    /// `run` and `up`.
    Local,
    File,
    Kubernetes,
    Simulator,
}

/// Returns the row with this [`Setting::name`].
pub fn named(name: &str) -> Option<&'static Setting> {
    ALL.iter().copied().find(|setting| setting.name == name)
}

impl Setting {
    /// Reads a value. Its range is checked later, when it is resolved.
    ///
    /// # Errors
    /// A message that quotes the text.
    pub fn parse(&self, text: &str) -> Result<Value, String> {
        self.kind.parse(text)
    }

    /// Writes a value so that [`Setting::parse`] reads it back.
    pub fn text(&self, value: &Value) -> String {
        self.kind.text(value)
    }

    /// Describes the accepted values in words.
    pub fn range_text(&self) -> String {
        match self.kind {
            Kind::Choice(words) => words.join(" or "),
            Kind::Text { what, .. } => format!("a {}", what.to_lowercase()),
            Kind::List { what, .. } => format!("{}s", what.to_lowercase()),
            Kind::Count | Kind::Number | Kind::Percent | Kind::Duration => self.number_range_text(),
        }
    }

    fn number_range_text(&self) -> String {
        let min = *self.range.start();
        let max = *self.range.end();
        let min_text = self.text(&min.into());
        if max < UNBOUNDED {
            let is_whole_hours = matches!(self.kind, Kind::Duration) && max % 3600.0 == 0.0;
            let max_text = if is_whole_hours { format!("{}h", max / 3600.0) } else { self.text(&max.into()) };
            return format!("between {min_text} and {max_text}");
        }
        // A range includes its bounds, so the table writes "more than 0" as a minimum just above 0.
        let excludes_min = min.fract() > 0.0 && min.fract() < 1e-6;
        if excludes_min {
            format!("more than {}", self.text(&min.trunc().into()))
        } else {
            format!("{min_text} or more")
        }
    }

    /// Returns the setting's value in `spec`.
    pub fn of(&self, spec: &ServiceSpec) -> Value {
        (self.get)(spec)
    }

    /// Returns the default as it is written, or a description of how it is derived.
    pub fn default_text(&self, platform: Platform) -> &'static str {
        let (DefaultValue::Fixed(usual) | DefaultValue::Derived(usual, _)) = self.default;
        self.platform_default(platform).unwrap_or(usual)
    }

    /// Returns the default, unless it is derived from other settings.
    pub fn fixed_default(&self, platform: Platform) -> Option<Value> {
        let is_fixed = self.platform_default(platform).is_some() || matches!(self.default, DefaultValue::Fixed(_));
        if is_fixed { self.parse(self.default_text(platform)).ok() } else { None }
    }

    /// Returns the default that follows from the settings in `spec`, if the default is derived.
    fn derived_default(&self, spec: &ServiceSpec) -> Option<Value> {
        match self.default {
            DefaultValue::Derived(_, derive) => Some(derive(spec)),
            DefaultValue::Fixed(_) => None,
        }
    }

    fn platform_default(&self, platform: Platform) -> Option<&'static str> {
        let (_, text) = self.except.iter().find(|(only_on, _)| *only_on == platform)?;
        Some(text)
    }
}
