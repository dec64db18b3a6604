//! The revisions that the process platform has, and their signals.

use super::defaults::Defaults;
use super::revision;
use super::template::Template;
use super::triggers::Triggers;
use crate::instance::actions::Actions;
use crate::signals;
use http::HeaderValue;
use model::service::Dependency;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use supervisor::config::{App, Form};

/// What the platform should have of one revision.
#[derive(Clone, PartialEq)]
pub(super) struct Desired {
    pub(super) service: String,
    pub(super) template: Arc<Template>,
    /// `None` for a revision without traffic.
    pub(super) triggers: Option<Arc<Triggers>>,
    /// See [`revision::may_scale_out`].
    pub(super) may_scale_out: bool,
    /// See [`App::hosts`].
    pub(super) hosts: Vec<HeaderValue>,
    pub(super) needs: Arc<[Dependency]>,
    /// Another service needs its service.
    pub(super) is_dependency: bool,
    /// See [`App::standby`].
    pub(super) standby: bool,
    /// See [`App::failure`].
    pub(super) failure: Option<String>,
    pub(super) form: Form,
}

pub(super) struct Running {
    actions: Actions,
    defaults: Defaults,
    links: signals::Links,
    /// By name.
    revisions: BTreeMap<String, Desired>,
    /// What polls each revision's triggers or samples its usage.
    signals: BTreeMap<String, signals::Running>,
}

impl Running {
    pub(super) fn new(actions: Actions, defaults: Defaults, links: signals::Links) -> Running {
        Running { actions, defaults, links, revisions: BTreeMap::new(), signals: BTreeMap::new() }
    }

    pub(super) fn all(&self) -> &BTreeMap<String, Desired> {
        &self.revisions
    }

    pub(super) fn names(&self) -> BTreeSet<String> {
        self.revisions.keys().cloned().collect()
    }

    pub(super) fn defaults(&self) -> &Defaults {
        &self.defaults
    }

    /// Whether no other revision of its service may run beside it. `template` is its newest.
    pub(super) fn is_exclusive(&self, name: &str, template: &Template, may_scale_out: bool) -> bool {
        let app = revision::resolve("", name, template, may_scale_out, &self.defaults);
        app.is_exclusive() || self.actions.pods.is_exclusive(&app.revision)
    }

    /// Adds or changes these revisions, all in one step. Their pods keep running, unless they are put on standby.
    pub(super) async fn put(&mut self, revisions: BTreeMap<String, Desired>) {
        let mut apps = Vec::new();
        let mut added = Vec::new();
        for (name, desired) in revisions {
            let known = self.revisions.get(&name);
            if known == Some(&desired) {
                continue;
            }
            let Desired { service, template, triggers, may_scale_out, is_dependency, .. } = &desired;
            let app = App {
                standby: desired.standby,
                failure: desired.failure.clone(),
                form: desired.form,
                hosts: desired.hosts.clone(),
                needs: desired.needs.clone(),
                is_dependency: *is_dependency,
                worker_probe: if template.worker && *is_dependency { template.worker_probe() } else { None },
                ..revision::resolve(service, &name, template, *may_scale_out, &self.defaults)
            };
            if known.is_none_or(|known| known.template != *template || known.triggers != *triggers) {
                // Dropping the old signals removes the revision's, so it must come first.
                self.signals.remove(&name);
                let signals = revision::signals(template, triggers.as_deref(), &app.spec, &self.defaults);
                let started = signals.map(|signals| signals.start(app.revision.clone(), self.links.clone()));
                self.signals.extend(started.map(|started| (name.clone(), started)));
            }
            if self.revisions.insert(name, desired).is_none() {
                added.push(app.revision.clone());
            }
            apps.push(app);
        }
        // This fails only during the shutdown.
        let _ = self.actions.pods.update(apps, Vec::new()).await;
        self.actions.begin_asleep(&added);
    }

    /// Stops the pods of these revisions, which also ends their start failures.
    pub(super) async fn put_on_standby(&mut self, names: &[String]) {
        let known = names.iter().filter_map(|name| self.revisions.get_key_value(name));
        let changed = known.map(|(name, known)| (name.clone(), Desired { standby: true, ..known.clone() })).collect();
        self.put(changed).await;
    }

    /// Drains the pods of these revisions, and forgets them.
    pub(super) async fn remove(&mut self, names: &BTreeSet<String>) {
        self.revisions.retain(|name, _| !names.contains(name));
        self.signals.retain(|name, _| !names.contains(name));
        let _ = self.actions.pods.update(Vec::new(), names.iter().map(|name| revision::id(name)).collect()).await;
    }
}
