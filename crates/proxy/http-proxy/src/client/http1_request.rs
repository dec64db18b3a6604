//! One request to an HTTP/1 server, and its retries.

use super::delivery::{Delivery, RETRY_BYTES_MAX};
use super::http1::{Home, Http1, Idle};
use super::{Pool, Received, SendError, pass_on};
use crate::body::Body;
use crate::body::request::RequestBody;
use crate::message::headers;
use crate::message::name::Name;
use crate::message::request::RequestHead;
use crate::message::response::Reply;
use crate::protocol::h1::{self, Break, Connection, Responded, Unsent};
use http_body::Body as _;
use policy::admission::retry::Failure;
use runtime::net::fds::Taken;
use runtime::net::keepalive;
use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// What a request's attempts have in common.
struct Sending<'d> {
    address: SocketAddr,
    head: &'d RequestHead,
    body: RequestBody,
    /// What the codec has given back of a body that is not buffered.
    recovered: Option<Box<Unsent<Body>>>,
    delivery: &'d mut Delivery,
    /// A new connection that closes before it has read the request is replaced once.
    may_reconnect: bool,
    /// The upstream may stop reading for longer than [`keepalive::limit_unacknowledged`] allows.
    may_fill_window: bool,
}

impl Http1 {
    #[inline(always)]
    pub(super) fn send<'a>(
        self: &'a Arc<Self>,
        address: SocketAddr,
        head: &'a mut RequestHead,
        body: Body,
        delivery: &'a mut Delivery,
        pool: &'a Pool,
    ) -> impl Future<Output = Result<Reply<Received>, SendError>> {
        if delivery.is_strict {
            head.capitalize();
        }
        let awaits_end = !body.is_end_stream() && body.size_hint().upper() == Some(0);
        let body = RequestBody::for_retry(body, |body| {
            let may_fit = body.size_hint().lower() <= RETRY_BYTES_MAX as u64;
            if may_fit { RETRY_BYTES_MAX } else { 0 }
        });
        let is_short = body.fits_prefix();
        let may_fill_window = (!is_short || head.has(Name::Upgrade)) && !address.ip().is_loopback();
        // A caller without patience prefers another upstream, but can take only a short body there.
        let may_reconnect = !delivery.connect_retry.is_zero() || !is_short;
        let mut sending = Sending { address, head, body, recovered: None, delivery, may_reconnect, may_fill_window };
        // Each rare wait is boxed, so that it does not enlarge every request's future.
        async move {
            if awaits_end {
                Box::pin(sending.await_end()).await?;
            }
            loop {
                let (fd, age) = match self.take_for(&mut sending, pool) {
                    Some((fd, age)) => (fd, Some(age)),
                    None => (Box::pin(self.connect(&mut sending, pool)).await?, None),
                };
                let responded = if sending.delivery.is_to_app && age.is_none() {
                    Box::pin(pool.unblocking(address, sending.attempt(true), Result::is_ok)).await
                } else {
                    sending.attempt(age.is_none()).await
                };
                let Some(connection) = sending.delivery.awaited.0.take() else {
                    unreachable!("the attempt has used it")
                };
                let retrying = match responded {
                    Ok(responded) => return Ok(self.received(&sending, connection.into_reply(responded), fd)),
                    Err(error) => Box::pin(self.retry(&mut sending, error, connection, age)),
                };
                retrying.await?;
            }
        }
    }

    /// Gives the delivery a pooled connection. Returns its descriptor, and how long it has been idle.
    #[inline]
    fn take_for(
        &self,
        Sending { address, body, delivery, .. }: &mut Sending<'_>,
        pool: &Pool,
    ) -> Option<(Taken, Duration)> {
        let now = delivery.now.take().unwrap_or_else(Instant::now);
        if delivery.attempts.may_have_been_read() {
            return None;
        }
        let stake = delivery.stake(!body.is_empty());
        let (Idle { connection, fd, .. }, age) =
            self.take(*address, stake, now).or_else(|| pool.take_over(*address, stake, now))?;
        delivery.awaited.0 = Some(connection);
        Some((fd, age))
    }

    /// Gives the delivery a new connection, and returns its descriptor.
    async fn connect(
        &self,
        Sending { address, delivery, .. }: &mut Sending<'_>,
        pool: &Pool,
    ) -> Result<Taken, SendError> {
        let connecting = Box::pin(self.connector.open(*address, delivery.patience(), delivery.tls.as_deref()));
        let made = match delivery.is_to_app {
            true => pool.unblocking(*address, connecting, |_| false).await,
            false => connecting.await,
        };
        let (socket, fd) = made.map_err(|cause| SendError::NotSent { cause }).inspect_err(|_| self.forget(*address))?;
        delivery.awaited.0 = Some(Connection::over(socket));
        Ok(fd)
    }

    /// `Ok` if another attempt follows. `age` is the idle time of a reused connection.
    async fn retry(
        &self,
        sending: &mut Sending<'_>,
        error: h1::SendError<Body>,
        mut connection: Connection<Body>,
        age: Option<Duration>,
    ) -> Result<(), SendError> {
        sending.delivery.hold = connection.take_hold();
        let is_buffered = sending.body.is_buffered();
        let (cause, failure) = match error {
            h1::SendError::NotSent { unsent, cause } => {
                // Nothing was written, so the codec still has the rest of a body that we do not buffer.
                sending.recovered = (!is_buffered).then_some(unsent);
                drop(connection);
                (cause, Failure::Unread)
            }
            h1::SendError::Broken { cause, at: Break::BeforeAnswer } => match connection.proves_unread().await {
                true => (cause, Failure::Unread),
                false => (cause, Failure::Dropped { was_reused: age.is_some() }),
            },
            h1::SendError::Broken { at: Break::Version, .. } if sending.body.is_empty() => {
                return Err(SendError::OtherVersion);
            }
            h1::SendError::Broken { cause, at } => return Err(SendError::Broken { cause, at }),
        };
        if let Some(age) = age {
            self.note_failed_reuse(sending.address, age, failure);
        }
        let can_resend = is_buffered || sending.recovered.is_some();
        let retries = sending.delivery.retries(failure, can_resend, &self.connector.wheel).await;
        let is_refusal = failure == Failure::Unread && age.is_none();
        if can_resend && retries && (!is_refusal || std::mem::take(&mut sending.may_reconnect)) {
            return Ok(());
        }
        match failure {
            Failure::Unread => Err(SendError::NotSent { cause }),
            Failure::Dropped { .. } => Err(SendError::Broken { cause, at: Break::BeforeAnswer }),
        }
    }

    #[inline]
    fn received(
        self: &Arc<Self>,
        sending: &Sending<'_>,
        reply: Reply<h1::Received<Body>>,
        fd: Taken,
    ) -> Reply<Received> {
        let Sending { address, may_fill_window, .. } = *sending;
        sending.body.commit();
        if let Some(timeout) = headers::keep_alive_timeout(&reply.head) {
            self.note_idle_timeout(address, timeout);
        }
        let home = Home { pool: self.clone(), address, fd, may_fill_window };
        Reply { head: reply.head, body: Received::http1(reply.body, home) }
    }
}

impl Sending<'_> {
    /// Waits for the end of an HTTP/2 stream that has declared an empty body. The head alone would be a complete
    /// request, but the stream may still fail.
    async fn await_end(&mut self) -> Result<(), SendError> {
        if let RequestBody::Streamed(body) = std::mem::replace(&mut self.body, RequestBody::Empty) {
            body.read_ahead(1).await.map_err(|error| SendError::broken(error.to_string(), Break::RequestBody))?;
        }
        Ok(())
    }

    /// Sends the request on the delivery's connection, which stays there, and waits for the head of the response.
    #[inline(always)]
    fn attempt(&mut self, is_new: bool) -> impl Future<Output = Result<Responded, h1::SendError<Body>>> {
        self.delivery.note_connected();
        let Delivery { awaited, hold, interim, is_strict, head_bytes_max, .. } = &mut *self.delivery;
        let Some(connection) = &mut awaited.0 else { unreachable!("an attempt follows a connection") };
        connection.set_strict(*is_strict);
        if self.may_fill_window {
            keepalive::limit_unacknowledged(connection.socket(), false);
        }
        let head = self.head;
        let body = self.recovered.take().map_or_else(|| self.body.rewound().into(), |unsent| *unsent);
        let hold = std::mem::take(hold);
        // The pool has just checked a connection of its own.
        let mut call =
            if is_new { connection.begin_if_open(head, body, hold) } else { connection.begin(head, body, hold) };
        call.head_bytes_max = head_bytes_max.unwrap_or(call.head_bytes_max);
        poll_fn(move |cx| {
            let mut on_interim = |response| {
                if let Some(client) = interim {
                    pass_on(client, head, response);
                }
            };
            connection.poll_response(&mut call, &mut on_interim, cx)
        })
    }
}
