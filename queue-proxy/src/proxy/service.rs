//! Connects the HTTP server, or an activator in this process, to the request path.

use super::proxy;
use crate::sidecar::Sidecar;
use http_proxy::body::incoming::Incoming;
use http_proxy::message::request::RequestHead;
use http_proxy::scheduling::in_place;
use http_proxy::server::callee::Callee;
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::handled::Handled;
use http_proxy::server::serve::{self, Port, PortService, Settings};
use http_proxy::server::worker::{Worker, Workers};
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
        Box::pin(serve::serve_requests(port, workers, settings, self.sidecar.connections.clone(), self))
    }

    /// Serves calls, which count as the main port's connections.
    pub(crate) fn callee(self, worker: Worker) -> Arc<Callee> {
        let calls = self.sidecar.connections.clone();
        Callee::new(move |client, head, body| in_place::pinned(|| self.handle(client, head, body)), calls, worker)
    }
}

impl PortService for ProxyService {
    #[inline]
    fn handle(
        &self,
        downstream: &Arc<Downstream>,
        head: RequestHead,
        body: Incoming,
    ) -> impl Future<Output = Handled> + Send + 'static + use<> {
        proxy(self.sidecar.clone(), downstream.clone(), head, body)
    }

    fn is_strict(&self) -> bool {
        self.sidecar.settings.respond_to_malformed_http2
    }

    fn client_timeouts(&self) -> ClientTimeouts {
        self.sidecar.config.client_timeouts.in_mode(self.sidecar.config.compat)
    }

    fn note_tls_handshake(&self) {
        static WARNED: Once = Once::new();
        WARNED.call_once(|| tracing::warn!("a client sent a TLS handshake, but only clear-text HTTP can be proxied"));
    }
}
