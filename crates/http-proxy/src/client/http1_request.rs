//! One request to an HTTP/1 server, and its retries.

use super::delivery::{self, Awaited, Delivery, RETRY_BYTES_MAX, is_buffered};
use super::http1::{Home, Http1, Idle};
use super::{FastOutcome, Pool, Received, SendError, pass_on};
use crate::admission::memory;
use crate::body::Body;
use crate::body::replay::{PREFIX_BYTES_MAX, ReplayBody};
use crate::client::idle::Stake;
use crate::message::headers;
use crate::message::raw_head::RawHead;
use crate::net::tls::upstream::UpstreamTls;
use crate::protocol::h1::{self, Break, Called, Connection, Failed, FastRequest, Options, Outgoing};
use http::header::{EXPECT, UPGRADE};
use http::{HeaderMap, Request, Response, StatusCode, Version, request};
use http_body::Body as _;
use policy::admission::retry::{Attempts, Failure, Repeat};
use runtime::net::fds::Taken;
use runtime::net::keepalive;
use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// What a request's attempts on the general path have in common.
struct Sending<'d> {
    address: SocketAddr,
    delivery: &'d mut Delivery,
    /// `None` for an empty body.
    body: Option<ReplayBody>,
    /// A new connection that closes before it has read the request is replaced once.
    may_reconnect: bool,
}

impl Http1 {
    /// Sends a request on the general path.
    pub(super) async fn send(
        self: &Arc<Self>,
        address: SocketAddr,
        mut request: Request<Body>,
        delivery: &mut Delivery,
        pool: &Pool,
    ) -> Result<Response<Received>, SendError> {
        *request.version_mut() = Version::HTTP_11;
        if delivery.is_strict {
            request.extensions_mut().remove::<RawHead>();
        }
        let most = request.body().size_hint().upper();
        if !request.body().is_end_stream() && most == Some(0) {
            // The head alone would be a complete request, but its HTTP/2 stream may still fail.
            let end = poll_fn(|cx| Pin::new(request.body_mut()).poll_frame(cx)).await;
            end.transpose().map_err(|error| SendError::broken(error.to_string(), Break::RequestBody))?;
        }
        let expects = request.headers().contains_key(EXPECT);
        let is_short = most.is_some_and(|bytes| bytes <= PREFIX_BYTES_MAX as u64);
        let may_fill_window = !address.ip().is_loopback() && (!is_short || request.headers().contains_key(UPGRADE));
        let tls = request.extensions().get::<Arc<UpstreamTls>>().cloned();
        let body = buffer(request.body_mut());
        let mut outgoing = Outgoing::from(request);
        // A caller without patience prefers another upstream, but can take only a short body there.
        let may_reconnect = !delivery.connect_retry.is_zero() || !is_short;
        let mut sending = Sending { address, delivery, body, may_reconnect };
        loop {
            let delivery = &mut *sending.delivery;
            let (mut connection, fd, age) = match self.take_for(address, delivery, sending.body.is_some()) {
                Some((idle, age)) => (idle.connection, idle.fd, Some(age)),
                None => {
                    let (connection, fd) = Box::pin(self.connect(address, delivery, tls.as_deref(), pool)).await?;
                    (connection, fd, None)
                }
            };
            delivery.note_connected();
            connection.set_strict(delivery.is_strict);
            if may_fill_window {
                keepalive::limit_unacknowledged(connection.socket(), false);
            }
            let interim = delivery.interim.as_ref();
            let mut on_interim = interim.map(|interim| |status, fields| pass_on(interim, expects, status, fields));
            let options = Options {
                on_interim: on_interim.as_mut().map(|pass| pass as &mut (dyn FnMut(StatusCode, HeaderMap) + Send)),
                hold_body: Some(&mut delivery.hold),
                head_bytes_max: delivery.head_bytes_max,
            };
            let place = &mut delivery.awaited.0;
            let sent = if delivery.is_to_app && age.is_none() {
                let exchange = Box::pin(connection.send_general(outgoing, options, place));
                Box::pin(pool.unblocking(address, exchange, Result::is_ok)).await
            } else {
                connection.send_general(outgoing, options, place).await
            };
            let failed = match sent {
                Ok(response) => {
                    sending.body.iter().for_each(ReplayBody::commit);
                    return Ok(self.received(response, Home { pool: self.clone(), address, fd, may_fill_window }));
                }
                Err(failed) => failed,
            };
            outgoing = Box::pin(self.retry(&mut sending, failed, age)).await?;
        }
    }

    /// A pooled connection, and how long it has been idle.
    fn take_for(&self, address: SocketAddr, delivery: &Delivery, has_body: bool) -> Option<(Idle, Duration)> {
        if delivery.attempts.may_have_been_read() {
            return None;
        }
        let now = Instant::now();
        let idle = self.take(address, delivery.stake(has_body), now)?;
        let age = now.saturating_duration_since(idle.since);
        Some((idle, age))
    }

    async fn connect(
        &self,
        address: SocketAddr,
        delivery: &mut Delivery,
        tls: Option<&UpstreamTls>,
        pool: &Pool,
    ) -> Result<(Connection<Body>, Taken), SendError> {
        let connecting = Box::pin(self.connector.open(address, delivery.patience(), tls));
        let made = match delivery.is_to_app {
            true => pool.unblocking(address, connecting, |_| false).await,
            false => connecting.await,
        };
        let (socket, fd) = made.map_err(|cause| SendError::NotSent { cause }).inspect_err(|_| self.forget(address))?;
        Ok((Connection::over(socket), fd))
    }

    /// The request for the next attempt, if one follows. `age` is the idle time of a reused connection.
    async fn retry(
        &self,
        sending: &mut Sending<'_>,
        Failed { error, connection }: Failed<Body>,
        age: Option<Duration>,
    ) -> Result<Outgoing<Body>, SendError> {
        let is_buffered = is_buffered(sending.body.as_ref());
        let (cause, failure, unsent) = match error {
            // Nothing was written, so the codec still has the rest of a body that we do not buffer.
            h1::SendError::NotSent { unsent, cause } if !is_buffered => (cause, Failure::Unread, Some(*unsent)),
            h1::SendError::NotSent { unsent, cause } => (cause, Failure::Unread, sending.rewound(unsent.into_parts())),
            h1::SendError::Broken { cause, at: Break::BeforeAnswer, head: Some(head) } => {
                let failure = match connection.proves_unread().await {
                    true => Failure::Unread,
                    false => Failure::Dropped { was_reused: age.is_some() },
                };
                (cause, failure, sending.rewound(*head))
            }
            h1::SendError::Broken { at: Break::Version, head: Some(head), .. } if sending.body.is_none() => {
                return Err(SendError::OtherVersion { head });
            }
            h1::SendError::Broken { cause, at, .. } => return Err(SendError::Broken { cause, at }),
        };
        if let Some(age) = age {
            self.note_failed_reuse(sending.address, age, failure);
        }
        let retries = sending.delivery.retries(failure, unsent.is_some(), &self.connector.wheel).await;
        let is_refusal = failure == Failure::Unread && age.is_none();
        if let Some(unsent) = unsent
            && retries
            && (!is_refusal || std::mem::take(&mut sending.may_reconnect))
        {
            return Ok(unsent);
        }
        match failure {
            Failure::Unread => Err(SendError::NotSent { cause }),
            Failure::Dropped { .. } => Err(SendError::Broken { cause, at: Break::BeforeAnswer }),
        }
    }

    /// Sends a fast request on a pooled connection.
    pub(super) fn call(
        self: Arc<Self>,
        address: SocketAddr,
        mut request: FastRequest,
        repeat: Repeat,
        attempts: &mut Attempts,
        awaited: &mut Awaited,
        now: Instant,
    ) -> impl Future<Output = FastOutcome> {
        let is_repeatable = repeat != Repeat::Never && request.body_bytes() == 0;
        let stake = if is_repeatable { Stake::Nothing } else { Stake::Request };
        let may_fill_window = request.body_bytes() > PREFIX_BYTES_MAX && !address.ip().is_loopback();
        async move {
            while let Some(Idle { connection, fd, since }) = self.take(address, stake, now) {
                if may_fill_window {
                    keepalive::limit_unacknowledged(connection.socket(), false);
                }
                let error = match connection.send_fast(&mut request, &mut awaited.0).await {
                    Called::Answered(source) => {
                        if let Some(timeout) = source.kept_for().and_then(headers::timeout_in) {
                            self.note_idle_timeout(address, timeout);
                        }
                        return FastOutcome::Fast(source, Home { pool: self, address, fd, may_fill_window });
                    }
                    Called::Whole(connection) => {
                        let home = Home { pool: self.clone(), address, fd, may_fill_window };
                        let sent = Box::pin(self.read_general(connection, home, &request, awaited)).await;
                        return FastOutcome::General(Box::new(sent), request);
                    }
                    Called::NotSent => {
                        self.note_failed_reuse(address, now.saturating_duration_since(since), Failure::Unread);
                        continue;
                    }
                    Called::Broken(error) => error,
                };
                let failure = Failure::Dropped { was_reused: true };
                self.note_failed_reuse(address, now.saturating_duration_since(since), failure);
                if Box::pin(delivery::retries(attempts, failure, repeat, true, &self.connector.wheel)).await {
                    break;
                }
                let broken = SendError::broken(error, Break::BeforeAnswer);
                return FastOutcome::General(Box::new(Err(broken)), request);
            }
            FastOutcome::NotSent(request)
        }
    }

    /// Reads the response to a fast request with the general parser.
    async fn read_general(
        &self,
        connection: Connection<Body>,
        home: Home,
        request: &FastRequest,
        awaited: &mut Awaited,
    ) -> Result<Response<Received>, SendError> {
        let interim = request.interim();
        let mut on_interim = |status, fields| pass_on(&interim, false, status, fields);
        let options = Options { on_interim: Some(&mut on_interim), ..Options::default() };
        match connection.read_response(request.method().clone(), options, &mut awaited.0).await {
            Ok(response) => Ok(self.received(response, home)),
            Err(h1::SendError::NotSent { cause, .. }) => Err(SendError::Broken { cause, at: Break::BeforeAnswer }),
            Err(h1::SendError::Broken { cause, at, .. }) => Err(SendError::Broken { cause, at }),
        }
    }

    fn received(&self, response: Response<h1::Received<Body>>, home: Home) -> Response<Received> {
        if let Some(timeout) = headers::keep_alive_timeout(response.headers()) {
            self.note_idle_timeout(home.address, timeout);
        }
        response.map(|body| Received::http1(body, home))
    }
}

impl Sending<'_> {
    /// The request with its body from the start, if all of that is buffered.
    fn rewound(&self, head: request::Parts) -> Option<Outgoing<Body>> {
        let body = self.body.as_ref();
        is_buffered(body).then(|| Request::from_parts(head, Body::rewound(body)).into())
    }
}

/// Replaces `body` by one that is buffered as it is sent, and returns the buffer. `None` if the body is empty.
fn buffer(body: &mut Body) -> Option<ReplayBody> {
    if body.is_end_stream() {
        return None;
    }
    let may_fit = body.size_hint().lower() <= RETRY_BYTES_MAX as u64 && memory::transfer_limit().is_none();
    let bytes_max = if may_fit { RETRY_BYTES_MAX } else { 0 };
    let buffered = ReplayBody::for_retry(std::mem::replace(body, Body::empty()), bytes_max);
    *body = Body::rewound(buffered.as_ref());
    buffered
}
