//! Connects a listener to the request path.

use super::context::{InboundRequest, Session};
use super::route::{self, Outcome, Routed, Unverified};
use super::route_probe::RouteProbe;
use super::{admit_routed, auth, fast, forward, receive, small_body};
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
use tokio_util::either::Either;

/// Serves the requests of one listener.
#[derive(Clone)]
pub(crate) struct Proxy(pub(crate) Activator);

impl Proxy {
    /// Serves a port. The box makes this crate compile the request path, once and fully optimised;
    /// an unboxed future is compiled by each crate that polls it.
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
        // A future keeps space for its captures until it ends, so they are boxed first.
        let received = receive::general(self.0.clone(), downstream, request);
        async move {
            let forwarding = match received.and_then(|(session, request)| general(*session, request)) {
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

    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let shared = &self.0.shared;
        let fast_path = shared.behavior.fast_path
            && shared.observed(Observer::supports_fast_path)
            && !matches!(shared.listener, Listener::Additional(..));
        fast_path.then(|| Rules::to_pods(downstream.ip(), shared.trust()))
    }

    fn fast(
        &self,
        downstream: &Arc<Downstream>,
        mut request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        let mut session = receive::fast(self.0.clone(), downstream.clone(), &request);
        let admitted = match route::route(&mut session, &mut request) {
            Routed::Done(revision) => admit_routed(session, revision, &request).map_err(Either::Left),
            Routed::Unverified(found) => Err(Either::Right(Box::new((session, found)))),
        };
        async move {
            match admitted {
                Ok(ctx) => fast::forward(ctx, request).await,
                Err(Either::Left(response)) => Some(Answered::Whole(response)),
                Err(Either::Right(waiting)) => Some(Answered::Whole(Box::new(verify_fast(waiting, request).await))),
            }
        }
    }
}

/// [`verify`] for a fast request, which continues on the general path.
#[cold]
#[allow(clippy::boxed_local, reason = "the box keeps the caller's future small")]
fn verify_fast(waiting: Box<(Session, Box<Unverified>)>, request: FastRequest) -> Waiting {
    let (session, found) = *waiting;
    let request = InboundRequest::from_fast(request, &session.activator.shared.budgets.bytes);
    verify(session, found, request)
}

/// Authenticates the client, and goes on with the request.
#[cold]
fn verify(mut session: Session, found: Box<Unverified>, mut request: Box<InboundRequest>) -> Waiting {
    Box::pin(async move {
        let verified = auth::verify(&mut session, &found, &mut request).await;
        let revision = verified.and_then(|()| route::resume(&mut session, &found, &mut request.parts));
        drop(found);
        match after_routing(session, revision, request) {
            Ok(forwarding) => forwarding.await,
            Err(response) => *response,
        }
    })
}

/// Routes a request on the general path. The result is boxed if it must wait for a guard or for its body.
fn general(
    mut session: Session,
    mut request: Box<InboundRequest>,
) -> Result<impl Future<Output = Response<Body>>, Box<Response<Body>>> {
    let routed = match request.parts.extensions.remove::<RouteProbe>() {
        Some(probe) => probe.route(&mut session, &mut request.parts),
        None => route::route(&mut session, &mut request.parts),
    };
    match routed {
        Routed::Done(revision) => after_routing(session, revision, request),
        Routed::Unverified(found) => Ok(Either::Right(verify(session, found, request))),
    }
}

/// A response that first waits for a guard or for the request's body.
type Waiting = BoxFuture<'static, Response<Body>>;

#[inline(always)]
fn after_routing(
    session: Session,
    revision: Outcome,
    request: Box<InboundRequest>,
) -> Result<Either<impl Future<Output = Response<Body>>, Waiting>, Box<Response<Body>>> {
    if let (Ok(revision), Some(body)) = (&revision, &request.body) {
        body.charge_to(&PrefixBudget::shared(&revision.budgets.bytes));
    }
    match revision {
        Ok(revision) if small_body::is_awaited(&session, &revision, &request) => {
            Ok(Either::Right(Box::pin(async move {
                let arrived = small_body::wait(&session, &revision, &request).await;
                match admit_and_forward(session, arrived.map(|()| revision), request) {
                    Ok(forwarding) => forwarding.await,
                    Err(response) => *response,
                }
            })))
        }
        revision => admit_and_forward(session, revision, request).map(Either::Left),
    }
}

fn admit_and_forward(
    session: Session,
    revision: Outcome,
    mut request: Box<InboundRequest>,
) -> Result<impl Future<Output = Response<Body>>, Box<Response<Body>>> {
    let ctx = admit_routed(session, revision, &request.parts)?;
    headers::remove_revision(&mut request.parts.headers);
    Ok(forward(ctx, request))
}
