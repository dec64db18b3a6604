//! Starts the platform's tasks.

use super::election::Election;
use super::{Buckets, Config, Context, Limits, Objects, Settings, publish};
use futures::future::BoxFuture;
use knative::config::MeshConfig;
use kube_api::changes::Changes;
use kube_api::name::Name;
use kube_watch::knative::Installation;
use model::profile::Profile;
use model::service::Snapshot;
use parking_lot::Mutex;
use policy::scaling::reconciler::Reconciler;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

/// A function that returns what the autoscaler has learned of a revision. It is unset until the autoscaler exists.
pub(super) type Profiles = Arc<OnceLock<Box<dyn Fn(&Name) -> Profile + Send + Sync>>>;

/// The running platform.
pub struct Platform {
    /// The revisions of this replica's buckets.
    pub snapshots: watch::Receiver<Arc<Snapshot>>,
    /// Takes the scaler's decisions.
    pub reconciler: Arc<dyn Reconciler>,
    /// To be set once the autoscaler exists.
    pub profiles: Profiles,
    /// Who holds each bucket.
    pub buckets: watch::Receiver<Buckets>,
    /// How pods can be scraped, from `config-network` at startup.
    pub mesh: MeshConfig,
    /// Ends after the Leases are released.
    pub ended: JoinHandle<()>,
}

/// Starts the platform, which runs until `stop`. Resolves once the first lists are complete.
///
/// # Errors
/// Outside a pod, or when a config map is invalid at startup. A rollout then keeps the old replica, which still has
/// the last valid values.
pub fn start(config: Config, stop: BoxFuture<'static, ()>) -> BoxFuture<'static, Result<Platform, String>> {
    Box::pin(connect(config, stop))
}

async fn connect(config: Config, stop: BoxFuture<'static, ()>) -> Result<Platform, String> {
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
        profiles: Profiles::default(),
    });
    let watching = context.clone();
    tasks.spawn(async move { watching.objects.watch(&watching.clients, &watching.changes).await });
    context.objects.synced().await;

    let (publisher, snapshots) = watch::channel(Arc::default());
    let buckets = election.buckets();
    let mesh = context.settings.mesh;
    tasks.spawn(publish::run(context.clone(), buckets.clone(), publisher));
    let ended = tokio::spawn(async move {
        tokio::select! {
            () = election.campaign() => {}
            () = stop => {}
            _ = tasks.join_next() => {}
        }
        tasks.shutdown().await;
        election.resign().await;
    });
    Ok(Platform { snapshots, profiles: context.profiles.clone(), reconciler: context, buckets, mesh, ended })
}
