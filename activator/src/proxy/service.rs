//! Connects a listener to the request path.

use super::context::{InboundRequest, Session};
use super::route_probe::RouteProbe;
use super::{begin, fast, forward, receive};
use crate::Activator;
use http::{Request, Response};
use observe::Observer;
use plumbing::body::Body;
use plumbing::body::incoming::Incoming;
use plumbing::message::headers;
use plumbing::protocol::h1::{Answered, FastRequest, Rules};
use plumbing::server::downstream::Downstream;
use plumbing::server::serve::Service;
use std::sync::Arc;

/// Serves the requests of one listener.
#[derive(Clone)]
pub(crate) struct Proxy(pub(crate) Activator);

impl Service for Proxy {
    fn whole(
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

    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let shared = &self.0.shared;
        let fast_path = shared.behavior.fast_path && shared.observed(Observer::supports_fast_path);
        fast_path.then(|| Rules::to_pods(downstream.ip(), shared.trust()))
    }

    fn plain(
        &self,
        downstream: &Arc<Downstream>,
        mut request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        let admitted = begin(receive::fast(self.0.clone(), downstream.clone(), &request), &mut request);
        async move {
            match admitted {
                Ok(ctx) => fast::forward(ctx, request).await,
                Err(response) => Some(Answered::Whole(response)),
            }
        }
    }
}

fn general(
    session: Session,
    mut request: Box<InboundRequest>,
) -> Result<impl Future<Output = Response<Body>>, Box<Response<Body>>> {
    let ctx = match request.parts.extensions.remove::<RouteProbe>() {
        Some(probe) => probe.begin(session, &mut request.parts)?,
        None => begin(session, &mut request.parts)?,
    };
    headers::remove_revision(&mut request.parts.headers);
    request.body.iter().for_each(|body| body.charge_to(&ctx.revision.budget));
    Ok(forward(ctx, request))
}
