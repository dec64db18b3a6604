//! An upstream request, its options and its errors.

use super::encode::{self, Encoder};
use super::request::named_length;
use crate::message::target;
use crate::protocol::cause::Cause;
use crate::scheduling::wheel::Sleep;
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, EXPECT, HOST, TRANSFER_ENCODING};
use http::{HeaderMap, Method, Request, StatusCode, request};
use http_body::Body;
use std::pin::Pin;
use std::task::Context;

/// A request that can be recovered if nothing was sent, even after its body was first polled.
#[derive(Debug)]
pub struct Outgoing<B> {
    pub(super) parts: request::Parts,
    /// What has been read of the body, to be sent first.
    pub(super) begun: Option<Bytes>,
    pub(super) body: B,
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

    pub(crate) fn into_parts(self) -> request::Parts {
        self.parts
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

/// Why a request got no response.
#[derive(Debug)]
pub enum SendError<B> {
    /// Nothing was sent, so any request is safe to retry.
    NotSent {
        /// The request, as it was.
        unsent: Box<Outgoing<B>>,
        cause: Cause,
    },
    /// It was sent, or may have been.
    Broken {
        cause: Cause,
        at: Break,
        /// The head, for retrying an idempotent request.
        head: Option<Box<request::Parts>>,
    },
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

    pub(super) fn for_request(self, fields: &HeaderMap) -> Hold {
        let waits = fields.get(EXPECT).is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"100-continue"));
        if waits { self } else { Hold::No }
    }
}

pub(super) fn framing<B: Body>(parts: &request::Parts, begun: Option<&Bytes>, body: &B) -> Encoder {
    let begun = begun.map_or(0, |bytes| bytes.len() as u64);
    let exact = if body.is_end_stream() { Some(0) } else { body.size_hint().exact() };
    match named_length(&parts.headers).or(exact.map(|exact| exact + begun)) {
        Some(length) => Encoder::Length(length),
        None => Encoder::Chunked,
    }
}

pub(super) fn write_head(parts: &request::Parts, encoder: Encoder, out: &mut Vec<u8>) {
    out.extend_from_slice(parts.method.as_str().as_bytes());
    out.push(b' ');
    let authority = parts.uri.authority();
    match (parts.uri.path_and_query(), authority) {
        (None, Some(authority)) if parts.method == Method::CONNECT => {
            out.extend_from_slice(authority.as_str().as_bytes());
        }
        _ => {
            let path = target::on_the_wire(parts);
            if !path.starts_with(b"/") && path != b"*" {
                out.push(b'/');
            }
            out.extend_from_slice(path);
        }
    }
    out.extend_from_slice(b" HTTP/1.1\r\n");
    match (parts.headers.get(HOST), authority) {
        (Some(host), _) => encode::copy(b"Host", host.as_bytes(), out),
        (None, Some(authority)) => encode::copy(b"Host", authority.as_str().as_bytes(), out),
        (None, None) => {}
    }
    let written = |name: &_| *name == HOST || *name == CONTENT_LENGTH || *name == TRANSFER_ENCODING;
    encode::fields(&parts.headers, parts.extensions.get(), |name| !written(name), out);
    match encoder {
        // `Content-Length: 0` is written only for methods that usually have a body.
        Encoder::Length(0) if !declares_length(parts) => {}
        Encoder::Length(length) => {
            out.extend_from_slice(b"Content-Length: ");
            encode::number(length, out);
            out.extend_from_slice(b"\r\n");
        }
        _ => out.extend_from_slice(b"Transfer-Encoding: chunked\r\n"),
    }
    out.extend_from_slice(b"\r\n");
}

fn declares_length(parts: &request::Parts) -> bool {
    parts.headers.contains_key(CONTENT_LENGTH) || has_usually_a_body(&parts.method)
}

/// True for methods whose requests usually have a body.
pub(super) fn has_usually_a_body(method: &Method) -> bool {
    [Method::POST, Method::PUT, Method::PATCH].contains(method)
}
