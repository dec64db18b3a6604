//! A request's total, first-byte, idle and progress timeouts.

use crate::body::upload::Upload;
use crate::message::reason_code::ReasonCode;
use crate::protocol::h1::Interim;
use crate::scheduling::wheel::{Sleep, Wheel};
use crate::server::downstream::Downstream;
use model::revision::Timeouts;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::time::Instant;

/// The end of an upload wakes nobody, so it is looked for this often while a send timeout runs.
const UPLOAD_POLL: std::time::Duration = std::time::Duration::from_millis(250);
/// How long the rest of an upload may move no data after its response has ended.
const UPLOAD_PAUSE_MAX: std::time::Duration = std::time::Duration::from_secs(30);

/// Tracks the timeouts with one timer.
pub struct Deadlines {
    total: Instant,
    /// `None` once the response has begun, or when it is off.
    first_byte: Option<Instant>,
    idle: Option<std::time::Duration>,
    last_write: Instant,
    /// Its progress restarts the idle timeout too.
    pub(super) upload: Option<Upload>,
    /// `idle` is the send timeout, until the upload ends.
    sending: bool,
    /// `idle` is the progress timeout, which runs only while the upstream is awaited.
    spares_slow_client: bool,
    /// The upstream is a sidecar with the same timeouts, less [`Deadlines::SIDECAR_MARGIN`].
    follows_sidecar: bool,
    sleep: Box<Sleep>,
}

/// How much later than a sidecar its activator may have seen the last byte.
const TRANSIT_MAX: std::time::Duration = std::time::Duration::from_millis(100);

impl Deadlines {
    /// What an activator adds to its timeouts so that the sidecar's fire first: the sidecar knows more about the app.
    pub const SIDECAR_MARGIN: std::time::Duration = std::time::Duration::from_secs(1);

    /// Starts the timeouts at `began`.
    pub fn since(wheel: &Wheel, timeouts: &Timeouts, began: Instant) -> Deadlines {
        Deadlines::with(None, wheel, timeouts, began)
    }

    /// [`Deadlines::since`] with the timer of the client's previous request. That is still registered, usually for an
    /// early enough time.
    #[inline]
    pub fn for_client(client: &Downstream, timeouts: &Timeouts, began: Instant) -> Deadlines {
        Deadlines::with(client.take_timer(), client.worker.wheel(), timeouts, began)
    }

    #[inline]
    fn with(timer: Option<Box<Sleep>>, wheel: &Wheel, timeouts: &Timeouts, began: Instant) -> Deadlines {
        let total = began + timeouts.total;
        Deadlines {
            total,
            first_byte: timeouts.response_start.map(|span| began + span),
            idle: timeouts.idle,
            last_write: began,
            upload: None,
            sending: false,
            spares_slow_client: false,
            follows_sidecar: false,
            // The first poll moves it to the earliest deadline.
            sleep: timer.unwrap_or_else(|| Box::new(wheel.sleep_until(total))),
        }
    }

    /// Adds a progress timeout, unless the idle timeout is as short.
    #[inline]
    pub fn require_progress(&mut self, timeout: Option<std::time::Duration>) {
        if let Some(timeout) = timeout
            && self.idle.is_none_or(|idle| timeout < idle)
        {
            self.idle = Some(timeout);
            self.spares_slow_client = true;
        }
    }

    /// [`Deadlines::poll_expired`] while the client has yet to take what the upstream has sent. Socket buffers
    /// hide a slow client's progress for minutes, so only the send timeout can tell it from a stalled one.
    pub(crate) fn poll_expired_while_blocked(&mut self, cx: &mut Context<'_>) -> Poll<ReasonCode> {
        loop {
            match std::task::ready!(self.poll_expired(cx)) {
                ReasonCode::IdleTimeout if self.spares_slow_client => self.wrote(),
                reason => return Poll::Ready(reason),
            }
        }
    }

    /// Says whether the timeouts include [`Deadlines::SIDECAR_MARGIN`].
    #[inline]
    pub fn set_follows_sidecar(&mut self, follows: bool) {
        self.follows_sidecar = follows;
    }

    /// The timeout that explains a body which breaks off now. A sidecar has no way to name it.
    #[cold]
    pub(crate) fn expired_at_sidecar(&self) -> Option<ReasonCode> {
        let (due, reason) = self.earliest();
        (self.follows_sidecar && due <= Instant::now() + Deadlines::SIDECAR_MARGIN + TRANSIT_MAX).then_some(reason)
    }

    /// The timer, for the next request.
    pub(crate) fn into_timer(self) -> Box<Sleep> {
        self.sleep
    }

    /// Restarts the idle timeout.
    pub(crate) fn wrote(&mut self) {
        if self.idle.is_some() {
            self.last_write = Instant::now();
        }
    }

    /// Cancels the first-byte timeout.
    pub fn answered_at(&mut self, at: Instant) {
        self.first_byte = None;
        self.last_write = at;
    }

    /// After the response's end: only the total timeout is left, and [`UPLOAD_PAUSE_MAX`].
    pub(super) fn await_rest_of_upload(&mut self, at: Instant) {
        self.sending = false;
        self.idle = Some(UPLOAD_PAUSE_MAX);
        self.answered_at(at);
    }

    /// [`Deadlines::poll_expired`] while the response's head is awaited. A 1xx response for `client` is progress.
    #[inline]
    pub fn poll_before_response(&mut self, client: Option<&Interim>, cx: &mut Context<'_>) -> Poll<ReasonCode> {
        loop {
            let reason = std::task::ready!(self.poll_expired(cx));
            match client.and_then(Interim::last_forwarded) {
                Some(at) if reason == ReasonCode::IdleTimeout && at > self.last_write => self.last_write = at,
                _ => return Poll::Ready(reason),
            }
        }
    }

    /// Replaces the idle timeout while the upload lasts, and returns it.
    pub(super) fn begin_sending(&mut self, timeout: Option<std::time::Duration>) -> Option<std::time::Duration> {
        self.sending = true;
        std::mem::replace(&mut self.idle, timeout)
    }

    #[cold]
    fn follow_upload(&mut self) {
        let Some(upload) = &self.upload else { return };
        let now = Instant::now();
        if let Some(timeout) = upload.next_timeout() {
            self.sending = false;
            self.idle = timeout;
            self.last_write = now;
            return;
        }
        // A slow client is a matter for the body timeout.
        if upload.is_awaited() {
            self.last_write = now;
        }
        if !(now..=now + UPLOAD_POLL).contains(&self.sleep.deadline()) {
            self.sleep.reset(now + UPLOAD_POLL);
        }
    }

    /// Ready with the timeout that expired.
    #[inline]
    pub fn poll_expired(&mut self, cx: &mut Context<'_>) -> Poll<ReasonCode> {
        loop {
            if self.sending {
                self.follow_upload();
            }
            let (due, reason) = self.earliest();
            // Move the timer forward at once, but postpone it only when it fires.
            if due < self.sleep.deadline() {
                self.sleep.reset(due);
            }
            if Pin::new(&mut *self.sleep).poll(cx).is_pending() {
                return Poll::Pending;
            }
            if let Some(read) = self.upload.as_ref().and_then(Upload::last_read).filter(|at| *at > self.last_write) {
                self.last_write = read;
            } else if due <= Instant::now() {
                return Poll::Ready(reason);
            }
            self.sleep.reset(due);
        }
    }

    /// Waits for a timeout to expire.
    pub async fn expired(&mut self) -> ReasonCode {
        std::future::poll_fn(|cx| self.poll_expired(cx)).await
    }

    /// The earliest deadline.
    pub fn earliest(&self) -> (Instant, ReasonCode) {
        let mut next = (self.total, ReasonCode::TotalTimeout);
        if let Some(at) = self.first_byte.filter(|at| *at < next.0) {
            next = (at, ReasonCode::FirstByteTimeout);
        }
        if let Some(at) = self.idle.map(|span| self.last_write + span).filter(|at| *at < next.0) {
            next = (at, ReasonCode::IdleTimeout);
        }
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn timeouts(total: u64, first: Option<u64>, idle: Option<u64>) -> Timeouts {
        let seconds = Duration::from_secs;
        Timeouts { total: seconds(total), response_start: first.map(seconds), idle: idle.map(seconds), upgrade: None }
    }

    async fn outcome(timeouts: Timeouts, writes_every: Option<Duration>) -> (ReasonCode, u64) {
        let wheel = Wheel::new();
        tokio::spawn(wheel.clone().drive(runtime::alarm::Alarm::of_the_runtime()));
        let began = Instant::now();
        let mut limits = Deadlines::since(&wheel, &timeouts, began);
        loop {
            let write = async {
                match writes_every {
                    Some(span) => tokio::time::sleep(span).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                reason = limits.expired() => return (reason, began.elapsed().as_secs()),
                () = write => limits.answered_at(Instant::now()),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_earliest_limit_fires_and_is_named() {
        assert_eq!(outcome(timeouts(10, None, None), None).await, (ReasonCode::TotalTimeout, 10));
        assert_eq!(outcome(timeouts(10, Some(3), None), None).await, (ReasonCode::FirstByteTimeout, 3));
        assert_eq!(outcome(timeouts(10, None, Some(2)), None).await, (ReasonCode::IdleTimeout, 2));
    }

    #[tokio::test(start_paused = true)]
    async fn writes_keep_idle_away_and_spend_the_first_byte_limit() {
        let often = Some(Duration::from_millis(700));
        assert_eq!(outcome(timeouts(10, Some(3), Some(2)), often).await, (ReasonCode::TotalTimeout, 10));
    }
}
