//! The released `Service` trait, and the function that serves one.

use http::{Request, Response};
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::released::fast_request::{FastRequest, Rules};
use http_proxy::released::handler::Answered;
use http_proxy::released::service::{HttpService, serve_port};
use http_proxy::server::downstream::Downstream;
use http_proxy::server::serve::{Port, Settings};
use http_proxy::server::worker::Workers;
use runtime::shutdown::Shutdown;
use std::sync::Arc;

/// Handles requests.
pub trait Service: Clone + Send + Sync + 'static {
    /// Handles a request on the general path.
    fn whole(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<Self>;

    /// True to respond 400 to an HTTP/2 request with a connection-specific
    /// header, as Knative does. Otherwise its stream is reset.
    fn is_strict(&self) -> bool {
        false
    }

    /// How to rewrite this connection's fast requests; `None` disables the fast path.
    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let _ = downstream;
        None
    }

    /// Handles a fast request. `None` closes the connection.
    fn plain(
        &self,
        downstream: &Arc<Downstream>,
        request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        let _ = (downstream, request);
        std::future::ready(None)
    }
}

impl<H, F> Service for H
where
    H: Fn(Arc<Downstream>, Request<Incoming>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<Body>> + Send + 'static,
{
    fn whole(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<H, F> {
        self(downstream, request)
    }
}

/// [`serve_port`] for a [`Service`].
pub async fn serve<S: Service>(
    port: impl Into<Port>,
    workers: Workers,
    settings: Settings,
    shutdown: Shutdown,
    service: S,
) {
    serve_port(port, workers, settings, shutdown, Adapter(service)).await;
}

#[derive(Clone)]
struct Adapter<S>(S);

impl<S: Service> HttpService for Adapter<S> {
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<S> {
        self.0.whole(downstream, request)
    }

    fn is_strict(&self) -> bool {
        self.0.is_strict()
    }

    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        self.0.rules(downstream)
    }

    fn fast(
        &self,
        downstream: &Arc<Downstream>,
        request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        self.0.plain(downstream, request)
    }
}
