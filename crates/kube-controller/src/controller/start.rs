//! Starts the controller's tasks.

use super::outages::Outages;
use super::policy_copies;
use super::webhook::{self, Webhook};
use super::{
    Config, ORDERS_MAX, doze, ingress, leader, liveness, namespaces, orphans, probes, scale, sweep, unknown_needs,
    workers,
};
use kube::runtime::events::Reporter;
use kube_api::client::calls::ERRORS;
use kube_api::hash::hash;
use kube_api::names;
use kube_ingress::sources::Sources;
use kube_state::context::{Context, Setup};
use kube_state::options::Options;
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
    options: Options,
    mut tasks: JoinSet<()>,
    stop: CancellationToken,
) -> (Platform, Outages) {
    metrics::describe_counter!(ERRORS, "Reconciles that failed and will be retried.");
    metrics::counter!(ERRORS).increment(0);
    let ingress_options = options.ingress;
    let signals = Arc::new(signals::Sources::new(cluster.clone(), config.sink));
    let snapshots = publish::start(cluster.clone(), Reader::Autoscaler(signals.clone()), &mut tasks);
    let reporter = Reporter { controller: names::AUTOSCALER.to_owned(), instance: Some(config.pod.clone()) };
    let injector_hash = hash(&(format!("{:?}", config.injector), &options.pull_secrets, &options.security_context));
    let setup = Setup { options, compat: config.compat, injector_hash };
    let context = Arc::new(Context::new(cluster, setup, signals, reporter));
    let (orders, received) = mpsc::channel(ORDERS_MAX);
    tasks.spawn(context.clone().watch());
    tasks.spawn(scale::take_orders(context.clone(), received));
    tasks.spawn(workers::run(context.clone()));
    if config.ingress {
        let sources = Sources::watch(
            context.cluster.watch_client.clone(),
            &context.cluster.namespace,
            ingress_options,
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
    let webhook = Webhook { context: context.clone(), injector: config.injector };
    tasks.spawn(webhook::serve(config.webhook, webhook, config.ready));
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
    (Platform { world: snapshots, orders, ended }, outages)
}
