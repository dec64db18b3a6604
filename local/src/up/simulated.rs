//! Gives `zeroscale simulate` the settings with which `up` would run each service.

use super::annotations::SLEEP_AFTER;
use super::defaults::Defaults;
use super::manifest::{Edit, subject_of};
use super::service::Service;
use super::template::Template;
use super::{UpFlags, revision};
use crate::compose::Described;
use crate::instance::flags::idle_time;
use clap::{Args, FromArgMatches};
use knative::annotations::keys::ALGORITHM;
use model::settings::{self, BUSY_CPU, METRIC, QUIET_AFTER, TARGET};
use policy::hpa::{Resource, ResourceTarget};
use simulator::scenario::apps::App;
use std::collections::BTreeMap;
use std::path::Path;

/// Reads a file or a folder as `zeroscale up PATH` does.
pub(crate) fn read(path: &Path) -> Result<BTreeMap<String, Result<App, String>>, String> {
    let matches =
        UpFlags::augment_args(clap::Command::new("up")).try_get_matches_from([Path::new("up"), Path::new("--"), path]);
    let flags = matches.and_then(|matches| UpFlags::from_arg_matches(&matches)).map_err(|error| error.to_string())?;
    let defaults = flags.defaults();
    let Edit { manifest, blame, .. } = Edit::of(&flags.files, &Described::default(), &defaults);
    let mut apps = BTreeMap::new();
    for (name, service) in &manifest.services {
        apps.extend(service.templates.last().map(|(_, latest)| (name.clone(), app(service, latest, &defaults))));
    }
    let Some(mut blame) = blame else { return Ok(apps) };
    if let Some(error) = manifest.files.keys().find_map(|file| blame.by_subject.remove(&subject_of(file))) {
        return Err(error);
    }
    if blame.is_general {
        return Err(blame.errors.swap_remove(0));
    }
    apps.extend(blame.by_subject.into_iter().map(|(name, error)| (name, Err(error))));
    Ok(apps)
}

fn app(service: &Service, template: &Template, defaults: &Defaults) -> Result<App, String> {
    let place = service.place.clone();
    let given = revision::given(template, service.may_scale_out(), defaults);
    let deciding = settings::ALL.iter().filter(|setting| setting.decides);
    let mut settings =
        Vec::from_iter(deciding.filter_map(|setting| Some((setting.name, setting.text(given.get(setting)?)))));
    if let Some(text) = template.annotations.get(SLEEP_AFTER) {
        settings.push(("sleep-after", model::duration::text(idle_time(text)?)));
    }
    settings.extend(template.millicores.map(|millicores| ("cpu-request", format!("{millicores}m"))));
    match revision::resource(template) {
        Some((Resource::Cpu, Some(ResourceTarget::Utilization(percent)))) => {
            settings.extend([(METRIC.name, "cpu".to_owned()), (TARGET.name, percent.to_string())]);
        }
        Some(_) => return Err(format!("{place}: it scales on memory, which is not simulated")),
        None => {}
    }
    let rules = service.rules.as_deref();
    let unmodelled = [
        ("worker", service.worker),
        ("triggers", service.triggers.is_some()),
        ("needs", !service.needs.is_empty() || service.is_dependency),
        (QUIET_AFTER.name, given.get(&QUIET_AFTER).is_some()),
        (BUSY_CPU.name, given.get(&BUSY_CPU).is_some()),
        ("static-responses", rules.is_some_and(|rules| !rules.static_responses.is_empty())),
        ("affinity", rules.is_some_and(|rules| rules.affinity.is_some())),
        (ALGORITHM.name, ALGORITHM.find(&template.annotations).is_some()),
    ];
    let left_out = unmodelled.into_iter().filter_map(|(key, is_set)| is_set.then_some(key)).collect();
    Ok(App { place, settings, left_out })
}
