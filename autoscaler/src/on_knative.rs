//! The program's wiring in Knative's `autoscaler` Deployment.
//!
//! Stats come by WebSocket and by scraping. The gRPC port stays closed: Knative's Service does not
//! expose it, and Knative sets the sidecars' environment.

use crate::settings::Settings;
use crate::{Running, admin, flags, on_files, open, transports};
use autoscaler::stats::forward::{Owner, Owners};
use autoscaler::stats::{scrape, websocket};
use autoscaler::{Autoscaler, Links};
use http_proxy::server::side;
use knative::config::MeshConfig;
use kube_api::names::DIAGNOSTICS_PORT;
use kube_controller::knative::{self as knative_platform, Buckets, Holder};
use metrics_exporter_prometheus::PrometheusHandle;
use runtime::config::env::Env;
use runtime::critical;
use runtime::net::fds::Budget;
use runtime::shutdown::Shutdown;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};

/// The capacity of the order channel. Under Knative no orders are sent, because the decisions go to the reconciler.
/// The capacity still limits how many revisions the decision loop evaluates in one step.
const ORDERS_MAX: usize = 256;

#[derive(Debug)]
pub(crate) struct Options {
    pod: String,
    ip: IpAddr,
    /// Whether our variable for the mesh mode is set, and so overrides Knative's `config-network`.
    overrides_mesh_mode: bool,
    /// Whether our variable for pod addressability is set, and so overrides Knative's `config-network`.
    overrides_addressability: bool,
}

impl Options {
    pub(crate) fn read(env: &mut Env) -> Options {
        if !env.text("STATEFUL_CONTROLLER_ORDINAL").is_empty() {
            env.fault("STATEFUL_CONTROLLER_ORDINAL: under Knative, replicas share buckets by Lease; unset it");
        }
        env.has_no_effect(
            &[flags::STATS, flags::STREAMS, flags::MESSAGE_BYTES],
            "in Knative, where the gRPC port is closed",
        );
        // `required` reports a missing variable, and `own_form` below reports a malformed one.
        env.required("POD_IP");
        Options {
            pod: env.required("POD_NAME"),
            ip: env.own_form("POD_IP", "IP address").unwrap_or(Ipv4Addr::UNSPECIFIED.into()),
            overrides_mesh_mode: !env.text(flags::MESH).is_empty(),
            overrides_addressability: !env.text(transports::ADDRESSABLE).is_empty(),
        }
    }

    /// Applies Knative's mesh settings to `scrape`, except those that our variables override.
    fn with_mesh(&self, scrape: scrape::Settings, mesh: MeshConfig) -> scrape::Settings {
        scrape::Settings {
            mesh: if self.overrides_mesh_mode { scrape.mesh } else { mesh.mode },
            passthrough: if self.overrides_addressability { scrape.passthrough } else { mesh.pod_addressability },
            ..scrape
        }
    }
}

/// Opens the ports and starts the autoscaler's tasks, once the cluster's objects have been listed.
///
/// The kubelet's probes get no response until then, so a rollout keeps the old replica until this replica can take
/// over.
pub(crate) async fn start(
    settings: &Settings,
    options: &Options,
    recorder: PrometheusHandle,
    fd_budget: Budget,
    shutdown: &Shutdown,
) -> Result<Running, String> {
    let websocket_port = open("websockets", flags::WEBSOCKET, settings.transports.websocket)?;
    let profiling_port = open("profiling", "PROFILING_PORT", settings.transports.profiling)?;
    let admin_port = open("admin", flags::ADMIN, settings.admin)?;
    let loopback = (Ipv4Addr::LOCALHOST, DIAGNOSTICS_PORT).into();
    let diagnostics_port = open("diagnostics", flags::DIAGNOSTICS, settings.diagnostics.unwrap_or(loopback))?;

    let compat = settings.config.compat;
    let config = knative_platform::Config { pod: options.pod.clone(), ip: options.ip, compat };
    // No stats arrive during the drain, so this replica hands over its buckets (its shares of the revisions) as the
    // drain begins.
    let platform_shutdown = shutdown.clone();
    let stop = Box::pin(async move { platform_shutdown.draining().await });
    let platform = kube_controller::knative::start::start(config, stop).await?;

    let autoscaler = Autoscaler::new(settings.config.clone()).with_reconciler(platform.reconciler);
    let profile_source = autoscaler.clone();
    let _ = platform.profiles.set(Box::new(move |revision| profile_source.profile(revision)));
    let owners = follow_owners(platform.buckets);
    let (sinks, stats) = on_files::start_forwarder(&owners, shutdown);
    let (orders, order_receiver) = mpsc::channel::<model::service::Order>(ORDERS_MAX);
    let links = Links { snapshots: platform.snapshots.clone(), orders, stats: Some(stats) };
    let decision_loop = autoscaler::run(autoscaler.clone(), links, shutdown.clone());
    critical::spawn("decision", async move {
        // The receiver is never read, but the decision loop would end if it were dropped.
        let _order_receiver = order_receiver;
        decision_loop.await;
    });
    if let Some(scrape) = settings.transports.scrape {
        let scrape = options.with_mesh(scrape, platform.mesh);
        critical::spawn("scrape", scrape::run(autoscaler.clone(), scrape, fd_budget, shutdown.clone()));
    }
    let websocket_settings = websocket::Settings { limits: settings.transports.limits, compat, owners };
    critical::spawn("websocket port", websocket::serve(websocket_port, sinks, websocket_settings, shutdown.clone()));
    tokio::spawn(side::serve(profiling_port, shutdown.clone(), |_| async { side::not_found() }));
    let source = admin::Source {
        autoscaler: autoscaler.clone(),
        snapshots: platform.snapshots.clone(),
        file: None,
        ready: None,
        recorder,
        platform_metrics: None,
    };
    source.serve(admin_port, Some(diagnostics_port), settings, shutdown);
    Ok(Running { autoscaler, snapshots: platform.snapshots, platform: platform.ended })
}

/// Returns a channel that follows the holders of the buckets' Leases, converted to [`Owners`].
fn follow_owners(mut buckets: watch::Receiver<Buckets>) -> watch::Receiver<Arc<Owners>> {
    let (sender, receiver) = watch::channel(to_owners(&buckets.borrow_and_update()));
    tokio::spawn(async move {
        while buckets.changed().await.is_ok() {
            sender.send_replace(to_owners(&buckets.borrow_and_update()));
        }
    });
    receiver
}

fn to_owners(buckets: &Buckets) -> Arc<Owners> {
    let owners = buckets.iter().map(|(bucket, holder)| (bucket.clone(), to_owner(holder)));
    Arc::new(Owners::new(owners))
}

fn to_owner(holder: &Holder) -> Option<Owner> {
    match holder {
        Holder::Nobody => None,
        Holder::Here => Some(Owner::Here),
        Holder::At(addresses) => Some(Owner::At(addresses.to_vec())),
    }
}
