//! Setting overrides for a replay (`explain --set` and `--mode`).

use super::signals::{self, SignalChanges};
use crate::diagnostics::text::knative_name;
use model::compat::Compat;
use model::duration;
use model::service::{ServiceSpec, ServiceView};
use model::settings::{self, Given, TARGET, UTILIZATION, Value};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

/// The overrides; none by default.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// The mode; `None` = as recorded.
    pub compat: Option<Compat>,
    given: Given,
    target: Option<Value>,
    pub(super) signals: SignalChanges,
}

/// The names that release 0.1 accepted. All still are.
pub const KEYS: [&str; 19] = [
    "target",
    "total",
    "container-concurrency",
    "metric",
    "stable-window",
    "panic-window-percentage",
    "panic-threshold-percentage",
    "max-scale-up-rate",
    "max-scale-down-rate",
    "scale-down-delay",
    "target-burst-capacity",
    "initial-scale",
    "activation-scale",
    "min-scale",
    "max-scale",
    "enable-scale-to-zero",
    "scale-to-zero-grace-period",
    "scale-to-zero-pod-retention-period",
    "progress-deadline",
];

pub(super) const HOUR: Duration = Duration::from_secs(3600);

impl Changes {
    /// Adds a `KEY=VALUE` override. Names and ranges are Knative's.
    ///
    /// # Errors
    /// If the key is unknown or the value is invalid. The message names the key.
    pub fn set(&mut self, text: &str) -> Result<(), String> {
        let (key, value) = text.split_once('=').ok_or_else(|| format!("`{text}` is not KEY=VALUE"))?;
        if self.signals.set(key.trim(), value.trim()).map_err(|why| format!("{key}: {why}"))? {
            return Ok(());
        }
        self.set_service(key.trim(), value.trim()).map_err(|why| format!("{key}: {why}"))
    }

    fn set_service(&mut self, key: &str, text: &str) -> Result<(), String> {
        let name = if key == "total" { TARGET.name } else { key };
        let settings = || settings::ALL.iter().copied().filter(|setting| setting.decides);
        let Some(setting) = settings().find(|setting| setting.name == name || knative_name(setting) == name) else {
            let names = Vec::from_iter(settings().map(knative_name));
            return Err(format!("unknown setting; expected one of total, {}, {}", names.join(", "), signals::KEYS));
        };
        let mut one = Given::default();
        one.read(setting, text);
        if let Some(problem) = one.check().iter().find(|problem| !problem.is_tolerated) {
            return Err(problem.message(|bound| bound.name.to_owned()));
        }
        match key {
            "target" => self.target = one.get(setting).cloned(),
            _ => self.given.extend(&one),
        }
        Ok(())
    }

    /// True when the settings are those of the recording.
    pub fn is_none(&self) -> bool {
        self.target.is_none() && self.given == Given::default() && self.signals == SignalChanges::default()
    }

    pub(super) fn view(&self, seen: &ServiceView) -> Arc<ServiceView> {
        let spec = if self.is_none() { seen.spec.clone() } else { self.spec(&seen.spec).into() };
        Arc::new(ServiceView { spec, ..seen.clone() })
    }

    /// The settings with which `explain` replays a service that was recorded with `recorded`.
    #[doc(hidden)]
    pub fn spec(&self, recorded: &ServiceSpec) -> ServiceSpec {
        let mut spec = settings::change(recorded, &self.given);
        // Here `total` is the capacity alone, and `target` the load to aim for after the utilization.
        if self.given.get(&TARGET).is_some() && self.given.get(&UTILIZATION).is_none() {
            spec.scale.target = recorded.scale.target;
        }
        spec.scale.target = self.target.as_ref().map_or(spec.scale.target, Value::number);
        spec
    }
}

pub(super) fn number<N>(text: &str, bounds: RangeInclusive<N>) -> Result<N, String>
where
    N: std::str::FromStr + PartialOrd + std::fmt::Display,
{
    let fault = || format!("`{text}` is not a number from {} to {}", bounds.start(), bounds.end());
    text.parse().ok().filter(|number| bounds.contains(number)).ok_or_else(fault)
}

pub(super) fn span(text: &str, bounds: RangeInclusive<Duration>) -> Result<Duration, String> {
    let span = duration::parse(text)?;
    let least = duration::text(*bounds.start());
    let most = duration::text(*bounds.end());
    bounds.contains(&span).then_some(span).ok_or_else(|| format!("`{text}` is not between {least} and {most}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_accepted_and_errors_name_the_key() {
        for key in KEYS {
            let value = match key {
                "metric" => "rps",
                "enable-scale-to-zero" => "false",
                key if key.ends_with("window") || key.ends_with("delay") || key.contains("-period") => "30s",
                "progress-deadline" => "1m",
                "panic-threshold-percentage" => "150",
                _ => "7",
            };
            Changes::default().set(&format!("{key}={value}")).unwrap();
            let fault = Changes::default().set(&format!("{key}=much")).unwrap_err();
            assert!(fault.starts_with(&format!("{key}: ")) && fault.contains("much"), "{fault}");
        }
        for odd in
            ["target=0", "target=NaN", "stable-window=1s", "max-scale=-1", "max-scale-up-rate=1", "colour=red", "x"]
        {
            assert!(Changes::default().set(odd).is_err(), "{odd}");
        }
    }
}
