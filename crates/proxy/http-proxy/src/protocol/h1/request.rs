//! Validates a request head, rejecting any that two servers could parse differently.

use super::chunk::Chunked;
use super::decode::Decoder;
use super::fields::{Coding, Expect};
use super::lines::{Scan, empty_lines};
use super::malformed::Malformed;
use super::parse::{self, Kind, Raw};
use super::syntax::{ParseError, StartLine};
use crate::admission::memory;
use crate::message::fields::Span;
use crate::message::name::Name;
use crate::message::request::RequestHead;
use crate::message::{host, target};
use bytes::{Buf, BytesMut};
use http::uri::Authority;
use http::{Method, Uri, Version};

/// A request head, with its framing and connection options.
#[derive(Debug)]
pub(super) struct Parsed {
    pub(super) head: RequestHead,
    pub(super) decoder: Decoder,
    pub(super) keep_alive: bool,
    pub(super) expects_continue: bool,
    pub(super) upgrade: bool,
    /// What it counts as in the budget for heads.
    pub(super) bytes: usize,
}

/// Takes a complete request head from the front of `input`.
#[inline(always)]
pub(super) fn head(input: &mut BytesMut, scan: &mut Scan, bytes_max: usize) -> Result<Option<Parsed>, Malformed> {
    if !scan.unfinished {
        input.advance(empty_lines(input));
        // Half an empty line may be all that has come.
        if matches!(&input[..], b"" | b"\r") {
            return Ok(None);
        }
    }
    let before = input.len();
    let mut raw = Raw::default();
    match parse::head(Kind::Request, input, scan, &mut raw) {
        Ok(true) if before - input.len() > bytes_max => Err(Malformed::HeadTooLarge),
        Ok(true) => check(raw, before - input.len()).map(Some),
        Ok(false) if before >= bytes_max => Err(Malformed::HeadTooLarge),
        Ok(false) => Ok(None),
        Err(ParseError::Byte | ParseError::Incomplete) => Err(Malformed::Request("")),
        Err(ParseError::FieldName) => Err(Malformed::Request("invalid header name")),
        Err(ParseError::TooManyFields) => Err(Malformed::HeadTooLarge),
        Err(ParseError::Version) if before >= bytes_max => Err(Malformed::HeadTooLarge),
        Err(ParseError::Version) => version_error(input),
    }
}

/// Distinguishes an unsupported version from a malformed request line.
fn version_error(input: &[u8]) -> Result<Option<Parsed>, Malformed> {
    let Some(end) = input.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
    let line = input[..end].strip_suffix(b"\r").unwrap_or(&input[..end]);
    match line.splitn(3, |byte| *byte == b' ').last() {
        Some([b'H', b'T', b'T', b'P', b'/', major, b'.', minor])
            if major.is_ascii_digit() && minor.is_ascii_digit() =>
        {
            Err(Malformed::Version)
        }
        _ => Err(Malformed::Request("")),
    }
}

#[inline]
fn check(raw: Raw, length: usize) -> Result<Parsed, Malformed> {
    let Raw { start: StartLine { first, second, minor_version }, host, mut fields, framing } = raw;
    let version = if minor_version == 0 { Version::HTTP_10 } else { Version::HTTP_11 };
    let modern = version == Version::HTTP_11;
    let method = Method::from_bytes(fields.at(first)).map_err(|_| Malformed::Request(""))?;
    if modern && framing.hosts == 0 && method != Method::CONNECT {
        return Err(Malformed::Request("missing required Host header"));
    }
    if framing.hosts > 1 || framing.bad_length || (framing.coding.is_some() && framing.length.is_some()) {
        return Err(Malformed::Request(""));
    }
    if framing.bad_host {
        return Err(Malformed::Request("malformed Host header"));
    }
    let keep_alive = if modern { !framing.close } else { framing.keep_alive && !framing.close };
    let decoder = match (framing.coding, framing.length) {
        (Some(Coding::Other), _) if modern => return Err(Malformed::TransferEncoding),
        (Some(Coding::Chunked), _) if modern => Decoder::Chunked(Chunked::Size),
        (Some(_), _) => return Err(Malformed::Request("HTTP/1.0 has no transfer codings")),
        (None, length) => Decoder::Length(length.unwrap_or(0)),
    };
    if framing.expect == Some(Expect::Other) {
        return Err(Malformed::Expectation);
    }
    if !modern {
        // HTTP/1.0 cannot switch protocols, and the request goes on as HTTP/1.1.
        fields.remove(Name::Upgrade);
    }
    let upgrade = framing.upgrade && fields.has(Name::Upgrade);
    let bytes = memory::of_head(length, fields.len());
    let mut head = RequestHead::of(method, version, host, fields);
    match head.at(second) {
        target if target.len() > target::BYTES_MAX => return Err(Malformed::TargetTooLong),
        [b'/', ..] => head.parse_target(second).ok_or(Malformed::Request(""))?,
        _ => set_other_target(&mut head, second)?,
    }
    let expects_continue = modern && framing.expect.is_some() && !decoder.is_done();
    Ok(Parsed { head, decoder, keep_alive, expects_continue, upgrade, bytes })
}

/// Sets a target that is not in origin form. An absolute target's authority replaces `Host`.
#[cold]
fn set_other_target(head: &mut RequestHead, target: Span) -> Result<(), Malformed> {
    let uri = Uri::try_from(head.at(target)).map_err(|_| Malformed::Request(""))?;
    match (uri.scheme(), uri.authority().map(Authority::as_str)) {
        _ if head.at(target).contains(&b'#') => return Err(Malformed::Request("")),
        (None, None) if uri.path() == "*" && uri.query().is_none() => head.set_target("*"),
        (None, Some(authority)) if head.method == Method::CONNECT && host::is_valid(authority.as_bytes()) => {
            head.make_tunnel(target);
        }
        (Some(_), Some(authority)) => {
            let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host).as_bytes();
            if !host::is_valid(host) {
                return Err(Malformed::Request("malformed Host header"));
            }
            // An empty path means the root, also before a query.
            let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
            head.set_target(&[uri.path(), &query].concat());
            head.address(host);
        }
        _ => return Err(Malformed::Request("")),
    }
    Ok(())
}

#[cfg(test)]
#[path = "request_tests.rs"]
mod tests;
