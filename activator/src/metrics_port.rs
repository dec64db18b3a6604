//! The program's metrics port: metrics, status and health.

use activator::Activator;
use activator::traffic::Status;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Method, Request, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::server::side;
use metrics_exporter_prometheus::PrometheusHandle;
use runtime::telemetry::log_writer;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// `contact`: whether the API server responds, on a platform that checks it.
pub(crate) fn respond(
    request: &Request<impl Sized>,
    recorder: &PrometheusHandle,
    activator: &Activator,
    contact: Option<bool>,
) -> Response<Body> {
    let method = request.method();
    let status = match request.uri().path() {
        "/metrics" if method == Method::GET => None,
        "/status" if method == Method::GET => return traffic(activator, request.extensions().get()),
        "/unreachable" if method == Method::GET => {
            return Response::new(Body::full(activator.unreachable_pods().into()));
        }
        "/metrics" | "/status" | "/unreachable" => Some(StatusCode::METHOD_NOT_ALLOWED),
        "/readyz" if !activator.is_synced() => Some(StatusCode::SERVICE_UNAVAILABLE),
        "/readyz" | "/livez" => Some(StatusCode::OK),
        "/api-server" if let Some(is_reached) = contact => {
            Some(if is_reached { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE })
        }
        _ => return side::not_found(),
    };
    if let Some(status) = status {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = status;
        return response;
    }
    activator.read_memory();
    let text =
        recorder.render() + &log_writer::exposition() + &activator.exposition() + &activator.service_exposition();
    let mut response = Response::new(Body::full(Bytes::from(text)));
    let plain = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

fn traffic(activator: &Activator, peer: Option<&SocketAddr>) -> Response<Body> {
    let mut traffic = activator.traffic();
    // Any pod may reach this port, but paths and clients are only for those who may forward it. A mesh's proxy has
    // another loopback address.
    let own = [IpAddr::from(Ipv4Addr::LOCALHOST), IpAddr::from(Ipv6Addr::LOCALHOST)];
    if !peer.is_some_and(|peer| own.contains(&peer.ip().to_canonical())) {
        traffic.iter_mut().for_each(|traffic| traffic.outcomes.last_request = None);
    }
    let status = serde_json::json!(Status { traffic, version: env!("CARGO_PKG_VERSION").to_owned() });
    let mut response = Response::new(Body::full(Bytes::from(format!("{status}\n"))));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
