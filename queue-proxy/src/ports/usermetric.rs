//! The request metrics port (9091), in Prometheus' text format.

use http_proxy::body::Body;
use http_proxy::server::side;
use request_telemetry::metrics::{self, Metrics};
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use tokio::net::TcpListener;

/// Serves until `shutdown` drains, which is after the main port has closed.
pub(crate) async fn serve(metrics: Arc<Metrics>, listener: TcpListener, shutdown: Shutdown) {
    side::serve(listener, shutdown, move |request| {
        let response = metrics::answer(&metrics, request.method(), request.uri().path()).map(Body::full);
        async move { response }
    })
    .await;
}
