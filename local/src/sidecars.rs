//! Runs each pod's sidecar as a task on a worker thread, with its own loopback listener.

use crate::settings::Settings;
use observe::Observer;
use platform::process::{Readiness as PodReadiness, Seat, SeatRequest};
use plumbing::message::trust::Trust;
use plumbing::net::listen::listen;
use plumbing::runtime::shutdown::Shutdown;
use plumbing::server::worker::{Worker, Workers};
use plumbing::telemetry::stats::StatSink;
use policy::probe::Manner;
use policy::revision::RevisionId;
use queue_proxy::{Config, Links, Options, Readiness, Sockets};
use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// What all sidecars have in common.
pub(crate) struct Sidecars {
    pub(crate) workers: Workers,
    pub(crate) stats: StatSink,
    readiness: BTreeMap<RevisionId, PodReadiness>,
    settings: Settings,
}

impl Sidecars {
    pub(crate) fn new(workers: Workers, stats: StatSink, settings: &Settings) -> Sidecars {
        let readiness = settings.services.iter().map(|service| (service.revision.clone(), service.readiness.clone()));
        Sidecars { workers, stats, readiness: readiness.collect(), settings: settings.clone() }
    }

    /// Starts a sidecar for each request until the channel closes.
    pub(crate) async fn run(self, mut requests: mpsc::Receiver<SeatRequest>) {
        while let Some(request) = requests.recv().await {
            let seat = self.seat(&request);
            // If the pod is gone, dropping the `Seat` stops the sidecar.
            let _ = request.reply.send(seat);
        }
    }

    fn seat(&self, request: &SeatRequest) -> io::Result<Seat> {
        // Bind with `listen`, because the standard library's backlog of 128 is too small for a burst.
        let listener = listen((Ipv4Addr::LOCALHOST, 0).into())?.into_std()?;
        let address = listener.local_addr()?;
        let config = self.config(request);
        let mut options = Options::default();
        (options.app_protocol, options.hold_slot) = (self.settings.app_protocol, self.settings.hold_slot);
        let drain = CancellationToken::new();
        let (closed, ended) = oneshot::channel();
        let worker = self.workers.least_busy().clone();
        let served = serve_pod(config, options, listener, worker.clone(), self.stats.clone(), drain.clone());
        worker.spawn(async move {
            served.await;
            let _ = closed.send(());
        });
        Ok(Seat { address, shutdown: drain, ended })
    }

    fn config(&self, request: &SeatRequest) -> Config {
        let mut config = Config::new(request.pod.clone(), request.revision.clone(), request.app, Trust::loopback());
        config.limit_to(request.spec.container_concurrency);
        config.timeouts = request.spec.timeouts;
        config.readiness = readiness(self.readiness.get(&request.revision), request.app);
        for probe in &mut config.readiness.probes {
            probe.manner = Manner::Once { limit: self.settings.readiness_timeout };
        }
        config.compat = self.settings.compat;
        config
    }
}

async fn serve_pod(
    config: Config,
    options: Options,
    listener: std::net::TcpListener,
    worker: Worker,
    stats: StatSink,
    drain: CancellationToken,
) {
    let serving = match tokio::net::TcpListener::from_std(listener) {
        Ok(serving) => serving,
        Err(error) => {
            tracing::error!(pod = %config.pod, %error, "the sidecar cannot listen");
            return;
        }
    };
    queue_proxy::run_with(
        config,
        options,
        Sockets::serving(serving),
        Links { stats: Some(stats), observer: Observer::off(), worker },
        Shutdown::with_drain(drain),
    )
    .await;
}

fn readiness(of_pod: Option<&PodReadiness>, app: SocketAddr) -> Readiness {
    match of_pod {
        Some(PodReadiness::Http(path)) => Readiness::http(app, path),
        Some(PodReadiness::Tcp) | None => Readiness::tcp(app),
    }
}
