//! Starts the controller's tasks.

use super::outages::Outages;
use super::webhook::{self, Webhook};
use super::{
    Links, ORDERS_MAX, doze, ingress, leader, liveness, namespaces, orphans, policy_copies, probes, scale, sweep,
    unknown_needs, workers,
};
use kube::runtime::events::Reporter;
use kube_api::client::calls::ERRORS;
use kube_api::names;
use kube_checks::config::Config;
use kube_checks::context::Context;
use kube_ingress::sources::Sources;
use kube_watch::cluster::Cluster;
use kube_watch::publish::{self, Reader};
use kube_watch::signals;
use runtime::platform::Platform;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Starts the controller, which is the autoscaler's platform on Kubernetes.
/// The platform ends, and gives up the Lease, when `stop` is cancelled or one of `tasks` ends.
pub fn start(
    cluster: Arc<Cluster>,
    config: Config,
    links: Links,
    mut tasks: JoinSet<()>,
    stop: CancellationToken,
) -> (Platform, Outages) {
    metrics::describe_counter!(ERRORS, "Reconciles that failed and will be retried.");
    metrics::counter!(ERRORS).increment(0);
    let signals = Arc::new(signals::Sources::new(cluster.clone(), links.sink));
    let snapshots = publish::start(cluster.clone(), Reader::Autoscaler(signals.clone()), &mut tasks);
    let reporter = Reporter { controller: names::AUTOSCALER.to_owned(), instance: Some(config.pod.clone()) };
    let context = Arc::new(Context::new(cluster, config.clone(), signals, reporter));
    let (orders, received) = mpsc::channel(ORDERS_MAX);
    tasks.spawn(context.clone().watch());
    tasks.spawn(scale::take_orders(context.clone(), received));
    tasks.spawn(workers::run(context.clone()));
    if config.manages_ingress {
        let sources = Sources::watch(
            context.cluster.watch_client.clone(),
            &context.cluster.namespace,
            config.ingress,
            &mut tasks,
        );
        tasks.spawn(ingress::run(context.clone(), sources));
    }
    tasks.spawn(doze::run(context.clone()));
    tasks.spawn(probes::follow_activators(context.clone()));
    tasks.spawn(liveness::run(context.clone(), config.pod.clone()));
    tasks.spawn(sweep::follow(context.clone()));
    tasks.spawn(sweep::release(context.clone()));
    tasks.spawn(policy_copies::run(context.clone()));
    tasks.spawn(orphans::run(context.clone()));
    tasks.spawn(namespaces::run(context.clone()));
    tasks.spawn(unknown_needs::run(context.clone()));
    let webhook = Webhook { context: context.clone() };
    tasks.spawn(webhook::serve(links.webhook, webhook, links.ready));
    let outages = Outages(context.clone());
    let ended = tokio::spawn(async move {
        tokio::select! {
            () = leader::campaign(&context, &config.pod) => {}
            () = stop.cancelled() => {}
            _ = tasks.join_next() => {}
        }
        tasks.shutdown().await;
        leader::resign(&context, &config.pod).await;
    });
    (Platform { snapshots, orders, ended }, outages)
}
