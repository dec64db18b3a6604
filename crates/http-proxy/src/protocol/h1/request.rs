//! Validates a request head, rejecting any that two servers could parse differently.

use super::fields::{Coding, Expect};
use super::lines::{Scan, empty_lines};
use super::malformed::Malformed;
use super::parse::{self, Kind, ParseError, Raw};
use super::{chunk::Chunked, decode::Decoder};
use crate::admission::memory::{self, HeadCharge};
use crate::message::host;
use crate::message::raw_head::RawHead;
use crate::message::target::{self, AsItCame};
use bytes::{Buf, Bytes, BytesMut};
use http::header::{CONTENT_LENGTH, HOST, HeaderMap, HeaderValue, UPGRADE};
use http::uri::Uri;
use http::{Method, Version};

/// A request head, with its framing and connection options.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) method: Method,
    pub(super) uri: Uri,
    /// The target, where the URI could not hold it.
    pub(super) as_it_came: Option<AsItCame>,
    pub(super) raw: Option<RawHead>,
    pub(super) version: Version,
    pub(super) fields: HeaderMap,
    pub(super) decoder: Decoder,
    pub(super) keep_alive: bool,
    pub(super) expects_continue: bool,
    pub(super) upgrade: bool,
    /// The memory that it takes.
    pub(super) bytes: usize,
    pub(super) charge: Option<HeadCharge>,
}

impl Head {
    /// Converts to request parts, dropping the framing and connection options.
    pub(super) fn into_parts(self) -> http::request::Parts {
        let (mut parts, ()) = http::Request::new(()).into_parts();
        parts.method = self.method;
        parts.uri = self.uri;
        parts.version = self.version;
        parts.headers = self.fields;
        if let Some(target) = self.as_it_came {
            parts.extensions.insert(target);
        }
        if let Some(raw) = self.raw {
            parts.extensions.insert(raw);
        }
        parts
    }
}

/// Takes a complete request head from the front of `input`.
pub(super) fn head(input: &mut BytesMut, scan: &mut Scan, bytes_max: usize) -> Result<Option<Head>, Malformed> {
    if !scan.unfinished {
        input.advance(empty_lines(input));
        // Half an empty line may be all that has come.
        if matches!(&input[..], b"" | b"\r") {
            return Ok(None);
        }
    }
    let before = input.len();
    match parse::head(Kind::Request, input, scan) {
        Ok(Some(_)) if before - input.len() > bytes_max => Err(Malformed::HeadTooLarge),
        Ok(Some(raw)) => check(raw, before - input.len()).map(Some),
        Ok(None) if before >= bytes_max => Err(Malformed::HeadTooLarge),
        Ok(None) => Ok(None),
        Err(ParseError::Byte) => Err(Malformed::Request("")),
        Err(ParseError::FieldName) => Err(Malformed::Request("invalid header name")),
        Err(ParseError::TooManyFields) => Err(Malformed::HeadTooLarge),
        Err(ParseError::Version) if before >= bytes_max => Err(Malformed::HeadTooLarge),
        Err(ParseError::Version) => version_error(input),
    }
}

/// Distinguishes an unsupported version from a malformed request line.
fn version_error(input: &[u8]) -> Result<Option<Head>, Malformed> {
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

fn check(raw: Raw, length: usize) -> Result<Head, Malformed> {
    let Raw { first, second, minor_version, mut fields, framing, whole, is_canonical } = raw;
    let version = if minor_version == 0 { Version::HTTP_10 } else { Version::HTTP_11 };
    let modern = version == Version::HTTP_11;
    let method = Method::from_bytes(&first).map_err(|_| Malformed::Request(""))?;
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
        fields.remove(UPGRADE);
    }
    let (uri, as_it_came) = target_of(&method, second, &mut fields)?;
    Ok(Head {
        bytes: memory::of_head(length, fields.len()),
        charge: None,
        method,
        uri,
        as_it_came,
        raw: (!is_canonical).then_some(whole),
        version,
        fields,
        expects_continue: modern && framing.expect.is_some() && !decoder.is_done(),
        decoder,
        keep_alive,
        upgrade: modern && framing.upgrade && framing.has_upgrade,
    })
}

/// Converts the target to origin form. An absolute target's authority replaces `Host`.
fn target_of(method: &Method, raw: Bytes, fields: &mut HeaderMap) -> Result<(Uri, Option<AsItCame>), Malformed> {
    if raw.len() > usize::from(u16::MAX) - 1 {
        return Err(Malformed::TargetTooLong);
    }
    let bad = |_| Malformed::Request("");
    if raw.first() == Some(&b'/') {
        let (path, as_it_came) = target::path_and_query(raw).ok_or(Malformed::Request(""))?;
        return Ok((Uri::from(path), as_it_came));
    }
    let uri = Uri::from_maybe_shared(raw).map_err(bad)?;
    let uri = match (uri.scheme(), uri.authority()) {
        (None, None) if uri.path() == "*" && uri.query().is_none() => Ok(uri),
        (None, Some(to)) if method == Method::CONNECT && host::is_valid(to.as_str().as_bytes()) => Ok(uri),
        (Some(_), Some(authority)) => {
            let host = authority.as_str();
            let host = host.rsplit_once('@').map_or(host, |(_, host)| host);
            let host = HeaderValue::from_str(host).ok().filter(|host| host::is_valid(host.as_bytes()));
            fields.insert(HOST, host.ok_or(Malformed::Request("malformed Host header"))?);
            // An empty path means the root, also before a query.
            let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
            Uri::try_from([uri.path(), &query].concat()).map_err(bad)
        }
        _ => Err(Malformed::Request("")),
    }?;
    Ok((uri, None))
}

/// The `Content-Length` of validated headers.
pub(super) fn named_length(fields: &HeaderMap) -> Option<u64> {
    let mut values = fields.get_all(CONTENT_LENGTH).iter();
    let first = super::fields::length(values.next()?.as_bytes())?;
    values.all(|value| super::fields::length(value.as_bytes()) == Some(first)).then_some(first)
}

#[cfg(test)]
#[path = "request_tests.rs"]
mod tests;
