//! A decoded header in `http` types, so that table entries are parsed only once.

use crate::message::host;
use crate::message::target::{self, AsItCame};
use bytes::Bytes;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderName, HeaderValue, Method, StatusCode};

/// One decoded header field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    Method(Method),
    Scheme(Scheme),
    /// `None`: it is empty.
    Authority(Option<Authority>),
    Path(PathAndQuery),
    /// A path with bytes that a URI cannot hold: escaped, and as received.
    RawPath(Box<(PathAndQuery, AsItCame)>),
    Status(StatusCode),
    Field(HeaderName, HeaderValue),
    /// An invalid name or value, which makes the message malformed.
    Wrong(Name),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Name {
    Method,
    Scheme,
    Authority,
    Path,
    Status,
    Field(HeaderName),
    /// An invalid name.
    Wrong,
}

impl Name {
    /// Parses a name from the wire.
    pub(super) fn parse(text: &[u8]) -> Name {
        match text {
            b":method" => Name::Method,
            b":scheme" => Name::Scheme,
            b":authority" => Name::Authority,
            b":path" => Name::Path,
            b":status" => Name::Status,
            // `HeaderName` would lowercase it, but HTTP/2 forbids upper case.
            _ if text.iter().any(u8::is_ascii_uppercase) => Name::Wrong,
            _ => HeaderName::from_bytes(text).map_or(Name::Wrong, Name::Field),
        }
    }
}

impl Line {
    pub(super) fn new(name: Name, value: Bytes) -> Line {
        match name {
            Name::Field(name) => match HeaderValue::from_maybe_shared(value) {
                Ok(value) => Line::Field(name, value),
                Err(_) => Line::Wrong(Name::Field(name)),
            },
            Name::Method => Method::from_bytes(&value).map_or(Line::Wrong(name), Line::Method),
            Name::Scheme => Scheme::try_from(&*value).map_or(Line::Wrong(name), Line::Scheme),
            Name::Authority if value.is_empty() => Line::Authority(None),
            Name::Authority if !host::is_valid(&value) => Line::Wrong(name),
            Name::Authority => match Authority::from_maybe_shared(value) {
                Ok(authority) => Line::Authority(Some(authority)),
                Err(_) => Line::Wrong(name),
            },
            Name::Path => path(value).unwrap_or(Line::Wrong(name)),
            Name::Status => StatusCode::from_bytes(&value).map_or(Line::Wrong(name), Line::Status),
            Name::Wrong => Line::Wrong(name),
        }
    }

    pub(super) fn name(&self) -> Name {
        match self {
            Line::Method(_) => Name::Method,
            Line::Scheme(_) => Name::Scheme,
            Line::Authority(_) => Name::Authority,
            Line::Path(_) | Line::RawPath(_) => Name::Path,
            Line::Status(_) => Name::Status,
            Line::Field(name, _) => Name::Field(name.clone()),
            Line::Wrong(name) => name.clone(),
        }
    }
}

/// Parses `:path`, which must start with a slash or be `*` (RFC 9113, 8.3.1).
fn path(value: Bytes) -> Option<Line> {
    if value.first() != Some(&b'/') && *value != *b"*" {
        return None;
    }
    Some(match target::path_and_query(value)? {
        (path, None) => Line::Path(path),
        (path, Some(raw)) => Line::RawPath(Box::new((path, raw))),
    })
}
