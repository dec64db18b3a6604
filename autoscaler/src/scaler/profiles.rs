//! What has been learned of each service, as the first guess for its next revision and after a restart.

use super::decider::Decider;
use super::deciders::Deciders;
use super::journal;
use model::profile::Profile;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};

/// The most profiles that are kept of services without a revision.
const ABSENT_MAX: usize = 10_000;
const FILE_BYTES_MAX: u64 = 64 << 20;

/// By `namespace/configuration`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Profiles(BTreeMap<String, Profile>);

fn key(decider: &Decider) -> String {
    format!("{}/{}", decider.id.namespace, decider.view.spec.configuration)
}

impl Profiles {
    pub(crate) fn get(&self, decider: &Decider) -> Profile {
        self.0.get(&key(decider)).copied().unwrap_or_default()
    }

    /// Takes in what the running revisions know. Newer revisions sort last, and so take precedence.
    pub(crate) fn update(&mut self, deciders: &Deciders) {
        let learned = deciders.sorted().into_iter().map(|(_, decider)| (decider, decider.backlog.profile()));
        let learned = Vec::from_iter(learned.filter(|(_, profile)| *profile != Profile::default()));
        while self.0.len() > ABSENT_MAX + learned.len() {
            self.0.pop_first();
        }
        for (decider, profile) in learned {
            let known = self.0.entry(key(decider)).or_default();
            *known = profile.or(*known);
        }
    }

    /// `None` if none has changed.
    pub(crate) fn changed_since(&self, earlier: &Profiles) -> Option<Profiles> {
        let changed = self.0.iter().filter(|(key, profile)| earlier.0.get(*key) != Some(profile));
        let changed = BTreeMap::from_iter(changed.map(|(key, profile)| (key.clone(), *profile)));
        (!changed.is_empty()).then_some(Profiles(changed))
    }

    pub(crate) fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        let texts = BTreeMap::from_iter(self.0.iter().map(|(key, profile)| (key, profile.to_string())));
        serde_json::to_writer(&mut *to, &texts)?;
        to.write_all(b"\n")
    }

    pub(crate) fn read(from: impl Read) -> io::Result<Profiles> {
        let mut bytes = Vec::new();
        from.take(FILE_BYTES_MAX).read_to_end(&mut bytes)?;
        let texts = journal::values::<BTreeMap<String, String>>(&bytes)?.into_iter().flatten();
        let mut profiles = Profiles::default();
        profiles.0.extend(texts.map(|(key, text)| (key, Profile::parse(&text))));
        Ok(profiles)
    }
}
