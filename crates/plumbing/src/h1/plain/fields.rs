//! Fields as bytes: what each means, and how it is written.

use crate::marks::{Marks, is, mark};

/// Content types of gRPC begin with this: such messages are not plain.
pub(super) const GRPC: &[u8] = b"application/grpc";

/// What a field is to a proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    /// Nothing: it is passed on.
    Other,
    Host,
    Length,
    Connection,
    Agent,
    ContentType,
    Date,
    KeepAlive,
    /// Where a request came from, as proxies before us say it.
    Origin,
    ProxyRequest,
    OriginalHost,
    Offer,
    /// What an ingress says of the revision: not for apps.
    Revision,
    Namespace,
    /// Something that is not for plain messages.
    Special,
}

/// Looks at a name once.
pub(super) fn field(name: &[u8]) -> Field {
    let is = |known: &[u8]| is(known, name);
    match name.len() {
        4 if is(b"host") => Field::Host,
        4 if is(b"date") => Field::Date,
        10 if is(b"keep-alive") => Field::KeepAlive,
        12 if is(b"content-type") => Field::ContentType,
        14 if is(b"content-length") => Field::Length,
        15 if is(b"k-proxy-request") => Field::ProxyRequest,
        15 if is(b"k-original-host") => Field::OriginalHost,
        17 if is(b"x-zeroscale-offer") => Field::Offer,
        24 if is(b"knative-serving-revision") => Field::Revision,
        25 if is(b"knative-serving-namespace") => Field::Namespace,
        _ => match mark(name) {
            Marks::NONE => Field::Other,
            Marks::CONNECTION => Field::Connection,
            Marks::AGENT => Field::Agent,
            Marks::ORIGIN => Field::Origin,
            _ => Field::Special,
        },
    }
}

/// Each byte as it is written at the beginning of a word, and within one.
const LETTERS: [[u8; 256]; 2] = {
    let mut letters = [[0; 256]; 2];
    let mut byte = 0;
    while byte < 256 {
        // Below 256 by the loop.
        letters[0][byte] = (byte as u8).to_ascii_lowercase();
        letters[1][byte] = (byte as u8).to_ascii_uppercase();
        byte += 1;
    }
    letters
};

/// Writes a field, its name `Like-This` whatever letters it came in: as
/// [`super::super::encode::field`] does.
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
