//! Frame headers and control frames (RFC 9113, sections 4 and 6).

use super::reason::Reason;

pub(crate) const HEAD_BYTES: usize = 9;
/// The default SETTINGS_MAX_FRAME_SIZE, which is also the largest payload that we accept.
pub(super) const PAYLOAD_BYTES_MAX: usize = 16 * 1024;
/// The client connection preface.
pub(super) const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(super) mod kind {
    pub(in crate::protocol::http2) const DATA: u8 = 0;
    pub(in crate::protocol::http2) const HEADERS: u8 = 1;
    pub(in crate::protocol::http2) const PRIORITY: u8 = 2;
    pub(in crate::protocol::http2) const RST_STREAM: u8 = 3;
    pub(in crate::protocol::http2) const SETTINGS: u8 = 4;
    pub(in crate::protocol::http2) const PUSH_PROMISE: u8 = 5;
    pub(in crate::protocol::http2) const PING: u8 = 6;
    pub(in crate::protocol::http2) const GOAWAY: u8 = 7;
    pub(in crate::protocol::http2) const WINDOW_UPDATE: u8 = 8;
    pub(in crate::protocol::http2) const CONTINUATION: u8 = 9;
}

pub(super) mod flag {
    pub(in crate::protocol::http2) const ACK: u8 = 1;
    pub(in crate::protocol::http2) const END_STREAM: u8 = 1;
    pub(in crate::protocol::http2) const END_HEADERS: u8 = 4;
    pub(in crate::protocol::http2) const PADDED: u8 = 8;
    pub(in crate::protocol::http2) const PRIORITY: u8 = 0x20;
}

pub(super) mod setting {
    pub(in crate::protocol::http2) const HEADER_TABLE_SIZE: u16 = 1;
    pub(in crate::protocol::http2) const ENABLE_PUSH: u16 = 2;
    pub(in crate::protocol::http2) const MAX_CONCURRENT_STREAMS: u16 = 3;
    pub(in crate::protocol::http2) const INITIAL_WINDOW_SIZE: u16 = 4;
    pub(in crate::protocol::http2) const MAX_FRAME_SIZE: u16 = 5;
    pub(in crate::protocol::http2) const MAX_HEADER_LIST_SIZE: u16 = 6;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) length: usize,
    pub(super) kind: u8,
    pub(super) flags: u8,
    pub(super) stream: u32,
}

impl Head {
    pub(super) fn read(bytes: &[u8; HEAD_BYTES]) -> Head {
        let [a, b, c, kind, flags, stream @ ..] = *bytes;
        Head {
            length: u32::from_be_bytes([0, a, b, c]) as usize,
            kind,
            flags,
            stream: u32::from_be_bytes(stream) & (u32::MAX >> 1),
        }
    }

    pub(super) fn bytes(self) -> [u8; HEAD_BYTES] {
        let [_, a, b, c] = (self.length as u32).to_be_bytes();
        let [d, e, f, g] = self.stream.to_be_bytes();
        [a, b, c, self.kind, self.flags, d, e, f, g]
    }

    pub(super) fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

pub(super) fn write(out: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    out.extend_from_slice(&Head { length: payload.len(), kind, flags, stream }.bytes());
    out.extend_from_slice(payload);
}

pub(super) fn write_reset(out: &mut Vec<u8>, stream: u32, reason: Reason) {
    write(out, kind::RST_STREAM, 0, stream, &reason.code().to_be_bytes());
}

pub(super) fn write_window_update(out: &mut Vec<u8>, stream: u32, more: u32) {
    write(out, kind::WINDOW_UPDATE, 0, stream, &more.to_be_bytes());
}

pub(super) fn write_goaway(out: &mut Vec<u8>, last: u32, reason: Reason) {
    let mut payload = [0; 8];
    payload[..4].copy_from_slice(&last.to_be_bytes());
    payload[4..].copy_from_slice(&reason.code().to_be_bytes());
    write(out, kind::GOAWAY, 0, 0, &payload);
}

pub(super) fn write_settings(out: &mut Vec<u8>, settings: &[(u16, u32)]) {
    let mut payload = Vec::with_capacity(6 * settings.len());
    for (name, value) in settings {
        payload.extend_from_slice(&name.to_be_bytes());
        payload.extend_from_slice(&value.to_be_bytes());
    }
    write(out, kind::SETTINGS, 0, 0, &payload);
}

/// Frames the header block that `out` holds from `start` on, after space for one frame header.
pub(super) fn close_headers(out: &mut Vec<u8>, start: usize, stream: u32, end_stream: bool, payload_max: usize) {
    let first = start + HEAD_BYTES;
    let length = out.len() - first;
    let mut flags = if end_stream { flag::END_STREAM } else { 0 };
    if length <= payload_max {
        flags |= flag::END_HEADERS;
        out[start..first].copy_from_slice(&Head { length, kind: kind::HEADERS, flags, stream }.bytes());
        return;
    }
    let block = out.split_off(first);
    out.truncate(start);
    let mut kind = kind::HEADERS;
    let mut pieces = block.chunks(payload_max).peekable();
    while let Some(piece) = pieces.next() {
        if pieces.peek().is_none() {
            flags |= flag::END_HEADERS;
        }
        write(out, kind, flags, stream, piece);
        kind = kind::CONTINUATION;
        flags = 0;
    }
}

/// A payload without its padding; `None` if the padding is longer than the payload.
pub(super) fn unpad(head: Head, payload: &[u8]) -> Option<&[u8]> {
    if !head.has(flag::PADDED) {
        return Some(payload);
    }
    let (padding, rest) = payload.split_first()?;
    rest.get(..rest.len().checked_sub(usize::from(*padding))?)
}

/// True if `input` starts with the SETTINGS frame that opens every HTTP/2
/// server's side of a connection (RFC 9113, 3.4).
pub(crate) fn begins_with_settings(input: &[u8]) -> bool {
    input.first_chunk().map(Head::read).is_some_and(|head| {
        let has_valid_length = head.length <= PAYLOAD_BYTES_MAX && head.length.is_multiple_of(6);
        head.kind == kind::SETTINGS && head.stream == 0 && !head.has(flag::ACK) && has_valid_length
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heads_are_read_as_they_are_written() {
        let head = Head { length: 0x01_02_03, kind: kind::PING, flags: flag::ACK, stream: 0x0405_0607 };
        assert_eq!(head.bytes(), [1, 2, 3, 6, 1, 4, 5, 6, 7]);
        assert_eq!(Head::read(&head.bytes()), head);
        let with_bit = [0, 0, 0, 0, 0, 0x80, 0, 0, 1];
        assert_eq!(Head::read(&with_bit).stream, 1);
    }

    #[test]
    fn padding_is_left_out_and_may_not_be_longer_than_there_is() {
        let head = |flags| Head { length: 0, kind: kind::DATA, flags, stream: 1 };
        assert_eq!(unpad(head(0), b"\x02abcd"), Some(&b"\x02abcd"[..]));
        assert_eq!(unpad(head(flag::PADDED), b"\x02abcd"), Some(&b"ab"[..]));
        assert_eq!(unpad(head(flag::PADDED), b"\x04abcd"), Some(&b""[..]));
        assert_eq!(unpad(head(flag::PADDED), b"\x05abcd"), None);
        assert_eq!(unpad(head(flag::PADDED), b""), None);
    }

    #[test]
    fn a_block_that_is_too_long_for_a_frame_goes_on_in_others() {
        let block: Vec<u8> = (0..25).collect();
        let mut out = [&b"before"[..], &[0; HEAD_BYTES], &block].concat();
        close_headers(&mut out, 6, 3, true, 10);
        let mut wanted = b"before".to_vec();
        write(&mut wanted, kind::HEADERS, flag::END_STREAM, 3, &block[..10]);
        write(&mut wanted, kind::CONTINUATION, 0, 3, &block[10..20]);
        write(&mut wanted, kind::CONTINUATION, flag::END_HEADERS, 3, &block[20..]);
        assert_eq!(out, wanted);
    }
}
