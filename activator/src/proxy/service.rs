//! Connects a listener to the request path.
//!
//! A request is routed and admitted before its future is created, so that the future stays small.

use super::context::{InboundRequest, Session};
use super::route::{self, Outcome, Routed, Unverified};
use super::route_probe::RouteProbe;
use super::{Next, admit_routed, auth, queue, receive, respond_now, small_body};
use crate::routing::filters::Matched;
use crate::{Activator, Listener};
use futures::future::{BoxFuture, Either};
use http_proxy::body::incoming::Incoming;
use http_proxy::message::request::RequestHead;
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::handled::{Handled, Handling};
use http_proxy::server::serve::{self, Port, PortService, Settings};
use http_proxy::server::worker::Workers;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use tokio::time::Instant;

/// Serves the requests of one listener.
#[derive(Clone)]
pub(crate) struct Proxy(pub(crate) Activator);

impl Proxy {
    /// Serves a port.
    ///
    /// The future is boxed so that this crate compiles the request path, once and fully optimised. An unboxed future
    /// would be compiled by each crate that polls it.
    #[inline(never)]
    pub(crate) fn serve(
        self,
        port: Port,
        workers: Workers,
        settings: Settings,
        shutdown: Shutdown,
    ) -> BoxFuture<'static, ()> {
        Box::pin(serve::serve_requests(port, workers, settings, shutdown, self))
    }
}

impl PortService for Proxy {
    fn handle(
        &self,
        downstream: &Arc<Downstream>,
        mut head: RequestHead,
        body: Incoming,
    ) -> impl Future<Output = Handled> + Send + 'static + use<> {
        // A route probe is taken out first, so that it is neither stripped as untrusted nor taken for another probe.
        let route_probe = RouteProbe::take(&mut head, &self.0.shared);
        let (mut session, mut request) = match receive::receive(self.0.clone(), downstream.clone(), head, body) {
            Ok(received) => received,
            Err(reply) => return respond_now(reply),
        };
        let routed = match route_probe {
            Some(probe) => probe.route(&mut session, &mut request.head),
            None => route::route(&mut session, &mut request.head),
        };
        match routed {
            Routed::Done(routed) => after_routing(session, routed, request),
            Routed::Unverified(unverified) => Either::Right(verify(session, unverified, request)),
        }
    }

    fn is_strict(&self) -> bool {
        self.0.shared.behavior.knative_responses
    }

    fn client_timeouts(&self) -> ClientTimeouts {
        let shared = &self.0.shared;
        shared.config.client_timeouts.in_mode(shared.config.compat)
    }

    fn charges_connections(&self) -> bool {
        true
    }

    fn note_tls_handshake(&self) {
        if let Listener::Revision(revision) | Listener::Additional(revision, _) = &self.0.shared.listener {
            revision.events.lock().last_tls_handshake = Some(Instant::now());
        }
    }
}

/// Authenticates the client, then completes the routing.
#[cold]
fn verify(mut session: Session, unverified: Box<Unverified>, mut request: InboundRequest) -> Handling {
    session.is_delayed = true;
    request.shrink();
    Box::pin(async move {
        let verified = auth::verify(&mut session, &unverified, &mut request).await;
        if verified.is_err() {
            session.matched = Matched::stopped(&unverified.rule);
        }
        let routed = verified.and_then(|()| route::resume(&mut session, &unverified, &mut request.head));
        drop(unverified);
        after_routing(session, routed, request).await
    })
}

/// Admits a routed request. If [`small_body`] requires it, the request waits for its body first.
#[inline(always)]
fn after_routing(mut session: Session, routed: Outcome, mut request: InboundRequest) -> Next {
    let Ok(revision) = &routed else { return admit_routed(session, routed, request) };
    let Some(body) = request.body.streamed() else { return admit_routed(session, routed, request) };
    // From here on, the buffered body counts against its revision's budget.
    body.charge_to(&revision.budgets.bytes);
    if !small_body::is_awaited(&session, revision, body) {
        return admit_routed(session, routed, request);
    }
    let revision = revision.clone();
    session.is_delayed = true;
    queue::shrink(&session, &mut request);
    Either::Right(Box::pin(async move {
        let body_arrived = small_body::wait(&session, &revision, &request).await;
        admit_routed(session, body_arrived.map(|()| revision), request).await
    }))
}
