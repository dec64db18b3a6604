//! Reads a Service's `spec.traffic`.

use super::defaults::Defaults;
use super::ledger::{Ledger, Traffic};
use super::manifest::Manifest;
use super::name::{Name, label};
use super::revision;
use super::yaml::{self, Blame, Errors, Field};
use std::collections::BTreeSet;

/// As many as a rule of the ingress has backends.
const TARGETS_MAX: usize = 64;

#[derive(Clone)]
pub(super) struct Target {
    /// `None` for the latest revision.
    pub(super) revision: Option<Name>,
    pub(super) percent: u32,
    pub(super) tag: Option<String>,
}

impl Target {
    pub(super) fn all_to_latest() -> Vec<Target> {
        vec![Target { revision: None, percent: 100, tag: None }]
    }
}

/// `saved_as` is the name that a cluster gave the document's template, which is its latest revision here too.
pub(super) fn read(list: &Field<'_>, saved_as: Option<&str>) -> Vec<Target> {
    let entries = list.items();
    if entries.is_empty() {
        return Target::all_to_latest();
    }
    let mut tags = BTreeSet::new();
    let mut targets = Vec::new();
    for entry in entries.into_iter().map(|entry| entry.only("revisionName latestRevision percent tag url")) {
        let name = entry.get("revisionName");
        let latest = entry.get("latestRevision");
        if yaml::boolean(&latest) == Some(name.exists()) {
            latest.error("set either `latestRevision: true` or revisionName");
        }
        let tag = label(&entry.get("tag"), 63).map(|(tag, _)| tag);
        if tag.as_ref().is_some_and(|tag| !tags.insert(tag.clone())) {
            entry.get("tag").error("an earlier entry has this tag");
        }
        let revision = name.text().filter(|name| Some(*name) != saved_as).map(|text| (text.to_owned(), name.place()));
        targets.push(Target { revision, percent: entry.get("percent").count().unwrap_or(0), tag });
    }
    let sum: u64 = targets.iter().map(|target| u64::from(target.percent)).sum();
    if sum != 100 {
        list.error(format_args!("the percentages add up to {sum}, not 100"));
    }
    if targets.len() > TARGETS_MAX {
        list.error(format_args!("{} entries; the limit is {TARGETS_MAX}", targets.len()));
    }
    targets
}

/// Refuses traffic for several revisions of a service that runs once, because each of them would run a copy.
pub(super) fn check_copies(
    manifest: &Manifest,
    (ledger, traffic): (Ledger, Traffic),
    defaults: &Defaults,
) -> Result<(Ledger, Traffic), Blame> {
    let errors = Errors::default();
    for (name, service) in &manifest.services {
        let revisions = BTreeSet::from_iter(traffic.get(name).into_iter().flatten().map(|share| &share.revision));
        let runs_once = |revision: &&String| {
            let resolve = |template| revision::resolve(name, revision, template, service.may_scale_out(), defaults);
            ledger.template(name, revision).is_some_and(|template| resolve(template).spec.bounds.max_scale == 1)
        };
        if let Some(once) = revisions.iter().find(|revision| revisions.len() > 1 && runs_once(revision)) {
            let problem = "its traffic names several revisions, each of which would run a copy";
            let advice = "send all traffic to one revision, without tags for others, or raise max-scale";
            errors.add_about(
                name,
                format_args!("{}: {problem}, but {once} has a max-scale of 1; {advice}", service.place),
            );
        }
    }
    errors.blame().map_or(Ok((ledger, traffic)), Err)
}
