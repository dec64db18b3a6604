//! The released ways to make a response and its body.

use crate::body::deadline::Deadlines;
use crate::body::meter::{Ended, Meter};
use crate::body::rpc::RpcStream;
use crate::body::transfer::{Forwarded, NextFrame, Transfer, UpstreamBody};
use crate::body::{Body, Guard};
use crate::client::Received;
use crate::message::headers::REASON;
use crate::server::refusal;
use http::Response;
use http_body::SizeHint;
use parking_lot::Mutex;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use tokio::time::Instant;

/// Where a response comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    App {
        /// A gRPC response, whose trailers can report a timeout.
        grpc: bool,
    },
    /// A sidecar, which has already sanitized it.
    Pod,
}

impl Body {
    /// A streaming response body. Its connection and `guard` are released at the last byte or on a
    /// timeout.
    pub fn carried(received: Received, origin: Origin, deadlines: Deadlines, guard: Guard) -> Body {
        let rpc = matches!(origin, Origin::App { grpc: true }).then(RpcStream::grpc);
        let forwarded = Forwarded { received, deadlines, is_from_app: origin != Origin::Pod, rpc, leave: None };
        let transfer = Transfer::new(forwarded, Instant::now(), Release(Some(guard)));
        let watched = Arc::new(Watched { transfer: Mutex::new(transfer), reader: Mutex::new(None) });
        watched.wake_by_ref();
        Body::upstream(Box::new(Shared(watched)))
    }
}

/// Converts an error response of ours to gRPC's trailers-only form. Handbacks and upstream responses are unchanged.
pub fn as_grpc(response: Response<Body>) -> Response<Body> {
    if !response.headers().contains_key(REASON) {
        return response;
    }
    let extensions = response.extensions().clone();
    let mut response = Response::from(refusal::as_grpc(response.into()));
    *response.extensions_mut() = extensions;
    response
}

struct Release(Option<Guard>);

impl Meter for Release {
    fn passed(&mut self, _: usize) {}

    fn ended(&mut self, _: Ended, _: Instant) {
        self.0 = None;
    }
}

/// A body that its timer cuts off itself, because another server does not poll it while the client is blocked.
struct Watched {
    transfer: Mutex<Box<Transfer<Release>>>,
    reader: Mutex<Option<Waker>>,
}

impl Wake for Watched {
    fn wake(self: Arc<Self>) {
        let is_cut = self.transfer.lock().poll_cut(&mut Context::from_waker(&self.clone().into())).is_ready();
        if let Some(reader) = self.reader.lock().take_if(|_| is_cut) {
            reader.wake();
        }
    }
}

struct Shared(Arc<Watched>);

impl Shared {
    /// Polls for the reader, and then gives the timer its own waker back.
    fn poll<T>(
        &self,
        cx: &mut Context<'_>,
        poll: impl FnOnce(&mut Transfer<Release>, &mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        let polled = poll(&mut self.0.transfer.lock(), cx);
        if polled.is_pending() {
            *self.0.reader.lock() = Some(cx.waker().clone());
        }
        self.0.wake_by_ref();
        polled
    }
}

impl UpstreamBody for Shared {
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<NextFrame> {
        self.poll(cx, Transfer::poll_frame)
    }

    fn is_end_stream(&self) -> bool {
        self.0.transfer.lock().is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.0.transfer.lock().size_hint()
    }

    fn ended(&self) -> Option<Ended> {
        self.0.transfer.lock().ended()
    }

    fn poll_cut(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.poll(cx, Transfer::poll_cut)
    }

    fn send_request_body(&mut self, cx: &mut Context<'_>) {
        self.0.transfer.lock().send_request_body(cx);
    }

    fn discard(&mut self) {
        self.0.transfer.lock().discard();
    }
}

impl Drop for Shared {
    /// The timer's waker keeps the transfer, so it must let go of its timer.
    fn drop(&mut self) {
        let mut transfer = self.0.transfer.lock();
        transfer.discard();
        transfer.take_timer();
    }
}
