//! HTTP/2: a connection behaves the same however its input is split, and writes
//! only whole frames.
#![no_main]

use bytes::Bytes;
use http_proxy::protocol::http2::fuzzing::Bare;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const SETTINGS: &[u8] = b"\0\0\0\x04\0\0\0\0\0";
/// Flood limits apply per read, so more frames would make splitting matter.
const FRAMES_MAX: usize = 100;
const RAW_BYTES_MAX: usize = 900;

/// Expands four-byte frame headers, which survive mutation better than real
/// ones. The remainder is appended as it is.
fn frames(mut input: &[u8]) -> Vec<u8> {
    let mut wire = SETTINGS.to_vec();
    for _ in 0..FRAMES_MAX {
        let [length, kind, flags, stream, rest @ ..] = input else { break };
        let Some((payload, rest)) = rest.split_at_checked(usize::from(*length)) else { break };
        // Repetition reaches the size limits of heads.
        let payload = payload.repeat(if matches!(kind, 0x81 | 0x89) { 64 } else { 1 });
        wire.extend_from_slice(&(payload.len() as u32).to_be_bytes()[1..]);
        wire.extend_from_slice(&[kind & 0xf, *flags, 0, 0, 0, *stream]);
        wire.extend_from_slice(&payload);
        input = rest;
    }
    wire.extend(input.iter().skip(1).take(RAW_BYTES_MAX));
    wire
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let [side, step, input @ ..] = input else { return };
    let is_server = side % 2 == 0;
    let wire = [if is_server { PREFACE } else { &[] }, &frames(input)].concat();
    let [whole, split] = [wire.len(), usize::from(*step) + 1].map(|step| {
        let mut connection = if is_server { Bare::server() } else { Bare::client(4) };
        wire.chunks(step).for_each(|piece| connection.receive(piece));
        let streams = connection.conclude(&Bytes::from_static(&[0; 5000])).iter();
        let streams: Vec<_> =
            streams.map(|stream| (stream.fields.clone(), stream.body.clone(), stream.end.clone())).collect();
        (streams, connection.said())
    });
    assert_eq!(whole, split);
    let mut written = whole.1.strip_prefix(PREFACE).unwrap_or(&whole.1);
    while let [a, b, c, ..] = *written {
        written = &written[9 + u32::from_be_bytes([0, a, b, c]) as usize..];
    }
    assert!(written.is_empty());
});
