//! One request's way to its upstream, across the attempts that [`policy::admission::retry`] allows.

use super::connect::Patience;
use super::idle::Stake;
use crate::body::Body;
use crate::net::tls::upstream::UpstreamTls;
use crate::protocol::h1::{Connection, Hold, Interim};
use crate::scheduling::wheel::Wheel;
use policy::admission::retry::{Attempts, Failure, Repeat};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

/// Bytes of a body buffered for a retry. In HTTP/2 this covers the usual 64 KiB stream window plus one read, all that
/// is sent to a stream that the server ignores.
pub(super) const RETRY_BYTES_MAX: usize = 256 << 10;

/// The wait before a retry without proof. A dying process closes its connections just before its listener, and the
/// only retry must not go into that listener's backlog.
const REPEAT_PAUSE: Duration = Duration::from_millis(50);

/// How to send a request, and what has become of it so far.
pub struct Delivery {
    pub repeat: Repeat,
    pub attempts: Attempts,
    /// Connections that the server may be about to close are reused, as in Knative. This occasionally loses a request
    /// that cannot be retried.
    pub reuses_unproven: bool,
    /// The connection is reused for as long as it is pooled, because a new one would lose the client's login.
    pub has_login: bool,
    /// Heads are spelled and read as by Knative.
    pub is_strict: bool,
    /// How long refused connections are retried.
    pub connect_retry: Duration,
    /// Connecting has no timeout of its own, so that a full listen backlog holds the request.
    pub waits_for_backlog: bool,
    /// The upstream is an app, which unlike a sidecar may serve only a few connections at a time.
    pub is_to_app: bool,
    /// In HTTP/2, the request has its connection to an app to itself, as an upload always has.
    pub is_exclusive: bool,
    /// Forwards 1xx responses to the client.
    pub interim: Option<Interim>,
    /// How long the body of a request with `Expect` is withheld.
    pub hold: Hold,
    /// A lower limit on the response head's size in bytes than the default (HTTP/1 only).
    pub head_bytes_max: Option<usize>,
    /// Set when the request first gets a connection.
    pub connected: Option<Arc<OnceLock<Instant>>>,
    /// A new connection uses TLS with these settings.
    pub tls: Option<Arc<UpstreamTls>>,
    /// The current time, if the caller has just read it.
    pub now: Option<Instant>,
    /// Where the connection stays if the call is dropped.
    pub awaited: Awaited,
}

/// Holds an HTTP/1 connection while its response head is awaited. The caller owns it, so the connection is still here
/// if the call is dropped.
#[derive(Default)]
pub struct Awaited(pub(crate) Option<Connection<Body>>);

impl Delivery {
    /// A delivery to a sidecar or to one of our own ports, before its first attempt.
    #[inline]
    pub fn new(repeat: Repeat) -> Delivery {
        Delivery {
            repeat,
            attempts: Attempts::default(),
            reuses_unproven: false,
            has_login: false,
            is_strict: false,
            connect_retry: Duration::ZERO,
            waits_for_backlog: false,
            is_to_app: false,
            is_exclusive: false,
            interim: None,
            hold: Hold::No,
            head_bytes_max: None,
            connected: None,
            tls: None,
            now: None,
            awaited: Awaited::default(),
        }
    }

    pub(super) fn patience(&self) -> Patience {
        Patience { refusals: self.connect_retry, waits_for_backlog: self.waits_for_backlog }
    }

    /// What is lost if the server closes a reused connection under this request.
    pub(super) fn stake(&self, has_body: bool) -> Stake {
        if self.has_login || (self.repeat != Repeat::Never && !has_body) {
            Stake::Nothing
        } else if self.reuses_unproven {
            Stake::Accepted
        } else {
            Stake::Request
        }
    }

    pub(crate) fn note_connected(&self) {
        if let Some(connected) = &self.connected {
            let _ = connected.set(Instant::now());
        }
    }

    /// Counts a failed attempt, and returns whether another follows. `is_buffered`: the whole body can be sent again.
    pub(super) async fn retries(&mut self, failure: Failure, is_buffered: bool, wheel: &Wheel) -> bool {
        let may_retry = self.attempts.may_retry(failure, self.repeat, is_buffered);
        if may_retry && failure != Failure::Unread && self.repeat == Repeat::Once {
            wheel.sleep(REPEAT_PAUSE).await;
        }
        may_retry
    }
}
