//! What the controller knows of a cluster, and the checks over that. `kube-controller` plans and writes from it, and
//! `zeroscale check --kube` only reports it.
//!
//! | job | module |
//! | --- | --- |
//! | the caches, and what the controller's tasks remember | [`context`] |
//! | whether a spec is accepted, and what it is bound to | [`bind`] |
//! | what one pass knows, and its warnings | [`read`], [`checks`] |
//! | all of that for files that are not applied yet | [`dry_run`] |

pub mod bind;
pub mod budgets;
pub mod caches;
pub mod checks;
mod claims;
pub mod config;
pub mod context;
pub mod dry_run;
pub mod election;
pub mod inputs;
pub mod members;
pub mod network;
pub mod objects;
pub mod one_copy;
pub mod other_ports;
pub mod ports;
pub mod progress;
pub mod protocols;
pub mod queue;
pub mod read;
pub mod record;
pub mod refusals;
pub mod resolution;
pub mod risks;
mod routers;
pub mod selection;
pub mod sleep;
pub mod stranded;
pub mod subresource;
mod watches;

use kube_api::resource::condition::Reason;

/// A reason and a message.
pub type Warning = (Reason, String);
