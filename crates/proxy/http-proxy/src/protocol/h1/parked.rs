//! The minimal state of a connection whose request is queued. Thousands may wait for minutes.

use super::link::Open;
use super::presence::{DisconnectHint, Guess, Recheck};
use super::response::RequestTraits;
use crate::scheduling::wheel::Wheel;
use std::task::{Context, Poll};

/// A connection, and the request that its handler holds.
pub struct Parked<T> {
    pub(crate) request: T,
    pub(super) link: Open,
    pub(super) traits: RequestTraits,
    pub(super) recheck: Recheck,
}

impl<T> Parked<T> {
    /// Ready once the client is gone. The arguments are those of [`ConnectionOptions`](super::ConnectionOptions).
    pub(crate) fn poll_gone(
        &mut self,
        wheel: &Wheel,
        gone: &impl Fn(DisconnectHint) -> Guess,
        cx: &mut Context<'_>,
    ) -> Poll<()> {
        self.recheck.poll_gone(&self.link.0, wheel, gone, cx)
    }
}
