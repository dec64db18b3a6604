//! Connects a listener to the request path.
//!
//! The server calls `fast` with a simple HTTP/1 request in its wire format, and `general` with any other request. Both
//! route and admit the request before they create its future, so that the future stays small.

use super::context::{InboundRequest, Session};
use super::route::{self, Outcome, Routed, Unverified};
use super::route_probe::RouteProbe;
use super::{admit_routed, auth, fast, forward, receive, small_body};
use crate::routing::filters::Matched;
use crate::{Activator, Listener};
use futures::future::BoxFuture;
use http::{Request, Response};
use http_proxy::body::Body;
use http_proxy::body::incoming::Incoming;
use http_proxy::body::replay::PrefixBudget;
use http_proxy::message::headers;
use http_proxy::protocol::h1::{Answered, FastRequest, Rules};
use http_proxy::server::client_timeouts::ClientTimeouts;
use http_proxy::server::downstream::Downstream;
use http_proxy::server::serve::{self, HttpService, Port, Settings};
use http_proxy::server::worker::Workers;
use observe::Observer;
use runtime::shutdown::Shutdown;
use std::sync::Arc;
use tokio::time::Instant;
use tokio_util::either::Either;

/// Serves the requests of one listener.
#[derive(Clone)]
pub(crate) struct Proxy(pub(crate) Activator);

/// The rest of a request that must first wait for a guard or for its body. It is boxed, so that it does not enlarge the
/// futures of other requests.
type Deferred = BoxFuture<'static, Response<Body>>;

/// Why a request on the fast path has not been admitted.
enum NotAdmitted {
    /// Routing or admission has produced the response.
    Respond(Box<Response<Body>>),
    /// The client must be authenticated first.
    Authenticate(Box<(Session, Box<Unverified>)>),
}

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
        Box::pin(serve::serve_port(port, workers, settings, shutdown, self))
    }
}

impl HttpService for Proxy {
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<> {
        // A future keeps space for its captures until it ends, so they are boxed before the future is created.
        let received = receive::general(self.0.clone(), downstream, request);
        async move {
            let forwarding = match received.and_then(|(session, request)| route_general(*session, request)) {
                Ok(forwarding) => forwarding,
                Err(response) => return *response,
            };
            forwarding.await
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

    /// Returns how the codec rewrites a request on the fast path, or `None` to turn that path off.
    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let shared = &self.0.shared;
        let allows_fast_path = shared.behavior.fast_path
            && shared.observed(Observer::supports_fast_path)
            && !matches!(shared.listener, Listener::Additional(..));
        allows_fast_path.then(|| Rules::to_pods(downstream.ip(), shared.trust()).naming_peer(shared.name_peer()))
    }

    fn fast(
        &self,
        downstream: &Arc<Downstream>,
        mut request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        let mut session = receive::fast(self.0.clone(), downstream.clone(), &request);
        let admitted = match route::route(&mut session, &mut request) {
            Routed::Done(routed) => admit_routed(session, routed, &mut request).map_err(NotAdmitted::Respond),
            Routed::Unverified(unverified) => Err(NotAdmitted::Authenticate(Box::new((session, unverified)))),
        };
        async move {
            match admitted {
                Ok(ctx) => fast::forward(ctx, request).await,
                Err(NotAdmitted::Respond(response)) => Some(Answered::Whole(response)),
                Err(NotAdmitted::Authenticate(pending)) => {
                    Some(Answered::Whole(Box::new(verify_fast(pending, request).await)))
                }
            }
        }
    }
}

/// Moves a fast request to the general path, and calls [`verify`].
#[cold]
#[allow(clippy::boxed_local, reason = "the box keeps the caller's future small")]
fn verify_fast(pending: Box<(Session, Box<Unverified>)>, request: FastRequest) -> Deferred {
    let (session, unverified) = *pending;
    let request = InboundRequest::from_fast(request, &session.activator.shared.budgets.bytes);
    verify(session, unverified, request)
}

/// Authenticates the client, then completes the routing and forwards the request.
#[cold]
fn verify(mut session: Session, unverified: Box<Unverified>, mut request: Box<InboundRequest>) -> Deferred {
    Box::pin(async move {
        let verified = auth::verify(&mut session, &unverified, &mut request).await;
        if verified.is_err() {
            session.matched = Matched::stopped(&unverified.rule);
        }
        let routed = verified.and_then(|()| route::resume(&mut session, &unverified, &mut request.parts));
        drop(unverified);
        match after_routing(session, routed, request) {
            Ok(forwarding) => forwarding.await,
            Err(response) => *response,
        }
    })
}

/// Routes a request on the general path. Returns the future that forwards it, or as `Err` an immediate response.
fn route_general(
    mut session: Session,
    mut request: Box<InboundRequest>,
) -> Result<impl Future<Output = Response<Body>>, Box<Response<Body>>> {
    let routed = match request.parts.extensions.remove::<RouteProbe>() {
        Some(probe) => probe.route(&mut session, &mut request.parts),
        None => route::route(&mut session, &mut request.parts),
    };
    match routed {
        Routed::Done(routed) => after_routing(session, routed, request),
        Routed::Unverified(unverified) => Ok(Either::Right(verify(session, unverified, request))),
    }
}

/// Returns the future that forwards a routed request, or as `Err` an immediate response. If [`small_body`] requires it,
/// the future waits for the body before the request is admitted.
#[inline(always)]
fn after_routing(
    session: Session,
    routed: Outcome,
    request: Box<InboundRequest>,
) -> Result<Either<impl Future<Output = Response<Body>>, Deferred>, Box<Response<Body>>> {
    // From here on, the buffered body counts against its revision's budget.
    if let Ok(revision) = &routed
        && let Some(body) = &request.body
    {
        body.charge_to(&PrefixBudget::shared(&revision.budgets.bytes));
    }
    match routed {
        Ok(revision) if small_body::is_awaited(&session, &revision, &request) => {
            Ok(Either::Right(Box::pin(async move {
                let body_arrived = small_body::wait(&session, &revision, &request).await;
                match admit_and_forward(session, body_arrived.map(|()| revision), request) {
                    Ok(forwarding) => forwarding.await,
                    Err(response) => *response,
                }
            })))
        }
        routed => admit_and_forward(session, routed, request).map(Either::Left),
    }
}

fn admit_and_forward(
    session: Session,
    routed: Outcome,
    mut request: Box<InboundRequest>,
) -> Result<impl Future<Output = Response<Body>>, Box<Response<Body>>> {
    let ctx = admit_routed(session, routed, &mut request.parts)?;
    headers::remove_revision(&mut request.parts.headers);
    Ok(forward(ctx, request))
}
