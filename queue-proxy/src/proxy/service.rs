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
use std::sync::{Arc, Once};

/// Serves the main port.
#[derive(Clone)]
pub(crate) struct ProxyService {
    sidecar: Arc<Sidecar>,
}

impl ProxyService {
    pub(crate) fn new(sidecar: Arc<Sidecar>) -> ProxyService {
        ProxyService { sidecar }
    }

    /// Serves a port. The future is boxed so that this crate compiles the request path, once and fully optimised. An
    /// unboxed future would be compiled by each crate that polls it.
    #[inline(never)]
    pub(crate) fn serve(
        self,
        port: Port,
        workers: Workers,
        settings: Settings,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(serve::serve_port(port, workers, settings, self.sidecar.connections.clone(), self))
    }
}

impl HttpService for ProxyService {
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<> {
        let sidecar = self.sidecar.clone();
        async move {
            let wants_grpc_errors = sidecar.settings.grpc_errors && grpc_status::is_call(request.headers());
            let response = proxy(&sidecar, &downstream, request).await;
            if wants_grpc_errors { refusal::as_grpc(response) } else { response }
        }
    }

    fn is_strict(&self) -> bool {
        self.sidecar.settings.respond_to_malformed_http2
    }

    fn client_timeouts(&self) -> ClientTimeouts {
        self.sidecar.options.client_timeouts.in_mode(self.sidecar.config.compat)
    }

    fn note_tls_handshake(&self) {
        static WARNED: Once = Once::new();
        WARNED.call_once(|| tracing::warn!("a client sent a TLS handshake, but only clear-text HTTP can be proxied"));
    }

    /// Returns the rules by which the fast path rewrites this connection's requests, or `None` if the fast path is off.
    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let Sidecar { config, options, settings, .. } = &*self.sidecar;
        if !settings.fast_path {
            return None;
        }
        let mut rules = Rules::of(downstream.ip(), &config.trust)
            .with_repeated_host(settings.repeated_host)
            .naming_peer(options.name_peer);
        if options.embedded {
            // The activator in the same process is left out of `X-Forwarded-For`.
            rules = rules.without_peer();
        }
        if let Some(secret) = &options.peer_secret {
            // An embedded sidecar leaves a request without the secret to the general path, which refuses it. Any other
            // sidecar serves such a request, but ignores its internal headers.
            rules = if options.embedded { rules.only_with_secret(secret) } else { rules.with_secret(secret) };
        }
        Some(rules)
    }

    fn fast(
        &self,
        downstream: &Arc<Downstream>,
        request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        fast::proxy(&self.sidecar, downstream, request)
    }
}
