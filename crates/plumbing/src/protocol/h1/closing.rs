//! Lingering close.
//!
//! Closing a socket with unread input sends a reset, which may overtake the response. So the
//! client's remaining input is read and discarded for a while.

use super::chunk::Piece;
use super::exchange::After;
use super::limits::{DRAIN_TIME_MAX, LINGER_QUIET_MAX, LINGER_TIME_MAX};
use super::link::{Link, State};
use super::outbox::Outbox;
use crate::runtime::wheel::Wheel;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

/// Sends an encoded refusal and closes the connection.
pub(super) async fn refuse(link: &Link, wheel: &Wheel, response: Vec<u8>) -> After {
    let mut out = Outbox::default();
    out.flat(&response);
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
    if written { linger(link, wheel).await } else { After::Closed }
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
        match state.decoder.decode(&mut state.inbox.bytes) {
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

/// Half-closes, then discards input until the client closes or a timeout passes.
pub(super) async fn linger(link: &Link, wheel: &Wheel) -> After {
    let mut late = pin!(wheel.sleep(LINGER_TIME_MAX));
    let mut quiet = wheel.sleep(LINGER_QUIET_MAX);
    let mut shut = false;
    poll_fn(|cx| {
        let mut state = link.state();
        if !shut {
            let Some(socket) = &mut state.socket else { return Poll::Ready(()) };
            let _ = tokio::io::AsyncWrite::poll_shutdown(Pin::new(socket), cx);
            shut = true;
        }
        loop {
            state.inbox.bytes.clear();
            match state.poll_fill(cx) {
                Poll::Ready(Ok(0) | Err(_)) => return Poll::Ready(()),
                Poll::Ready(Ok(_)) => quiet.reset(tokio::time::Instant::now() + LINGER_QUIET_MAX),
                Poll::Pending => break,
            }
        }
        drop(state);
        if late.as_mut().poll(cx).is_ready() { Poll::Ready(()) } else { Pin::new(&mut quiet).poll(cx) }
    })
    .await;
    After::Closed
}
