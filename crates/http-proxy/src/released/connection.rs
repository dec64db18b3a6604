//! The released ways to send a request on one HTTP/1 connection, whose errors are text.

use crate::body::Body;
use crate::protocol::h1::{self, Break, Called, Connection, FastRequest, Options, Outgoing, Received};
use bytes::Bytes;
use http::{Method, Response, request};
use std::fmt::Display;

/// Why a request got no response.
#[derive(Debug)]
pub enum SendError<B> {
    /// Nothing was sent, so any request is safe to retry.
    NotSent {
        /// The request, as it was.
        unsent: Box<Outgoing<B>>,
        error: String,
    },
    /// The request was sent, or may have been.
    Broken {
        error: String,
        at: Break,
        /// The head, for retrying an idempotent request.
        head: Option<Box<request::Parts>>,
    },
}

fn frozen<B>(error: h1::SendError<B>) -> SendError<B> {
    match error {
        h1::SendError::NotSent { unsent, cause } => SendError::NotSent { unsent, error: cause.to_string() },
        h1::SendError::Broken { cause, at, head } => SendError::Broken { error: cause.to_string(), at, head },
    }
}

#[doc(hidden)]
impl<B> Connection<B>
where
    B: http_body::Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    /// Sends a request and waits for the response head. Dropping the future closes the connection.
    pub async fn send(
        self,
        request: impl Into<Outgoing<B>>,
        options: Options<'_>,
    ) -> Result<Response<Received<B>>, SendError<B>> {
        self.send_general(request.into(), options, &mut None).await.map_err(|failed| frozen(failed.error))
    }

    /// Waits for the head of the response to a fast request that has been sent.
    pub async fn answer(self, method: Method, options: Options<'_>) -> Result<Response<Received<B>>, SendError<B>> {
        self.read_response(method, options, &mut None).await.map_err(frozen)
    }
}

#[doc(hidden)]
impl Connection<Body> {
    /// Sends a fast request and waits for the response head. Dropping the future closes the connection.
    pub async fn call(self, request: &mut FastRequest) -> Called {
        self.send_fast(request, &mut None).await
    }
}
