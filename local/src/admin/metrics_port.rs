//! `--metrics-listen`: a fixed address for Prometheus. Anybody who reaches it may ask, so it serves only the metrics.

use super::Source;
use anyhow::Context;
use autoscaler::diagnostics::admin::{self, Page};
use http::{Method, Request, StatusCode};
use http_proxy::server::side;
use runtime::net::listen::listen;
use runtime::shutdown::Shutdown;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;

pub(crate) fn open(address: SocketAddr) -> anyhow::Result<TcpListener> {
    let listener = listen(address).with_context(|| format!("--metrics-listen: cannot listen on {address}"))?;
    tracing::info!("metrics are at http://{}/metrics", listener.local_addr()?);
    Ok(listener)
}

pub(crate) async fn serve(listener: TcpListener, source: Source, shutdown: Shutdown) {
    let source = Arc::new(source);
    side::serve(listener, shutdown, move |request| std::future::ready(respond(&request, &source))).await;
}

fn respond(request: &Request<impl Sized>, source: &Source) -> Page {
    if request.uri().path() != "/metrics" {
        return admin::text_page(StatusCode::NOT_FOUND, "not found; try /metrics\n");
    }
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        return admin::text_page(StatusCode::METHOD_NOT_ALLOWED, "use GET\n");
    }
    admin::prometheus(source.exposition())
}
