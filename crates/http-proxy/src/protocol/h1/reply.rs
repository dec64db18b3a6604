//! Validates an upstream's response head. Harmless slips are mended, but ambiguous framing is refused.

use super::chunk::Chunked;
use super::decode::Decoder;
use super::fields::Coding;
use super::limits::ANSWER_HEAD_BYTES_MAX;
use super::lines::{Scan, empty_lines};
use super::mend;
use super::parse::{self, Kind, ParseError, Raw};
use super::response::is_bodiless;
use crate::message::raw_head::RawHead;
use crate::protocol::cause::Cause;
use bytes::{Buf, BytesMut};
use http::header::{CONTENT_LENGTH, HeaderMap};
use http::{Method, StatusCode};

/// A response without its body.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) status: StatusCode,
    pub(super) fields: HeaderMap,
    pub(super) raw: Option<RawHead>,
    pub(super) decoder: Decoder,
    pub(super) keep_alive: bool,
    /// The connection switches protocols.
    pub(super) upgrade: bool,
}

impl Head {
    pub(super) fn is_interim(&self) -> bool {
        self.status.is_informational() && self.status != StatusCode::SWITCHING_PROTOCOLS
    }
}

/// Takes a complete response head of at most `most` bytes from `input`. `method` is the request's.
/// With `is_strict`, it is read as by Knative.
pub(super) fn head(
    input: &mut BytesMut,
    scan: &mut Scan,
    method: &Method,
    most: usize,
    is_strict: bool,
) -> Result<Option<Head>, Cause> {
    if !scan.unfinished {
        input.advance(empty_lines(input));
        // Half an empty line may be all that has come.
        if matches!(&input[..], b"" | b"\r") {
            return Ok(None);
        }
    }
    let before = input.len();
    let raw = match parse::head(Kind::Response, input, scan) {
        Ok(raw) => raw,
        Err(error) if error != ParseError::TooManyFields && input.len() == before && input.starts_with(b"HTTP/") => {
            mended(input, scan, is_strict)?
        }
        Err(error) => return Err(cause(error)),
    };
    let raw = match raw {
        Some(raw) => raw,
        None if before >= ANSWER_HEAD_BYTES_MAX.max(most) => return Err(Cause::ResponseHeadTooLarge),
        None if before >= most => return Err("the head is too large".into()),
        None => return Ok(None),
    };
    let status = StatusCode::from_bytes(&raw.first).map_err(|_| "malformed HTTP status code")?;
    let mut fields = raw.fields;
    let framing = raw.framing;
    let modern = raw.minor_version == 1;
    let connect = *method == Method::CONNECT && status.is_success();
    let upgrade = status == StatusCode::SWITCHING_PROTOCOLS || connect;
    let mut keep_alive = if modern { !framing.close } else { framing.keep_alive && !framing.close };
    let decoder = if upgrade || *method == Method::HEAD || is_bodiless(status) {
        Decoder::EMPTY
    } else {
        match (framing.coding, framing.length) {
            // Chunks win over a length: the length is not passed on.
            (Some(Coding::Chunked), _) if modern || !is_strict => {
                // HTTP/1.0 has no chunks, but apps on Python's http.server send them.
                keep_alive &= modern;
                fields.remove(CONTENT_LENGTH);
                Decoder::Chunked(Chunked::Size)
            }
            (Some(Coding::Other), _) if modern => return Err("unsupported Transfer-Encoding".into()),
            _ if framing.bad_length => return Err("bad Content-Length".into()),
            (_, Some(length)) => Decoder::Length(length),
            _ => Decoder::UntilClose,
        }
    };
    // A response with both a length and a coding is forwarded, but its connection is not reused.
    keep_alive &= !upgrade && !matches!(decoder, Decoder::UntilClose);
    keep_alive &= !(framing.coding.is_some() && (framing.length.is_some() || framing.bad_length));
    if status == StatusCode::NO_CONTENT && !is_strict {
        // HTTP/2 clients refuse a length that no body follows.
        fields.remove(CONTENT_LENGTH);
    }
    let is_canonical = raw.is_canonical && raw.whole.reason(status) == status.canonical_reason().map(str::as_bytes);
    let raw = (!is_canonical && !is_strict).then_some(raw.whole);
    Ok(Some(Head { status, fields, raw, decoder, keep_alive, upgrade }))
}

/// Takes a head that the parser has refused from `input`, once all of it is there.
#[cold]
fn mended(input: &mut BytesMut, scan: &mut Scan, is_strict: bool) -> Result<Option<Raw>, Cause> {
    *scan = Scan::default();
    let Some(end) = scan.end(input) else {
        scan.wait();
        return Ok(None);
    };
    *scan = Scan::default();
    let mut head = BytesMut::from(&mend::head(&input[..end], is_strict)?[..]);
    let mut raw =
        parse::head(Kind::Response, &mut head, scan).map_err(cause)?.ok_or_else(|| cause(ParseError::Byte))?;
    input.advance(end);
    // If the app meant something else, the rest of this response must not reach the next client.
    raw.framing.close = true;
    Ok(Some(raw))
}

fn cause(error: ParseError) -> Cause {
    match error {
        ParseError::Byte => "malformed HTTP response".into(),
        ParseError::FieldName => "invalid header name".into(),
        ParseError::Version => "malformed HTTP version".into(),
        ParseError::TooManyFields => Cause::TooManyResponseFields,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that the result does not depend on how the input is split.
    fn parse(input: &str, method: Method) -> Result<Head, Cause> {
        let whole = parse_in_pieces(input, &method, input.len(), false);
        for step in [1, 2, 7] {
            let split = parse_in_pieces(input, &method, step, false);
            assert_eq!(format!("{split:?}"), format!("{whole:?}"), "{input:?} in pieces of {step}");
        }
        whole
    }

    fn parse_in_pieces(input: &str, method: &Method, step: usize, is_strict: bool) -> Result<Head, Cause> {
        let mut buffer = BytesMut::new();
        let mut scan = Scan::default();
        for piece in input.as_bytes().chunks(step) {
            buffer.extend_from_slice(piece);
            if let Some(head) = head(&mut buffer, &mut scan, method, 1 << 20, is_strict)? {
                return Ok(head);
            }
        }
        panic!("{input:?} is incomplete");
    }

    #[test]
    fn a_harmless_slip_is_mended_and_costs_the_connection() {
        for (start, kept, is_served_by_go) in [
            ("HTTP/1.1  200  OK", None, true),
            ("HTTP/2.0 200 OK", None, true),
            ("HTTP/1.1 200 O\x01K", None, true),
            ("HTTP/1.1 200 OK\r\nX-A : 1", Some("1"), true),
            ("HTTP/1.1 200 OK\r\nX A: 1\r\n 2", None, true),
            ("HTTP/1.1 200 OK\r\nX-\u{e4}(): 1", None, false),
            ("HTTP/1.1 200 OK\r\nX-A", None, false),
            ("HTTP/1.1 200 OK\r\nX-A: 1\x1b2", Some("1 2"), false),
        ] {
            let input = format!("{start}\r\nContent-Length: 2\r\n\r\n");
            let head = parse(&input, Method::GET).expect(start);
            assert_eq!(format!("{} {:?} {}", head.status, head.decoder, head.keep_alive), "200 OK Length(2) false");
            assert_eq!(head.fields.get("x-a").map(|value| value.to_str().unwrap()), kept, "{start:?}");
            assert_eq!(head.fields.len(), 1 + usize::from(kept.is_some()), "{start:?}");
            assert_eq!(parse_in_pieces(&input, &Method::GET, 1, true).is_ok(), is_served_by_go, "{start:?}");
        }
    }

    #[test]
    fn a_refusal_names_the_header_but_not_its_value() {
        for (line, name) in [
            ("Content-Length : 77", "Content-Length"),
            ("Content-Length 77", "Content-Length"),
            ("Content-Length: 77\x01", "Content-Length"),
            ("\x0bTransfer-Encoding: chunked", "Transfer-Encoding"),
            ("Transfer-Encoding\t: chunked", "Transfer-Encoding"),
            ("Set-Cookie: 77\0", "Set-Cookie"),
        ] {
            let error = parse(&format!("HTTP/1.1 200 OK\r\n{line}\r\n\r\n"), Method::GET).unwrap_err().to_string();
            assert!(error.contains(name) && !error.contains("77"), "{error}");
        }
    }

    #[test]
    fn responses_are_framed_by_their_heads() {
        for (input, method, framing) in [
            ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", Method::GET, "Length(5) true"),
            ("HTTP/1.1 200 OK\nContent-Length: 5\n\n", Method::GET, "Length(5) true"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 5\r\n\r\n", Method::GET, "Length(5) true"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\nConnection: close\r\n\r\n", Method::GET, "Length(5) false"),
            ("HTTP/1.0 200 OK\r\nContent-Length: 5\r\n\r\n", Method::GET, "Length(5) false"),
            ("HTTP/1.0 200 OK\r\nContent-Length: 5\r\nConnection: keep-alive\r\n\r\n", Method::GET, "Length(5) true"),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n\r\n", Method::GET, "Chunked(Size) true"),
            (
                "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n",
                Method::GET,
                "Chunked(Size) false",
            ),
            ("HTTP/1.1 200 OK\r\n\r\n", Method::GET, "UntilClose false"),
            ("HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", Method::GET, "Chunked(Size) false"),
            ("HTTP/1.1 200\r\n\r\n", Method::GET, "UntilClose false"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", Method::HEAD, "Length(0) true"),
            ("HTTP/1.1 204 No Content\r\n\r\n", Method::GET, "Length(0) true"),
            ("HTTP/1.1 304 Not Modified\r\nContent-Length: 9\r\n\r\n", Method::GET, "Length(0) true"),
            ("HTTP/1.1 599 Odd\r\nContent-Length: 0\r\n\r\n", Method::GET, "Length(0) true"),
            ("HTTP/1.1 200 OK\r\n\r\n", Method::CONNECT, "Length(0) false"),
            ("HTTP/1.1 101 Switching\r\nUpgrade: x\r\n\r\n", Method::GET, "Length(0) false"),
            ("HTTP/1.1 200 OK\r\nX-A: 1\r\n 2\r\nContent-Length: 0\r\n\r\n", Method::GET, "Length(0) true"),
        ] {
            let head = parse(input, method).unwrap_or_else(|what| panic!("{input:?}: {what}"));
            assert_eq!(format!("{:?} {}", head.decoder, head.keep_alive), framing, "{input:?}");
        }
    }

    #[test]
    fn invalid_responses_are_refused() {
        for input in [
            "garbage\r\n\r\n",
            "HTTP/2 200 OK\r\n\r\n",
            "HTTP/1.1 20 OK\r\n\r\n",
            "HTTP/1.1 2000 OK\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: +5\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n",
            "HTTP/1.1 200 OK\r\nX-A: a\0b\r\n\r\n",
            "HTTP/1.1 200 OK\r\nX-A: a\rb\r\n\r\n",
            "HTTP/1.1 200 OK\r\n folded: first\r\n\r\n",
        ] {
            assert!(parse(input, Method::GET).is_err(), "{input:?}");
        }
    }
}
