//! Starts the controller's tasks.

use super::{Config, Context, ERRORS, ORDERS_MAX, bind, ingress, leader, probes, scale, workers, workload};
use crate::cluster::Cluster;
use crate::cluster::cache::Cache;
use crate::ingress::sources::Sources;
use crate::inject::webhook::{self, Webhook};
use crate::publish::{self, Reader};
use crate::{names, signals};
use kube::runtime::events::{Recorder, Reporter};
use parking_lot::Mutex;
use platform::internal::Platform;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Starts the platform. It ends, and gives up the Lease, when `stop` is
/// cancelled or one of `tasks` ends. `pull_secrets` are added to injected pods.
pub fn start(
    cluster: Arc<Cluster>,
    config: Config,
    pull_secrets: Vec<String>,
    mut tasks: JoinSet<()>,
    stop: CancellationToken,
) -> Platform {
    metrics::describe_counter!(ERRORS, "Reconciles that failed and will be retried.");
    metrics::counter!(ERRORS).increment(0);
    let signals = Arc::new(signals::Sources::new(cluster.clone(), config.sink));
    let world = publish::start(cluster.clone(), Reader::Autoscaler(signals.clone()), &mut tasks);
    let reporter = Reporter { controller: names::AUTOSCALER.to_owned(), instance: Some(config.pod.clone()) };
    let context = Arc::new(Context {
        objects: Cache::default(),
        services: Cache::default(),
        slices: Cache::default(),
        hpas: Cache::default(),
        workloads: workload::kinds().map(|resource| (resource, Cache::default())),
        endpoints: Cache::default(),
        limit_ranges: Cache::default(),
        quotas: Cache::default(),
        unreachable: Mutex::default(),
        injector: workload::hash(&(format!("{:?}", config.injector), &pull_secrets)),
        compat: config.compat,
        signals,
        changes: cluster.subscribe(),
        leading: AtomicBool::new(false),
        progress: Mutex::default(),
        claims: bind::Claims::default(),
        events: Recorder::new(cluster.client.clone(), reporter),
        cluster,
    });
    let (orders, received) = mpsc::channel(ORDERS_MAX);
    tasks.spawn(context.clone().watch());
    tasks.spawn(scale::take_orders(context.clone(), received));
    tasks.spawn(workers::run(context.clone()));
    if config.ingress {
        let sources = Sources::watch(&context.cluster, &mut tasks);
        tasks.spawn(ingress::run(context.clone(), sources));
    }
    tasks.spawn(probes::follow_unreachable(context.clone()));
    let webhook = Webhook { context: context.clone(), injector: config.injector, pull_secrets };
    tasks.spawn(webhook::serve(config.webhook, webhook, config.ready));
    let ended = tokio::spawn(async move {
        tokio::select! {
            () = leader::campaign(&context, &config.pod) => {}
            () = stop.cancelled() => {}
            _ = tasks.join_next() => {}
        }
        tasks.shutdown().await;
        leader::resign(&context, &config.pod).await;
    });
    Platform { world, orders, ended }
}
