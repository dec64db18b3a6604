//! What a handler makes of a request: a response, or a request that waits in a queue.

use crate::body::Body;
use crate::message::response::Reply;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll};

pub enum Handled<B = Body, T = Box<dyn HeldRequest>> {
    Reply(Reply<B>),
    /// The request may wait for minutes, so its handler's future ends, and an HTTP/1 connection drops most of its state.
    Held(T),
}

/// The rest of a request's work.
pub type Handling = Pin<Box<dyn Future<Output = Handled> + Send>>;

/// A queued request. Dropping it cancels the request.
pub trait HeldRequest: Send {
    /// Ready when the wait has ended.
    fn poll_turn(&mut self, cx: &mut Context<'_>) -> Poll<()>;
    fn resume(self: Box<Self>) -> Handling;
}

impl Handled {
    /// Waits for the response, however often the request is held.
    #[inline]
    pub async fn into_reply(mut self) -> Reply<Body> {
        loop {
            let mut request = match self {
                Handled::Reply(reply) => return reply,
                Handled::Held(request) => request,
            };
            poll_fn(|cx| request.poll_turn(cx)).await;
            self = request.resume().await;
        }
    }
}
