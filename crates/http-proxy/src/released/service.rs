//! The released service of a port, which gets each request either in parts or as a fast request.

use super::fast_request::{FastRequest, Rules};
use super::handler::{self, Answered, Answering, Turn};
use crate::body::Body;
use crate::body::incoming::Incoming;
use crate::message::request::RequestHead;
use crate::server::downstream::Downstream;
use crate::server::handled::{Handled, Handling, HeldRequest};
use crate::server::serve::{Port, PortService, Settings, serve_requests};
use crate::server::worker::Workers;
use http::{Request, Response};
use runtime::shutdown::Shutdown;
use std::convert::identity;
use std::future::Future;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// Handles requests.
pub trait HttpService: Clone + Send + Sync + 'static {
    /// Handles any request but a fast one.
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<Self>;

    /// See [`PortService::is_strict`].
    fn is_strict(&self) -> bool {
        false
    }

    /// How to rewrite this connection's fast requests; with `None` there are none.
    fn rules(&self, downstream: &Downstream) -> Option<Rules> {
        let _ = downstream;
        None
    }

    /// Handles a fast request. `None` closes the connection.
    fn fast(
        &self,
        downstream: &Arc<Downstream>,
        request: FastRequest,
    ) -> impl Future<Output = Option<Answered<Body>>> + Send {
        let _ = (downstream, request);
        std::future::ready(None)
    }
}

impl<H, F> HttpService for H
where
    H: Fn(Arc<Downstream>, Request<Incoming>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<Body>> + Send + 'static,
{
    fn general(
        &self,
        downstream: Arc<Downstream>,
        request: Request<Incoming>,
    ) -> impl Future<Output = Response<Body>> + Send + 'static + use<H, F> {
        self(downstream, request)
    }
}

/// See [`serve_requests`].
pub async fn serve_port<S: HttpService>(
    port: impl Into<Port>,
    workers: Workers,
    settings: Settings,
    shutdown: Shutdown,
    service: S,
) {
    serve_requests(port, workers, settings, shutdown, Adapter(service)).await;
}

struct Adapter<S>(S);

impl<S: HttpService> PortService for Adapter<S> {
    fn handle(
        &self,
        downstream: &Arc<Downstream>,
        head: RequestHead,
        mut body: Incoming,
    ) -> impl Future<Output = Handled> + Send + 'static + use<S> {
        let service = self.0.clone();
        let downstream = downstream.clone();
        async move {
            if let Incoming::Http1(body) = &mut body
                && !downstream.fds_scarce
                && let Some(rules) = service.rules(&downstream)
                && let Some(bytes) = rules.accept(&head, body)
            {
                return handled(service.fast(&downstream, rules.rewrite(head, bytes, body.interim())).await);
            }
            let request = Request::from_parts((&head).into(), body);
            drop(head);
            Handled::Reply(service.general(downstream, request).await.into())
        }
    }

    fn is_strict(&self) -> bool {
        self.0.is_strict()
    }
}

fn handled(answered: Option<Answered<Body>>) -> Handled {
    handler::handled(answered, identity, identity, |turn| Box::new(Queued::Waiting(turn)) as Box<dyn HeldRequest>)
}

enum Queued {
    Waiting(Turn<Body>),
    Ready(Answering<Body>),
}

impl HeldRequest for Queued {
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Queued::Waiting(turn) = self {
            *self = Queued::Ready(ready!(turn.as_mut().poll(cx)));
        }
        Poll::Ready(())
    }

    fn resume(self: Box<Self>) -> Handling {
        Box::pin(async move {
            let responding = match *self {
                Queued::Waiting(turn) => turn.await,
                Queued::Ready(responding) => responding,
            };
            handled(responding.await)
        })
    }
}
