//! The server's tower layers, and the `Push` and `Report` handlers.

use super::access::Scope;
use super::codec::{Decoded, Form, RowCache, StatCodec, Stats};
use super::connection::Peer;
use super::{Slot, refused};
use http::Request;
use model::stat::StatBatch;
use policy::load::timeline::report_time;
use proto::push::{PUSH, PushReply};
use proto::report::{REPORT, Receipt};
use runtime::clock;
use runtime::telemetry::stats;
use std::convert::Infallible;
use std::future::{Future, Ready, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio_stream::Stream;
use tonic::body::Body;
use tonic::server::{Grpc, StreamingService, UnaryService};
use tonic::{Response, Status, Streaming};

/// Cap on a batch's age; no window is longer.
const AGE_MAX: Duration = Duration::from_secs(3600);

/// An authorized caller.
#[derive(Clone)]
pub(super) struct Caller {
    peer: Arc<Peer>,
    scope: Scope,
}

/// Resets any call other than `Report` on a connection from the activators' reserve.
pub(super) fn check_reserve(mut request: Request<Body>) -> Result<(Arc<Peer>, Request<Body>), String> {
    let peer: Arc<Peer> = request.extensions_mut().remove().ok_or("the request has no connection info")?;
    if peer.streams_only && request.uri().path() != REPORT {
        refused("connections");
        return Err("the remaining connections are reserved for activators".to_owned());
    }
    Ok((peer, request))
}

/// Verifies the caller's token before any message is read.
pub(super) async fn authorize((peer, request): (Arc<Peer>, Request<Body>)) -> Result<(Caller, Request<Body>), Status> {
    let is_stream = request.uri().path() == REPORT;
    let scope = peer.shared.access.authorize(request.headers(), peer.address, is_stream).await?;
    peer.authorized.cancel();
    Ok((Caller { peer, scope }, request))
}

/// Routes a call. A generated server cannot do this, because the codec keeps per-stream state.
pub(super) async fn dispatch((caller, request): (Caller, Request<Body>)) -> Result<http::Response<Body>, Infallible> {
    let shared = &caller.peer.shared;
    let limit = caller.scope.message_bytes(shared.limits.message_bytes);
    let cache = RowCache::default();
    Ok(match request.uri().path() {
        PUSH => {
            let codec = StatCodec::<PushReply>::new(Form::Messages, &shared.names, &cache);
            Grpc::new(codec).max_decoding_message_size(limit).unary(Push(caller), request).await
        }
        REPORT => {
            let codec = StatCodec::<Receipt>::new(Form::Batch, &shared.names, &cache);
            Grpc::new(codec).max_decoding_message_size(limit).streaming(Report(caller, cache), request).await
        }
        _ => Status::unimplemented("unknown method; expected zeroscale.v1.Stats/Push or /Report").into_http(),
    })
}

impl Caller {
    /// Checks a message against the rate limit and the caller's scope, and passes it to the scaler.
    fn take(&self, decoded: Decoded, cache: Option<&RowCache>) -> Result<(), Status> {
        if self.peer.shared.shutdown.is_draining() {
            return Err(Status::unavailable("the autoscaler is shutting down"));
        }
        if !self.peer.rate.take() {
            refused("rate");
            let limit = self.peer.shared.limits.rate;
            return Err(Status::resource_exhausted(format!("more than {limit} messages a second on one connection")));
        }
        self.scope.check(&decoded.stats)?;
        let made = clock::now() - Duration::from_millis(decoded.head.age_millis).min(AGE_MAX);
        let at = if decoded.head.poke { made } else { report_time(made) };
        let taken = match decoded.stats {
            Stats::Each(stats) => {
                let batch = StatBatch { at, stats, poke: decoded.head.poke };
                self.peer.shared.intake.take(stats::Report { batch, responses: decoded.responses })
            }
            Stats::Rows(mut rows) => {
                let taken = self.peer.shared.intake.take_rows(at, rows.all());
                if let Some(cache) = cache {
                    *cache.lock() = rows;
                }
                taken
            }
        };
        if taken {
            return Ok(());
        }
        refused("queue");
        Err(Status::unavailable("stats queue is full; retry later"))
    }
}

struct Push(Caller);

impl UnaryService<Decoded> for Push {
    type Response = PushReply;
    type Future = Ready<Result<Response<PushReply>, Status>>;

    fn call(&mut self, request: tonic::Request<Decoded>) -> Self::Future {
        let taken = self.0.take(request.into_inner(), None);
        if taken.is_ok() {
            self.0.peer.shared.gauges.pushed.increment(1);
        }
        ready(taken.map(|()| Response::new(PushReply {})))
    }
}

struct Report(Caller, RowCache);

impl StreamingService<Decoded> for Report {
    type Response = Receipt;
    type ResponseStream = Receipts;
    type Future = Ready<Result<Response<Receipts>, Status>>;

    fn call(&mut self, request: tonic::Request<Streaming<Decoded>>) -> Self::Future {
        let caller = self.0.clone();
        let Some(slot) = Slot::stream(&caller.peer.shared) else {
            refused("streams");
            let limit = caller.peer.shared.limits.streams;
            return ready(Err(Status::resource_exhausted(format!("the limit of {limit} streams is reached"))));
        };
        let over = caller.peer.shared.shutdown.clone();
        let draining = Box::pin(async move { over.draining().await });
        let batches = request.into_inner();
        let cache = self.1.clone();
        ready(Ok(Response::new(Receipts { caller, batches, cache, draining, _slot: slot, ended: false })))
    }
}

/// Reads one batch per receipt polled, so a reporter that stops reading gets backpressure.
struct Receipts {
    caller: Caller,
    batches: Streaming<Decoded>,
    cache: RowCache,
    draining: Pin<Box<dyn Future<Output = ()> + Send>>,
    _slot: Slot,
    ended: bool,
}

impl Stream for Receipts {
    type Item = Result<Receipt, Status>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ended {
            return Poll::Ready(None);
        }
        if self.draining.as_mut().poll(cx).is_ready() {
            self.ended = true;
            return Poll::Ready(Some(Err(Status::unavailable("the autoscaler is shutting down"))));
        }
        let decoded = match Pin::new(&mut self.batches).poll_next(cx) {
            Poll::Ready(Some(Ok(decoded))) => decoded,
            Poll::Ready(Some(Err(status))) => {
                self.ended = true;
                return Poll::Ready(Some(Err(status)));
            }
            Poll::Ready(None) => return Poll::Ready(None),
            Poll::Pending => return Poll::Pending,
        };
        let number = decoded.head.number;
        let taken = self.caller.take(decoded, Some(&self.cache));
        match taken {
            Ok(()) => self.caller.peer.shared.gauges.reported.increment(1),
            Err(_) => self.ended = true,
        }
        Poll::Ready(Some(taken.map(|()| Receipt { number })))
    }
}
