//! A sidecar that its activator calls, because both run in one process.
//!
//! The request stays in its client's task, and on that worker. A call does what a connection would: dropping it cancels
//! the request, a drain refuses new calls and waits for the open ones, and a stop breaks those off.

use super::downstream::Downstream;
use super::handled::Handling;
use super::worker::Worker;
use crate::body::Body;
use crate::body::called::{Called, Passed};
use crate::body::incoming::Incoming;
use crate::body::upload::Upload;
use crate::client::delivery::Delivery;
use crate::client::{Received, SendError};
use crate::message::name::Name;
use crate::message::request::RequestHead;
use crate::message::response::Reply;
use crate::protocol::h1::Break;
use crate::scheduling::waker_set::{Registration, WakerSet};
use http::{Method, StatusCode};
use http_body_util::{BodyExt, Limited};
use model::service::Embedded;
use policy::admission::retry::{Failure, Repeat};
use runtime::shutdown::Shutdown;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::{fmt, io};
use tokio::sync::oneshot;

const CLOSED: &str = "the sidecar has closed";

type Handler = Box<dyn Fn(&Arc<Downstream>, RequestHead, Incoming) -> Handling + Send + Sync>;

pub struct Callee {
    /// Tells it from an earlier sidecar of the same pod.
    pub id: u64,
    handler: Handler,
    requests: Shutdown,
    /// Fired when `requests` stops. Cheaper for each request than awaiting that.
    stopped: Arc<WakerSet>,
    /// Serves the requests that no client has sent.
    worker: Worker,
}

impl Callee {
    /// `requests` tracks the calls. It must be stopped at last.
    pub fn new(
        handler: impl Fn(&Arc<Downstream>, RequestHead, Incoming) -> Handling + Send + Sync + 'static,
        requests: Shutdown,
        worker: Worker,
    ) -> Arc<Callee> {
        let stopped = Arc::<WakerSet>::default();
        worker.spawn({
            let requests = requests.clone();
            let stopped = stopped.clone();
            async move {
                requests.stopping().await;
                stopped.fire();
            }
        });
        Arc::new(Callee { id: fastrand::u64(..), handler: Box::new(handler), requests, stopped, worker })
    }

    /// The callee that a platform has published with a pod.
    pub fn of(sidecar: &Embedded) -> Option<Arc<Callee>> {
        sidecar.0.clone().downcast().ok()
    }

    /// Passes on a request of `client`, as [`crate::client::Pool::forward`] would send it. `upload` is the progress of
    /// its body.
    ///
    /// # Errors
    /// Those of a connection to a sidecar that has closed, or on which the request's body has failed.
    #[inline]
    pub async fn call(
        &self,
        client: &Arc<Downstream>,
        head: &RequestHead,
        body: Body,
        upload: Option<&Upload>,
        delivery: &mut Delivery,
    ) -> Result<Reply<Received>, SendError> {
        // Taken first, so that no drain ends between the check and the request.
        let request = self.requests.token();
        if self.requests.is_draining() {
            return Err(SendError::NotSent { cause: CLOSED.into() });
        }
        delivery.note_connected();
        let (to_caller, upgrade) = head.has(Name::Upgrade).then(oneshot::channel).unzip();
        let passed = Passed::new(body, upload.cloned(), delivery.interim.take(), to_caller);
        // The caller keeps its head for another attempt.
        let mut handling = (self.handler)(client, head.clone(), Incoming::Called(Box::new(passed)));
        let mut stop = Registration::new(&*self.stopped);
        let handled = poll_fn(|cx| match handling.as_mut().poll(cx) {
            Poll::Pending if !stop.waits(cx.waker()) => Poll::Ready(None),
            polled => polled.map(Some),
        });
        let Some(handled) = handled.await else { return Err(broken_off(delivery)) };
        let Reply { head: response, mut body } = handled.into_reply().await;
        if response.has(Name::Reason) {
            if upload.is_some_and(Upload::has_failed) {
                return Err(SendError::broken("the request body failed", Break::RequestBody));
            }
            if head.method == Method::HEAD {
                body = body.emptied();
            }
        }
        let body = Received::called(Called::new(body, self.stopped.clone(), request, upgrade));
        Ok(Reply { head: response, body })
    }

    /// Sends a request of our own, such as a probe. Call it on `worker`.
    ///
    /// # Errors
    /// See [`Callee::call`].
    pub async fn ask_on(&self, worker: &Worker, head: &RequestHead) -> Result<Reply<Received>, SendError> {
        let client = Downstream::own(worker.clone());
        self.call(&client, head, Body::empty(), None, &mut Delivery::new(Repeat::Never)).await
    }

    /// [`Callee::ask_on`] from any thread. Returns the status once the body has ended, or has had `body_bytes_max`.
    ///
    /// # Errors
    /// When the sidecar has closed.
    pub async fn ask(self: Arc<Self>, head: RequestHead, body_bytes_max: usize) -> io::Result<StatusCode> {
        let worker = self.worker.clone();
        let exchange = async move {
            let reply = self.ask_on(&self.worker, &head).await.map_err(|error| io::Error::other(error.to_string()))?;
            let mut body = Limited::new(reply.body, body_bytes_max);
            while let Some(Ok(_)) = body.frame().await {}
            Ok(reply.head.status())
        };
        worker.run(exchange).await?
    }
}

/// The error of a call that a stop has broken off. A request that may be sent again can go to another pod.
#[cold]
fn broken_off(delivery: &mut Delivery) -> SendError {
    let is_buffered = true;
    if delivery.attempts.may_retry(Failure::Dropped { was_reused: false }, delivery.repeat, is_buffered) {
        return SendError::NotSent { cause: CLOSED.into() };
    }
    SendError::broken(CLOSED, Break::BeforeAnswer)
}

impl fmt::Debug for Callee {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Callee").field("id", &self.id).finish_non_exhaustive()
    }
}
