//! The program's metrics port, which serves metrics, status and health.

use crate::wiring::{self, Membership};
use activator::Activator;
use activator::env::Settings;
use activator::traffic::Status;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Method, Request, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::server::side;
use metrics_exporter_prometheus::PrometheusHandle;
use request_telemetry::config::Metrics;
use runtime::critical;
use runtime::shutdown::Shutdown;
use runtime::telemetry::log_writer;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::net::TcpListener;

/// Starts serving the metrics port, if it is enabled. A failure is only logged, because the activator can work without
/// this port.
pub(crate) fn spawn(
    settings: &Settings,
    recorder: PrometheusHandle,
    activator: &Activator,
    membership: Option<&Membership>,
    shutdown: &Shutdown,
) {
    let listener = match open(settings) {
        Ok(Some(listener)) => listener,
        Ok(None) => return,
        Err(error) => {
            tracing::error!(error, "the metrics port stays closed");
            return;
        }
    };
    let activator = activator.clone();
    let api_server_responds = membership.map(|membership| membership.api_server_responds.clone());
    let serving = side::serve(listener, shutdown.clone(), move |request| {
        let api_server_responds = api_server_responds.as_ref().map(|responds| *responds.borrow());
        let response = respond(&request, &recorder, &activator, api_server_responds);
        async move { response }
    });
    critical::spawn("metrics port", serving);
}

/// Opens the metrics port, or returns `None` if it is to stay closed.
fn open(settings: &Settings) -> Result<Option<TcpListener>, String> {
    let address = address(settings)?;
    address
        .map(|address| wiring::open_port("metrics", "--metrics-listen or METRICS_PROMETHEUS_PORT", address))
        .transpose()
}

pub(crate) fn address(settings: &Settings) -> Result<Option<SocketAddr>, String> {
    let ports = &settings.ports;
    match (&settings.observe.metrics, settings.metrics_address) {
        (Metrics::Prometheus(listener), _) if listener.tls.is_some() => {
            Err("METRICS_PROMETHEUS_TLS_CERT: this build serves no TLS here".to_owned())
        }
        (_, Some(address)) => Ok(Some(address)),
        (Metrics::Prometheus(listener), None) => listener.address(ports.bind).map(Some),
        (Metrics::Off | Metrics::Otlp { .. }, None) => Ok(ports.metrics.map(|port| ports.address(port))),
    }
}

/// Responds to one request. `api_server_responds` is `None` on a platform that does not check the API server.
fn respond(
    request: &Request<impl Sized>,
    recorder: &PrometheusHandle,
    activator: &Activator,
    api_server_responds: Option<bool>,
) -> Response<Body> {
    let is_get = request.method() == Method::GET;
    match request.uri().path() {
        "/metrics" if is_get => metrics_response(recorder, activator),
        "/status" if is_get => status_response(activator, request.extensions().get()),
        "/unreachable" if is_get => Response::new(Body::full(activator.unreachable_pods().into())),
        "/tls-handshakes" if is_get => Response::new(Body::full(activator.revisions_with_tls_handshakes().into())),
        "/metrics" | "/status" | "/unreachable" | "/tls-handshakes" => empty_response(StatusCode::METHOD_NOT_ALLOWED),
        "/readyz" => health_response(activator.is_synced()),
        "/livez" => empty_response(StatusCode::OK),
        "/api-server" if let Some(responds) = api_server_responds => health_response(responds),
        _ => side::not_found(),
    }
}

fn metrics_response(recorder: &PrometheusHandle, activator: &Activator) -> Response<Body> {
    activator.read_memory();
    let text =
        recorder.render() + &log_writer::exposition() + &activator.exposition() + &activator.service_exposition();
    text_response(text, "text/plain; version=0.0.4; charset=utf-8")
}

fn status_response(activator: &Activator, peer: Option<&SocketAddr>) -> Response<Body> {
    let mut traffic = activator.traffic();
    // Any pod may reach this port, but the paths and clients of requests are only for users who may port-forward to it.
    if !peer.is_some_and(is_localhost) {
        for revision in &mut traffic {
            revision.outcomes.last_request = None;
        }
    }
    let status = serde_json::json!(Status { traffic, version: env!("CARGO_PKG_VERSION").to_owned() });
    text_response(format!("{status}\n"), "application/json")
}

/// Returns whether `peer` is `127.0.0.1` or `::1`. Other loopback addresses do not count, because a mesh's proxy
/// connects from such an address.
fn is_localhost(peer: &SocketAddr) -> bool {
    let ip = peer.ip().to_canonical();
    ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST
}

fn health_response(is_healthy: bool) -> Response<Body> {
    empty_response(if is_healthy { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE })
}

fn empty_response(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

fn text_response(text: String, content_type: &'static str) -> Response<Body> {
    let mut response = Response::new(Body::full(Bytes::from(text)));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
