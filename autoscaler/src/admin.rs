//! The admin port: `/livez`, and the routes of [`admin`].

use autoscaler::Autoscaler;
use autoscaler::diagnostics::admin::{self, Page, Reports, SnapshotStatus, Status};
use autoscaler::diagnostics::record::answer::Body;
use http::{Method, Request, Response, StatusCode};
use http_body_util::Either;
use http_proxy::server::side;
use hyper::body::Incoming;
use metrics_exporter_prometheus::PrometheusHandle;
use model::service::Snapshot;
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
    pub(crate) world: watch::Receiver<Arc<Snapshot>>,
    /// The snapshot file's health, on the file platform.
    pub(crate) file: Option<watch::Receiver<Health>>,
    /// Cancelled once the platform is ready, if a first snapshot is not enough for that.
    pub(crate) ready: Option<CancellationToken>,
    pub(crate) recorder: PrometheusHandle,
    /// Renders the series that the platform has for single services.
    pub(crate) platform_metrics: Option<Arc<dyn Fn() -> String + Send + Sync>>,
}

#[derive(Serialize)]
struct Healthy {
    ok: bool,
    /// The file's current error, even while an earlier valid snapshot keeps `ok` true.
    fault: Option<Arc<str>>,
}

impl Source {
    /// With a `diagnostics` port, the admin port serves only health and metrics.
    pub(crate) fn serve(self, admin: TcpListener, diagnostics: Option<TcpListener>, shutdown: &Shutdown) {
        let admin = (admin, diagnostics.is_none());
        for (listener, all_paths) in diagnostics.map(|listener| (listener, true)).into_iter().chain([admin]) {
            let source = self.clone();
            let handler = move |request| source.clone().handle(request, all_paths);
            critical::spawn("admin port", side::serve(listener, shutdown.clone(), handler));
        }
    }

    fn file(&self) -> Option<Health> {
        self.file.as_ref().map(|file| file.borrow().clone())
    }

    async fn handle(self, request: Request<Incoming>, all_paths: bool) -> Response<Body> {
        let page = match request.uri().path() {
            "/livez" if request.method() == Method::GET => admin::plain(StatusCode::OK, "alive\n"),
            "/livez" => admin::get_only(),
            path if !all_paths && !matches!(path, "/healthz" | "/metrics") => not_found(),
            _ => match admin::respond(&self, request.method(), request.uri()).await {
                Some(response) => return response,
                None => not_found(),
            },
        };
        page.map(Either::Left)
    }

    fn report(&self, query: &str) -> Status {
        let Health { fault, good, bad } = self.file().unwrap_or_default();
        let version = self.world.borrow().version;
        Status {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            snapshot: Some(SnapshotStatus { version, fault, good, bad }),
            state_error: self.autoscaler.state_trouble(),
            revisions: self.autoscaler.report(query),
        }
    }

    fn exposition(&self) -> String {
        if let Some(Health { fault, good, bad }) = self.file() {
            metrics::counter!(FILE_CHANGES).absolute(good);
            metrics::counter!(FILE_FAULTS).absolute(bad);
            metrics::gauge!(FILE_GOOD).set(if fault.is_none() { 1.0 } else { 0.0 });
        }
        self.recorder.render()
            + &log_writer::exposition()
            + &self.autoscaler.own_exposition()
            + &self.autoscaler.exposition()
            + &self.platform_metrics.as_ref().map(|render| render()).unwrap_or_default()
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

    fn health(&self) -> Page {
        let ok = self.world.borrow().version > 0 && self.ready.as_ref().is_none_or(CancellationToken::is_cancelled);
        let code = if ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        admin::json(code, &Healthy { ok, fault: self.file().and_then(|file| file.fault) })
    }
}

fn not_found() -> Page {
    admin::plain(StatusCode::NOT_FOUND, "404 page not found\n")
}
