//! Whether a workload's pod template has been tried, and how that went.

use crate::resource::status::TriedTemplate;
use crate::workload::{Rollout, WorkloadInfo};
use k8s_openapi::jiff::Timestamp;
use std::time::Duration;

/// What a status says of a workload's current template.
#[derive(Debug, PartialEq, Eq)]
pub enum Trial<'a> {
    /// A pod with it has been available.
    Passed,
    Failed {
        failure: &'a str,
        /// `None` while the first attempt goes on.
        given_up: Option<GivenUp>,
    },
    /// The workload has had it since the adoption, and no pod has shown whether it works.
    Untried,
    /// It is new.
    Due,
    /// It is new, but the workload does not roll it out by itself.
    Manual,
}

/// The end of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GivenUp {
    pub at: Timestamp,
    /// How long the template had been failing by then.
    pub after: Duration,
}

impl GivenUp {
    pub fn of(tried: &TriedTemplate) -> Option<GivenUp> {
        let at: Timestamp = tried.given_up_at.as_ref()?.parse().ok()?;
        let since = tried.failing_since.as_ref()?.parse().ok()?;
        Some(GivenUp { at, after: at.duration_since(since).try_into().unwrap_or_default() })
    }
}

pub fn trial<'a>(workload: &WorkloadInfo, tried: Option<&'a TriedTemplate>) -> Trial<'a> {
    match tried {
        None => Trial::Untried,
        Some(tried) if tried.hash == workload.template => match &tried.failure {
            Some(failure) => Trial::Failed { failure, given_up: GivenUp::of(tried) },
            None if tried.untried => Trial::Untried,
            None => Trial::Passed,
        },
        Some(_) if workload.rollout == Rollout::Manual => Trial::Manual,
        Some(_) => Trial::Due,
    }
}
