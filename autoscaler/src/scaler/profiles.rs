//! What has been learned of each service, as the first guess for its next revision and after a restart.

use super::decider::Decider;
use super::deciders::Deciders;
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

    pub(crate) fn write(self, to: &mut impl Write) -> io::Result<()> {
        let texts: BTreeMap<_, _> = self.0.into_iter().map(|(key, profile)| (key, profile.to_string())).collect();
        Ok(serde_json::to_writer(to, &texts)?)
    }

    pub(crate) fn read(from: impl Read) -> io::Result<Profiles> {
        let texts: BTreeMap<String, String> = serde_json::from_reader(io::BufReader::new(from.take(FILE_BYTES_MAX)))?;
        Ok(Profiles(texts.into_iter().map(|(key, text)| (key, Profile::parse(&text))).collect()))
    }
}
