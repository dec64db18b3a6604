//! Writes a response head, choosing its framing and whether to keep the connection.

use super::date;
use super::encode::{self, Encoder};
use crate::message::content_length;
use crate::message::fields::{Fields, has_token};
use crate::message::name::{Name, Names};
use crate::message::response::ResponseHead;
use http::{Method, StatusCode, Version};

/// The properties of a request that constrain its response.
#[derive(Clone, Copy)]
pub(super) struct RequestTraits {
    pub(super) version: Version,
    pub(super) is_head: bool,
    pub(super) is_connect: bool,
    pub(super) may_upgrade: bool,
    /// The connection may be used again.
    pub(super) keep_alive: bool,
}

impl RequestTraits {
    pub(super) fn of(method: &Method, version: Version, upgrade: bool, keep_alive: bool) -> RequestTraits {
        let is_connect = method == Method::CONNECT;
        let may_upgrade = upgrade || is_connect;
        RequestTraits { version, is_head: method == Method::HEAD, is_connect, may_upgrade, keep_alive }
    }
}

/// How a response is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) encoder: Encoder,
    pub(super) keep_alive: bool,
    /// The connection switches protocols.
    pub(super) upgrade: bool,
}

impl Plan {
    /// `exact`: the body's length, if it is known.
    #[inline]
    pub(super) fn of(traits: &RequestTraits, head: &ResponseHead, exact: Option<u64>) -> Plan {
        let status = head.status();
        let upgrade = traits.may_upgrade
            && (status == StatusCode::SWITCHING_PROTOCOLS || (traits.is_connect && status.is_success()));
        if upgrade {
            return Plan { encoder: Encoder::Nothing, keep_alive: false, upgrade };
        }
        let close = head.get_all(Name::Connection).any(|value| has_token(value, b"close"));
        let keep_alive = traits.keep_alive && !close;
        let bodiless = traits.is_head || is_bodiless(status);
        let encoder = match content_length::of(head).or(exact) {
            _ if bodiless => Encoder::Nothing,
            Some(length) => Encoder::Length(length),
            None if traits.version == Version::HTTP_11 => Encoder::Chunked,
            None => Encoder::UntilClose,
        };
        Plan { encoder, keep_alive: keep_alive && encoder != Encoder::UntilClose, upgrade }
    }
}

/// Statuses whose responses have no body, regardless of their headers.
pub(super) fn is_bodiless(status: StatusCode) -> bool {
    status.is_informational() || status == StatusCode::NO_CONTENT || status == StatusCode::NOT_MODIFIED
}

/// `idle_seconds` is advertised unless it is 0.
pub(super) fn write(
    traits: &RequestTraits,
    plan: Plan,
    head: &ResponseHead,
    exact: Option<u64>,
    idle_seconds: u32,
    out: &mut Vec<u8>,
) {
    const FRAMING: Names = Names::of(&[Name::TransferEncoding, Name::ContentLength]);
    let status = head.status();
    let mut start = if traits.version == Version::HTTP_10 { *b"HTTP/1.0 000 " } else { *b"HTTP/1.1 000 " };
    start["HTTP/1.1 ".len()..][..3].copy_from_slice(status.as_str().as_bytes());
    out.extend_from_slice(&start);
    out.extend_from_slice(head.reason());
    out.extend_from_slice(b"\r\n");
    head.write_lines(if plan.upgrade { FRAMING } else { FRAMING.with(Name::Connection) }, out);
    if let Some(length) = content_length(traits, plan, status, head, exact) {
        encode::content_length(length, out);
    }
    if plan.encoder == Encoder::Chunked {
        out.extend_from_slice(b"Transfer-Encoding: chunked\r\n");
    }
    if !status.is_informational() && !head.has(Name::Date) {
        out.extend_from_slice(b"Date: ");
        out.extend_from_slice(&date::now());
        out.extend_from_slice(b"\r\n");
    }
    // The defaults need no header: HTTP/1.0 closes, HTTP/1.1 does not.
    match (traits.version == Version::HTTP_10, plan.keep_alive) {
        _ if plan.upgrade => {}
        (_, true) if idle_seconds > 0 => write_idle_timeout(idle_seconds, out),
        (true, true) => out.extend_from_slice(b"Connection: keep-alive\r\n"),
        (false, false) => out.extend_from_slice(b"Connection: close\r\n"),
        _ => {}
    }
    out.extend_from_slice(b"\r\n");
}

/// Tells a client how long its connection may stay idle, so that it can give the connection up before we close it.
fn write_idle_timeout(seconds: u32, out: &mut Vec<u8>) {
    out.extend_from_slice(b"Connection: keep-alive\r\nKeep-Alive: timeout=");
    encode::number(seconds.into(), out);
    out.extend_from_slice(b"\r\n");
}

fn content_length(
    traits: &RequestTraits,
    plan: Plan,
    status: StatusCode,
    fields: &Fields,
    exact: Option<u64>,
) -> Option<u64> {
    match plan.encoder {
        Encoder::Length(length) => Some(length),
        Encoder::Nothing if plan.upgrade || status == StatusCode::NO_CONTENT || status.is_informational() => None,
        // HEAD reports the length that GET would have, which an empty body does not reveal.
        Encoder::Nothing if traits.is_head => content_length::of(fields).or(exact.filter(|length| *length > 0)),
        Encoder::Nothing => content_length::of(fields),
        Encoder::Chunked | Encoder::UntilClose => None,
    }
}

#[cfg(test)]
#[path = "response_tests.rs"]
mod tests;
