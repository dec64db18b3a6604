//! Runs each pod's sidecar as a task on a worker thread, with its own loopback listener.

use crate::instance::activities::Activities;
use crate::settings::Settings;
use http_proxy::client::AppProtocol;
use http_proxy::message::secret::Secret;
use http_proxy::message::trust::Trust;
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::worker::{Worker, Workers};
use model::compat::Compat;
use model::service::Protocol;
use policy::sidecar::probe::Manner;
use queue_proxy::{Check, Config, Links, Readiness, Sockets};
use request_telemetry::Observer;
use runtime::net::listen::listen;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;
use supervisor::config::{RunningSidecar, SidecarRequest};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

/// How long a sidecar keeps its WebSockets after its drain begins, and its requests after its [`RunningSidecar`] is dropped.
/// Usually neither are left, because the platform waits for them unless another pod needs this one's place.
const ABORT_AFTER: Duration = Duration::from_millis(250);

/// What all sidecars have in common.
pub(crate) struct Sidecars {
    pub(crate) workers: Workers,
    pub(crate) stats: StatSink,
    pub(crate) settings: Settings,
    pub(crate) activities: Activities,
    /// The sidecars serve only requests that carry this secret.
    pub(crate) secret: Secret,
    /// Cancelled when the instance begins to shut down.
    pub(crate) stopping: CancellationToken,
}

impl Sidecars {
    /// Starts a sidecar for each request until the channel closes.
    pub(crate) async fn run(self, mut requests: mpsc::Receiver<SidecarRequest>) {
        while let Some(request) = requests.recv().await {
            let started = self.start(&request);
            // If the pod is gone, dropping the `RunningSidecar` stops the sidecar.
            let _ = request.reply.send(started);
        }
    }

    fn start(&self, request: &SidecarRequest) -> io::Result<RunningSidecar> {
        // Bind with `listen`, because the standard library's backlog of 128 is too small for a burst.
        let listener = listen((Ipv4Addr::LOCALHOST, 0).into())?.into_std()?;
        let address = listener.local_addr()?;
        let lease = request.lease.as_deref().map(std::net::TcpListener::try_clone).transpose()?;
        let lease_port = lease.as_ref().map(|lease| lease.local_addr()).transpose()?.map(|address| address.port());
        let config = self.config(request, lease_port);
        let drain = CancellationToken::new();
        let shutdown = Shutdown::with_drain(drain.clone());
        let (mut closed, ended) = oneshot::channel();
        let worker = self.workers.least_busy().clone();
        let served = serve_pod(
            config,
            Listeners { serving: listener, lease },
            worker.clone(),
            self.stats.clone(),
            shutdown.clone(),
        );
        worker.spawn(async move {
            let abandoned = async {
                closed.closed().await;
                tokio::time::sleep(ABORT_AFTER).await;
                shutdown.stop();
                std::future::pending().await
            };
            tokio::select! {
                () = served => {}
                () = abandoned => {}
            }
            let _ = closed.send(());
        });
        Ok(RunningSidecar { address, shutdown: drain, ended })
    }

    fn config(&self, request: &SidecarRequest, lease_port: Option<u16>) -> Config {
        let SidecarRequest { pod, app, upstream, readiness, exited, hurry, .. } = request;
        let mut config = Config::new(pod.clone(), app.revision.clone(), *upstream, Trust::loopback());
        config.limit_to(app.spec.container_concurrency);
        config.timeouts = app.spec.timeouts;
        config.readiness = match readiness {
            supervisor::config::Check::Http { path, .. } => Readiness::http(*upstream, path),
            _ => Readiness::tcp(*upstream),
        };
        for probe in &mut config.readiness.probes {
            probe.manner = Manner::Once { limit: app.probing.attempt };
            if let (Check::Http(get), supervisor::config::Check::Http { headers, .. }) = (&mut probe.check, readiness) {
                get.headers.clone_from(headers);
            }
        }
        // The extra 16 KiB are for the headers that the activator adds.
        config.serve.head_bytes_max = self.settings.head_bytes_max + (16 << 10);
        config.tunnel_timeout = ABORT_AFTER;
        config.compat = self.settings.compat;
        config.embedded = true;
        config.peer_secret = Some(self.secret.clone());
        config.progress_timeout = app.spec.progress_timeout;
        config.activity = Some(self.activities.open(pod, lease_port));
        config.app_exited.clone_from(exited);
        config.owner_stops = Some(self.stopping.clone());
        config.stream_grace = Some(app.spec.stop_timeout);
        config.hurry = Some(hurry.clone());
        // The activator applies the limits on clients.
        config.client_timeouts = ClientTimeouts::OFF;
        config.hold_slot = app.spec.hold_slot;
        config.awake_after_accepted =
            app.spec.awake_after_accepted().filter(|_| self.settings.compat == Compat::Better);
        config.app_protocol = match app.spec.protocol {
            None => self.settings.app_protocol,
            Some(Protocol::Http1) => AppProtocol::Http1,
            Some(Protocol::H2c) => AppProtocol::H2c,
        };
        config
    }
}

/// A sidecar's sockets, before they belong to a worker's runtime.
struct Listeners {
    serving: std::net::TcpListener,
    lease: Option<std::net::TcpListener>,
}

impl Listeners {
    fn register(self) -> io::Result<Sockets> {
        let lease = self.lease.map(TcpListener::from_std).transpose()?;
        Ok(Sockets { lease, ..Sockets::serving(TcpListener::from_std(self.serving)?) })
    }
}

async fn serve_pod(config: Config, listeners: Listeners, worker: Worker, stats: StatSink, shutdown: Shutdown) {
    let sockets = match listeners.register() {
        Ok(sockets) => sockets,
        Err(error) => {
            tracing::error!(pod = %config.pod, %error, "the sidecar cannot listen");
            return;
        }
    };
    queue_proxy::run(config, sockets, Links { stats: Some(stats), observer: Observer::off(), worker }, shutdown).await;
}
