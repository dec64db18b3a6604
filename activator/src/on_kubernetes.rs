//! The program's wiring for `ZEROSCALE_PLATFORM=kubernetes`.

use crate::{Joined, Member};
use activator::config::{AuthServers, Routes};
use activator::env::ProgramSettings;
use activator::stats::grpc;
use activator::stats::websocket::Reach;
use kube_api::names::{ANNOUNCE_PORT, INGRESS_VARIABLE, STATS_PORT};
use kube_ingress::options::Options as IngressOptions;
use kube_watch::announce::{self, Announcements};
use kube_watch::auth::Authenticator;
use kube_watch::cluster::Cluster;
use kube_watch::cluster::activators::await_unlisted;
use kube_watch::publish::{Reader, start as publish_snapshots};
use kube_watch::routing::forbidden::auth_server_refusal;
use kube_watch::routing::start as publish_routes;
use model::stat::StatBatch;
use runtime::config::env::Env;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::{self, StatSink, StatSource};
use runtime::{clock, critical};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// How often the state of the links is published, and an idle activator shows that it is alive.
const REACH_EVERY: Duration = Duration::from_secs(1);

/// The settings that only this platform has.
pub(crate) struct Options {
    token_file: PathBuf,
    /// Set if Ingresses and the Gateway API are served.
    ingress: Option<IngressOptions>,
}

impl Options {
    pub(crate) fn read(env: &mut Env) -> Options {
        // Read in any case, so that an invalid value is reported.
        let ingress = IngressOptions::read(env);
        let ingress = if env.flag(INGRESS_VARIABLE) { Some(ingress) } else { None };
        Options { token_file: env.required("ZEROSCALE_TOKEN_FILE").into(), ingress }
    }
}

/// Opens no shared request port: through it any caller could name any service.
pub(crate) fn join(
    settings: &mut ProgramSettings,
    Options { token_file, ingress }: Options,
    (source, reach): (StatSource, watch::Sender<Reach>),
    link: &Shutdown,
) -> Result<Joined, String> {
    let listener = crate::open("announcements", "ZEROSCALE_BIND", settings.ports.address(ANNOUNCE_PORT))?;
    let mut tasks = JoinSet::new();
    let cluster = Cluster::connect(&mut tasks)?;
    let announcements = Arc::new(Announcements::default());
    let world = publish_snapshots(cluster.clone(), Reader::Activator(announcements.clone()), &mut tasks);
    let authenticator = Authenticator::start(cluster.clone(), &mut tasks);
    tasks.spawn(announce::serve(listener, authenticator, announcements));
    let routes = publish_routes(cluster.clone(), world.clone(), ingress, &mut tasks);
    critical::spawn("Kubernetes", async move { tasks.join_next().await });
    settings.config.own_ports = Some(settings.ports.bind);
    settings.config.routes = Some(Routes::new(routes, settings.ports.bind));
    settings.config.auth_servers = AuthServers::Filtered(Arc::new(auth_server_refusal(cluster.clone())));
    let reporting = report(cluster.autoscalers(), source, token_file, reach, link.clone());
    let contact = cluster.contact();
    let pod = settings.config.pod_name.to_string();
    let member = Some(Member { contact, unlisted: Box::pin(await_unlisted(cluster, pod)) });
    Ok(Joined {
        world,
        serving: Vec::new(),
        linked: critical::spawn("stats link", reporting),
        member,
        on_created: None,
    })
}

/// Sends every batch to every autoscaler replica, until `link` drains.
async fn report(
    mut replicas: watch::Receiver<BTreeSet<IpAddr>>,
    mut source: StatSource,
    token_file: PathBuf,
    reach: watch::Sender<Reach>,
    link: Shutdown,
) {
    let mut uplinks = BTreeMap::<IpAddr, (StatSink, watch::Receiver<bool>)>::new();
    let mut ticks = tokio::time::interval(REACH_EVERY);
    let mut is_idle = false;
    replicas.mark_changed();
    loop {
        tokio::select! {
            biased;
            Ok(()) = replicas.changed() => {
                let replicas = replicas.borrow_and_update();
                // An uplink ends when its entry is dropped.
                uplinks.retain(|ip, _| replicas.contains(ip));
                for ip in replicas.iter() {
                    uplinks.entry(*ip).or_insert_with(|| connect(*ip, &token_file, &link));
                }
            }
            Some(batch) = source.next() => {
                is_idle = false;
                uplinks.values().for_each(|(sink, _)| _ = sink.send(batch.clone()));
            }
            () = link.draining() => break,
            _ = ticks.tick() => {
                let any = uplinks.values().any(|(_, connected)| *connected.borrow());
                reach.send_replace(if any { Reach::Up } else { Reach::Lost });
                if std::mem::replace(&mut is_idle, true) {
                    let up = uplinks.values().filter(|(_, connected)| *connected.borrow());
                    up.for_each(|(sink, _)| _ = sink.send(StatBatch { at: clock::now(), stats: Vec::new(), poke: false }));
                }
            }
        }
    }
    uplinks.clear();
    link.finished().await;
}

fn connect(replica: IpAddr, token_file: &Path, link: &Shutdown) -> (StatSink, watch::Receiver<bool>) {
    let (sink, source) = stats::link();
    let (connected, state) = watch::channel(false);
    let address = SocketAddr::new(replica, STATS_PORT).to_string();
    let dropped = connected.clone();
    let end = async move { dropped.closed().await };
    link.spawn(grpc::run_with_token(address, Some(token_file.to_owned()), source, connected, end));
    (sink, state)
}
