//! Runs each pod's sidecar in this process, where the activator calls it.

use crate::instance::activities::Activities;
use crate::settings::Settings;
use http_proxy::client::AppProtocol;
use http_proxy::message::trust::Trust;
use http_proxy::server::worker::Workers;
use model::compat::Compat;
use model::service::Protocol;
use policy::sidecar::probe::Manner;
use queue_proxy::{Check, Config, Links, Readiness};
use request_telemetry::Observer;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSink;
use std::io;
use std::time::Duration;
use supervisor::config::{RunningSidecar, SidecarRequest};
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
        let lease = request.lease.as_deref().map(std::net::TcpListener::try_clone).transpose()?;
        let lease_port = lease.as_ref().map(|lease| lease.local_addr()).transpose()?.map(|address| address.port());
        let config = self.config(request, lease_port);
        let drain = CancellationToken::new();
        let shutdown = Shutdown::with_drain(drain.clone());
        let (mut closed, ended) = oneshot::channel();
        let worker = self.workers.least_busy().clone();
        let links = Links { stats: Some(self.stats.clone()), observer: Observer::off(), worker: worker.clone() };
        let (callee, served) = queue_proxy::embed(config, lease, links, shutdown.clone());
        let pod = request.pod.clone();
        worker.spawn(async move {
            let abandoned = async {
                closed.closed().await;
                tokio::time::sleep(ABORT_AFTER).await;
                shutdown.stop();
                std::future::pending().await
            };
            tokio::select! {
                served = served => if let Err(error) = served {
                    tracing::error!(%pod, %error, "the sidecar cannot open its lease port");
                },
                () = abandoned => {}
            }
            let _ = closed.send(());
        });
        Ok(RunningSidecar { callee, shutdown: drain, ended })
    }

    fn config(&self, request: &SidecarRequest, lease_port: Option<u16>) -> Config {
        let SidecarRequest { pod, app, upstream, readiness, exited, hurry, .. } = request;
        // The activator has removed the headers that its client may not set.
        let mut config = Config::new(pod.clone(), app.revision.clone(), *upstream, Trust::everybody());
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
        config.tunnel_timeout = ABORT_AFTER;
        config.compat = self.settings.compat;
        config.progress_timeout = app.spec.progress_timeout;
        config.activity = Some(self.activities.open(pod, lease_port));
        config.app_exited.clone_from(exited);
        config.owner_stops = Some(self.stopping.clone());
        config.stream_grace = Some(app.spec.stop_timeout);
        config.hurry = Some(hurry.clone());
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
