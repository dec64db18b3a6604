//! The bodies of a request that an activator passes to a sidecar in its own process, without a socket between them.

use super::transfer::{NextFrame, UpstreamBody};
use super::upload::Upload;
use super::{Body, BodyError, Guard, Kind};
use crate::protocol::h1::{self, Interim, Spliced, Upgraded};
use crate::scheduling::waker_set::{Registration, WakerSet};
use crate::server::tunnel::Limits;
use http_body::{Body as _, SizeHint};
use runtime::shutdown::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::sync::oneshot;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// A request's body as the caller has it.
pub struct Passed {
    pub(super) body: Body,
    pub(super) upload: Option<Upload>,
    pub(super) interim: Option<Interim>,
    /// Takes the app's connection to the caller, if the request asks for another protocol.
    pub(super) upgrade: Option<oneshot::Sender<PodSide>>,
}

impl Passed {
    #[inline]
    pub(crate) fn new(
        body: Body,
        upload: Option<Upload>,
        interim: Option<Interim>,
        upgrade: Option<oneshot::Sender<PodSide>>,
    ) -> Passed {
        Passed { body, upload, interim, upgrade }
    }
}

/// The upstream's side of an upgraded connection.
pub struct PodSide {
    pub(crate) socket: Upgraded,
    pub(crate) sidecar: Option<Box<SidecarTunnel>>,
}

/// What a called sidecar asks of the caller's tunnel, which stands for its own too.
pub(crate) struct SidecarTunnel {
    pub(crate) limits: Limits,
    pub(crate) tunnels: Shutdown,
    pub(crate) guard: Guard,
}

/// The body of a called sidecar's response.
pub(crate) struct Called {
    /// `None` once the sidecar has stopped.
    open: Option<Open>,
    upgrade: Option<oneshot::Receiver<PodSide>>,
}

struct Open {
    body: Body,
    stop: Registration<Arc<WakerSet>>,
    /// The sidecar's drain waits for it.
    _request: TaskTrackerToken,
}

impl Called {
    #[inline]
    pub(crate) fn new(
        body: Body,
        stopped: Arc<WakerSet>,
        request: TaskTrackerToken,
        upgrade: Option<oneshot::Receiver<PodSide>>,
    ) -> Called {
        Called { open: Some(Open { body, stop: Registration::new(stopped), _request: request }), upgrade }
    }

    #[inline]
    pub(crate) fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<NextFrame> {
        if let Some(Open { body, stop, .. }) = &mut self.open {
            let polled = Pin::new(body).poll_frame(cx);
            if polled.is_ready() || stop.waits(cx.waker()) {
                return polled;
            }
        }
        self.open = None;
        Poll::Ready(Some(Err(BodyError::Http1(h1::BodyError::Truncated))))
    }

    /// Lets the sidecar's timeouts and its stop free its slot while the client is blocked.
    pub(crate) fn poll_blocked(&mut self, cx: &mut Context<'_>) {
        self.open.take_if(|open| !open.stop.waits(cx.waker()));
        if let Some(upstream) = self.upstream_mut() {
            // The next read reports the timeout.
            let _ = upstream.poll_cut(cx);
        }
    }

    #[inline]
    pub(crate) fn is_end_stream(&self) -> bool {
        self.open.as_ref().is_some_and(|open| open.body.is_end_stream())
    }

    #[inline]
    pub(crate) fn size_hint(&self) -> SizeHint {
        self.open.as_ref().map_or_else(SizeHint::default, |open| open.body.size_hint())
    }

    pub(crate) fn splice(&mut self, bytes_max: u64) -> Option<Spliced> {
        self.open.as_mut()?.body.splice(bytes_max)
    }

    #[inline]
    pub(crate) fn is_sending(&self) -> bool {
        matches!(&self.open, Some(Open { body: Body { kind: Kind::Upstream(body), .. }, .. }) if body.is_sending())
    }

    pub(crate) fn send_request_body(&mut self, cx: &mut Context<'_>) {
        self.open.iter_mut().for_each(|open| open.body.send_request_body(cx));
    }

    pub(crate) fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.upstream_mut().map_or(Poll::Ready(()), |upstream| upstream.poll_upload(cx))
    }

    /// Ends the exchange. Dropping the body would leave the rest of an upload to a task.
    #[inline]
    pub(crate) fn end(self) {
        if let Some(mut open) = self.open {
            open.body.kind = Kind::Empty;
        }
    }

    pub(crate) fn take_upgraded(&mut self) -> Option<PodSide> {
        self.upgrade.take()?.try_recv().ok()
    }

    fn upstream_mut(&mut self) -> Option<&mut dyn UpstreamBody> {
        match &mut self.open.as_mut()?.body.kind {
            Kind::Upstream(body) => Some(&mut **body),
            _ => None,
        }
    }
}
