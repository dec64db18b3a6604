//! From a spec to the values that the components work with.

use super::{Invalid, Signals, StoredSpec};
use policy::internal::ServiceSpec;
use policy::internal::settings::Platform;
use routes::ServiceRules;
use std::sync::Arc;
use std::time::Duration;

/// A parsed spec.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Settings {
    pub(crate) revision: ServiceSpec,
    /// `None` if there are none, or if they are invalid.
    pub(crate) rules: Option<Arc<ServiceRules>>,
    /// `None` for a service that scales on requests alone.
    pub(crate) signals: Result<Option<Arc<Signals>>, Invalid>,
    /// The first value out of range. Its default applies, so that a bad edit does not take a running service down.
    pub(crate) invalid: Option<Invalid>,
}

impl Settings {
    pub(crate) fn new(StoredSpec { fields: spec, given }: &StoredSpec) -> Settings {
        let workload = spec.scale_target_ref.name.as_str();
        let (mut revision, problems) = given.resolve(spec.service_name().unwrap_or(workload), Platform::Kubernetes);
        revision.configuration = workload.into();
        let mut invalid = problems.iter().find(|problem| !problem.is_tolerated).map(|problem| {
            let message = problem.message(|bound| format!("spec.{}", bound.resource));
            Invalid::new("InvalidSpec", format!("spec.{}", problem.setting.resource), message)
        });
        let mut rules = ServiceRules {
            static_responses: spec.static_responses.clone(),
            waiting_page: spec.waiting_page.clone(),
            affinity: spec.affinity.clone(),
        };
        if let Err(problem) = rules.validate() {
            invalid.get_or_insert(Invalid::new("InvalidSpec", "spec", problem));
            rules = ServiceRules::default();
        }
        // Only an activator applies these, so requests must not bypass it.
        if !rules.static_responses.is_empty() || rules.affinity.is_some() {
            revision.scale.target_burst_capacity = -1.0;
        }
        // KEDA may remove the last pod at any moment, and a worker gets no requests.
        if spec.is_scaled_by_keda() || spec.service.is_none() {
            revision.scale.target_burst_capacity = -1.0;
        }
        if spec.service.is_none() {
            revision.bounds.grace = Duration::ZERO;
        }
        let rules = (rules != ServiceRules::default()).then(|| Arc::new(rules));
        let signals = Signals::new(spec).map(|signals| signals.map(Arc::new));
        let invalid = invalid.or_else(|| signals.as_ref().err().cloned());
        Settings { revision, rules, signals, invalid }
    }
}
