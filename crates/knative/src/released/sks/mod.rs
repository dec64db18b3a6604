//! The ServerlessService reconciler. In a cluster, Knative's controller does this job.

mod endpoints;
mod reconcile;
mod service;
#[cfg(test)]
mod tests;

pub use endpoints::{ready_addresses, subsets_json};
pub use reconcile::{Fault, Outcome, Seen, Write, reconcile};
pub use service::{ServicePort, ServiceSpec, TargetPort};
