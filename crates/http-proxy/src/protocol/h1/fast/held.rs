//! The minimal state of a connection whose request is queued. Thousands may wait for minutes.

use super::super::presence::{DisconnectHint, Guess, Recheck};
use super::super::server::Open;
use super::{Answering, Turn};
use crate::scheduling::wheel::Wheel;
use std::task::{Context, Poll};

/// A connection whose request is held by its handler.
pub struct Held<B> {
    pub(in crate::protocol::h1) link: Open,
    turn: Turn<B>,
    recheck: Recheck,
}

impl<B> Held<B> {
    pub(in crate::protocol::h1) fn new(link: Open, turn: Turn<B>) -> Held<B> {
        Held { link, turn, recheck: Recheck::default() }
    }

    /// Ready with the future to pass to [`resume_connection`](super::super::resume_connection), or `None` if the
    /// client disconnected. The arguments are those of [`ConnectionOptions`](super::super::ConnectionOptions).
    pub fn poll_turn(
        &mut self,
        wheel: &Wheel,
        gone: &impl Fn(DisconnectHint) -> Guess,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Answering<B>>> {
        let Held { link: Open(link), turn, recheck } = self;
        match turn.as_mut().poll(cx) {
            Poll::Ready(responding) => Poll::Ready(Some(responding)),
            Poll::Pending => recheck.poll_gone(link, wheel, gone, cx).map(|()| None),
        }
    }
}
