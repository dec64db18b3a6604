//! The sidecar in front of one app.
//!
//! It enforces the concurrency limit and timeouts, counts requests for the autoscaler, responds to
//! probes, and drains. The request path starts in `proxy/mod.rs`.

#[doc(hidden)]
pub mod activity;
mod announce;
mod app_address;
mod config;
mod drain;
pub mod env;
mod kubelet;
mod lease;
mod options;
mod ports;
pub mod process_log;
mod proxy;
mod push;
pub mod readiness;
mod report;
mod responses;
mod sidecar;

use crate::proxy::ProxyService;
pub use config::{Config, QUEUE_DEPTH_PER_SLOT};
pub use options::Options;
pub use readiness::{Check, Readiness};

use http_proxy::net::tls::Acceptor;
use http_proxy::server::serve::Port;
use http_proxy::server::serve::port::{DrainRules, LINGER};
use http_proxy::server::worker::{Worker, Workers};
use model::compat::Compat;
use observe::Observer;
use ports::{admin, autometric, usermetric};
use push::Push;
use report::Latest;
use runtime::critical;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
use sidecar::Sidecar;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// Longest quiet time of an injected sidecar. Its clients keep their connections
/// until they are asked to close them, so their requests would never let it end.
const INJECTED_QUIET_MAX: Duration = Duration::from_secs(12);
/// On a busy node TERM can reach the sidecar seconds after the app's hook.
const INJECTED_HOOK_WATCH: Duration = Duration::from_secs(5);

/// A sidecar's listeners. All but the first are optional.
pub struct Sockets {
    /// Requests and probes.
    pub serving: TcpListener,
    /// The same under TLS.
    pub serving_tls: Option<(TcpListener, Acceptor)>,
    /// The stop hook.
    pub admin: Option<TcpListener>,
    /// Metrics of requests, for the operator.
    pub user_metrics: Option<TcpListener>,
    /// The stat of the last second.
    pub autometric: Option<TcpListener>,
    /// Where the app says that it is busy; it must be on loopback.
    pub lease: Option<TcpListener>,
}

impl Sockets {
    /// The main port alone.
    pub fn serving(serving: TcpListener) -> Sockets {
        Sockets { serving, serving_tls: None, admin: None, user_metrics: None, autometric: None, lease: None }
    }
}

/// The services that a sidecar uses.
pub struct Links {
    /// Where its stats go, once a second.
    pub stats: Option<StatSink>,
    /// Metrics, traces and the request log.
    pub observer: Observer,
    /// The worker that serves it.
    pub worker: Worker,
}

/// Serves until `shutdown` drains, then for the quiet time, and until the last
/// request has ended; returns then, at the latest at the second stage. Run it
/// on the thread of `links.worker`.
pub async fn run(config: Config, sockets: Sockets, links: Links, shutdown: Shutdown) {
    run_with(config, Options::default(), sockets, links, shutdown).await;
}

pub async fn run_with(mut config: Config, options: Options, sockets: Sockets, links: Links, shutdown: Shutdown) {
    let mut plain = Port::from(sockets.serving);
    if options.is_injected() {
        config.drain.hook_watch = INJECTED_HOOK_WATCH;
        config.drain.longest = Some(config.drain.quiet.max(INJECTED_QUIET_MAX));
        plain = plain.lingering(LINGER);
    }
    let sidecar = Arc::new(Sidecar::new(config, options.clone(), links.observer));
    let latest = Arc::new(Latest::new(&sidecar.config.pod));
    let pushing = sidecar.config.stats_push.clone().map(|receiver| {
        let push = Push {
            receiver,
            revision: sidecar.config.revision.clone(),
            token_file: options.token_file.clone(),
            reports: latest.follow(),
        };
        critical::spawn("stats push", push.run())
    });
    let announcing = announce::Activators::of(&options, sidecar.config.compat)
        .map(|activators| tokio::spawn(announce::run(sidecar.clone(), links.worker.clone(), activators)));
    let following = tokio::spawn({
        let sidecar = sidecar.clone();
        async move { sidecar.app.follow().await }
    });
    let reporting = critical::spawn("report", report::run(sidecar.clone(), latest.clone(), links.stats));
    // In the order in which they are closed.
    let mut side_ports = Vec::new();
    let mut side_port = || {
        let port = Shutdown::new();
        side_ports.push(port.clone());
        port
    };
    if let Some(listener) = sockets.lease {
        let served = ports::lease::serve(sidecar.clone(), listener, side_port());
        // An embedded sidecar ends with its pod, while its process goes on.
        if options.embedded {
            tokio::spawn(served);
        } else {
            critical::spawn("lease port", served);
        }
    }
    if let Some(listener) = sockets.admin {
        critical::spawn("admin port", admin::serve(sidecar.clone(), listener, side_port()));
    }
    if let (Some(listener), Some(metrics)) = (sockets.user_metrics, sidecar.observer.metrics()) {
        tokio::spawn(usermetric::serve(metrics, listener, side_port()));
    }
    if let Some(listener) = sockets.autometric {
        critical::spawn("stat port", autometric::serve(latest, listener, side_port()));
    }
    let serving = async {
        let finished = async {
            serve_main(&sidecar, plain, sockets.serving_tls, links.worker, &shutdown).await;
            drain::finish(&sidecar).await;
        };
        tokio::select! {
            () = finished => {}
            never = drain::bound(&sidecar, &shutdown) => match never {},
        }
        let _ = sidecar.finished.set(());
        drain::close(&side_ports).await;
    };
    tokio::select! {
        () = serving => {}
        () = shutdown.stopping() => {}
    }
    sidecar.drain.close();
    for stage in [&sidecar.closing, &sidecar.tunnels].into_iter().chain(&side_ports) {
        stage.stop();
    }
    reporting.abort();
    following.abort();
    pushing.iter().chain(&announcing).for_each(|task| task.abort());
}

/// Serves the main port, under TLS too, until the quiet time is over.
async fn serve_main(
    sidecar: &Arc<Sidecar>,
    plain: Port,
    tls: Option<(TcpListener, Acceptor)>,
    worker: Worker,
    shutdown: &Shutdown,
) {
    let mut settings = sidecar.config.serve.clone();
    settings.reuse_after_early_answer &= !sidecar.config.full_duplex;
    let workers = Workers::only(worker);
    let announced = CancellationToken::new();
    // An embedded sidecar's only client is an activator that has stopped using it.
    let warns_clients = sidecar.config.compat != Compat::Strict && !sidecar.options.embedded;
    let serve_port = |port: Port| {
        let rules = DrainRules { announced: announced.clone(), remote_linger: LINGER, finishes_handshakes: true };
        let port = if warns_clients { port.with_drain_rules(rules) } else { port };
        ProxyService(sidecar.clone()).serve(port, workers.clone(), settings.clone())
    };
    let plain = serve_port(plain);
    let tls = tls.map(|(listener, acceptor)| serve_port(Port::with_tls(listener, acceptor)));
    let tls = async {
        if let Some(served) = tls {
            served.await;
        }
    };
    let quiet = async {
        drain::quiet(sidecar, shutdown, &announced).await;
        sidecar.closing.drain();
    };
    tokio::join!(plain, tls, quiet);
}
