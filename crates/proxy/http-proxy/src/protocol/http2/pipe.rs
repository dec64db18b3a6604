//! Sends a body on an HTTP/2 stream.

use super::link::Sending;
use super::reason::{Error, Reason};
use crate::body::{Body, BodyError};
use crate::server::blocked_write::BlockedWrite;
use bytes::Bytes;
use http_body::Body as _;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// Sends frames as flow control allows. Ready when the body is sent or the stream fails.
pub(crate) struct Pipe {
    stream: Sending,
    body: Body,
    /// The body's last piece has been queued.
    ended: bool,
    write: BlockedWrite,
}

/// Why a body was not sent completely.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Stopped {
    /// The peer reset the stream or disconnected.
    #[error("{0}")]
    Peer(#[from] Error),
    #[error("{0}")]
    Body(#[from] BodyError),
    /// The client did not take it in time.
    #[error("the client stopped reading")]
    Blocked,
}

impl Pipe {
    pub(crate) fn new(stream: Sending, body: Body) -> Pipe {
        Pipe { stream, body, ended: false, write: BlockedWrite::default() }
    }

    pub(crate) fn poll_all(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Stopped>> {
        loop {
            if self.stream.poll_sent(cx)?.is_pending() {
                self.body.send_request_body(cx);
                ready!(self.body.poll_blocked(&mut self.write, &mut || self.stream.progress(), cx));
                self.stream.send_reset(Reason::CANCEL);
                return Poll::Ready(Err(Stopped::Blocked));
            }
            self.write.clear();
            if self.ended {
                return Poll::Ready(Ok(()));
            }
            let frame = match Pin::new(&mut self.body).poll_frame(cx) {
                Poll::Pending => {
                    let error = ready!(self.stream.poll_reset(cx));
                    return Poll::Ready(Err(error.into()));
                }
                Poll::Ready(None) => {
                    self.stream.send_data(Bytes::new(), true)?;
                    return Poll::Ready(Ok(()));
                }
                Poll::Ready(Some(Err(error))) => {
                    self.stream.send_reset(reason(&error));
                    return Poll::Ready(Err(error.into()));
                }
                Poll::Ready(Some(Ok(frame))) => frame,
            };
            let piece = match frame.into_data() {
                Ok(piece) => piece,
                Err(frame) => {
                    let Ok(trailers) = frame.into_trailers() else { continue };
                    self.stream.send_trailers(&trailers)?;
                    return Poll::Ready(Ok(()));
                }
            };
            self.ended = self.body.is_end_stream();
            self.stream.send_data(piece, self.ended)?;
        }
    }
}

impl Future for Pipe {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.poll_all(cx).map(|ended| {
            if let Err(stopped) = ended {
                tracing::debug!(%stopped, "a body did not go out in full");
            }
        })
    }
}

/// The RST_STREAM code for a failed body.
fn reason(error: &BodyError) -> Reason {
    match error {
        // NO_ERROR would make the body look complete.
        BodyError::Http2(error) => {
            error.reason().filter(|reason| *reason != Reason::NO_ERROR).unwrap_or(Reason::INTERNAL_ERROR)
        }
        _ => Reason::INTERNAL_ERROR,
    }
}
