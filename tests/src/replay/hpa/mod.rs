//! The Horizontal Pod Autoscaler's vectors. Kubernetes' events and message texts are not compared.

mod input;
mod metrics;
mod steps;
mod sync;

pub(super) use metrics::{one_metric, several_metrics};
pub(super) use steps::{limits, stabilization};
pub(super) use sync::{able_to_scale, syncs};
