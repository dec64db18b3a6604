//! Starts the controller's tasks.

use super::network::copies;
use super::webhook::{self, Webhook};
use super::{
    Config, Context, ORDERS_MAX, bind, doze, ingress, leader, liveness, probes, scale, sweep, workers, workload,
};
use crate::cluster::Cluster;
use crate::cluster::cache::Cache;
use crate::cluster::calls::ERRORS;
use crate::hash::hash;
use crate::ingress::sources::Sources;
use crate::publish::{self, Reader};
use crate::{names, signals};
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use kube::runtime::events::{Recorder, Reporter};
use parking_lot::Mutex;
use platform::internal::Platform;
use plumbing::config::env::Env;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// The chart's values that the released [`Config`] cannot hold.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Names of Secrets that pull the sidecar's image.
    pub(crate) pull_secrets: Vec<String>,
    /// A merge patch for the sidecar's `securityContext`.
    pub(crate) security_context: Option<Value>,
    /// Set if workloads' NetworkPolicies are copied: the callers of a service without one. Empty means everybody.
    pub(crate) callers: Option<Vec<NetworkPolicyPeer>>,
    pub(crate) omits_deletion_cost: bool,
    pub(super) doze: doze::Options,
    pub(crate) ingress: crate::ingress::Options,
}

impl Options {
    /// From the environment; errors are collected in `env`.
    pub fn read(env: &mut Env) -> Options {
        fn json<T: DeserializeOwned>(text: &str) -> Result<T, String> {
            serde_json::from_str(text).map_err(|error| error.to_string())
        }
        let secrets = env.text("ZEROSCALE_SIDECAR_PULL_SECRETS");
        Options {
            pull_secrets: secrets.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect(),
            security_context: env.own("ZEROSCALE_SIDECAR_SECURITY_CONTEXT", json::<Map<_, _>>).map(Value::Object),
            callers: env.own("ZEROSCALE_DEFAULT_CALLERS", json),
            omits_deletion_cost: env.own("ZEROSCALE_DELETION_COST", json) == Some(false),
            doze: doze::Options::read(env),
            ingress: crate::ingress::Options::read(env),
        }
    }
}

/// Starts the platform. It ends, and gives up the Lease, when `stop` is cancelled or one of `tasks` ends.
pub fn start(
    cluster: Arc<Cluster>,
    config: Config,
    options: Options,
    mut tasks: JoinSet<()>,
    stop: CancellationToken,
) -> Platform {
    metrics::describe_counter!(ERRORS, "Reconciles that failed and will be retried.");
    metrics::counter!(ERRORS).increment(0);
    let ingress_options = options.ingress;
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
        nodes: Cache::default(),
        namespaces: Cache::default(),
        policies: Cache::default(),
        copies: Cache::default(),
        denied_copies: Mutex::default(),
        listed: Mutex::default(),
        unreachable: Mutex::default(),
        injector: hash(&(format!("{:?}", config.injector), &options.pull_secrets, &options.security_context)),
        options,
        compat: config.compat,
        signals,
        changes: cluster.subscribe(),
        scheduled: Default::default(),
        leading: AtomicBool::new(false),
        cut_off: Default::default(),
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
        let sources = Sources::watch(&context.cluster, ingress_options, &mut tasks);
        tasks.spawn(ingress::run(context.clone(), sources));
    }
    tasks.spawn(doze::run(context.clone()));
    tasks.spawn(probes::follow_unreachable(context.clone()));
    tasks.spawn(liveness::run(context.clone(), config.pod.clone()));
    tasks.spawn(sweep::follow(context.clone()));
    tasks.spawn(sweep::release(context.clone()));
    tasks.spawn(copies::run(context.clone()));
    let webhook = Webhook { context: context.clone(), injector: config.injector };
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
