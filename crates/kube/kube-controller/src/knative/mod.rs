//! The autoscaler in Knative's `autoscaler` Deployment.
//!
//! Revisions are hashed into *buckets*, each of which has a Lease. A replica handles the KPA-class PodAutoscalers in
//! the buckets whose Lease it holds. The scaler gets a *view* of each revision, with its settings and pods, and returns
//! raw decisions; `knative::pa` alone applies bounds and scale-to-zero.
//!
//! A replica watches PodAutoscalers, Metrics, ServerlessServices, Deployments and the pods of revisions. It writes a
//! Deployment's replicas and a PodAutoscaler's status, and creates and updates its ServerlessService and its Metric.
//! A scale-up is written first. The scale to zero follows Knative's steps: the mode `Proxy`, the condition
//! `Active=False`, a probe that reaches an activator, and the grace period.
//!
//! | job | module |
//! | --- | --- |
//! | config maps | `settings` |
//! | watched objects | `objects`, `parse` |
//! | bucket Leases, and the address of their holder | `election`, `address` |
//! | views for the scaler, and a worker task per PodAutoscaler | `publish` |
//! | reconciling | `worker`, `plan`, `write`, `probe` |

mod address;
mod election;
mod objects;
mod parse;
mod plan;
mod probe;
mod publish;
mod settings;
pub mod start;
mod worker;
mod write;

pub use election::{Buckets, Holder};

use kube_api::changes::Changes;
use kube_api::client::Clients;
use kube_api::name::Name;
use model::compat::Compat;
use objects::Objects;
use parking_lot::Mutex;
use policy::load::scrape::ScrapeError;
use policy::scaling::decider::Status;
use policy::scaling::reconciler::{Reconciler, Takeover};
use settings::Settings;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use worker::{Inbox, Limits};

/// This replica.
pub struct Config {
    /// The pod's name.
    pub pod: String,
    /// The pod's address, to which other replicas forward stats.
    pub ip: IpAddr,
    /// Whether to reproduce Knative's known flaws.
    pub compat: Compat,
}

struct Context {
    clients: Clients,
    compat: Compat,
    settings: Settings,
    objects: Objects,
    /// PodAutoscalers whose objects have changed.
    changes: Changes,
    /// One for each PodAutoscaler that this replica handles.
    inboxes: Mutex<HashMap<Name, Arc<Inbox>>>,
    limits: Limits,
    profiles: start::Profiles,
}

impl Context {
    fn inbox(&self, name: &Name) -> Option<Arc<Inbox>> {
        self.inboxes.lock().get(name).cloned()
    }
}

impl Reconciler for Context {
    fn takeover(&self, revision: &Name) -> Option<Takeover> {
        self.objects.of(revision)?.takeover()
    }

    fn decided(&self, revision: &Name, decision: Status) {
        if let Some(inbox) = self.inbox(revision) {
            inbox.decided(decision);
        }
    }

    fn scraped(&self, revision: &Name, error: Option<ScrapeError>) {
        if let Some(inbox) = self.inbox(revision) {
            inbox.scraped(error);
        }
    }
}
