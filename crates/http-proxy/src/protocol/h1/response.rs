//! Writes a response head, choosing its framing and whether to keep the connection.

use super::date;
use super::encode::{self, Encoder};
use super::fields::has_token;
use super::request::named_length;
use crate::message::raw_head::RawHead;
use http::header::{CONNECTION, CONTENT_LENGTH, DATE, HeaderMap, TRANSFER_ENCODING};
use http::{Method, StatusCode, Version, response};
use std::cell::RefCell;

/// The properties of a request that constrain its response.
pub(super) struct RequestTraits {
    pub(super) version: Version,
    pub(super) is_head: bool,
    pub(super) is_connect: bool,
    pub(super) may_upgrade: bool,
    /// The connection may be used again.
    pub(super) keep_alive: bool,
    /// For [`write_idle_timeout`]; 0 advertises none.
    pub(super) idle_seconds: u32,
}

impl RequestTraits {
    pub(super) fn of(method: &Method, version: Version, upgrade: bool, keep_alive: bool) -> RequestTraits {
        let is_connect = method == Method::CONNECT;
        let may_upgrade = upgrade || is_connect;
        RequestTraits { version, is_head: method == Method::HEAD, is_connect, may_upgrade, keep_alive, idle_seconds: 0 }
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
    pub(super) fn of(traits: &RequestTraits, parts: &response::Parts, exact: Option<u64>) -> Plan {
        let status = parts.status;
        let upgrade = traits.may_upgrade
            && (status == StatusCode::SWITCHING_PROTOCOLS || (traits.is_connect && status.is_success()));
        if upgrade {
            return Plan { encoder: Encoder::Nothing, keep_alive: false, upgrade };
        }
        let close = parts.headers.get_all(CONNECTION).iter().any(|value| has_token(value, b"close"));
        let keep_alive = traits.keep_alive && !close;
        let bodiless = traits.is_head || is_bodiless(status);
        let encoder = match named_length(&parts.headers).or(exact) {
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

thread_local! {
    static SCRATCH: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// Lends an empty buffer in which a head is put together.
pub(super) fn with_scratch<R>(work: impl FnOnce(&mut Vec<u8>) -> R) -> R {
    let mut scratch = SCRATCH.with(RefCell::take);
    scratch.clear();
    let done = work(&mut scratch);
    // Do not keep the memory of one huge head.
    scratch.shrink_to(16 << 10);
    SCRATCH.with(|kept| kept.replace(scratch));
    done
}

pub(super) fn write(
    traits: &RequestTraits,
    plan: Plan,
    parts: &response::Parts,
    exact: Option<u64>,
    out: &mut Vec<u8>,
) {
    let status = parts.status;
    let fields = &parts.headers;
    out.extend_from_slice(if traits.version == Version::HTTP_10 { b"HTTP/1.0 " } else { b"HTTP/1.1 " });
    out.extend_from_slice(status.as_str().as_bytes());
    out.push(b' ');
    let raw = parts.extensions.get::<RawHead>();
    let reason = raw.and_then(|raw| raw.reason(status));
    out.extend_from_slice(reason.unwrap_or_else(|| status.canonical_reason().unwrap_or("").as_bytes()));
    out.extend_from_slice(b"\r\n");
    let keeps_connection = plan.upgrade;
    let left_out =
        |name: &_| *name == TRANSFER_ENCODING || *name == CONTENT_LENGTH || (*name == CONNECTION && !keeps_connection);
    encode::fields(fields, raw, |name| !left_out(name), out);
    if let Some(length) = content_length(traits, plan, status, fields, exact) {
        out.extend_from_slice(b"Content-Length: ");
        encode::number(length, out);
        out.extend_from_slice(b"\r\n");
    }
    if plan.encoder == Encoder::Chunked {
        out.extend_from_slice(b"Transfer-Encoding: chunked\r\n");
    }
    if !status.is_informational() && !fields.contains_key(DATE) {
        encode::copy(b"Date", &date::now(), out);
    }
    // The defaults need no header: HTTP/1.0 closes, HTTP/1.1 does not.
    match (traits.version == Version::HTTP_10, plan.keep_alive) {
        _ if plan.upgrade => {}
        (_, true) if traits.idle_seconds > 0 => write_idle_timeout(traits.idle_seconds, out),
        (true, true) => out.extend_from_slice(b"Connection: keep-alive\r\n"),
        (false, false) => out.extend_from_slice(b"Connection: close\r\n"),
        _ => {}
    }
    out.extend_from_slice(b"\r\n");
}

/// Tells a client how long its connection may stay idle, so that it can give the connection up before we close it.
pub(super) fn write_idle_timeout(seconds: u32, out: &mut Vec<u8>) {
    out.extend_from_slice(b"Connection: keep-alive\r\nKeep-Alive: timeout=");
    encode::number(seconds.into(), out);
    out.extend_from_slice(b"\r\n");
}

fn content_length(
    traits: &RequestTraits,
    plan: Plan,
    status: StatusCode,
    fields: &HeaderMap,
    exact: Option<u64>,
) -> Option<u64> {
    match plan.encoder {
        Encoder::Length(length) => Some(length),
        Encoder::Nothing if plan.upgrade || status == StatusCode::NO_CONTENT || status.is_informational() => None,
        // HEAD reports the length that GET would have, which an empty body does not reveal.
        Encoder::Nothing if traits.is_head => named_length(fields).or(exact.filter(|length| *length > 0)),
        Encoder::Nothing => named_length(fields),
        Encoder::Chunked | Encoder::UntilClose => None,
    }
}

#[cfg(test)]
#[path = "response_tests.rs"]
mod tests;
