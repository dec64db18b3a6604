//! The form of a row of the table.

use super::facts::Case;
use super::router::Resource;
use crate::resource::condition::Reason;

pub struct Row {
    /// What `spec.acknowledge` calls it.
    pub vendor: &'static str,
    pub(crate) subjects: &'static [Subject],
    pub(crate) applies: fn(&Case<'_>) -> bool,
    /// The starts of the names of a mesh's containers. The row also applies to pods that have one.
    pub(crate) proxies: &'static [&'static str],
    /// The row applies only if this controller runs, and in no older version.
    pub(crate) since: Option<Release>,
    pub settings: &'static [Setting],
    /// It refuses a new ScaledService, and is a warning for one that has the Service already.
    pub(crate) conflict: Option<&'static Conflict>,
}

/// What a row is about.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Subject {
    Service,
    Pods,
    /// The pods of the whole cluster.
    Callers,
    /// An object that refers to the Service.
    Router(&'static Resource),
}

pub(crate) struct Release {
    /// The last parts of the names of its images.
    pub(crate) images: &'static [&'static str],
    /// Major and minor.
    pub(crate) version: (u32, u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Setting {
    /// A cloud load balancer would lose all its targets at a path switch.
    PinnedPath,
    /// A reader of the Endpoints object would otherwise send requests that nothing counts.
    /// It waits until the row's conflict is acknowledged.
    EndpointsLeadToActivators,
    /// Istio's ambient mode ignores a slice's port and conditions if the endpoint is of the kind Pod.
    SlicesNameNoPods,
}

/// What only the user can mend. Its message begins "SUBJECT PROBLEM; REMEDY".
pub(crate) struct Conflict {
    pub(crate) reason: Reason,
    pub(crate) problem: &'static str,
    pub(crate) remedy: &'static str,
}

impl Row {
    /// The defaults: it applies to each of its subjects, and asks for nothing.
    pub(super) const HARMLESS: Row =
        Row { vendor: "", subjects: &[], applies: |_| true, proxies: &[], since: None, settings: &[], conflict: None };

    pub(super) fn covers(&self, subject: Subject, case: &Case<'_>) -> bool {
        let has_proxy = !self.proxies.is_empty() && case.facts.pods.meshes.contains(&self.vendor);
        self.subjects.contains(&subject) && (has_proxy || (self.applies)(case)) && self.is_released(case)
    }

    pub(super) fn has_effect(&self) -> bool {
        self.conflict.is_some() || !self.settings.is_empty()
    }

    pub(super) fn is_image(&self, image: &str) -> bool {
        self.since.as_ref().is_some_and(|release| release.images.contains(&name_and_tag(image).0))
    }

    /// A tag that is no version may be of any age.
    fn is_released(&self, case: &Case<'_>) -> bool {
        let Some(release) = &self.since else { return true };
        let running = case.facts.images.iter().filter(|image| self.is_image(image));
        running.map(|image| version(name_and_tag(image).1)).min().flatten() >= Some(release.version)
    }
}

fn name_and_tag(image: &str) -> (&str, &str) {
    let without_digest = image.split('@').next().unwrap_or_default();
    let last = without_digest.rsplit('/').next().unwrap_or_default();
    last.split_once(':').unwrap_or((last, ""))
}

fn version(tag: &str) -> Option<(u32, u32)> {
    let mut numbers = tag.trim_start_matches('v').split(['.', '-']).map(|number| number.parse().ok());
    numbers.next()?.zip(numbers.next()?)
}
