//! The profile of each service: what the autoscaler has learned about its requests and starts. A new revision, or the
//! same one after a restart, takes the profile as its first estimate.

use super::decider::Decider;
use super::deciders::Deciders;
use super::journal;
use model::profile::Profile;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};

/// The most profiles that are kept for services that no longer have a revision.
const ABSENT_MAX: usize = 10_000;
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Profiles do not expire with time, unlike the scaling state and the history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Profiles {
    /// The keys are `namespace/configuration`, which all revisions of a service share.
    by_service: BTreeMap<String, Profile>,
}

fn key(decider: &Decider) -> String {
    format!("{}/{}", decider.id.namespace, decider.view.spec.configuration)
}

impl Profiles {
    /// Returns the profile of the decider's service.
    pub(crate) fn get(&self, decider: &Decider) -> Profile {
        self.by_service.get(&key(decider)).copied().unwrap_or_default()
    }

    /// Adds what the deciders have learned. Newer revisions of a service sort last, and so take precedence.
    pub(crate) fn update(&mut self, deciders: &Deciders) {
        let mut learned = Vec::new();
        for (_, decider) in deciders.sorted() {
            let profile = decider.backlog.profile();
            if profile != Profile::default() {
                learned.push((decider, profile));
            }
        }
        // This bounds the map without tracking which services are absent: the first keys go, whatever their service.
        while self.by_service.len() > ABSENT_MAX + learned.len() {
            self.by_service.pop_first();
        }
        for (decider, profile) in learned {
            let known = self.by_service.entry(key(decider)).or_default();
            // What the decider has not learned yet keeps its known value.
            *known = profile.or(*known);
        }
    }

    /// Writes the profiles that differ from those in `written`, if there are any.
    pub(crate) fn write_changes(&self, written: &Profiles, to: &mut dyn Write) -> io::Result<()> {
        let mut changed = Profiles::default();
        for (key, profile) in &self.by_service {
            if written.by_service.get(key) != Some(profile) {
                changed.by_service.insert(key.clone(), *profile);
            }
        }
        if changed.by_service.is_empty() { Ok(()) } else { changed.write(to) }
    }

    /// Writes all profiles as one line of JSON.
    pub(crate) fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        let texts = BTreeMap::from_iter(self.by_service.iter().map(|(key, profile)| (key, profile.to_string())));
        serde_json::to_writer(&mut *to, &texts)?;
        to.write_all(b"\n")
    }

    /// Reads the lines that [`Profiles::write`] wrote. A later profile of a service replaces an earlier one.
    pub(crate) fn read(from: impl Read) -> io::Result<Profiles> {
        let mut bytes = Vec::new();
        from.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        let lines: Vec<BTreeMap<String, String>> = journal::values(&bytes)?;
        let mut profiles = Profiles::default();
        for (key, text) in lines.into_iter().flatten() {
            profiles.by_service.insert(key, Profile::parse(&text));
        }
        Ok(profiles)
    }
}
