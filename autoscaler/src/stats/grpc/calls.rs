//! The server's tower layers, and the `Push` and `Report` handlers.
//!
//! Each call passes [`check_reserve`], [`authorize`] and [`dispatch`], in that order. The reserve is the connections
//! beyond the connection limit, which only activators may use.

use super::Slot;
use super::access::Scope;
use super::codec::{Decoded, MessageType, RowCache, StatCodec, Stats};
use super::connection::Peer;
use crate::metrics::count_refusal;
use http::Request;
use model::stat::StatBatch;
use policy::load::timeline::report_time;
use proto::balance::Balance;
use proto::push::PUSH;
use proto::report::{REPORT, Receipt};
use runtime::clock;
use runtime::telemetry::stats;
use std::future::{Future, Ready, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::server::{Grpc, StreamingService, UnaryService};
use tonic::{Response, Status, Streaming};

/// The cap on the age that a batch claims. No window is longer than this.
const AGE_MAX: Duration = Duration::from_secs(3600);

/// An authorized caller.
#[derive(Clone)]
pub(super) struct Caller {
    peer: Arc<Peer>,
    scope: Scope,
}

/// Rejects any call other than `Report` on a connection from the activators' reserve. tonic resets a rejected call.
pub(super) fn check_reserve(mut request: Request<Body>) -> Result<(Arc<Peer>, Request<Body>), String> {
    let peer: Arc<Peer> = request.extensions_mut().remove().ok_or("the request has no connection info")?;
    if peer.uses_reserve && request.uri().path() != REPORT {
        count_refusal("connections");
        return Err("the remaining connections are reserved for activators".to_owned());
    }
    Ok((peer, request))
}

/// Verifies the caller's token before any message is read.
pub(super) async fn authorize((peer, request): (Arc<Peer>, Request<Body>)) -> Result<(Caller, Request<Body>), Status> {
    let is_stream = request.uri().path() == REPORT;
    let scope = peer.shared.access.authorize(request.headers(), peer.address, is_stream).await?;
    // This stops the timeout that closes a connection without an authorized call.
    peer.authorized.cancel();
    Ok((Caller { peer, scope }, request))
}

/// Routes a call. A generated server cannot do this, because the codec keeps per-stream state.
pub(super) async fn dispatch((caller, request): (Caller, Request<Body>)) -> Result<http::Response<Body>, !> {
    let shared = &caller.peer.shared;
    let limit = caller.scope.message_bytes_max(shared.limits.message_bytes);
    let cache = RowCache::default();
    let response = match request.uri().path() {
        PUSH => {
            let codec = StatCodec::<Balance>::new(MessageType::Push, &shared.names, &cache);
            Grpc::new(codec).max_decoding_message_size(limit).unary(Push { caller }, request).await
        }
        REPORT => {
            let codec = StatCodec::<Receipt>::new(MessageType::Batch, &shared.names, &cache);
            Grpc::new(codec).max_decoding_message_size(limit).streaming(Report { caller, cache }, request).await
        }
        _ => Status::unimplemented("unknown method; expected zeroscale.v1.Stats/Push or /Report").into_http(),
    };
    Ok(response)
}

impl Caller {
    /// Checks a message against the rate limit and the caller's scope, and passes it to the scaler. `cache` holds the
    /// previous batch of a `Report` stream; a `Push` has none.
    fn accept(&self, message: Decoded, cache: Option<&RowCache>) -> Result<(), Status> {
        let shared = &self.peer.shared;
        if shared.shutdown.is_draining() {
            return Err(shutting_down());
        }
        if !self.peer.rate.try_acquire() {
            count_refusal("rate");
            let limit = shared.limits.rate;
            return Err(Status::resource_exhausted(format!("more than {limit} messages a second on one connection")));
        }
        self.scope.check(&message.stats)?;
        if !self.deliver(message, cache) {
            count_refusal("queue");
            return Err(Status::unavailable("stats queue is full; retry later"));
        }
        Ok(())
    }

    /// Passes a message to the scaler, and puts its rows back into `cache`. Returns false if the queue is full.
    fn deliver(&self, message: Decoded, cache: Option<&RowCache>) -> bool {
        let Decoded { head, stats, responses } = message;
        let intake = &self.peer.shared.intake;
        let age = Duration::from_millis(head.age_millis).min(AGE_MAX);
        let made_at = clock::now() - age;
        // A poke is an urgent batch that is sent between the regular reports, so its time is not aligned with theirs.
        let at = if head.poke { made_at } else { report_time(made_at) };
        match stats {
            Stats::List(stats) => {
                let batch = StatBatch { at, stats, poke: head.poke };
                intake.deliver(stats::Report { batch, responses })
            }
            Stats::Rows(mut rows) => {
                let is_delivered = intake.deliver_rows(at, rows.as_mut_slice());
                if let Some(cache) = cache {
                    *cache.lock() = rows;
                }
                is_delivered
            }
        }
    }
}

fn shutting_down() -> Status {
    Status::unavailable("the autoscaler is shutting down")
}

/// The handler of `Push`, the unary call in which a sidecar sends one message.
struct Push {
    caller: Caller,
}

impl UnaryService<Decoded> for Push {
    type Response = Balance;
    type Future = Ready<Result<Response<Balance>, Status>>;

    fn call(&mut self, request: tonic::Request<Decoded>) -> Self::Future {
        let message = request.into_inner();
        let sender = match &message.stats {
            Stats::List(stats) => stats.first().map(|(revision, stat)| (revision.clone(), stat.pod_name.clone())),
            Stats::Rows(_) => None,
        };
        if let Err(status) = self.caller.accept(message, None) {
            return ready(Err(status));
        }
        let shared = &self.caller.peer.shared;
        shared.messages.pushed.increment(1);
        let balance = sender.and_then(|(revision, pod)| shared.intake.balance(&revision, &pod));
        ready(Ok(Response::new(balance.unwrap_or_default())))
    }
}

/// The handler of `Report`, the call in which an activator streams batches and gets a receipt for each.
struct Report {
    caller: Caller,
    cache: RowCache,
}

impl StreamingService<Decoded> for Report {
    type Response = Receipt;
    type ResponseStream = Receipts;
    type Future = Ready<Result<Response<Receipts>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<Decoded>>) -> Self::Future {
        let shared = &self.caller.peer.shared;
        let Some(slot) = Slot::try_for_stream(shared) else {
            count_refusal("streams");
            let limit = shared.limits.streams;
            return ready(Err(Status::resource_exhausted(format!("the limit of {limit} streams is reached"))));
        };
        let shutdown = shared.shutdown.clone();
        let receipts = Receipts {
            caller: self.caller.clone(),
            batches: request.into_inner(),
            cache: self.cache.clone(),
            draining: Box::pin(async move { shutdown.draining().await }),
            _slot: slot,
            has_failed: false,
        };
        ready(Ok(Response::new(receipts)))
    }
}

/// The response stream of `Report`. It reads a batch only when it is polled for the next receipt, so an activator
/// that stops reading receipts gets backpressure.
struct Receipts {
    caller: Caller,
    batches: Streaming<Decoded>,
    cache: RowCache,
    /// Resolves when the drain begins.
    draining: Pin<Box<dyn Future<Output = ()> + Send>>,
    _slot: Slot,
    /// Whether the stream has yielded an error, which ends it.
    has_failed: bool,
}

impl Receipts {
    /// Passes a batch to the scaler and returns its receipt.
    fn acknowledge(&self, batch: Decoded) -> Result<Receipt, Status> {
        let number = batch.head.number;
        self.caller.accept(batch, Some(&self.cache))?;
        self.caller.peer.shared.messages.reported.increment(1);
        Ok(Receipt { number })
    }
}

impl Stream for Receipts {
    type Item = Result<Receipt, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.has_failed {
            return Poll::Ready(None);
        }
        if self.draining.as_mut().poll(cx).is_ready() {
            self.has_failed = true;
            return Poll::Ready(Some(Err(shutting_down())));
        }
        let result = match Pin::new(&mut self.batches).poll_next(cx) {
            Poll::Ready(Some(Ok(batch))) => self.acknowledge(batch),
            Poll::Ready(Some(Err(status))) => Err(status),
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Pending => return Poll::Pending,
        };
        self.has_failed = result.is_err();
        Poll::Ready(Some(result))
    }
}
