//! Connects the HTTP server to the general and the fast path.

use super::{fast, proxy};
use crate::sidecar::Sidecar;
use http::{Request, Response};
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::message::grpc_status;
use http_proxy::protocol::h1::{Answered, FastRequest, Rules};
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::refusal;
use http_proxy::server::serve::{self, HttpService, Port, Settings};
use http_proxy::server::worker::Workers;
use std::pin::Pin;
use std::sync::Arc;

/// Serves the main port.
#[derive(Clone)]
pub(crate) struct ProxyService(pub(crate) Arc<Sidecar>);

impl ProxyService {
    /// Serves a port. The box makes this crate compile the request path, once and fully optimised;
    /// an unboxed future is compiled by each crate that polls it.
    #[inline(never)]
    pub(crate) fn serve(
        self,
        port: Port,
        workers: Workers,
        settings: Settings,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(serve::serve_port(port, workers, settings, self.0.closing.clone(), self))
    }
}

impl HttpService for ProxyService {
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<> {
        let sidecar = self.0.clone();
        async move {
            let is_grpc = sidecar.settings.grpc_errors && grpc_status::is_call(request.headers());
            let response = proxy(&sidecar, &downstream, request).await;
            if is_grpc { refusal::as_grpc(response) } else { response }
        }
    }

    fn is_strict(&self) -> bool {
        self.0.settings.respond_to_malformed_http2
    }

    fn client_timeouts(&self) -> ClientTimeouts {
        self.0.options.client_timeouts.in_mode(self.0.config.compat)
    }

    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let rules = self.0.settings.fast_path.then(|| Rules::of(downstream.ip(), &self.0.config.trust))?;
        let rules = rules.with_repeated_host(self.0.settings.repeated_host);
        let is_embedded = self.0.options.embedded;
        let rules = if is_embedded { rules.without_peer() } else { rules };
        Some(match &self.0.options.peer_secret {
            Some(secret) if is_embedded => rules.only_with_secret(secret),
            Some(secret) => rules.with_secret(secret),
            None => rules,
        })
    }

    fn fast(
        &self,
        downstream: &Arc<Downstream>,
        request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        fast::proxy(&self.0, downstream, request)
    }
}
