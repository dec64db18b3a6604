//! The `ScaledService` resource.
//!
//! The public types are frozen as they were released. The programs use those of the modules `spec` and `status`,
//! from which the CRD is derived. Doc comments of their fields are also the text of `kubectl explain`.

pub(crate) mod condition;
pub(crate) mod metric;
pub(crate) mod needs;
mod pause;
mod port;
mod schema;
mod settings;
mod signals;
pub(crate) mod spec;
pub(crate) mod status;
#[cfg(test)]
mod tests;

pub use crate::released::scaled_service::{
    Binding, Condition, Decision, GoDuration, Metric, MetricKind, MetricSpec, MetricTarget, PortRef, RequestPath,
    ResourceMetric, Route, ScaledBy, ScaledPort, ScaledService, ScaledServiceSpec, ScaledServiceStatus, Scaling,
    ServiceRef, TargetKind, TargetRef, Timeouts,
};
pub(crate) use metric::thousandths;
pub(crate) use pause::Pause;
pub(crate) use port::{followed_port, is_encrypted, other_protocol, protocol, protocol_named, scaled_port};
pub(crate) use settings::Settings;
pub(crate) use signals::Signals;

use condition::Reason;

pub(crate) type Labels = std::collections::BTreeMap<String, String>;

/// Why a ScaledService cannot be applied. It becomes the `Ready` condition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{field}: {problem}")]
pub(crate) struct Invalid {
    pub(crate) reason: Reason,
    pub(crate) field: String,
    pub(crate) problem: String,
}

impl Invalid {
    pub(crate) fn new(reason: Reason, field: impl Into<String>, problem: impl Into<String>) -> Invalid {
        Invalid { reason, field: field.into(), problem: problem.into() }
    }

    /// The first of `all`, with the others in its text.
    pub(crate) fn joined(all: &[Invalid]) -> Option<Invalid> {
        let (first, others) = all.split_first()?;
        let others: String = others.iter().map(|other| format!(". Also {}, {other}", other.reason)).collect();
        Some(Invalid { problem: format!("{}{others}", first.problem), ..first.clone() })
    }
}
