//! The ends of a connection that take time: a refusal, the unread rest of a body, and the close.

use super::chunk::{LineEnds, Piece};
use super::exchange::After;
use super::inbox::Inbox;
use super::limits::{DRAIN_TIME_MAX, LINGER_TIME_MAX};
use super::link::{Link, State};
use crate::net::outbox::Outbox;
use crate::scheduling::wheel::Wheel;
use crate::server::close::{self, Input};
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::{Context, Poll};

/// Sends an encoded refusal, which is the last response.
pub(super) async fn refuse(link: &Link, wheel: &Wheel, response: Vec<u8>) -> After {
    let mut out = Outbox::default();
    out.copy(&response);
    {
        let mut state = link.state();
        state.begin_response();
        // Frees what may be a large head.
        state.inbox.bytes = bytes::BytesMut::new();
    }
    let mut late = pin!(wheel.sleep(LINGER_TIME_MAX));
    let written = poll_fn(|cx| {
        if late.as_mut().poll(cx).is_ready() {
            return Poll::Ready(false);
        }
        link.state().poll_flush_all(&mut out, cx).map(|written| written.is_ok())
    })
    .await;
    if written { After::Close(Input::Expected) } else { After::Closed }
}

/// Discards the rest of a request body. True if the connection can be reused.
pub(super) async fn drain(link: &Link, wheel: &Wheel) -> bool {
    let mut late = pin!(wheel.sleep(DRAIN_TIME_MAX));
    poll_fn(|cx| {
        let drained = poll_drain(&mut link.state(), cx);
        if drained.is_pending() { late.as_mut().poll(cx).map(|()| false) } else { drained }
    })
    .await
}

fn poll_drain(state: &mut State, cx: &mut Context<'_>) -> Poll<bool> {
    loop {
        match state.decoder.decode(&mut state.inbox.bytes, LineEnds::CrLf) {
            Ok(Piece::Data(_)) => {}
            Ok(Piece::End | Piece::Trailers(_)) => return Poll::Ready(true),
            Err(_) => return Poll::Ready(false),
            Ok(Piece::More) => match std::task::ready!(state.poll_fill(cx)) {
                Ok(0) | Err(_) => return Poll::Ready(false),
                Ok(_) => {}
            },
        }
    }
}

/// See [`close::gracefully`].
pub(super) async fn close(link: &Link, input: Input, wheel: &Wheel) {
    let socket = {
        let mut state = link.state();
        state.inbox = Inbox::default();
        state.socket.take()
    };
    if let Some(mut socket) = socket {
        close::gracefully(&mut socket, input, wheel).await;
    }
}
