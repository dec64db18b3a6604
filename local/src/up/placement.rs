//! Derives from the services' records which revisions the platform must have, and which of them may run.

use super::deploys::{Deploys, Facts};
use super::ledger::Ledger;
use super::manifest::Manifest;
use super::record::{Record, Stage, Step, names, with_traffic};
use super::running::{Desired, Running};
use super::service::Service;
use super::{probe, revision};
use model::revision::RevisionId;
use model::service::Dependency;
use status::Share;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(super) struct Placement<'a> {
    pub(super) manifest: &'a Manifest,
    pub(super) ledger: &'a Ledger,
    pub(super) running: &'a Running,
}

impl<'a> Placement<'a> {
    pub(super) fn records(&self) -> impl Iterator<Item = (&'a String, &'a Service, &'a Record)> + use<'a> {
        let ledger = self.ledger;
        self.manifest.services.iter().filter_map(move |(name, service)| Some((name, service, ledger.record(name)?)))
    }

    pub(super) fn facts(&self, name: &str, described: &'a Service, record: &Record) -> Facts<'a> {
        let template = self.ledger.wanted_template(name);
        let revisions = record.serving.iter().chain(&record.wanted).map(|share| &share.revision);
        Facts {
            described,
            release: template.and_then(|template| revision::release(template, self.running.defaults())),
            is_exclusive: self.any_is_exclusive(name, revisions),
        }
    }

    /// The revisions of all services, those that are on their way out included.
    pub(super) fn desired(&self, deploys: &Deploys) -> BTreeMap<String, Desired> {
        let mut desired = BTreeMap::new();
        // The revisions that may run, by service.
        let mut active: BTreeMap<&String, Vec<&String>> = BTreeMap::new();
        for (name, service, record) in self.records() {
            let next = record.next();
            let served = &with_traffic(record.routed()) | &with_traffic(next);
            let needs = self.needs_of(service);
            let hosts = probe::hosts(name, service);
            let active = active.entry(name).or_default();
            for Share { revision, .. } in record.routed().iter().chain(next) {
                let Some(template) = self.ledger.template(name, revision).cloned() else { continue };
                let is_new = !names(&record.serving, revision);
                let awaits_release = is_new && record.stage == Stage::Doing(Step::Release);
                let standby = awaits_release || deploys.stops_first(name) && !names(next, revision);
                if !standby {
                    active.push(revision);
                }
                let one = Desired {
                    service: name.clone(),
                    template,
                    triggers: if served.contains(revision) { service.triggers.clone() } else { None },
                    may_scale_out: service.may_scale_out(),
                    hosts: hosts.clone(),
                    needs: needs.clone(),
                    is_dependency: service.is_dependency,
                    standby,
                    failure: if is_new { record.error().cloned() } else { None },
                    form: service.form,
                };
                desired.insert(revision.clone(), one);
            }
        }
        for (name, old) in self.running.all() {
            if !desired.contains_key(name)
                && let Some(active) = active.get(&old.service)
            {
                let standby = old.standby || self.any_is_exclusive(&old.service, active.iter().copied().chain([name]));
                desired.insert(name.clone(), Desired { standby, ..old.clone() });
            }
        }
        desired
    }

    /// The revisions that have traffic, of each service that this one needs.
    fn needs_of(&self, service: &Service) -> Arc<[Dependency]> {
        let served = service.needs.iter().filter(|entry| self.manifest.services.contains_key(&entry.service));
        let dependencies = served.flat_map(|entry| {
            let record = self.ledger.record(&entry.service);
            let revisions = record.map(|record| with_traffic(record.routed())).unwrap_or_default();
            revisions.into_iter().map(|name| Dependency { revision: revision::id(&name), is_awaited: entry.is_awaited })
        });
        dependencies.collect()
    }

    /// For each revision that has lost its route, the one that has most of its service's traffic.
    pub(super) fn successors(&self) -> BTreeMap<RevisionId, RevisionId> {
        let mut successors = BTreeMap::new();
        for (service, _, record) in self.records() {
            let Some(main) = record.routed().iter().max_by_key(|share| share.percent) else { continue };
            let is_replaced = |name: &&String| !names(record.routed(), name) && !names(record.next(), name);
            let replaced = self.ledger.names(service).filter(is_replaced);
            successors.extend(replaced.map(|name| (revision::id(name), revision::id(&main.revision))));
        }
        successors
    }

    fn any_is_exclusive<'b>(&self, service: &str, revisions: impl IntoIterator<Item = &'b String>) -> bool {
        let may_scale_out = self.manifest.services.get(service).is_some_and(Service::may_scale_out);
        let mut templates = revisions.into_iter().filter_map(|name| Some((name, self.ledger.template(service, name)?)));
        templates.any(|(name, template)| self.running.is_exclusive(name, template, may_scale_out))
    }
}
