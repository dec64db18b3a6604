//! The flags that apply where a template is silent.

use super::template::Template;
use crate::compose::ComposeFlags;
use crate::instance::flags::InstanceFlags;
use crate::instance::setting_flags;
use knative::annotations::{Annotations, keys};
use knative::config::AutoscalerConfig;
use model::compat::Compat;
use model::settings::{
    self, ACTIVATION_SCALE, BUSY_CPU, CONCURRENCY, DOZE, Given, MAX_SCALE, METRIC, MIN_SCALE, Platform, QUIET_AFTER,
    Setting, TARGET,
};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

#[derive(Clone, Debug)]
pub(super) struct Defaults {
    pub(super) compat: Compat,
    pub(super) max_pods: u32,
    pub(super) sleep_after: Option<Duration>,
    pub(super) readiness_timeout: Duration,
    /// The address of `--listen`, or of the socket that replaces it.
    pub(super) listen: SocketAddr,
    /// `--compose` names more than one.
    pub(super) has_several_projects: bool,
    /// Containers without a label of ours are left alone.
    pub(super) labelled_only: bool,
    settings: Given,
}

impl Defaults {
    /// `load` has `--metric` and `--target`.
    pub(super) fn new(flags: &InstanceFlags, load: &Given, compose: &ComposeFlags) -> Defaults {
        let InstanceFlags { max_pods, sleep_after, readiness_timeout, listen, .. } = *flags;
        let compat = flags.compat.into();
        let mut settings = flags.given();
        settings.extend(load);
        let has_several_projects = BTreeSet::from_iter(&compose.projects).len() > 1;
        let labelled_only = compose.labelled_only;
        Defaults {
            compat,
            max_pods,
            sleep_after,
            readiness_timeout,
            listen,
            has_several_projects,
            labelled_only,
            settings,
        }
    }

    /// What is wrong with the flags, whatever the files say.
    pub(super) fn errors(&self) -> Vec<String> {
        let (mut spec, problems) = self.settings.resolve("", Platform::Local);
        let mut errors: Vec<_> = problems.iter().map(setting_flags::error).collect();
        errors.extend(setting_flags::apply_sleep_after(&mut spec, self.sleep_after, &self.settings));
        errors.extend(setting_flags::doze_conflict(&spec, false));
        errors.extend(setting_flags::capacity_conflict(&spec, false, self.compat));
        errors.extend(setting_flags::above_max_pods(&spec, self.max_pods));
        errors
    }

    /// The limit of a template that has none. It becomes part of the template, as its pods' sidecars enforce it.
    pub(super) fn concurrency(&self) -> u32 {
        self.settings.get(&CONCURRENCY).map_or(0, |limit| limit.0 as u32)
    }

    /// Knative's configuration with the defaults of `run`, and those flags that no annotation stands for.
    pub(super) fn config(&self) -> AutoscalerConfig {
        let usual = Given::default().resolve("", Platform::Local).0;
        AutoscalerConfig {
            allow_zero_initial_scale: true,
            initial_scale: usual.scale.initial_scale,
            max_scale: usual.bounds.max_scale,
            scale_to_zero_grace_period: self
                .settings
                .get(&settings::GRACE)
                .map_or(usual.bounds.grace, |it| it.duration()),
            ..AutoscalerConfig::default()
        }
    }

    /// The flags for one template. A flag gives way where it contradicts what the template says.
    pub(super) fn settings_for(&self, template: &Template) -> Given {
        let own = |setting: &'static Setting| setting.parse(annotation(&template.annotations, setting)?).ok();
        let own_number = |setting| own(setting).map(|value| value.0).filter(|number| *number > 0.0);
        let mut given = self.settings.clone();
        given.remove(&CONCURRENCY);
        if let Some(most) = own_number(&MAX_SCALE) {
            for setting in [&MIN_SCALE, &ACTIVATION_SCALE] {
                self.settings.get(setting).into_iter().for_each(|pods| given.set(setting, pods.0.min(most)));
            }
        }
        let least = [&MIN_SCALE, &ACTIVATION_SCALE].into_iter().filter_map(own_number).fold(0.0, f64::max);
        if self.settings.get(&MAX_SCALE).is_some_and(|most| most.0 > 0.0 && most.0 < least) {
            given.set(&MAX_SCALE, least);
        }
        let mut dropped = Vec::new();
        // A target is in the unit of its metric.
        let has_metric = annotation(&template.annotations, &METRIC).is_some();
        let has_class =
            keys::CLASS.find(&template.annotations).is_some_and(|(_, it)| it == knative::annotations::class::HPA);
        if has_class
            || has_metric && own(&METRIC) != self.settings.get(&METRIC).or(METRIC.fixed_default(Platform::Local))
        {
            dropped.extend([&METRIC, &TARGET]);
        }
        if own_number(&DOZE).is_some() {
            dropped.push(&MIN_SCALE);
        }
        if template.worker || own_number(&MIN_SCALE).is_some() {
            dropped.push(&DOZE);
        }
        if template.worker {
            dropped.extend([&QUIET_AFTER, &BUSY_CPU]);
        }
        if template.worker || template.concurrency > 0 {
            dropped.push(&settings::LEARN_CAPACITY);
        }
        dropped.into_iter().for_each(|setting| given.remove(setting));
        given
    }
}

/// A setting's annotation, in either of Knative's spellings.
pub(super) fn annotation<'a>(annotations: &'a Annotations, setting: &Setting) -> Option<&'a str> {
    match keys::ALL.iter().find(|key| key.name == setting.annotation) {
        Some(key) => key.find(annotations).map(|(_, text)| text),
        None => annotations.get(setting.annotation).map(String::as_str),
    }
}

/// Adds the values of `given` to the autoscaling annotations that are missing, for Knative's resolver.
pub(super) fn fill_in(annotations: &mut Annotations, given: &Given) {
    for setting in settings::ALL.iter().filter(|setting| keys::ALL.iter().any(|key| key.name == setting.annotation)) {
        if let Some(value) = given.get(setting)
            && annotation(annotations, setting).is_none()
        {
            annotations.insert(setting.annotation.to_owned(), setting.text(value));
        }
    }
}
