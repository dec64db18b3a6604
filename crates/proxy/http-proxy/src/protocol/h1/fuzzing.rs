//! Runs the codec on byte slices instead of sockets, for fuzzing.

use super::chunk::Piece;
use super::decode::Decoder;
use super::encode::Encoder;
use super::limits::ANSWER_HEAD_BYTES_MAX;
use super::lines::Scan;
use super::outgoing::write_head;
use super::response::{self, Plan, RequestTraits};
use super::{reply, request};
use crate::message::fields::Fields;
use crate::message::response::ResponseHead;
use crate::net::outbox::{Outbox, SLICES};
use bytes::{Bytes, BytesMut};
use http::header::{CONTENT_LENGTH, HOST, HeaderMap, HeaderValue};
use http::{Method, Request, StatusCode, Uri, Version};
use std::io::IoSlice;

/// The result of parsing a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Read {
    /// The head, if it was complete.
    pub head: Option<Head>,
    /// The decoded part of the body.
    pub body: Vec<u8>,
    pub trailers: HeaderMap,
    /// Why parsing stopped.
    pub end: End,
}

/// Why parsing stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The message is complete, with this many bytes left over.
    Whole(usize),
    More,
    Refused(String),
}

/// A head that was accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The request's method, also in the head of its response.
    pub method: Method,
    pub target: Uri,
    pub status: StatusCode,
    /// 1.0 or 1.1.
    pub version: Version,
    /// The headers that are forwarded.
    pub fields: HeaderMap,
    /// The declared length; `None` if chunked or delimited by close.
    pub length: Option<u64>,
    /// Whether the connection may be reused.
    pub keep_alive: bool,
    /// Whether the message switches protocols.
    pub upgrade: bool,
}

/// Reads a request that comes in these pieces.
pub fn read_request(pieces: &[&[u8]], head_bytes_max: usize) -> Read {
    let mut scan = Scan::default();
    read(pieces, |input| {
        let Some(head) = request::head(input, &mut scan, head_bytes_max).map_err(|fault| fault.to_string())? else {
            return Ok(None);
        };
        let request::Parsed { head, decoder, keep_alive, upgrade, .. } = head;
        let http::request::Parts { method, uri: target, version, headers: fields, .. } = (&head).into();
        let length = length(&decoder);
        let status = StatusCode::OK;
        Ok(Some((Head { method, target, status, version, fields, length, keep_alive, upgrade }, decoder)))
    })
}

/// Parses a response to `method` from these pieces, followed by EOF.
pub fn read_answer(pieces: &[&[u8]], method: &Method) -> Read {
    let mut scan = Scan::default();
    read(pieces, |input| {
        let head =
            reply::head(input, &mut scan, method, ANSWER_HEAD_BYTES_MAX, false).map_err(|cause| cause.to_string())?;
        let Some(head) = head else { return Ok(None) };
        let reply::Responded { head, decoder, keep_alive, upgrade } = head;
        let status = head.status();
        let fields = head.to_map();
        let length = length(&decoder);
        let method = method.clone();
        let target = Uri::default();
        let version = Version::HTTP_11;
        Ok(Some((Head { method, target, status, version, fields, length, keep_alive, upgrade }, decoder)))
    })
}

fn length(decoder: &Decoder) -> Option<u64> {
    match decoder {
        Decoder::Length(length) => Some(*length),
        _ => None,
    }
}

fn read(pieces: &[&[u8]], mut take: impl FnMut(&mut BytesMut) -> Result<Option<(Head, Decoder)>, String>) -> Read {
    let mut input = BytesMut::new();
    let mut read = Read { head: None, body: Vec::new(), trailers: HeaderMap::new(), end: End::More };
    let mut decoder = None;
    for (number, piece) in pieces.iter().enumerate() {
        input.extend_from_slice(piece);
        if decoder.is_none() {
            match take(&mut input) {
                Ok(None) => continue,
                Ok(Some((head, found))) => {
                    read.head = Some(head);
                    decoder = Some(found);
                }
                Err(fault) => {
                    read.end = End::Refused(fault);
                    return read;
                }
            }
        }
        let Some(decoder) = &mut decoder else { continue };
        if let Err(fault) = drain(decoder, &mut input, &mut read) {
            read.end = End::Refused(fault.to_owned());
            return read;
        }
        if decoder.is_done() {
            let to_come: usize = pieces[number + 1..].iter().map(|piece| piece.len()).sum();
            read.end = End::Whole(input.len() + to_come);
            return read;
        }
    }
    if decoder.is_some_and(|mut decoder| decoder.end().is_ok()) {
        read.end = End::Whole(0);
    }
    read
}

fn drain(decoder: &mut Decoder, input: &mut BytesMut, read: &mut Read) -> Result<(), &'static str> {
    loop {
        match decoder.decode(input, super::chunk::LineEnds::CrLf)? {
            Piece::Data(data) => read.body.extend_from_slice(&data),
            Piece::Trailers(trailers) => read.trailers = trailers,
            Piece::End | Piece::More => return Ok(()),
        }
    }
}

/// Encodes a complete request as it is sent to an app.
///
/// # Errors
/// If the body does not match the declared length.
pub fn write_request(head: &Head, body: &[u8], trailers: &HeaderMap) -> Result<Vec<u8>, String> {
    let mut parts = Request::new(()).into_parts().0;
    parts.method = head.method.clone();
    parts.uri = head.target.clone();
    parts.headers = head.fields.clone();
    if !parts.headers.contains_key(HOST) {
        parts.headers.insert(HOST, HeaderValue::from_static("app"));
    }
    let encoder = head.length.map_or(Encoder::Chunked, Encoder::Length);
    let mut out = Outbox::default();
    write_head(&(&parts).into(), encoder, out.small());
    written(out, encoder, body, trailers)
}

/// Encodes a complete response as it is sent to an HTTP/1.1 client.
///
/// # Errors
/// If the body does not match the declared length.
pub fn write_answer(head: &Head, body: &[u8], trailers: &HeaderMap) -> Result<Vec<u8>, String> {
    let response = ResponseHead::new(head.status, Fields::from_map(&head.fields));
    let asked = RequestTraits::of(&head.method, Version::HTTP_11, head.upgrade, true);
    let exact = if head.fields.contains_key(CONTENT_LENGTH) { None } else { head.length };
    let plan = Plan::of(&asked, &response, exact);
    let mut out = Outbox::default();
    response::write(&asked, plan, &response, exact, 0, out.small());
    written(out, plan.encoder, body, trailers)
}

fn written(mut out: Outbox, mut encoder: Encoder, body: &[u8], trailers: &HeaderMap) -> Result<Vec<u8>, String> {
    // Splits the body into up to three chunks.
    for piece in body.chunks(body.len().div_ceil(3).max(1)) {
        encoder.data(Bytes::copy_from_slice(piece), &mut out).map_err(|fault| fault.to_string())?;
    }
    let trailers = Some(trailers).filter(|trailers| !trailers.is_empty());
    encoder.end(trailers, &mut out).map_err(|fault| fault.to_string())?;
    let mut slices = [IoSlice::new(&[]); SLICES];
    let used = out.slices(&mut slices);
    Ok(slices[..used].iter().flat_map(|slice| slice.iter()).copied().collect())
}
