//! The flags that apply where a template is silent.

use super::template::Template;
use crate::compose::ComposeFlags;
use crate::instance::flags::InstanceFlags;
use crate::instance::setting_flags;
use knative::annotations::{class, keys};
use model::compat::Compat;
use model::settings::{
    self, ACTIVATION_SCALE, CONCURRENCY, DOZE, Given, MAX_SCALE, METRIC, MIN_SCALE, Platform, Setting, TARGET,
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
    /// The ports of the sockets that systemd has passed.
    pub(super) passed_ports: BTreeSet<u16>,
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
        Defaults {
            compat,
            max_pods,
            sleep_after,
            readiness_timeout,
            listen,
            has_several_projects,
            passed_ports: BTreeSet::new(),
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
        self.settings.get(&CONCURRENCY).map_or(0, |limit| limit.number() as u32)
    }

    /// The flags for one template. A flag gives way where it contradicts what the template says.
    pub(super) fn settings_for(&self, template: &Template) -> Given {
        let own = template.given();
        let mut given = self.settings.clone();
        given.remove(&CONCURRENCY);
        if let Some(max) = positive(&own, &MAX_SCALE) {
            for setting in [&MIN_SCALE, &ACTIVATION_SCALE] {
                if let Some(pods) = self.settings.get(setting) {
                    given.set(setting, pods.number().min(max));
                }
            }
        }
        let minimums = [positive(&own, &MIN_SCALE), positive(&own, &ACTIVATION_SCALE)];
        let min = minimums.into_iter().flatten().fold(0.0, f64::max);
        if positive(&self.settings, &MAX_SCALE).is_some_and(|max| max < min) {
            given.set(&MAX_SCALE, min);
        }
        let mut dropped = Vec::new();
        // A target is in the unit of its metric.
        let flag_metric = self.settings.get(&METRIC).cloned().or(METRIC.fixed_default(Platform::Local));
        let has_other_metric = template.annotation(&METRIC).is_some() && own.get(&METRIC) != flag_metric.as_ref();
        let is_hpa = keys::CLASS.find(&template.annotations).is_some_and(|(_, name)| name == class::HPA);
        if is_hpa || has_other_metric {
            dropped.extend([&METRIC, &TARGET]);
        }
        if positive(&own, &DOZE).is_some() {
            dropped.push(&MIN_SCALE);
        }
        if template.worker || positive(&own, &MIN_SCALE).is_some() {
            dropped.push(&DOZE);
        }
        if template.worker {
            dropped.extend(settings::ALL.iter().filter(|setting| setting.needs_requests));
        }
        if template.worker || template.concurrency > 0 {
            dropped.push(&settings::LEARN_CAPACITY);
        }
        dropped.into_iter().for_each(|setting| given.remove(setting));
        given
    }
}

fn positive(given: &Given, setting: &Setting) -> Option<f64> {
    given.get(setting).map(|value| value.number()).filter(|number| *number > 0.0)
}
