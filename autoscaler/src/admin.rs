//! Serves `/livez` and the routes of [`autoscaler::diagnostics::admin`] on the admin port and the diagnostics port.

use crate::settings::Settings;
use autoscaler::Autoscaler;
use autoscaler::diagnostics::admin::{self, Page, Reports, SnapshotStatus, Status};
use autoscaler::diagnostics::record::answer::Body;
use autoscaler::diagnostics::why::Explanation;
use http::{Method, Request, Response, StatusCode};
use http_body_util::Either;
use http_proxy::server::side;
use hyper::body::Incoming;
use metrics_exporter_prometheus::PrometheusHandle;
use model::revision::RevisionId;
use model::service::Snapshot;
use runtime::config::flags::METRICS_LISTEN;
use runtime::critical;
use runtime::shutdown::Shutdown;
use runtime::telemetry::log_writer;
use serde::Serialize;
use snapshot_file::Health;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Valid changes of the snapshot file.
const FILE_CHANGES: &str = "zeroscale_file_changes_total";
/// Invalid changes of the snapshot file.
const FILE_FAULTS: &str = "zeroscale_file_faults_total";
/// 1 while the snapshot file is valid.
const FILE_GOOD: &str = "zeroscale_file_good";

/// The state that the admin port reports. Clones share it.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) autoscaler: Autoscaler,
    /// The platform's latest snapshot. Its version is 0 until the first snapshot arrives.
    pub(crate) snapshots: watch::Receiver<Arc<Snapshot>>,
    /// The snapshot file's health, on the file platform.
    pub(crate) file: Option<watch::Receiver<Health>>,
    /// Cancelled once the platform is ready. If this is `None`, the first snapshot alone makes the program ready.
    pub(crate) ready: Option<CancellationToken>,
    pub(crate) recorder: PrometheusHandle,
    /// Renders the platform's own per-service metrics.
    pub(crate) platform_metrics: Option<Arc<dyn Fn() -> String + Send + Sync>>,
}

/// The paths that a port serves besides `/livez`.
#[derive(Clone, Copy)]
enum Paths {
    All,
    HealthAndMetrics,
}

impl Paths {
    fn includes(self, path: &str) -> bool {
        match self {
            Paths::All => true,
            Paths::HealthAndMetrics => matches!(path, "/healthz" | "/metrics"),
        }
    }
}

/// The body of `/healthz`.
#[derive(Serialize)]
struct HealthBody {
    ok: bool,
    /// The file's current error, even while an earlier valid snapshot keeps `ok` true.
    fault: Option<Arc<str>>,
}

impl Source {
    /// Starts serving the ports. If there is a `diagnostics` port, the admin port serves only health and metrics.
    pub(crate) fn serve(
        self,
        admin: TcpListener,
        diagnostics: Option<TcpListener>,
        settings: &Settings,
        shutdown: &Shutdown,
    ) {
        if let Some(address) = settings.metrics.filter(|address| address.port() == 0 || *address != settings.admin) {
            // As in the proxies, a failure here does not stop the program.
            match crate::open("metrics", METRICS_LISTEN.variable, address) {
                Ok(listener) => self.spawn_server(listener, Paths::HealthAndMetrics, shutdown),
                Err(error) => tracing::error!(error, "only the admin port serves metrics"),
            }
        }
        match diagnostics {
            Some(diagnostics) => {
                self.spawn_server(diagnostics, Paths::All, shutdown);
                self.spawn_server(admin, Paths::HealthAndMetrics, shutdown);
            }
            None => self.spawn_server(admin, Paths::All, shutdown),
        }
    }

    fn spawn_server(&self, listener: TcpListener, paths: Paths, shutdown: &Shutdown) {
        let source = self.clone();
        let server = side::serve(listener, shutdown.clone(), move |request| source.clone().handle(request, paths));
        critical::spawn("admin port", server);
    }

    async fn handle(self, request: Request<Incoming>, paths: Paths) -> Response<Body> {
        let path = request.uri().path();
        if path == "/livez" {
            return liveness(request.method()).map(Either::Left);
        }
        if paths.includes(path)
            && let Some(response) = admin::respond(&self, request.method(), request.uri()).await
        {
            return response;
        }
        admin::text_page(StatusCode::NOT_FOUND, "404 page not found\n").map(Either::Left)
    }

    fn file_health(&self) -> Option<Health> {
        self.file.as_ref().map(|file| file.borrow().clone())
    }

    fn report(&self, query: &str) -> Status {
        let Health { fault, good, bad } = self.file_health().unwrap_or_default();
        let version = self.snapshots.borrow().version;
        Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            snapshot: Some(SnapshotStatus { version, fault, good, bad }),
            state_error: self.autoscaler.state_error(),
            revisions: self.autoscaler.report(query),
        }
    }

    /// Renders all metrics in the Prometheus text format.
    fn exposition(&self) -> String {
        if let Some(Health { fault, good: valid_changes, bad: invalid_changes }) = self.file_health() {
            metrics::counter!(FILE_CHANGES).absolute(valid_changes);
            metrics::counter!(FILE_FAULTS).absolute(invalid_changes);
            metrics::gauge!(FILE_GOOD).set(if fault.is_none() { 1.0 } else { 0.0 });
        }
        let mut text = self.recorder.render();
        text += &log_writer::exposition();
        text += &self.autoscaler.own_exposition();
        text += &self.autoscaler.exposition();
        if let Some(render) = &self.platform_metrics {
            text += &render();
        }
        text
    }
}

impl Reports for Source {
    fn autoscaler(&self) -> &Autoscaler {
        &self.autoscaler
    }

    async fn status(&self, query: &str) -> Page {
        let source = self.clone();
        let query = query.to_owned();
        admin::in_background(move || admin::json(StatusCode::OK, &source.report(&query))).await
    }

    async fn metrics(&self) -> Page {
        let source = self.clone();
        admin::in_background(move || admin::prometheus(source.exposition())).await
    }

    fn amend(&self, explanations: &mut [Explanation]) {
        let snapshot = self.snapshots.borrow().clone();
        // Only an explanation of the present has inputs.
        for explanation in explanations.iter_mut().filter(|explanation| explanation.why.inputs.is_some()) {
            let Some((namespace, name)) = explanation.why.revision.split_once('/') else { continue };
            if let Some(view) = snapshot.revisions.get(&RevisionId::new(namespace, name)) {
                explanation.advice.clone_from(&view.advice);
            }
        }
    }

    fn health(&self) -> Page {
        let has_snapshot = self.snapshots.borrow().version > 0;
        let ok = has_snapshot && self.ready.as_ref().is_none_or(CancellationToken::is_cancelled);
        let code = if ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        admin::json(code, &HealthBody { ok, fault: self.file_health().and_then(|health| health.fault) })
    }
}

fn liveness(method: &Method) -> Page {
    if method == Method::GET { admin::text_page(StatusCode::OK, "alive\n") } else { admin::get_only() }
}
