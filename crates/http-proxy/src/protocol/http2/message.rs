//! Builds a message head from decoded headers and validates it (RFC 9113, section 8).

use super::hpack::Line;
use crate::admission::memory::{self, HeadCharge};
use crate::message::target::AsItCame;
use crate::message::{host, trailers};
use http::header::HOST;
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri};

/// The most headers that a header map can hold.
const LINES_MAX: usize = 16 * 1024;

/// The header map's initial capacity.
const LINES_USUAL: usize = 6;

/// A head that is being decoded.
#[derive(Default)]
pub(super) struct Message {
    method: Option<Method>,
    scheme: Option<Scheme>,
    authority: Option<Option<Authority>>,
    path: Option<PathAndQuery>,
    raw_path: Option<Box<AsItCame>>,
    status: Option<StatusCode>,
    expects_continue: bool,
    fields: HeaderMap,
    /// The declared content length.
    length: Option<u64>,
    /// The head is malformed.
    wrong: bool,
    /// It is malformed as a request. Apps' responses are not held to these rules.
    wrong_request: bool,
    /// It was discarded for lack of memory.
    no_memory: bool,
    /// The header list's size.
    bytes: usize,
    bytes_max: usize,
}

pub(super) struct RequestHead {
    pub(super) method: Method,
    pub(super) uri: Uri,
    /// The target as received, if `uri` holds it escaped.
    pub(super) raw_path: Option<Box<AsItCame>>,
    pub(super) expects_continue: bool,
    pub(super) fields: HeaderMap,
    /// The declared content length.
    pub(super) length: Option<u64>,
    pub(super) charge: Option<HeadCharge>,
}

pub(crate) struct ResponseHead {
    pub(crate) status: StatusCode,
    pub(crate) fields: HeaderMap,
    /// The declared content length.
    pub(crate) length: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum InvalidHead {
    Malformed,
    TooLarge,
    NoMemory,
}

impl Message {
    pub(super) fn new(bytes_max: usize) -> Message {
        Message { bytes_max, ..Message::default() }
    }

    /// Stands for a head that was discarded: for its size, or else for lack of memory.
    pub(super) fn discarded(oversized: bool) -> Message {
        Message { bytes: usize::MAX, no_memory: !oversized, ..Message::default() }
    }

    /// True for a HEAD request.
    pub(super) fn is_head_only(&self) -> bool {
        self.method == Some(Method::HEAD)
    }

    /// The first header present that HTTP/2 forbids, spelled as Go does.
    pub(super) fn connection_header(&self) -> Option<&'static str> {
        let names = ["Connection", "Keep-Alive", "Proxy-Connection", "Transfer-Encoding", "Upgrade"];
        names.into_iter().find(|name| self.wrong && self.fields.contains_key(*name))
    }

    /// Adds a header of `bytes` bytes.
    pub(super) fn take(&mut self, line: Line, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > self.bytes_max || self.fields.len() >= LINES_MAX {
            self.bytes = usize::MAX;
            return;
        }
        match line {
            Line::Field(name, value) => self.field(name, value),
            Line::Method(method) => put(&mut self.method, method, &mut self.wrong, &self.fields),
            Line::Scheme(scheme) => put(&mut self.scheme, scheme, &mut self.wrong, &self.fields),
            Line::Authority(authority) => put(&mut self.authority, authority, &mut self.wrong, &self.fields),
            Line::Path(path) => put(&mut self.path, path, &mut self.wrong, &self.fields),
            Line::RawPath(both) => {
                put(&mut self.path, both.0, &mut self.wrong, &self.fields);
                self.raw_path = Some(Box::new(both.1));
            }
            Line::Status(status) => put(&mut self.status, status, &mut self.wrong, &self.fields),
            Line::Wrong(_) => self.wrong = true,
        }
    }

    fn field(&mut self, name: HeaderName, mut value: HeaderValue) {
        // An HTTP/1 app would trim the blanks, and must read the same value as routing does. Framing stays strict.
        if matches!(value.as_bytes(), [b' ' | b'\t', ..] | [.., b' ' | b'\t']) && name != "content-length" {
            value = trimmed(value);
        }
        match name.as_str() {
            "content-length" => match number(value.as_bytes()) {
                Some(length) if self.length.is_none_or(|known| known == length) => self.length = Some(length),
                _ => self.wrong = true,
            },
            "connection" | "keep-alive" | "proxy-connection" | "transfer-encoding" | "upgrade" => self.wrong = true,
            "expect" => self.expects_continue = value.as_bytes().eq_ignore_ascii_case(b"100-continue"),
            "te" => self.wrong |= value != "trailers",
            "host" => self.wrong_request |= self.fields.contains_key(HOST) || !host::is_valid(value.as_bytes()),
            _ => {}
        }
        if self.fields.is_empty() {
            self.fields.reserve(LINES_USUAL);
        }
        // A full map counts as an oversized head.
        if self.fields.try_append(name, value).is_err() {
            self.bytes = usize::MAX;
        }
    }

    fn fits(&self, right: bool) -> Result<(), InvalidHead> {
        match (self.bytes > self.bytes_max, right && !self.wrong) {
            (true, _) if self.no_memory => Err(InvalidHead::NoMemory),
            (true, _) => Err(InvalidHead::TooLarge),
            (false, true) => Ok(()),
            (false, false) => Err(InvalidHead::Malformed),
        }
    }

    pub(super) fn into_request(self) -> Result<RequestHead, InvalidHead> {
        self.fits(self.status.is_none() && !self.wrong_request)?;
        let charge = self.charge()?;
        let method = self.method.ok_or(InvalidHead::Malformed)?;
        let connect = method == Method::CONNECT;
        if connect != self.scheme.is_none() || connect != self.path.is_none() {
            return Err(InvalidHead::Malformed);
        }
        let authority = self.authority.flatten();
        if authority.is_none() && !self.fields.contains_key(HOST) {
            return Err(InvalidHead::Malformed);
        }
        let mut parts = http::uri::Parts::default();
        // A `Uri` cannot have a scheme without an authority.
        parts.scheme = if authority.is_some() { self.scheme } else { None };
        parts.authority = authority;
        parts.path_and_query = self.path;
        let uri = Uri::from_parts(parts).map_err(|_| InvalidHead::Malformed)?;
        let Message { raw_path, expects_continue, fields, length, .. } = self;
        Ok(RequestHead { method, uri, raw_path, expects_continue, fields, length, charge })
    }

    pub(super) fn into_response(self) -> Result<ResponseHead, InvalidHead> {
        self.fits(!self.is_request())?;
        let status = self.status.ok_or(InvalidHead::Malformed)?;
        Ok(ResponseHead { status, fields: self.fields, length: self.length })
    }

    pub(super) fn into_trailers(self) -> Result<HeaderMap, InvalidHead> {
        self.fits(!self.is_request() && self.status.is_none())?;
        Ok(self.fields)
    }

    /// Filters them as HTTP/1 does, and pays for large ones as for a head.
    pub(super) fn into_request_trailers(self) -> Result<(HeaderMap, Option<HeadCharge>), InvalidHead> {
        self.fits(!self.wrong_request)?;
        let charge = self.charge()?;
        let mut fields = self.into_trailers()?;
        trailers::filter_request(&mut fields);
        Ok((fields, charge))
    }

    fn charge(&self) -> Result<Option<HeadCharge>, InvalidHead> {
        HeadCharge::new(memory::of_head(self.bytes, self.fields.len())).map_err(|_| InvalidHead::NoMemory)
    }

    fn is_request(&self) -> bool {
        self.method.is_some() || self.scheme.is_some() || self.authority.is_some() || self.path.is_some()
    }
}

#[cold]
fn trimmed(value: HeaderValue) -> HeaderValue {
    let Ok(mut trimmed) = HeaderValue::from_bytes(value.as_bytes().trim_ascii()) else { return value };
    trimmed.set_sensitive(value.is_sensitive());
    trimmed
}

/// Each pseudo-header may appear once, before all regular headers.
fn put<T>(place: &mut Option<T>, value: T, wrong: &mut bool, fields: &HeaderMap) {
    *wrong |= place.is_some() || !fields.is_empty();
    *place = Some(value);
}

/// Parses a number that has only digits.
fn number(digits: &[u8]) -> Option<u64> {
    let add = |number: u64, digit: &u8| match digit {
        b'0'..=b'9' => number.checked_mul(10)?.checked_add(u64::from(digit - b'0')),
        _ => None,
    };
    if digits.is_empty() { None } else { digits.iter().try_fold(0, add) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(lines: &[Line]) -> Message {
        let mut message = Message::new(10_000);
        lines.iter().for_each(|line| message.take(line.clone(), 100));
        message
    }

    fn field(name: &'static str, value: &'static str) -> Line {
        Line::Field(HeaderName::from_static(name), HeaderValue::from_static(value))
    }

    fn get() -> Vec<Line> {
        let authority = Some(Authority::from_static("shop.example"));
        let path = PathAndQuery::from_static("/a?b");
        vec![
            Line::Method(Method::GET),
            Line::Scheme(Scheme::HTTP),
            Line::Authority(authority),
            Line::Path(path),
            field("x", "y"),
        ]
    }

    #[test]
    fn a_request_has_its_four_and_each_once_before_its_fields() {
        let head = message(&get()).into_request().ok().unwrap();
        assert_eq!((head.method, head.uri.to_string().as_str()), (Method::GET, "http://shop.example/a?b"));
        assert_eq!((head.fields.len(), head.length), (1, None));
        for left_out in [0, 1, 3] {
            let mut lines = get();
            let line = lines.remove(left_out);
            assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed));
            lines.push(line.clone());
            assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed), "behind a field");
            let twice = [vec![line], get()].concat();
            assert_eq!(message(&twice).into_request().err(), Some(InvalidHead::Malformed));
        }
        let mut lines = get();
        lines.remove(2);
        assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed), "no host");
        lines.push(field("host", "shop.example"));
        assert_eq!(message(&lines).into_request().ok().unwrap().uri.to_string(), "/a?b");
        lines.insert(0, Line::Status(StatusCode::OK));
        assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed));
    }

    #[test]
    fn lengths_agree_and_nothing_belongs_to_a_connection() {
        let with = |lines: &[Line]| message(&[&get(), lines].concat()).into_request();
        assert_eq!(with(&[field("content-length", "5"), field("content-length", "5")]).ok().unwrap().length, Some(5));
        for wrong in ["", "+5", "-5", "5, 5", "0x5", "18446744073709551616"] {
            assert_eq!(with(&[field("content-length", wrong)]).err(), Some(InvalidHead::Malformed), "{wrong:?}");
        }
        assert!(with(&[field("content-length", "5"), field("content-length", "6")]).is_err());
        for name in ["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"] {
            assert!(with(&[field(name, "x")]).is_err(), "{name}");
        }
        assert!(with(&[field("te", "gzip")]).is_err() && with(&[field("te", "trailers")]).is_ok());
    }

    #[test]
    fn an_oversized_head_is_distinguished_from_a_malformed_one() {
        let lines: Vec<Line> = (0..101).map(|_| field("x", "y")).collect();
        assert_eq!(message(&lines).into_trailers().err(), Some(InvalidHead::TooLarge));
        assert_eq!(message(&lines[..100]).into_trailers().ok().unwrap().len(), 100);
        assert_eq!(message(&get()).into_trailers().err(), Some(InvalidHead::Malformed));
        assert_eq!(message(&[field("x", "y")]).into_response().err(), Some(InvalidHead::Malformed));
        assert_eq!(message(&[Line::Status(StatusCode::OK)]).into_response().ok().unwrap().status, 200);
    }
}
