//! The program's wiring for `ZEROSCALE_PLATFORM=kubernetes`.

use crate::wiring::{self, Joined, Membership, StatsChannels};
use activator::config::{AuthServers, Routes};
use activator::env::Settings;
use activator::stats::grpc;
use activator::stats::websocket::Reach;
use kube_api::names::{ANNOUNCE_PORT, INGRESS_VARIABLE, STATS_PORT};
use kube_ingress::options::Options as IngressOptions;
use kube_watch::announce::{self, Announcements};
use kube_watch::auth::Authenticator;
use kube_watch::cluster::Cluster;
use kube_watch::cluster::activators::await_unlisted;
use kube_watch::node::OwnNode;
use kube_watch::publish::{Reader, start as publish_snapshots};
use kube_watch::routing::forbidden::auth_server_refusal;
use kube_watch::routing::start as publish_routes;
use model::stat::StatBatch;
use runtime::config::env::Env;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{self, StatSink};
use runtime::{clock, critical};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// How often the state of the uplinks is published, and how often an idle activator sends a heartbeat.
const TICK_EVERY: Duration = Duration::from_secs(1);

/// Each service has a port of its own here, and the autoscalers are found through the API server.
const NOT_ON_KUBERNETES: [&str; 6] = [
    "ZEROSCALE_LISTEN",
    "ZEROSCALE_HTTP_PORT",
    "ZEROSCALE_HTTP2_PORT",
    "ZEROSCALE_HTTPS_PORT",
    "ZEROSCALE_CERT_DIR",
    "ZEROSCALE_AUTOSCALER",
];

/// The settings that only this platform has.
pub(crate) struct Options {
    /// The file with the token that the activator presents to the autoscalers.
    token_file: PathBuf,
    /// The options for Ingresses and the Gateway API, if they are served.
    ingress: Option<IngressOptions>,
    node: OwnNode,
}

impl Options {
    pub(crate) fn read(env: &mut Env) -> Options {
        // The options are read even if the ingress is off, so that an invalid value is reported.
        let ingress = IngressOptions::read(env);
        let ingress = if env.flag(INGRESS_VARIABLE) { Some(ingress) } else { None };
        if ingress.is_none() {
            env.has_no_effect(&["ZEROSCALE_ACCESS_LOG", "ZEROSCALE_PROXY_PROTOCOL_FROM"], "while the ingress is off");
        }
        env.has_no_effect(&NOT_ON_KUBERNETES, "on Kubernetes");
        Options { token_file: env.required("ZEROSCALE_TOKEN_FILE").into(), ingress, node: OwnNode::read(env) }
    }
}

/// Starts watching the cluster, accepting the sidecars' announcements and sending stats.
///
/// This platform has no shared request port, because through such a port any caller could name any service.
pub(crate) fn join(
    settings: &mut Settings,
    Options { token_file, ingress, node }: Options,
    stats: StatsChannels,
    link: &Shutdown,
) -> Result<Joined, String> {
    let listener = wiring::open_port("announcements", "ZEROSCALE_BIND", settings.ports.address(ANNOUNCE_PORT))?;
    let mut tasks = JoinSet::new();
    let cluster = Cluster::connect(&mut tasks)?;
    let announcements = Arc::new(Announcements::default());
    let snapshots = publish_snapshots(cluster.clone(), Reader::Activator(announcements.clone(), node), &mut tasks);
    let authenticator = Authenticator::start(cluster.clone(), &mut tasks);
    tasks.spawn(announce::serve(listener, authenticator, announcements));
    let routes = publish_routes(cluster.clone(), snapshots.clone(), ingress, &mut tasks);
    // The program fails as soon as any of the tasks ends.
    critical::spawn("Kubernetes", async move { tasks.join_next().await });
    settings.config.own_ports = Some(settings.ports.bind);
    settings.config.routes = Some(Routes::new(routes, settings.ports.bind));
    settings.config.auth_servers = AuthServers::Filtered(Arc::new(auth_server_refusal(cluster.clone())));

    let sending = send_stats(cluster.autoscalers(), stats, token_file, link.clone());
    let api_server_responds = cluster.contact();
    let unlisted = Box::pin(await_unlisted(cluster, settings.config.pod_name.to_string()));
    Ok(Joined {
        snapshots,
        serving: Vec::new(),
        stats_task: critical::spawn("stats link", sending),
        membership: Some(Membership { api_server_responds, unlisted }),
        on_created: None,
    })
}

/// Sends every batch to every autoscaler replica, over one [`Uplink`] each, until `link` drains.
async fn send_stats(
    mut replicas: watch::Receiver<BTreeSet<IpAddr>>,
    stats: StatsChannels,
    token_file: PathBuf,
    link: Shutdown,
) {
    let StatsChannels { mut source, reach } = stats;
    let mut uplinks = BTreeMap::<IpAddr, Uplink>::new();
    let mut ticks = tokio::time::interval(TICK_EVERY);
    let mut is_idle_since_last_tick = false;
    replicas.mark_changed();
    loop {
        tokio::select! {
            biased;
            Ok(()) = replicas.changed() => {
                let replicas = replicas.borrow_and_update();
                uplinks.retain(|ip, _| replicas.contains(ip));
                for ip in replicas.iter() {
                    uplinks.entry(*ip).or_insert_with(|| Uplink::spawn(*ip, &token_file, &link));
                }
            }
            Some(batch) = source.next() => {
                is_idle_since_last_tick = false;
                for uplink in uplinks.values() {
                    uplink.sink.send(batch.clone());
                }
            }
            () = link.draining() => break,
            _ = ticks.tick() => {
                let is_any_connected = uplinks.values().any(Uplink::is_connected);
                reach.send_replace(if is_any_connected { Reach::Up } else { Reach::Lost });
                if is_idle_since_last_tick {
                    uplinks.values().for_each(Uplink::send_heartbeat);
                }
                is_idle_since_last_tick = true;
            }
        }
    }
    // Dropping the handles makes their tasks flush and end.
    uplinks.clear();
    link.finished().await;
}

/// A handle to the task that sends stats to one autoscaler replica. Dropping it makes the task flush and end.
struct Uplink {
    sink: StatSink,
    connected: watch::Receiver<bool>,
}

impl Uplink {
    fn spawn(replica: IpAddr, token_file: &Path, link: &Shutdown) -> Uplink {
        let (sink, source) = stats::link();
        let (connected_sender, connected) = watch::channel(false);
        let address = SocketAddr::new(replica, STATS_PORT).to_string();
        // The handle owns the channel's only receiver, so the channel closes when the handle is dropped.
        let sender = connected_sender.clone();
        let handle_dropped = async move { sender.closed().await };
        link.spawn(grpc::run_with_token(
            address,
            Some(token_file.to_owned()),
            source,
            connected_sender,
            handle_dropped,
        ));
        Uplink { sink, connected }
    }

    fn is_connected(&self) -> bool {
        *self.connected.borrow()
    }

    /// Sends an empty batch, which shows a connected autoscaler that this activator is alive.
    fn send_heartbeat(&self) {
        if self.is_connected() {
            self.sink.send(StatBatch { at: clock::now(), stats: Vec::new(), poke: false });
        }
    }
}
