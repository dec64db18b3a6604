//! Classifies and writes headers as bytes.

use crate::message::flags::{HeaderFlags, is, mark};

/// The content type prefix of gRPC, which takes the general path.
pub(super) const GRPC: &[u8] = b"application/grpc";

/// What a header means to the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    /// Forwarded unchanged.
    Other,
    Host,
    Length,
    TransferEncoding,
    Connection,
    Agent,
    ContentType,
    Date,
    KeepAlive,
    /// `Forwarded` or `X-Forwarded-*`.
    Origin,
    ProxyRequest,
    OriginalHost,
    Offer,
    Secret,
    /// Set by an ingress, and hidden from apps.
    Revision,
    Namespace,
    /// Needs the general path.
    Special,
}

/// Classifies a header name in any case.
pub(super) fn field(name: &[u8]) -> Field {
    let is = |known: &[u8]| is(known, name);
    match name.len() {
        4 if is(b"host") => Field::Host,
        4 if is(b"date") => Field::Date,
        // `Connection: close` makes a header of this name hop-by-hop.
        5 if is(b"close") => Field::Special,
        10 if is(b"keep-alive") => Field::KeepAlive,
        12 if is(b"content-type") => Field::ContentType,
        14 if is(b"content-length") => Field::Length,
        15 if is(b"k-proxy-request") => Field::ProxyRequest,
        15 if is(b"k-original-host") => Field::OriginalHost,
        17 if is(b"transfer-encoding") => Field::TransferEncoding,
        17 if is(b"x-zeroscale-offer") => Field::Offer,
        18 if is(b"x-zeroscale-secret") => Field::Secret,
        24 if is(b"knative-serving-revision") => Field::Revision,
        25 if is(b"knative-serving-namespace") => Field::Namespace,
        _ => match mark(name) {
            HeaderFlags::NONE => Field::Other,
            HeaderFlags::CONNECTION => Field::Connection,
            HeaderFlags::AGENT => Field::Agent,
            HeaderFlags::ORIGIN => Field::Origin,
            _ => Field::Special,
        },
    }
}

/// Lookup tables for lower and upper case.
const LETTERS: [[u8; 256]; 2] = {
    let mut letters = [[0; 256]; 2];
    let mut byte = 0;
    while byte < 256 {
        letters[0][byte] = (byte as u8).to_ascii_lowercase();
        letters[1][byte] = (byte as u8).to_ascii_uppercase();
        byte += 1;
    }
    letters
};

/// Writes a header of our own, with its name spelled `Like-This`.
pub(super) fn write(name: &[u8], value: &[u8], out: &mut Vec<u8>) {
    out.reserve(name.len() + value.len() + 4);
    let mut first = true;
    out.extend(name.iter().map(|&byte| {
        let written = LETTERS[usize::from(first)][usize::from(byte)];
        first = byte == b'-';
        written
    }));
    out.extend_from_slice(b": ");
    out.extend_from_slice(value);
    out.extend_from_slice(b"\r\n");
}
