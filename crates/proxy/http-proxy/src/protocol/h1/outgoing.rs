//! An upstream request's head, the wait of its body, and its errors.

use super::encode::{self, Encoder};
use crate::message::content_length;
use crate::message::fields::Fields;
use crate::message::name::{Name, Names};
use crate::message::request::RequestHead;
use crate::protocol::cause::Cause;
use crate::scheduling::wheel::Sleep;
use bytes::Bytes;
use http::Method;
use http_body::Body;
use std::pin::Pin;
use std::task::Context;

/// A request body that can be recovered if nothing was sent, even after it was polled.
#[derive(Debug)]
pub struct Unsent<B> {
    /// What has been read of the body, to be sent first.
    pub begun: Option<Bytes>,
    pub rest: B,
}

impl<B> From<B> for Unsent<B> {
    fn from(body: B) -> Unsent<B> {
        Unsent { begun: None, rest: body }
    }
}

/// Why a request got no response.
#[derive(Debug)]
pub enum SendError<B> {
    /// Nothing was sent, so any request is safe to retry.
    NotSent { unsent: Box<Unsent<B>>, cause: Cause },
    /// It was sent, or may have been.
    Broken { cause: Cause, at: Break },
}

/// The stage at which a sent request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Break {
    /// The request body failed: the client disconnected or sent invalid framing.
    RequestBody,
    /// The upstream closed or reset the connection before responding.
    BeforeAnswer,
    /// The response is invalid.
    Answer,
    /// The upstream speaks only the other HTTP version, and did not process the request.
    Version,
}

/// How long a request body is withheld.
#[derive(Default)]
pub enum Hold {
    /// Send it at once.
    #[default]
    No,
    /// Wait for `100 Continue`. After a final response the body is never read.
    UntilContinue,
    /// The same with a timeout, since some servers never send it.
    UntilContinueOr(Sleep),
}

impl Hold {
    /// True while the body must wait. Becomes [`Hold::No`] when its time is up.
    pub(crate) fn is_held(&mut self, cx: &mut Context<'_>) -> bool {
        if let Hold::UntilContinueOr(sleep) = self
            && Pin::new(sleep).poll(cx).is_ready()
        {
            *self = Hold::No;
        }
        !matches!(self, Hold::No)
    }

    #[inline]
    pub(super) fn for_request(self, fields: &Fields) -> Hold {
        let waits = fields.get(Name::Expect).is_some_and(|value| value.eq_ignore_ascii_case(b"100-continue"));
        if waits { self } else { Hold::No }
    }
}

#[inline]
pub(super) fn framing<B: Body>(head: &RequestHead, body: &Unsent<B>) -> Encoder {
    let exact = || {
        let rest = if body.rest.is_end_stream() { 0 } else { body.rest.size_hint().exact()? };
        Some(rest + body.begun.as_ref().map_or(0, Bytes::len) as u64)
    };
    content_length::of(head).or_else(exact).map_or(Encoder::Chunked, Encoder::Length)
}

pub(super) fn write_head(head: &RequestHead, encoder: Encoder, out: &mut Vec<u8>) {
    const WRITTEN: Names = Names::of(&[Name::Host, Name::ContentLength, Name::TransferEncoding]);
    out.extend_from_slice(head.method.as_str().as_bytes());
    out.push(b' ');
    out.extend_from_slice(head.wire_target());
    if head.has_host() {
        out.extend_from_slice(b" HTTP/1.1\r\nHost: ");
        let of_tunnel = if head.is_tunnel() { head.get(Name::Host) } else { None };
        out.extend_from_slice(of_tunnel.unwrap_or(head.host_bytes()));
        out.extend_from_slice(b"\r\n");
    } else {
        out.extend_from_slice(b" HTTP/1.1\r\n");
    }
    head.write_lines(WRITTEN, out);
    // `Content-Length: 0` is added only for methods that usually have a body.
    let declares_length =
        head.has(Name::ContentLength) || matches!(head.method, Method::POST | Method::PUT | Method::PATCH);
    match encoder {
        Encoder::Length(0) if !declares_length => {}
        Encoder::Length(length) => encode::content_length(length, out),
        _ => out.extend_from_slice(b"Transfer-Encoding: chunked\r\n"),
    }
    out.extend_from_slice(b"\r\n");
}
