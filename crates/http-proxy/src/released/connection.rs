//! The released ways to send a request on one HTTP/1 connection, whose errors are text.

use crate::message::response::ResponseHead;
use crate::protocol::h1::{self, Break, Call, Connection, Hold, Received, Unsent};
use bytes::Bytes;
use http::{HeaderMap, Method, Request, Response, StatusCode, request};
use std::fmt::Display;
use std::future::poll_fn;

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

/// A request that can be recovered if nothing was sent, even after its body was first polled.
#[derive(Debug)]
pub struct Outgoing<B> {
    parts: request::Parts,
    /// What has been read of the body, to be sent first.
    begun: Option<Bytes>,
    body: B,
}

impl<B> From<Request<B>> for Outgoing<B> {
    fn from(request: Request<B>) -> Outgoing<B> {
        let (parts, body) = request.into_parts();
        Outgoing { parts, begun: None, body }
    }
}

impl<B> Outgoing<B> {
    /// Method, target and fields.
    pub fn parts(&self) -> &request::Parts {
        &self.parts
    }

    /// The head, for changes before a retry.
    pub fn parts_mut(&mut self) -> &mut request::Parts {
        &mut self.parts
    }

    /// Recovers the request.
    ///
    /// # Errors
    /// Itself, if part of its body has been read.
    pub fn into_request(self: Box<Self>) -> Result<Request<B>, Box<Outgoing<B>>> {
        match self.begun {
            None => Ok(Request::from_parts(self.parts, self.body)),
            Some(_) => Err(self),
        }
    }
}

#[derive(Default)]
pub struct Options<'a> {
    /// Called with each interim response (1xx, but not 101), in order.
    pub on_interim: Option<&'a mut (dyn FnMut(StatusCode, HeaderMap) + Send)>,
    /// When to send the body of a request with `Expect: 100-continue`. A request that
    /// fails leaves it as far as it still applies, for a retry.
    pub hold_body: Option<&'a mut Hold>,
    /// Largest head of a response, in bytes; `None` = the codec's own limit.
    pub head_bytes_max: Option<usize>,
}

#[doc(hidden)]
impl<B> Connection<B>
where
    B: http_body::Body<Data = Bytes> + Unpin,
    B::Error: Display,
{
    /// Sends a request and waits for the response head. Dropping the future closes the connection.
    pub async fn send(
        mut self,
        request: impl Into<Outgoing<B>>,
        mut options: Options<'_>,
    ) -> Result<Response<Received<B>>, SendError<B>> {
        let Outgoing { parts, begun, body } = request.into();
        let hold = options.hold_body.as_deref_mut().map(std::mem::take).unwrap_or_default();
        let call = self.begin_if_open(&(&parts).into(), Unsent { begun, rest: body }, hold);
        self.finish(call, Some(parts), options).await
    }

    /// Waits for the head of the response to a fast request that has been sent.
    pub async fn answer(self, method: Method, options: Options<'_>) -> Result<Response<Received<B>>, SendError<B>> {
        self.finish(Call::sent(method), None, options).await
    }

    async fn finish(
        mut self,
        mut call: Call<B>,
        parts: Option<request::Parts>,
        Options { mut on_interim, hold_body, head_bytes_max }: Options<'_>,
    ) -> Result<Response<Received<B>>, SendError<B>> {
        call.head_bytes_max = head_bytes_max.unwrap_or(call.head_bytes_max);
        let mut pass_on =
            |head: ResponseHead| on_interim.iter_mut().for_each(|take| take(head.status(), head.to_map()));
        let error = match poll_fn(|cx| self.poll_response(&mut call, &mut pass_on, cx)).await {
            Ok(responded) => return Ok(self.into_reply(responded).into()),
            Err(error) => error,
        };
        if let Some(hold) = hold_body {
            *hold = self.take_hold();
        }
        Err(match (error, parts) {
            (h1::SendError::NotSent { unsent, cause }, Some(parts)) => {
                let unsent = Box::new(Outgoing { parts, begun: unsent.begun, body: unsent.rest });
                SendError::NotSent { unsent, error: cause.to_string() }
            }
            (h1::SendError::NotSent { cause, .. }, None) => {
                SendError::Broken { error: cause.to_string(), at: Break::BeforeAnswer, head: None }
            }
            (h1::SendError::Broken { cause, at }, parts) => {
                SendError::Broken { error: cause.to_string(), at, head: parts.map(Box::new) }
            }
        })
    }
}
