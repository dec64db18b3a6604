//! Setting overrides for a replay (`explain --set` and `--mode`).

use super::signals::{self, SignalChanges};
use crate::diagnostics::text::knative_name;
use model::compat::Compat;
use model::service::{ServiceSpec, ServiceView};
use model::settings::{self, Given, Setting, TARGET, Value};
use std::sync::Arc;

/// The settings that a replay overrides. The default overrides none.
///
/// Two keys differ from a service's settings. The key `total` is a pod's capacity, which a service calls `target`. The
/// key `target` is the load to aim for: the capacity multiplied by the target utilization.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// The mode to replay in, or `None` for the recorded mode.
    pub compat: Option<Compat>,
    /// The overrides of the service's settings, including `total`.
    service: Given,
    /// The value of the key `target`.
    target: Option<Value>,
    pub(super) signals: SignalChanges,
}

impl Changes {
    /// Adds a `KEY=VALUE` override. Names and ranges are Knative's.
    ///
    /// # Errors
    /// If the key is unknown or the value is invalid. The message names the key.
    pub fn set(&mut self, text: &str) -> Result<(), String> {
        let (key, value) = text.split_once('=').ok_or_else(|| format!("`{text}` is not KEY=VALUE"))?;
        self.set_key(key.trim(), value.trim()).map_err(|error| format!("{key}: {error}"))
    }

    fn set_key(&mut self, key: &str, value: &str) -> Result<(), String> {
        let is_only_for_signals = self.signals.set(key, value)?;
        if is_only_for_signals {
            return Ok(());
        }
        let setting = find_setting(key)?;
        let mut parsed = Given::default();
        parsed.read(setting, value);
        if let Some(problem) = parsed.check().iter().find(|problem| !problem.is_tolerated) {
            return Err(problem.message(|setting| setting.name.to_owned()));
        }
        if key == "target" {
            self.target = parsed.get(setting).cloned();
        } else {
            self.service.extend(&parsed);
        }
        Ok(())
    }

    /// Whether no setting is overridden. The mode may still be.
    pub fn is_none(&self) -> bool {
        self.target.is_none() && self.service == Given::default() && self.signals == SignalChanges::default()
    }

    /// Returns a recorded view with the overrides applied to its settings.
    pub(super) fn apply_to_view(&self, recorded: &ServiceView) -> Arc<ServiceView> {
        let spec = if self.is_none() { recorded.spec.clone() } else { Arc::new(self.spec(&recorded.spec)) };
        Arc::new(ServiceView { spec, ..recorded.clone() })
    }

    /// Returns the recorded settings with the overrides applied.
    pub fn spec(&self, recorded: &ServiceSpec) -> ServiceSpec {
        let mut spec = settings::change(recorded, &self.service);
        if let Some(target) = &self.target {
            spec.scale.target = target.number();
        }
        spec
    }
}

/// Finds a setting by Zeroscale's or Knative's name. The error lists the valid keys.
fn find_setting(key: &str) -> Result<&'static Setting, String> {
    let name = if key == "total" { TARGET.name } else { key };
    scaling_settings().find(|setting| setting.name == name || knative_name(setting) == name).ok_or_else(|| {
        let names: Vec<_> = scaling_settings().map(knative_name).collect();
        format!("unknown setting; expected one of total, {}, {}", names.join(", "), signals::KEYS)
    })
}

/// Returns the settings that scaling decisions depend on.
fn scaling_settings() -> impl Iterator<Item = &'static Setting> {
    settings::ALL.iter().copied().filter(|setting| setting.decides)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_gives_the_target_at_the_recorded_utilization_unless_that_is_set_too() {
        let mut given = Given::default();
        given.set(&settings::CONCURRENCY, 10);
        given.set(&settings::UTILIZATION, 80);
        let (recorded, _) = given.resolve("shop", settings::Platform::Local);
        for (sets, expected) in [
            (&["total=5"][..], (5.0, 4.0)),
            (&["total=5", "target-utilization-percentage=50"], (5.0, 2.5)),
            (&["target=3", "total=5"], (5.0, 3.0)),
            (&["target=3"], (10.0, 3.0)),
        ] {
            let mut changes = Changes::default();
            sets.iter().for_each(|set| changes.set(set).unwrap());
            let scale = changes.spec(&recorded).scale;
            assert_eq!((scale.total, scale.target), expected, "{sets:?}");
        }
    }

    #[test]
    fn every_key_is_accepted_and_errors_name_the_key() {
        let keys = "target total container-concurrency metric stable-window panic-window-percentage
            panic-threshold-percentage max-scale-up-rate max-scale-down-rate scale-down-delay target-burst-capacity
            initial-scale activation-scale min-scale max-scale enable-scale-to-zero scale-to-zero-grace-period
            scale-to-zero-pod-retention-period progress-deadline";
        for key in keys.split_whitespace() {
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
