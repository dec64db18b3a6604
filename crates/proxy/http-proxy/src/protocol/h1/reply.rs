//! Validates an upstream's response head. Harmless slips are mended, but ambiguous framing is refused.

use super::chunk::Chunked;
use super::decode::Decoder;
use super::fields::Coding;
use super::limits::ANSWER_HEAD_BYTES_MAX;
use super::lines::{Scan, empty_lines};
use super::mend;
use super::parse::{self, Kind, Raw};
use super::response::is_bodiless;
use super::syntax::{ParseError, StartLine};
use crate::message::content_length;
use crate::message::fields::Fields;
use crate::message::name::Name;
use crate::message::response::ResponseHead;
use crate::protocol::cause::Cause;
use bytes::{Buf, BytesMut};
use http::{Method, StatusCode};

/// A response's head, with its framing and connection options.
#[derive(Debug)]
pub struct Responded {
    pub(crate) head: ResponseHead,
    pub(super) decoder: Decoder,
    pub(crate) keep_alive: bool,
    /// The connection switches protocols.
    pub(super) upgrade: bool,
}

impl Responded {
    pub(super) fn is_interim(&self) -> bool {
        self.head.status().is_informational() && self.head.status() != StatusCode::SWITCHING_PROTOCOLS
    }
}

/// Takes a complete response head of at most `most` bytes from `input`. `method` is the request's.
/// With `is_strict`, it is read as by Knative.
#[inline(always)]
pub(super) fn head(
    input: &mut BytesMut,
    scan: &mut Scan,
    method: &Method,
    most: usize,
    is_strict: bool,
) -> Result<Option<Responded>, Cause> {
    if !scan.unfinished {
        input.advance(empty_lines(input));
        // Half an empty line may be all that has come.
        if matches!(&input[..], b"" | b"\r") {
            return Ok(None);
        }
    }
    let before = input.len();
    let mut raw = Raw::default();
    let is_complete = match parse::head(Kind::Response, input, scan, &mut raw) {
        Ok(is_complete) => is_complete,
        Err(error) if error != ParseError::TooManyFields && input.starts_with(b"HTTP/") => {
            mend(input, scan, is_strict, &mut raw)?
        }
        Err(error) => return Err(cause(error)),
    };
    match is_complete {
        true => {}
        false if before >= ANSWER_HEAD_BYTES_MAX.max(most) => return Err(Cause::ResponseHeadTooLarge),
        false if before >= most => return Err("the head is too large".into()),
        false => return Ok(None),
    }
    let Raw { start: StartLine { first: code, second: reason, minor_version }, mut fields, framing, .. } = raw;
    let status = StatusCode::from_bytes(fields.at(code)).map_err(|_| "malformed HTTP status code")?;
    let modern = minor_version == 1;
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
                fields.remove(Name::ContentLength);
                Decoder::Chunked(Chunked::Size)
            }
            (Some(Coding::Other), _) if modern => return Err("unsupported Transfer-Encoding".into()),
            _ if framing.bad_length => {
                let length = repeated_length(&fields).filter(|_| !is_strict).ok_or("bad Content-Length")?;
                fields.set(Name::ContentLength, length.to_string().as_bytes());
                keep_alive = false;
                Decoder::Length(length)
            }
            (_, Some(length)) => Decoder::Length(length),
            _ => Decoder::UntilClose,
        }
    };
    // A response with both a length and a coding is forwarded, but its connection is not reused.
    keep_alive &= !upgrade && !matches!(decoder, Decoder::UntilClose);
    keep_alive &= !(framing.coding.is_some() && (framing.length.is_some() || framing.bad_length));
    if status == StatusCode::NO_CONTENT && !is_strict {
        // HTTP/2 clients refuse a length that no body follows.
        fields.remove(Name::ContentLength);
    }
    let mut head = ResponseHead::new(status, fields);
    if is_strict {
        head.capitalize();
    } else {
        head.set_reason(reason);
    }
    Ok(Some(Responded { head, decoder, keep_alive, upgrade }))
}

/// Reads a list such as `4, 4`, which a proxy makes of two equal headers.
#[cold]
fn repeated_length(fields: &Fields) -> Option<u64> {
    let values = fields.get_all(Name::ContentLength).flat_map(|line| line.split(|byte| *byte == b','));
    let mut lengths = values.map(|value| content_length::parse(value.trim_ascii()));
    let first = lengths.next()??;
    lengths.all(|length| length == Some(first)).then_some(first)
}

/// Takes a head that the parser has refused from `input`, or returns false until all of it is there.
#[cold]
fn mend(input: &mut BytesMut, scan: &mut Scan, is_strict: bool, raw: &mut Raw) -> Result<bool, Cause> {
    *scan = Scan::default();
    let Some(end) = scan.end(input) else {
        scan.wait();
        return Ok(false);
    };
    *scan = Scan::default();
    *raw = Raw::default();
    let mut head = BytesMut::from(&mend::head(&input[..end], is_strict)?[..]);
    if !parse::head(Kind::Response, &mut head, scan, raw).map_err(cause)? {
        return Err(cause(ParseError::Byte));
    }
    input.advance(end);
    // If the app meant something else, the rest of this response must not reach the next client.
    raw.framing.close = true;
    Ok(true)
}

fn cause(error: ParseError) -> Cause {
    match error {
        ParseError::Byte | ParseError::Incomplete => "malformed HTTP response".into(),
        ParseError::FieldName => "invalid header name".into(),
        ParseError::Version => "malformed HTTP version".into(),
        ParseError::TooManyFields => Cause::TooManyResponseFields,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that the result does not depend on how the input is split.
    fn parse(input: &str, method: Method) -> Result<Responded, Cause> {
        let whole = parse_in_pieces(input, &method, input.len(), false);
        for step in [1, 2, 7] {
            let split = parse_in_pieces(input, &method, step, false);
            assert_eq!(format!("{split:?}"), format!("{whole:?}"), "{input:?} in pieces of {step}");
        }
        whole
    }

    fn parse_in_pieces(input: &str, method: &Method, step: usize, is_strict: bool) -> Result<Responded, Cause> {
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
            assert_eq!(
                format!("{} {:?} {}", head.head.status(), head.decoder, head.keep_alive),
                "200 OK Length(2) false"
            );
            assert_eq!(head.head.header("x-a").map(|value| str::from_utf8(value).unwrap()), kept, "{start:?}");
            assert_eq!(head.head.len(), 1 + usize::from(kept.is_some()), "{start:?}");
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
            ("HTTP/1.1 200 OK\r\nContent-Length: 5, 5\r\n\r\n", Method::GET, "Length(5) false"),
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
            "HTTP/1.1 200 OK\r\nContent-Length: 5, 6\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nContent-Length: 6, 6\r\n\r\n",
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
