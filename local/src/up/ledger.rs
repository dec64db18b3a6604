//! Names revisions and remembers their templates, so that `traffic` can refer to earlier ones. It is saved as
//! one file, with each service's [`Record`] and last good description.

use super::last_good::LastGood;
use super::manifest::Manifest;
use super::record::{Record, names};
use super::service::Service;
use super::template::Template;
use super::yaml::{Blame, Errors};
use crate::instance::state::{HISTORY, REVISIONS, stable_hash};
use serde::{Deserialize, Serialize};
use status::Share;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufReader};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

/// Revisions remembered per service, beside those in use.
const KEPT: usize = 10;
/// Removed services whose numbering is remembered.
const REMOVED_MAX: usize = 10_000;
/// Where numbering begins after the ledger was lost, far from any name that it had.
const RESTARTS: Range<u64> = 10_000..90_000;

/// By service.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Ledger {
    services: BTreeMap<String, Lineage>,
    #[serde(default)]
    pub(super) last_good: LastGood,
    /// Earlier revisions existed, and their names are unknown.
    #[serde(skip)]
    is_incomplete: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Lineage {
    /// The number in the last generated name.
    generation: u32,
    /// The latest is last.
    revisions: Vec<(String, Arc<Template>)>,
    #[serde(default)]
    record: Record,
}

/// Each service's traffic, with the revisions named.
pub(super) type Traffic = BTreeMap<String, Vec<Share>>;

impl Ledger {
    /// Empty if nothing usable was saved.
    pub(super) fn load(state: Option<&Path>) -> Ledger {
        let Some(path) = state.map(|folder| folder.join(REVISIONS)) else { return Ledger::default() };
        let read = std::fs::File::open(&path).and_then(|file| Ok(serde_json::from_reader(BufReader::new(file))?));
        read.unwrap_or_else(|error| {
            let is_incomplete = error.kind() != io::ErrorKind::NotFound || path.with_file_name(HISTORY).exists();
            if is_incomplete {
                tracing::warn!(file = %path.display(), %error, "cannot read the earlier revisions; starting without them");
            }
            Ledger { is_incomplete, ..Ledger::default() }
        })
    }

    pub(super) fn template(&self, service: &str, revision: &str) -> Option<&Arc<Template>> {
        self.services.get(service)?.find(revision)
    }

    pub(super) fn record(&self, service: &str) -> Option<&Record> {
        self.services.get(service).map(|lineage| &lineage.record)
    }

    pub(super) fn set_record(&mut self, service: &str, record: Record) {
        self.services.entry(service.to_owned()).or_default().record = record;
    }

    /// The template of the service's last valid description.
    pub(super) fn wanted_template(&self, service: &str) -> Option<&Arc<Template>> {
        self.services.get(service)?.revisions.last().map(|(_, template)| template)
    }

    pub(super) fn names(&self, service: &str) -> impl Iterator<Item = &String> {
        self.services.get(service).into_iter().flat_map(|lineage| &lineage.revisions).map(|(name, _)| name)
    }

    /// The ledger with the manifest's templates in it. The `running` revisions cannot change.
    pub(super) fn with(&self, manifest: &Manifest, running: &BTreeSet<String>) -> Result<(Ledger, Traffic), Blame> {
        let mut next = self.clone();
        let mut traffic = Traffic::new();
        let errors = Errors::default();
        let mut removed = 0;
        next.services.retain(|name, lineage| {
            if manifest.services.contains_key(name) || manifest.broken.contains_key(name) {
                return true;
            }
            lineage.record = Record::default();
            if lineage.is_running(running) {
                return true;
            }
            lineage.revisions.clear();
            removed += 1;
            removed <= REMOVED_MAX
        });
        let mut taken: BTreeSet<String> =
            next.services.values().flat_map(|lineage| &lineage.revisions).map(|(name, _)| name.clone()).collect();
        for (name, service) in &manifest.services {
            let lineage = next.services.entry(name.clone()).or_insert_with(|| Lineage {
                generation: if self.is_incomplete { restart(service) } else { 0 },
                ..Lineage::default()
            });
            // The files that a recalled description names may have changed since.
            if manifest.is_kept(name) && !lineage.record.wanted.is_empty() {
                traffic.insert(name.clone(), lineage.record.wanted.clone());
                continue;
            }
            let generation = lineage.generation;
            let is_running = lineage.is_running(running);
            let latest = errors.about(name, || lineage.add(name, service, running, &mut taken, &errors));
            // Unless the service runs, the state may be older than the file, or gone.
            let unsure = (lineage.generation != generation && !is_running).then_some(latest.as_str());
            let shares = errors.about(name, || lineage.shares(service, &latest, unsure, &errors));
            let in_use =
                |name: &String| running.contains(name) || names(&shares, name) || names(&lineage.record.serving, name);
            let old: Vec<_> = lineage.revisions.drain(..lineage.revisions.len().saturating_sub(KEPT)).collect();
            lineage.revisions.splice(..0, old.into_iter().filter(|(name, _)| in_use(name)));
            traffic.insert(name.clone(), shares);
        }
        errors.blame().map_or(Ok((next, traffic)), Err)
    }
}

/// It depends on the template, so that `check` and `up` agree.
fn restart(service: &Service) -> u32 {
    let text = serde_json::to_vec(&service.templates.last().map(|(_, template)| template)).unwrap_or_default();
    (RESTARTS.start + stable_hash(&text) % (RESTARTS.end - RESTARTS.start)) as u32
}

impl Lineage {
    fn is_running(&self, running: &BTreeSet<String>) -> bool {
        self.revisions.iter().any(|(name, _)| running.contains(name))
    }

    fn find(&self, revision: &str) -> Option<&Arc<Template>> {
        self.revisions.iter().find(|(name, _)| name == revision).map(|(_, template)| template)
    }

    /// Returns the name of the latest revision. An unnamed template whose pods it knows keeps
    /// its revision, so neither a change of scaling nor undoing a bad edit restarts anything.
    fn add(
        &mut self,
        name: &str,
        service: &Service,
        running: &BTreeSet<String>,
        taken: &mut BTreeSet<String>,
        errors: &Errors,
    ) -> String {
        let mut latest = String::new();
        for (given, template) in &service.templates {
            // A revision that the files name has the scaling of its own document.
            let is_named =
                |name: &String| service.templates.iter().flat_map(|(given, _)| given).any(|entry| entry.0 == *name);
            let same = self
                .revisions
                .iter()
                .rfind(|(name, known)| if is_named(name) { template == known } else { template.has_pods_of(known) });
            latest = match (given, same) {
                (Some((given, place)), _) => {
                    match self.find(given) {
                        None if !taken.insert(given.clone()) => {
                            errors.add(format_args!("{place}: another service has a revision {given}"));
                        }
                        Some(known) if !template.has_pods_of(known) && running.contains(given) => {
                            errors.add(format_args!("{place}: {given} runs another template; change the name too"));
                        }
                        _ => {}
                    }
                    given.clone()
                }
                (None, Some((same, _))) => same.clone(),
                (None, None) => loop {
                    self.generation = self.generation.wrapping_add(1);
                    let generated = format!("{name}-{:05}", self.generation);
                    if taken.insert(generated.clone()) {
                        break generated;
                    }
                },
            };
            self.revisions.retain(|(name, _)| *name != latest);
            self.revisions.push((latest.clone(), template.clone()));
        }
        latest
    }

    /// `unsure` is a name that has just been generated, and may have meant another template before.
    fn shares(&self, service: &Service, latest: &str, unsure: Option<&str>, errors: &Errors) -> Vec<Share> {
        let shares = service.traffic.iter().map(|target| {
            if let Some((name, place)) = target.revision.as_ref().filter(|(name, _)| self.find(name).is_none()) {
                let known: Vec<&str> = self.revisions.iter().map(|(name, _)| name.as_str()).collect();
                errors.add(format_args!("{place}: there is no revision {name}, only {}", known.join(", ")));
            }
            if let Some((name, place)) = target.revision.as_ref().filter(|(name, _)| Some(name.as_str()) == unsure) {
                errors.add(format_args!(
                    "{place}: no revision {name} is saved (--state-dir), so the name would now mean this file's template; \
                     use `latestRevision: true` for that, or give each template a name in the file"
                ));
            }
            let revision = target.revision.as_ref().map_or(latest, |(name, _)| name).to_owned();
            Share { revision, percent: target.percent, tag: target.tag.clone() }
        });
        shares.collect()
    }
}
