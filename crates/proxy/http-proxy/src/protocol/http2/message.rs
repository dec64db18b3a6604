//! Builds a message head from decoded headers and validates it (RFC 9113, section 8).

use super::hpack::{Line, Role};
use crate::admission::memory::{self, HeadCharge};
use crate::message::fields::{Field, Fields, Span};
use crate::message::name::{Name, Names};
use crate::message::request::RequestHead;
use crate::message::response::ResponseHead;
use crate::message::{content_length, host, trailers};
use http::uri::Scheme;
use http::{HeaderMap, Method, StatusCode, Version};

/// The most headers of a head.
const LINES_MAX: usize = 16 * 1024;

/// The headers that HTTP/2 forbids.
pub(super) const OF_CONNECTIONS: Names =
    Names::of(&[Name::Connection, Name::KeepAlive, Name::ProxyConnection, Name::TransferEncoding, Name::Upgrade]);

/// A head that is being decoded. The values of its pseudo-headers lie in the buffer of `fields`.
#[derive(Default)]
pub(super) struct Message {
    method: Option<Span>,
    scheme: Option<Span>,
    authority: Option<Span>,
    path: Option<Span>,
    status: Option<Span>,
    expects_continue: bool,
    fields: Fields,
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

/// The head that has opened a stream.
pub(super) struct Opened {
    pub(super) head: RequestHead,
    pub(super) expects_continue: bool,
    /// The declared content length.
    pub(super) length: Option<u64>,
}

pub(crate) struct Responded {
    pub(crate) head: ResponseHead,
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
        self.method.is_some_and(|method| self.fields.at(method) == b"HEAD")
    }

    /// The first header present that HTTP/2 forbids, spelled as Go does.
    #[inline]
    pub(super) fn connection_header(&self) -> Option<&'static str> {
        const NAMES: [&str; 5] = ["Connection", "Keep-Alive", "Proxy-Connection", "Transfer-Encoding", "Upgrade"];
        if !self.fields.has(OF_CONNECTIONS) {
            return None;
        }
        NAMES.into_iter().find(|name| self.fields.header(name).is_some())
    }

    /// Adds a header.
    #[inline]
    pub(super) fn take(&mut self, line: Line<&[u8]>) {
        self.bytes = self.bytes.saturating_add(line.bytes());
        if self.bytes > self.bytes_max || self.fields.len() >= LINES_MAX {
            self.bytes = usize::MAX;
            return;
        }
        if let Some(field) = line.field() {
            return self.field(field, line.text);
        }
        let place = match line.role {
            Role::Method => &mut self.method,
            Role::Scheme => &mut self.scheme,
            Role::Authority => &mut self.authority,
            Role::Path => &mut self.path,
            Role::Status => &mut self.status,
            Role::Field(_) | Role::Invalid => return self.wrong = true,
        };
        // Each pseudo-header may appear once, before all regular headers.
        self.wrong |= place.is_some() || !self.fields.is_empty() || !line.has_valid_value;
        *place = Some(self.fields.store(line.value()));
    }

    #[inline]
    fn field(&mut self, field: Field<'_>, line: &[u8]) {
        // An HTTP/1 app would trim the blanks, and must read the same value as routing does. Framing stays strict.
        let value = if field.name == Name::ContentLength { field.value } else { field.value.trim_ascii() };
        match field.name {
            Name::ContentLength => match content_length::parse(value) {
                Some(length) if self.length.is_none_or(|known| known == length) => self.length = Some(length),
                _ => self.wrong = true,
            },
            Name::Expect => self.expects_continue = value.eq_ignore_ascii_case(b"100-continue"),
            Name::Te => self.wrong |= value != b"trailers",
            Name::Host => self.wrong_request |= self.fields.has(Name::Host) || !host::is_valid(value),
            _ => {}
        }
        if value.len() < field.value.len() {
            return self.fields.push(Field { value, ..field });
        }
        let line = self.fields.store(line);
        self.fields.index_line(line, field.name, field.spelled.len() as u16, field.is_sensitive);
    }

    fn fits(&self, right: bool) -> Result<(), InvalidHead> {
        match (self.bytes > self.bytes_max, right && !self.wrong && !self.fields.has(OF_CONNECTIONS)) {
            (true, _) if self.no_memory => Err(InvalidHead::NoMemory),
            (true, _) => Err(InvalidHead::TooLarge),
            (false, true) => Ok(()),
            (false, false) => Err(InvalidHead::Malformed),
        }
    }

    pub(super) fn into_request(self) -> Result<Opened, InvalidHead> {
        self.fits(self.status.is_none() && !self.wrong_request)?;
        let charge = self.charge()?;
        let Message { expects_continue, length, .. } = self;
        let mut head = self.into_request_head().ok_or(InvalidHead::Malformed)?;
        if charge.is_some() {
            // The buffer has grown by doubling, which the charge does not cover.
            head.shrink();
        }
        head.charge = charge;
        Ok(Opened { head, expects_continue, length })
    }

    /// `None` if a pseudo-header is missing or invalid.
    fn into_request_head(self) -> Option<RequestHead> {
        let Message { method, scheme, authority, path, mut fields, .. } = self;
        let method = Method::from_bytes(fields.at(method?)).ok()?;
        let host = match authority.filter(|authority| !authority.is_empty()) {
            Some(authority) => host::is_authority(fields.at(authority)).then_some(authority)?,
            None => fields.span_of(Name::Host)?,
        };
        fields.remove(Name::Host);
        let mut head = RequestHead::of(method, Version::HTTP_2, Some(host), fields);
        if head.method == Method::CONNECT {
            return (scheme.is_none() && path.is_none()).then_some(head);
        }
        head.is_https = match head.at(scheme?) {
            b"http" => false,
            b"https" => true,
            other => Scheme::try_from(other).map(|_| false).ok()?,
        };
        // RFC 9113, 8.3.1.
        let path = path.filter(|path| matches!(head.at(*path), [b'/', ..] | b"*"))?;
        head.parse_target(path)?;
        Some(head)
    }

    pub(super) fn into_response(self) -> Result<Responded, InvalidHead> {
        self.fits(!self.is_request())?;
        let status = self.status.and_then(|status| StatusCode::from_bytes(self.fields.at(status)).ok());
        let mut head = ResponseHead::new(status.ok_or(InvalidHead::Malformed)?, self.fields);
        head.version = Version::HTTP_2;
        Ok(Responded { head, length: self.length })
    }

    pub(super) fn into_trailers(self) -> Result<HeaderMap, InvalidHead> {
        self.fits(!self.is_request() && self.status.is_none())?;
        Ok(self.fields.to_map())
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::http2::hpack::{Decoder, Encoder};

    type Line = (&'static str, &'static str);

    fn message(lines: &[Line]) -> Message {
        let mut block = Vec::new();
        lines.iter().for_each(|(name, value)| Encoder::new().line(&mut block, name.as_bytes(), value.as_bytes()));
        // A line of two letters counts as 34 bytes.
        let mut message = Message::new(3400);
        Decoder::new().read(&block, &mut |line| message.take(line)).ok().unwrap();
        message
    }

    fn get() -> Vec<Line> {
        vec![(":method", "GET"), (":scheme", "http"), (":authority", "shop.example"), (":path", "/a?b"), ("x", "y")]
    }

    #[test]
    fn a_request_has_its_four_and_each_once_before_its_fields() {
        let Opened { head, length, .. } = message(&get()).into_request().ok().unwrap();
        assert_eq!((head.method.as_str(), head.host(), head.target()), ("GET", "shop.example", "/a?b"));
        assert_eq!((head.header("x"), length), (Some(&b"y"[..]), None));
        for left_out in [0, 1, 3] {
            let mut lines = get();
            let line = lines.remove(left_out);
            assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed));
            lines.push(line);
            assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed), "behind a field");
            let twice = [vec![line], get()].concat();
            assert_eq!(message(&twice).into_request().err(), Some(InvalidHead::Malformed));
        }
        for (at, invalid) in [(0, ""), (0, "G T"), (2, "a b"), (3, "a"), (3, ""), (3, "/a b")] {
            let mut lines = get();
            lines[at].1 = invalid;
            assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed), "{lines:?}");
        }
        let mut lines = get();
        lines.remove(2);
        assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed), "no host");
        lines.push(("host", "shop.example"));
        assert_eq!(message(&lines).into_request().ok().unwrap().head.host(), "shop.example");
        lines.insert(0, (":status", "200"));
        assert_eq!(message(&lines).into_request().err(), Some(InvalidHead::Malformed));
    }

    #[test]
    fn lengths_agree_and_nothing_belongs_to_a_connection() {
        let with = |lines: &[Line]| message(&[&get(), lines].concat()).into_request();
        assert_eq!(with(&[("content-length", "5"), ("content-length", "5")]).ok().unwrap().length, Some(5));
        for wrong in ["", "+5", "-5", "5, 5", "0x5", "18446744073709551616"] {
            assert_eq!(with(&[("content-length", wrong)]).err(), Some(InvalidHead::Malformed), "{wrong:?}");
        }
        assert!(with(&[("content-length", "5"), ("content-length", "6")]).is_err());
        for name in ["connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade"] {
            assert!(with(&[(name, "x")]).is_err(), "{name}");
        }
        assert!(with(&[("te", "gzip")]).is_err() && with(&[("te", "trailers")]).is_ok());
    }

    #[test]
    fn an_oversized_head_is_distinguished_from_a_malformed_one() {
        let lines: Vec<Line> = (0..101).map(|_| ("x", "y")).collect();
        assert_eq!(message(&lines).into_trailers().err(), Some(InvalidHead::TooLarge));
        assert_eq!(message(&lines[..100]).into_trailers().ok().unwrap().len(), 100);
        assert_eq!(message(&get()).into_trailers().err(), Some(InvalidHead::Malformed));
        assert_eq!(message(&[("x", "y")]).into_response().err(), Some(InvalidHead::Malformed));
        assert_eq!(message(&[(":status", "200")]).into_response().ok().unwrap().head.status(), 200);
    }
}
