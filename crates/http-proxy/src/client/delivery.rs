//! One request's way to its upstream, across the attempts that [`policy::admission::retry`] allows.

use super::SendOptions;
use super::abandoned::Awaited;
use super::connect::Patience;
use crate::body::replay::ReplayBody;
use crate::scheduling::wheel::Wheel;
use policy::admission::retry::{Attempts, Failure, Repeat};
use std::time::Duration;

/// Bytes of a body buffered for a retry. In HTTP/2 this covers the usual 64 KiB stream window plus one read, all that
/// is sent to a stream that the server ignores.
pub(super) const RETRY_BYTES_MAX: usize = 256 << 10;

/// The wait before a retry without proof. A dying process closes its connections just before its listener, and the
/// only retry must not go into that listener's backlog.
const REPEAT_PAUSE: Duration = Duration::from_millis(50);

/// How to send a request, and what has become of it so far.
pub struct Delivery {
    pub options: SendOptions,
    pub repeat: Repeat,
    pub attempts: Attempts,
    /// The upstream is an app, which unlike a sidecar may serve only a few connections at a time.
    pub is_to_app: bool,
    /// Connecting has no timeout of its own, so that a full listen backlog holds the request.
    pub waits_for_backlog: bool,
    /// Where the connection stays if the call is dropped.
    pub awaited: Awaited,
}

impl AsMut<Awaited> for Delivery {
    fn as_mut(&mut self) -> &mut Awaited {
        &mut self.awaited
    }
}

impl Delivery {
    /// A delivery that only `options` describe.
    pub(super) fn of(options: SendOptions, is_to_app: bool) -> Delivery {
        let repeat = match (options.repeatable, options.patience.is_zero()) {
            (false, _) => Repeat::Never,
            (true, true) => Repeat::AfterReuse,
            (true, false) => Repeat::Once,
        };
        let awaited = Awaited::default();
        Delivery { options, repeat, attempts: Attempts::default(), is_to_app, waits_for_backlog: false, awaited }
    }

    pub(super) fn patience(&self) -> Patience {
        Patience { refusals: self.options.patience, waits_for_backlog: self.waits_for_backlog }
    }

    /// Counts a failed attempt, and returns whether another follows. `is_buffered`: see [`is_buffered`].
    pub(super) async fn retries(&mut self, failure: Failure, is_buffered: bool, wheel: &Wheel) -> bool {
        retries(&mut self.attempts, failure, self.repeat, is_buffered, wheel).await
    }
}

/// [`Delivery::retries`] for the fast path, which has no [`Delivery`].
pub(super) async fn retries(
    attempts: &mut Attempts,
    failure: Failure,
    repeat: Repeat,
    is_buffered: bool,
    wheel: &Wheel,
) -> bool {
    let may_retry = attempts.may_retry(failure, repeat, is_buffered);
    if may_retry && failure != Failure::Unread && repeat == Repeat::Once {
        wheel.sleep(REPEAT_PAUSE).await;
    }
    may_retry
}

/// True if the whole body can be sent again. `None` is an empty body.
pub(super) fn is_buffered(body: Option<&ReplayBody>) -> bool {
    body.is_none_or(ReplayBody::can_be_sent_again)
}
