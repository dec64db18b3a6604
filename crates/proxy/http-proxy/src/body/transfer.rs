//! An upstream's response body on its way to the client, and the ways in which it can end early.

use super::deadline::Deadlines;
use super::meter::{Ended, Meter};
use super::rpc::RpcStream;
use super::{Body, BodyError};
use crate::client::Received;
use crate::message::reason_code::ReasonCode;
use crate::message::trailers;
use crate::protocol::h1::Spliced;
use crate::protocol::http2;
use crate::scheduling::in_place;
use crate::scheduling::wheel::Sleep;
use crate::server::graceful_close::Leave;
use bytes::Bytes;
use http_body::{Body as HttpBody, Frame, SizeHint};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::time::Instant;

pub(crate) type NextFrame = Option<Result<Frame<Bytes>, BodyError>>;

/// An upstream's response body, and how to pass it on.
pub struct Forwarded {
    pub received: Received,
    pub deadlines: Deadlines,
    /// False if a sidecar has already sanitized the trailers.
    pub is_from_app: bool,
    /// See [`crate::message::response::ResponseHead::reads_on`].
    pub reads_on: bool,
    /// With it, a body that is cut short ends with a status.
    pub rpc: Option<RpcStream>,
    /// A body of unknown length gets a proper end at its first pause after this has completed.
    pub leave: Option<Leave>,
}

/// A [`Transfer`] without the type of its meter.
pub(crate) trait UpstreamBody: Send {
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<NextFrame>;
    /// True once neither a frame nor an error follows.
    fn is_end_stream(&self) -> bool;
    fn size_hint(&self) -> SizeHint;
    /// How the upstream's side has ended, if it has.
    fn ended(&self) -> Option<Ended>;
    /// Called instead of [`UpstreamBody::poll_frame`] while the client is blocked, because the slot must still be
    /// released. Ready once a timeout has cut the body off.
    fn poll_cut(&mut self, cx: &mut Context<'_>) -> Poll<()>;
    /// See [`Received::send_request_body`].
    fn send_request_body(&mut self, cx: &mut Context<'_>);
    /// Drops the rest, and counts the body as whole.
    fn discard(&mut self);
    /// See [`Meter::stalled`].
    fn stalled(&mut self) {}

    fn splice(&mut self, _bytes_max: u64) -> Option<Spliced> {
        None
    }

    /// The timer of a body that has ended, for the next request.
    fn take_timer(&mut self) -> Option<Box<Sleep>> {
        None
    }

    /// See [`Received::is_sending`].
    fn is_sending(&self) -> bool {
        false
    }

    /// Whether the response has ended, and the exchange lasts until the request's body has too.
    fn awaits_upload(&self) -> bool {
        false
    }

    /// Sends the rest of that body. Ready when the exchange has ended.
    fn poll_upload(&mut self, _cx: &mut Context<'_>) -> Poll<()> {
        Poll::Ready(())
    }
}

pub(crate) struct Transfer<M: Meter> {
    /// `None` once the body has ended.
    upstream: Option<Forwarded>,
    /// When the head arrived, until the first wait. It spares a short response the clock.
    arrived: Option<Instant>,
    /// The reader has taken all that has arrived.
    is_awaited: bool,
    ended: Option<Ended>,
    /// After an early end: the status of the call, until the reader has taken it.
    status: Option<Box<Frame<Bytes>>>,
    /// The timeout that has cut off a body which can carry no status.
    timeout: Option<ReasonCode>,
    timer: Option<Box<Sleep>>,
    /// An upstream that has sent its whole response, and still gets the request's body.
    uploading: Option<Box<Uploading>>,
    meter: M,
}

struct Uploading {
    received: Received,
    /// Set after a 2xx. The meter then ends with the upload, and so holds the slot. After any other response, the upload
    /// lasts only while that is being written.
    deadlines: Option<Deadlines>,
}

impl Forwarded {
    /// The body for the client, whose head has arrived at the time `arrived`. The connection is released and `meter`
    /// ends at the last byte or at a timeout, even if the client is still reading.
    #[inline]
    pub fn into_body(self, arrived: Instant, meter: impl Meter + 'static) -> Body {
        Body::upstream(Transfer::new(self, arrived, meter))
    }
}

impl<M: Meter> Transfer<M> {
    #[inline]
    pub(crate) fn new(upstream: Forwarded, arrived: Instant, meter: M) -> Box<Transfer<M>> {
        let is_empty = upstream.received.is_end_stream();
        let mut transfer = in_place::boxed(|| Transfer {
            upstream: Some(upstream),
            arrived: Some(arrived),
            is_awaited: false,
            ended: None,
            status: None,
            timeout: None,
            timer: None,
            uploading: None,
            meter,
        });
        if is_empty {
            transfer.complete(arrived);
        }
        transfer
    }

    /// Returns the connection to its pool after the last byte.
    fn complete(&mut self, at: Instant) {
        let Some(Forwarded { received, deadlines, reads_on, .. }) = self.upstream.take() else { return };
        self.ended = Some(Ended::Whole);
        if received.is_sending() {
            return self.keep_uploading(received, reads_on.then_some(deadlines), at);
        }
        self.timer = Some(deadlines.into_timer());
        received.put_back_at(at);
        self.meter.ended(Ended::Whole, at);
    }

    #[cold]
    fn keep_uploading(&mut self, received: Received, mut deadlines: Option<Deadlines>, at: Instant) {
        match &mut deadlines {
            Some(deadlines) => deadlines.await_rest_of_upload(at),
            None => self.meter.ended(Ended::Whole, at),
        }
        self.uploading = Some(Box::new(Uploading { received, deadlines }));
    }

    /// Gives the upstream's side up before its end.
    #[cold]
    fn abort(&mut self, how: Ended) {
        if self.upstream.take().is_some() {
            self.ended = Some(how);
            self.meter.ended(how, Instant::now());
        }
    }

    /// Aborts, and gives a call the status of `reason`. False if the body is no call, or can carry none now.
    #[cold]
    fn interrupt(&mut self, reason: ReasonCode, how: Ended) -> bool {
        let status = self.upstream.as_ref().and_then(|upstream| upstream.rpc?.last_frame(reason));
        if let Some(frame) = &status {
            self.meter.passed(frame.data_ref().map_or(0, Bytes::len));
            frame.trailers_ref().inspect(|fields| self.meter.trailers(fields));
        }
        self.status = status.map(Box::new);
        self.abort(how);
        self.status.is_some()
    }

    #[cold]
    fn time_out(&mut self, reason: ReasonCode) {
        if !self.interrupt(reason, Ended::Limit(reason)) {
            self.timeout = Some(reason);
        }
    }

    /// What the reader gets once the upstream's side has ended.
    fn last_frame(&mut self) -> NextFrame {
        match self.timeout {
            Some(limit) => Some(Err(BodyError::Limit(limit))),
            None => self.status.take().map(|frame| Ok(*frame)),
        }
    }

    /// What the reader gets when the upstream's body fails.
    #[cold]
    fn fail(&mut self, error: BodyError) -> NextFrame {
        if let Some(reason) = self.upstream.as_ref().and_then(|upstream| upstream.deadlines.expired_at_sidecar()) {
            self.time_out(reason);
        } else if matches!(error, BodyError::Http2(http2::Error::Reset(_) | http2::Error::GivenUp(_))) {
            // A reset of this stream alone is the app's own reply, which the client would also get without us.
            self.abort(Ended::Broken);
        } else {
            self.interrupt(ReasonCode::StreamInterrupted, Ended::Broken);
        }
        self.last_frame().or(Some(Err(error)))
    }

    /// Called while the upstream sends nothing. Ready once a timeout or a drain has ended the body.
    #[inline]
    fn poll_pause(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(Forwarded { received, deadlines, rpc, leave, .. }) = &mut self.upstream else {
            return Poll::Ready(());
        };
        if let Poll::Ready(reason) = deadlines.poll_expired(cx) {
            self.time_out(reason);
            return Poll::Ready(());
        }
        let Some(leave) = leave else { return Poll::Pending };
        if received.size_hint().exact().is_some() || !rpc.as_ref().is_none_or(RpcStream::is_between_messages) {
            return Poll::Pending;
        }
        ready!(leave.as_mut().poll(cx));
        self.interrupt(ReasonCode::Draining, Ended::Whole);
        Poll::Ready(())
    }

    /// Accounts for a frame of the upstream.
    #[inline]
    fn advance(&mut self) {
        let Some(upstream) = &mut self.upstream else { return };
        let arrived = self.arrived.take();
        if upstream.received.is_end_stream() {
            self.complete(arrived.unwrap_or_else(Instant::now));
        } else {
            upstream.deadlines.wrote();
        }
    }
}

impl<M: Meter> UpstreamBody for Transfer<M> {
    fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<NextFrame> {
        let Some(upstream) = &mut self.upstream else { return Poll::Ready(self.last_frame()) };
        let mut polled = Pin::new(&mut upstream.received).poll_frame(cx);
        self.is_awaited = polled.is_pending();
        match &mut polled {
            Poll::Ready(Some(Ok(frame))) => {
                if let Some(data) = frame.data_ref() {
                    upstream.rpc.iter_mut().for_each(|rpc| rpc.pass(data));
                    self.meter.passed(data.len());
                } else if let Some(fields) = frame.trailers_mut() {
                    trailers::filter_response(fields, upstream.is_from_app);
                    self.meter.trailers(fields);
                }
                self.advance();
            }
            Poll::Ready(None) => self.complete(Instant::now()),
            Poll::Ready(Some(Err(_))) => return polled.map(|failed| self.fail(failed?.err()?)),
            Poll::Pending => {
                self.arrived = None;
                return self.poll_pause(cx).map(|()| self.last_frame());
            }
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.upstream.is_none() && self.status.is_none() && self.timeout.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        match &self.upstream {
            Some(upstream) => upstream.received.size_hint(),
            None if self.is_end_stream() => SizeHint::with_exact(0),
            // Unknown, so that a truncated response does not look complete.
            None => SizeHint::default(),
        }
    }

    fn ended(&self) -> Option<Ended> {
        self.ended
    }

    fn poll_cut(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.arrived = None;
        if let Some(Forwarded { received, deadlines, .. }) = &mut self.upstream {
            received.poll_blocked(cx);
            let expired =
                if self.is_awaited { deadlines.poll_expired(cx) } else { deadlines.poll_expired_while_blocked(cx) };
            self.time_out(ready!(expired));
        }
        if matches!(self.ended, Some(Ended::Limit(_))) { Poll::Ready(()) } else { Poll::Pending }
    }

    fn send_request_body(&mut self, cx: &mut Context<'_>) {
        self.upstream.iter_mut().for_each(|upstream| upstream.received.send_request_body(cx));
        self.uploading.iter_mut().for_each(|uploading| uploading.received.send_request_body(cx));
    }

    fn discard(&mut self) {
        self.abort(Ended::Whole);
    }

    fn stalled(&mut self) {
        self.meter.stalled();
    }

    fn splice(&mut self, bytes_max: u64) -> Option<Spliced> {
        let spliced = self.upstream.as_mut()?.received.splice(bytes_max)?;
        self.is_awaited = false;
        self.meter.passed(spliced.bytes());
        self.advance();
        Some(spliced)
    }

    fn take_timer(&mut self) -> Option<Box<Sleep>> {
        self.timer.take()
    }

    fn is_sending(&self) -> bool {
        match &self.upstream {
            Some(upstream) => upstream.received.is_sending(),
            None => self.uploading.as_ref().is_some_and(|uploading| uploading.received.is_sending()),
        }
    }

    fn awaits_upload(&self) -> bool {
        self.uploading.as_ref().is_some_and(|uploading| uploading.deadlines.is_some())
    }

    fn poll_upload(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(Uploading { received, deadlines: Some(deadlines) }) = self.uploading.as_deref_mut() else {
            return Poll::Ready(());
        };
        if received.poll_sent(cx).is_ready() {
            return Poll::Ready(());
        }
        deadlines.poll_expired(cx).map(|reason| tracing::debug!(%reason, "the rest of an upload was given up"))
    }
}

impl<M: Meter> Drop for Transfer<M> {
    fn drop(&mut self) {
        if self.upstream.is_some() {
            self.abort(Ended::Left);
        }
        match self.uploading.take().map(|uploading| *uploading) {
            Some(Uploading { received, deadlines: Some(_) }) => {
                if received.is_sending() {
                    received.give_up()
                } else {
                    received.put_back()
                }
                self.meter.ended(Ended::Whole, Instant::now());
            }
            Some(Uploading { received, deadlines: None }) => received.put_back(),
            None => {}
        }
    }
}
