//! Where a service's settings come from, so that `why` names the one in force as its user has written it.

use autoscaler::diagnostics::why::{OF_TRIGGERS, Setting};
use model::service::ServiceSpec;
use model::settings::{self, Given, Platform, RETENTION, WINDOW};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use supervisor::config::Form;

pub(crate) const SLEEP_AFTER: &str = "sleep-after";
pub(crate) const TRIGGERS: &str = "triggers";

/// Finds the origins of the service with this name.
pub(crate) type Lookup = Arc<dyn Fn(&str) -> Option<Origins> + Send + Sync>;

#[derive(Clone, Debug)]
pub(crate) struct Origins {
    pub(crate) form: Form,
    /// What the service's latest description results in.
    pub(crate) spec: Arc<ServiceSpec>,
    /// The settings before `sleep_after` has changed them.
    pub(crate) given: Given,
    /// As it is written.
    pub(crate) sleep_after: Option<String>,
    /// Its triggers have no cooldown of their own.
    pub(crate) lacks_cooldown: bool,
    /// What sets each setting that has not its default, by the setting's name. [`SLEEP_AFTER`] and [`TRIGGERS`] are
    /// among the names.
    pub(crate) places: BTreeMap<&'static str, String>,
}

/// The places of the settings that these flags set.
pub(crate) fn of_flags(flags: &Given, sleep_after: Option<Duration>) -> BTreeMap<&'static str, String> {
    let names = settings::ALL.iter().filter(|setting| flags.get(setting).is_some()).map(|setting| setting.name);
    names.chain(sleep_after.map(|_| SLEEP_AFTER)).map(|name| (name, format!("the flag --{name}"))).collect()
}

impl Origins {
    /// Replaces the places that could set a setting with the one that does.
    pub(crate) fn respell(&self, setting: &mut Setting) {
        let place = match setting.row {
            Some(row) if row.text(&row.of(&self.spec)) != setting.value => {
                setting.name = self.name(row).unwrap_or_else(|| row.name.to_owned());
                Some("an earlier version of the service".to_owned())
            }
            Some(row) if self.follows_sleep_after(row) => self.as_sleep_after(setting),
            Some(row) => {
                let name = self.name(row);
                let default = if name.is_some() { "the default" } else { "the default, which cannot be changed here" };
                setting.name = name.unwrap_or_else(|| row.name.to_owned());
                Some(self.places.get(row.name).map_or(default, String::as_str).to_owned())
            }
            None if setting.name == "cooldownPeriod" && self.lacks_cooldown && self.sleep_after.is_some() => {
                self.as_sleep_after(setting)
            }
            None if setting.places == [OF_TRIGGERS] => {
                Some(self.places.get(TRIGGERS).map_or("the default", String::as_str).to_owned())
            }
            None => None,
        };
        if let Some(place) = place {
            setting.places = vec![place];
        }
    }

    /// `None` if the user has no way to write the setting.
    fn name(&self, row: &settings::Setting) -> Option<String> {
        match self.form {
            Form::Keys | Form::Labels => Some(self.form.name(row.name)),
            Form::Knative if !row.annotation.is_empty() => Some(self.form.name(row.name)),
            // Only a setting with a flag has a heading in `--help`.
            Form::Knative | Form::Flags => (!row.heading.is_empty()).then(|| Form::Flags.name(row.name)),
        }
    }

    fn follows_sleep_after(&self, row: &settings::Setting) -> bool {
        [&WINDOW, &RETENTION].contains(&row) && row.of(&self.given.resolve("", Platform::Local).0) != row.of(&self.spec)
    }

    /// Shows `sleep-after` in place of a setting that is derived from it, and returns its place.
    fn as_sleep_after(&self, setting: &mut Setting) -> Option<String> {
        setting.value = self.sleep_after.clone()?;
        setting.name = self.form.name(SLEEP_AFTER);
        self.places.get(SLEEP_AFTER).cloned()
    }
}
