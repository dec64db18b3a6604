//! The autoscaler in Knative's `autoscaler` Deployment.
//!
//! A replica handles the KPA-class PodAutoscalers in the buckets whose Lease it holds. The scaler
//! gets their views and returns raw decisions; `knative::pa` alone applies bounds and scale-to-zero.
//!
//! | job | module |
//! | --- | --- |
//! | config maps | `settings` |
//! | watched objects | `objects`, `parse` |
//! | bucket Leases, and the address of their holder | `election`, `address` |
//! | views for the scaler, and a worker per PodAutoscaler | `publish` |
//! | reconciling | `worker`, `plan`, `write`, `probe` |

mod address;
mod election;
mod objects;
mod parse;
mod plan;
mod probe;
mod publish;
mod settings;
mod worker;
mod write;

pub use election::{Buckets, Holder};

use super::Installation;
use crate::cluster::clients::Clients;
use crate::cluster::{Changes, Name};
use election::Election;
use knative::config::MeshConfig;
use objects::Objects;
use parking_lot::Mutex;
use policy::compat::Compat;
use policy::decider::Status;
use policy::reconciler::{Reconciler, Takeover};
use policy::scrape::ScrapeError;
use policy::world::Snapshot;
use settings::Settings;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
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

/// The running platform.
pub struct Platform {
    /// The revisions of this replica's buckets.
    pub world: watch::Receiver<Arc<Snapshot>>,
    /// Takes the scaler's decisions.
    pub reconciler: Arc<dyn Reconciler>,
    /// Who holds each bucket.
    pub buckets: watch::Receiver<Buckets>,
    /// How pods can be scraped, from `config-network` at startup.
    pub mesh: MeshConfig,
    /// Ends after the Leases are released.
    pub ended: JoinHandle<()>,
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
}

/// Starts the platform, which runs until `stop`. Resolves once the first lists are complete.
///
/// # Errors
/// Outside a pod, or when a config map is invalid at startup.
pub async fn start(config: Config, stop: impl Future<Output = ()> + Send + 'static) -> Result<Platform, String> {
    let mut tasks = JoinSet::new();
    let Installation { clients, config_maps } = Installation::connect("autoscaler", &mut tasks).await?;
    let settings = Settings::load(&config_maps, config.compat)?;
    let election = Election::new(clients.clone(), &config, settings.election);
    let context = Arc::new(Context {
        clients,
        compat: config.compat,
        settings,
        objects: Objects::default(),
        changes: Changes::default(),
        inboxes: Mutex::default(),
        limits: Limits::new(),
    });
    let watching = context.clone();
    tasks.spawn(async move { watching.objects.watch(&watching.clients, &watching.changes).await });
    context.objects.synced().await;

    let (snapshots, world) = watch::channel(Arc::default());
    let (buckets, mesh) = (election.buckets(), context.settings.mesh);
    tasks.spawn(publish::run(context.clone(), buckets.clone(), snapshots));
    let ended = tokio::spawn(async move {
        tokio::select! {
            () = election.campaign() => {}
            () = stop => {}
            _ = tasks.join_next() => {}
        }
        tasks.shutdown().await;
        election.resign().await;
    });
    Ok(Platform { world, reconciler: context, buckets, mesh, ended })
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
