//! Recognises gRPC calls and their relatives, and reads and writes their `grpc-status`.

use super::fields::Fields;
use super::name::Name;
use crate::message::reason_code::ReasonCode;
use http::{HeaderMap, HeaderName, HeaderValue};

const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
/// The `grpc-status` of a cut call whose reason has none of its own.
const UNKNOWN: &str = "2";
/// The `grpc-status` of a stream that was only quiet. Clients reconnect on it, but take DEADLINE_EXCEEDED as final.
const UNAVAILABLE: &str = "14";
const DEADLINE_EXCEEDED: &str = "4";

/// A protocol whose bodies are streams of messages. A unary Connect call is plain HTTP, and none of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rpc {
    Grpc,
    GrpcWeb,
    /// gRPC-Web in Base64.
    GrpcWebText,
    Connect,
}

impl Rpc {
    /// The protocol of a request or a response.
    #[inline]
    pub fn of(fields: &Fields) -> Option<Rpc> {
        Rpc::of_media_type(fields.get(Name::ContentType)?)
    }

    #[inline]
    fn of_media_type(media_type: &[u8]) -> Option<Rpc> {
        let subtype = media_type.strip_prefix(b"application/")?;
        let Some(rest) = subtype.strip_prefix(b"grpc") else {
            return subtype.starts_with(b"connect+").then_some(Rpc::Connect);
        };
        match rest {
            [] | [b'+' | b';', ..] => Some(Rpc::Grpc),
            _ if rest.starts_with(b"-web-text") => Some(Rpc::GrpcWebText),
            _ => rest.starts_with(b"-web").then_some(Rpc::GrpcWeb),
        }
    }
}

/// True for the head of a gRPC call, and for that of its response.
#[inline]
pub fn is_call(fields: &Fields) -> bool {
    Rpc::of(fields) == Some(Rpc::Grpc)
}

/// The `grpc-status` in trailers.
pub fn code(fields: &HeaderMap) -> Option<u8> {
    fields.get(GRPC_STATUS).map(|value| parse(value.as_bytes()))
}

/// The `grpc-status` in a response's head, which only a call that fails at once has.
#[inline]
pub fn code_in_head(fields: &Fields) -> Option<u8> {
    fields.get(Name::GrpcStatus).map(parse)
}

/// Anything but the defined codes 0 to 16 is UNKNOWN (2).
fn parse(value: &[u8]) -> u8 {
    let code = str::from_utf8(value).ok().and_then(|text| text.parse().ok());
    code.filter(|code| *code <= 16).unwrap_or(2)
}

/// The trailers of a call that was cut after its response had begun.
pub(crate) fn trailers_of_cut_call(reason: ReasonCode) -> HeaderMap {
    let mut fields = HeaderMap::new();
    reason.set_header(&mut fields);
    fields.insert(GRPC_STATUS, HeaderValue::from_static(of_cut_call(reason)));
    fields.insert(GRPC_MESSAGE, HeaderValue::from_static(reason.text()));
    fields
}

/// The `grpc-status` of such a call.
pub(crate) fn of_cut_call(reason: ReasonCode) -> &'static str {
    if reason == ReasonCode::IdleTimeout { UNAVAILABLE } else { reason.grpc_status().unwrap_or(UNKNOWN) }
}

/// Connect's name for the `grpc-status` of such a call.
pub(crate) fn connect_name(status: &str) -> &'static str {
    match status {
        UNAVAILABLE => "unavailable",
        DEADLINE_EXCEEDED => "deadline_exceeded",
        _ => "unknown",
    }
}

pub(crate) fn set(fields: &mut Fields, reason: ReasonCode) {
    fields.set(Name::GrpcStatus, reason.grpc_status().unwrap_or(UNKNOWN).as_bytes());
    fields.set_header(GRPC_MESSAGE.as_str(), reason.text().as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::header::CONTENT_TYPE;

    #[test]
    fn calls_are_known_by_their_content_type() {
        for (text, is) in [
            ("application/grpc", true),
            ("application/grpc+proto", true),
            ("application/grpc;charset=utf-8", true),
            ("application/grpc-web", false),
            ("text/plain", false),
        ] {
            let fields = [(CONTENT_TYPE, HeaderValue::from_static(text))].into_iter().collect();
            assert_eq!(is_call(&Fields::from_map(&fields)), is, "{text}");
        }
    }
}
