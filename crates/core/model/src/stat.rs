//! One reporter's load during one second, independent of the wire format.

use crate::moment::Moment;
use crate::revision::RevisionId;
use std::sync::Arc;

/// A revision's load as one sidecar or activator measured it in its last period.
#[derive(Clone, Debug, PartialEq)]
pub struct Stat {
    /// The reporter: a pod of the revision, or an activator.
    pub pod_name: Arc<str>,
    /// Requests in progress on average, waiting ones included.
    pub average_concurrency: f64,
    /// The part of `average_concurrency` that came through an activator.
    pub average_proxied_concurrency: f64,
    /// Requests that arrived, per second.
    pub request_count: f64,
    /// The part of `request_count` that came through an activator.
    pub proxied_request_count: f64,
}

/// Stats that are sent in one message.
#[derive(Clone, Debug, PartialEq)]
pub struct StatBatch {
    /// When the stats were measured.
    pub at: Moment,
    /// One entry for each revision and reporter.
    pub stats: Vec<(RevisionId, Stat)>,
    /// Whether the autoscaler should evaluate at once, because load arrived at zero pods or exceeds the ordered
    /// capacity. Such a batch is called a *poke*, and is sent without waiting for the next regular report.
    pub poke: bool,
}
