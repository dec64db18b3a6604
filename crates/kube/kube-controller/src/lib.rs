//! What the autoscaler's program does in a cluster.
//!
//! | job | module |
//! | --- | --- |
//! | replicas, EndpointSlices and status from orders, and the webhook | [`controller`] |
//! | replicas and status in Knative's Deployment | [`mod@knative`] |
//! | leader election | `lease` |
//! | paging out the pods of one node | [`doze_agent`] |

pub mod controller;
pub mod doze_agent;
pub mod knative;
mod lease;
