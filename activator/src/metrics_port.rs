//! The program's metrics port: metrics, status and health.

use activator::Activator;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Method, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::server::side;
use metrics_exporter_prometheus::PrometheusHandle;
use runtime::telemetry::log_writer;

/// `contact`: whether the API server responds, on a platform that checks it.
pub(crate) fn respond(
    method: &Method,
    path: &str,
    recorder: &PrometheusHandle,
    activator: &Activator,
    contact: Option<bool>,
) -> Response<Body> {
    let status = match path {
        "/metrics" if method == Method::GET => None,
        "/status" if method == Method::GET => return traffic(activator),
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
    let text = recorder.render() + &log_writer::exposition() + &activator.exposition();
    let mut response = Response::new(Body::full(Bytes::from(text)));
    let plain = HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, plain);
    response
}

fn traffic(activator: &Activator) -> Response<Body> {
    let status = serde_json::json!({"version": env!("CARGO_PKG_VERSION"), "traffic": activator.traffic()});
    let mut response = Response::new(Body::full(Bytes::from(format!("{status}\n"))));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
