//! Finds what sets each setting of a service: its own description, something that this implies, or a flag.

use super::annotations::{self, Own};
use super::defaults::Defaults;
use super::revision;
use super::service::Service;
use super::template::Template;
use crate::origins::{self, Origins};
use knative::annotations::without_cluster;
use model::duration;
use model::settings::{ALL, MAX_SCALE, MIN_SCALE, Setting};
use std::collections::BTreeMap;

/// The place of each key that the description has, by the setting's name.
pub(super) fn written(own: &Own<'_>, template: &Template) -> BTreeMap<&'static str, String> {
    let key = |setting: &'static Setting| match own {
        // Knative's annotations have two spellings.
        Own::Annotations { .. } => without_cluster::find(setting, &template.annotations).map(|(key, _)| key),
        Own::Keys(_) | Own::Labels(_) => Some(setting.name),
    };
    let of_settings = ALL.iter().filter_map(|setting| Some((setting.name, key(setting)?)));
    let others = [(origins::SLEEP_AFTER, annotations::SLEEP_AFTER), (origins::TRIGGERS, annotations::TRIGGERS)];
    let fields = of_settings.chain(others).map(|(name, key)| (name, own.get(key)));
    fields.filter(|(_, field)| field.exists()).map(|(name, field)| (name, field.place())).collect()
}

pub(super) fn of(name: &str, service: &Service, defaults: &Defaults) -> Option<Origins> {
    let (_, template) = service.templates.last()?;
    let mut places = origins::of_flags(&defaults.settings_for(template), defaults.sleep_after);
    let stored = template.given();
    let stored = ALL.iter().filter(|setting| stored.get(setting).is_some());
    places.extend(stored.map(|setting| (setting.name, implied_by(setting, service, template).to_owned())));
    places.extend(service.triggers.as_ref().map(|_| (origins::TRIGGERS, "its ScaledObject".to_owned())));
    places.extend(service.written.clone());
    let sleep_after = template.annotations.get(annotations::SLEEP_AFTER).cloned();
    Some(Origins {
        form: service.form,
        spec: revision::resolve(name, "", template, service.may_scale_out(), defaults).spec,
        given: revision::given(template, service.may_scale_out(), defaults),
        sleep_after: sleep_after.or(defaults.sleep_after.map(duration::text)),
        lacks_cooldown: service.triggers.as_ref().is_none_or(|triggers| triggers.file.config.cooldown_period.is_none()),
        places,
    })
}

/// Why a template has a setting for which its description has no key.
fn implied_by(setting: &Setting, service: &Service, template: &Template) -> &'static str {
    let has_minimum = service.triggers.as_ref().is_some_and(|triggers| triggers.file.bounds.min.is_some());
    if *setting == MAX_SCALE && template.fixed_port.is_some() {
        "app-port, which only one process can have"
    } else if *setting == MAX_SCALE && template.container.is_some() {
        "its container, of which there is one"
    } else if *setting == MIN_SCALE && !has_minimum {
        "worker, because nothing would wake it"
    } else {
        "its triggers"
    }
}
