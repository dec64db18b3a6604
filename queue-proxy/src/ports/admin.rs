//! The admin port (8022), which serves the app's preStop hook.

use crate::kubelet;
use crate::sidecar::Sidecar;
use http::{Request, Response, StatusCode};
use http_proxy::body::Body;
use http_proxy::message::fields::Fields;
use http_proxy::message::trust::UNKNOWN_PEER;
use http_proxy::server::side;
use hyper::body::Incoming;
use policy::sidecar::drain::Phase;
use runtime::shutdown::Shutdown;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::net::TcpListener;

/// The path that each app container's preStop hook calls.
const WAIT_FOR_DRAIN: &str = "/wait-for-drain";

/// Serves until `shutdown` drains.
pub(crate) async fn serve(sidecar: Arc<Sidecar>, listener: TcpListener, shutdown: Shutdown) {
    side::serve(listener, shutdown, move |request| respond(sidecar.clone(), request)).await;
}

/// Starts or joins a drain, and responds when the app may stop. Any method is accepted, as in Knative.
async fn respond(sidecar: Arc<Sidecar>, request: Request<Incoming>) -> Response<Body> {
    if request.uri().path() != WAIT_FOR_DRAIN {
        return side::not_found();
    }
    let peer = request.extensions().get::<SocketAddr>().map_or(UNKNOWN_PEER, |peer| peer.ip().to_canonical());
    let secret = sidecar.config.drain_secret.as_ref();
    let is_allowed_peer = sidecar.config.trust.peers.contains(peer)
        || kubelet::is_link_local_caller(peer, secret, &Fields::from_map(request.headers()));
    if !is_allowed_peer {
        return forbidden(peer, "caller is not in ZEROSCALE_TRUSTED_PEERS");
    }
    if secret.is_some_and(|secret| !secret.is_in(&Fields::from_map(request.headers()))) {
        return forbidden(peer, "X-Zeroscale-Secret does not match ZEROSCALE_DRAIN_SECRET");
    }
    tracing::info!(method = %request.method(), %peer, "Attached drain handler from user-container");
    sidecar.drain.hook().await;
    // Knative expects an app to finish its requests after SIGTERM. The app of an injected sidecar may not do so, and
    // its hook therefore waits for the last request.
    if sidecar.config.is_injected() && sidecar.drain.phase() == Phase::Closing {
        sidecar.drain_finished.wait().await;
    }
    Response::new(Body::empty())
}

fn forbidden(peer: IpAddr, cause: &str) -> Response<Body> {
    tracing::warn!(%peer, cause, "rejected a drain hook call");
    let mut response = Response::new(Body::full(format!("{cause}\n").into()));
    *response.status_mut() = StatusCode::FORBIDDEN;
    response
}
