//! The admin port: `/livez`, `/healthz`, `/status` (JSON), `/metrics` (Prometheus text),
//! `/why/NAME` (JSON or text) and `/record` (JSON lines).

use autoscaler::Autoscaler;
use autoscaler::diagnostics::record::answer::{self, Body};
use autoscaler::diagnostics::report::RevisionReport;
use autoscaler::diagnostics::why::api;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::{Either, Full};
use http_proxy::server::side;
use hyper::body::Incoming;
use metrics_exporter_prometheus::PrometheusHandle;
use model::service::Snapshot;
use runtime::shutdown::Shutdown;
use runtime::telemetry::log_writer;
use runtime::{clock, critical};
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
}

#[derive(Serialize)]
struct Status {
    version: &'static str,
    snapshot: SnapshotStatus,
    revisions: Vec<RevisionReport>,
}

#[derive(Serialize)]
struct SnapshotStatus {
    /// 0 until a valid snapshot has been read.
    version: u64,
    /// The file's current error.
    fault: Option<Arc<str>>,
    good: u64,
    bad: u64,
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

    /// Renders responses on a blocking thread, so that a large one does not delay decisions and stats.
    async fn handle(self, request: Request<Incoming>, all_paths: bool) -> Response<Body> {
        if !all_paths && !matches!(request.uri().path(), "/livez" | "/healthz" | "/metrics") {
            return not_found().map(Either::Left);
        }
        if request.uri().path() == answer::PATH && request.method() == Method::GET {
            return answer::answer(&self.autoscaler, request.uri().query().unwrap_or_default());
        }
        let response = tokio::task::spawn_blocking(move || self.route(&request)).await;
        let response = response.unwrap_or_else(|error| {
            text(StatusCode::INTERNAL_SERVER_ERROR, "text/plain; charset=utf-8", format!("{error}\n"))
        });
        response.map(Either::Left)
    }

    fn route(&self, request: &Request<Incoming>) -> Response<Full<Bytes>> {
        let mut response = match (request.method(), request.uri().path()) {
            (_, "/livez") => text(StatusCode::OK, "text/plain; charset=utf-8", "alive\n".to_owned()),
            (_, "/healthz") => self.health(),
            (_, "/status") => json(StatusCode::OK, &self.status(request.uri().query().unwrap_or_default())),
            (_, path) if path.starts_with(api::PREFIX) => self.why(request.uri()),
            (_, "/metrics") => text(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", self.metrics()),
            (_, answer::PATH) => Response::default(),
            _ => return not_found(),
        };
        if request.method() != Method::GET {
            response = text(StatusCode::METHOD_NOT_ALLOWED, "text/plain; charset=utf-8", "GET only\n".to_owned());
        }
        response
    }

    fn why(&self, uri: &Uri) -> Response<Full<Bytes>> {
        let Some(response) = api::answer(&self.autoscaler, uri.path(), uri.query(), clock::now()) else {
            return not_found();
        };
        let kind = if response.json { "application/json" } else { "text/plain; charset=utf-8" };
        let code = StatusCode::from_u16(response.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        text(code, kind, response.body)
    }

    fn health(&self) -> Response<Full<Bytes>> {
        let ok = self.world.borrow().version > 0 && self.ready.as_ref().is_none_or(CancellationToken::is_cancelled);
        let code = if ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        json(code, &Healthy { ok, fault: self.file().and_then(|file| file.fault) })
    }

    fn status(&self, query: &str) -> Status {
        let Health { fault, good, bad } = self.file().unwrap_or_default();
        let version = self.world.borrow().version;
        Status {
            version: env!("CARGO_PKG_VERSION"),
            snapshot: SnapshotStatus { version, fault, good, bad },
            revisions: self.autoscaler.report(query),
        }
    }

    fn metrics(&self) -> String {
        if let Some(Health { fault, good, bad }) = self.file() {
            metrics::counter!(FILE_CHANGES).absolute(good);
            metrics::counter!(FILE_FAULTS).absolute(bad);
            metrics::gauge!(FILE_GOOD).set(if fault.is_none() { 1.0 } else { 0.0 });
        }
        self.recorder.render()
            + &log_writer::exposition()
            + &self.autoscaler.own_exposition()
            + &self.autoscaler.exposition()
    }
}

fn json(code: StatusCode, value: &impl Serialize) -> Response<Full<Bytes>> {
    match serde_json::to_string(value) {
        Ok(body) => text(code, "application/json", body + "\n"),
        Err(error) => text(StatusCode::INTERNAL_SERVER_ERROR, "text/plain; charset=utf-8", format!("{error}\n")),
    }
}

fn text(code: StatusCode, kind: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    response
}

fn not_found() -> Response<Full<Bytes>> {
    text(StatusCode::NOT_FOUND, "text/plain; charset=utf-8", "404 page not found\n".to_owned())
}
