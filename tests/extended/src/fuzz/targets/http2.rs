//! An HTTP/2 connection writes the same complete frames however its input is split.

use super::super::Target;
use super::super::words::{about, must, seen};
use bytes::Bytes;
use http_proxy::protocol::http2::fuzzing::Bare;
use tests::support::draw::Draw;
use tests::support::wire::frames::{ACK, END_HEADERS, END_STREAM, PREFACE, fields, frame, kind};

pub(in super::super) const TARGET: Target = Target {
    name: "http2",
    about: "a connection is read the same in any pieces, and says nothing but whole frames",
    seeds: include_str!("../../../fuzz/http2.txt"),
    words: &[
        "\x00\x00\x00\x04\x00\x00\x00\x00\x00",
        "\x00\x00\x01\x00\x01\x00\x00\x00\x01x",
        "\x00\x00\x04\x08\x00\x00\x00\x00\x00\x00\x00\x01\x00",
        "\x00\x00\x04\x03\x00\x00\x00\x00\x01\x00\x00\x00\x08",
        ":path",
        "content-length",
        "te",
    ],
    sentence,
    judge,
};

/// The first byte says which side we are, and where what follows is cut.
fn sentence(draw: &mut Draw) -> Vec<u8> {
    let server = draw.one_in(2);
    let mut out = vec![draw.below(127) as u8 * 2 + u8::from(!server)];
    if server {
        out.extend_from_slice(PREFACE);
    }
    out.extend(frame(kind::SETTINGS, 0, 0, &settings(draw)));
    for number in 0..draw.below(12) as u32 {
        let stream = if draw.one_in(3) { draw.below(9) as u32 } else { 2 * (number / 2) + 1 };
        out.extend(one_frame(draw, server, stream));
    }
    out
}

fn settings(draw: &mut Draw) -> Vec<u8> {
    let mut all = Vec::new();
    for _ in 0..draw.below(3) {
        let name = draw.below(8) as u16;
        let value: u32 = draw.of(&[0, 1, 100, 4096, 16_384, 65_535, 1 << 20, (1 << 31) - 1, 1 << 31]);
        all.extend_from_slice(&name.to_be_bytes());
        all.extend_from_slice(&value.to_be_bytes());
    }
    all
}

fn one_frame(draw: &mut Draw, server: bool, stream: u32) -> Vec<u8> {
    let end = if draw.one_in(2) { END_STREAM } else { 0 };
    match draw.below(12) {
        0..4 => {
            let flags = end | if draw.one_in(8) { 0 } else { END_HEADERS };
            frame(kind::HEADERS, flags, stream, &head(draw, server))
        }
        4 | 5 => frame(kind::DATA, end, stream, &vec![b'x'; draw.of(&[0, 1, 5, 300])]),
        6 => frame(kind::DATA, end | 8, stream, b"\x02hello\0\0"),
        7 => frame(8, 0, draw.of(&[0, stream]), &(draw.of(&[0_u32, 1, 70_000, (1 << 31) - 1])).to_be_bytes()),
        8 => frame(kind::RST_STREAM, 0, stream, &(draw.below(15) as u32).to_be_bytes()),
        9 => frame(kind::CONTINUATION, draw.of(&[0, END_HEADERS]), stream, &head(draw, server)),
        10 => frame(draw.of(&[kind::PING, kind::GOAWAY, 2, 5, 77]), draw.of(&[0, ACK]), draw.of(&[0, stream]), &[0; 8]),
        _ => frame(kind::SETTINGS, draw.of(&[0, ACK]), 0, &settings(draw)),
    }
}

fn head(draw: &mut Draw, server: bool) -> Vec<u8> {
    let mut all: Vec<(&str, &str)> = match (draw.below(8), server) {
        (0, _) => vec![],
        (1, true) => vec![(":method", "CONNECT"), (":authority", "a:80")],
        (_, true) => vec![(":method", "POST"), (":scheme", "http"), (":authority", "a"), (":path", "/")],
        (1, false) => vec![(":status", "103")],
        (_, false) => vec![(":status", "200")],
    };
    for _ in 0..draw.below(3) {
        all.push((
            draw.of(&["x", "content-length", "te", "cookie", "connection", "X", ":path", ""]),
            draw.of(&["", "0", "5", "trailers", "a\rb", "y"]),
        ));
    }
    let mut block = fields(&all);
    // Some of it in the table, and from there.
    if draw.one_in(3) {
        block.iter_mut().filter(|byte| **byte == 0).for_each(|byte| *byte = 0x40);
    }
    if draw.one_in(4) {
        block.extend_from_slice(draw.of(&[&b"\xbe"[..], b"\x20", b"\x3f\xe1\x1f", b"\x82\x86\x84\x41\x8c\xf1"]));
    }
    block
}

fn judge(input: &[u8]) -> Result<u64, String> {
    let Some((first, rest)) = input.split_first() else { return Ok(0) };
    let make = || if first % 2 == 0 { Bare::server() } else { Bare::client(4) };
    let (mut whole, mut cut) = (make(), make());
    whole.receive(rest);
    let step = usize::from(first / 2 % 40) + 1;
    rest.chunks(step).for_each(|piece| cut.receive(piece));
    let body = Bytes::from(vec![b'y'; 5000]);
    let shape = |bare: &mut Bare| -> Vec<(Vec<u8>, usize, Option<String>)> {
        let streams = bare.conclude(&body).iter();
        streams.map(|stream| (stream.body.clone(), stream.fields.len(), stream.end.clone())).collect()
    };
    let (one, other) = (shape(&mut whole), shape(&mut cut));
    must(one == other, || format!("in one piece: {one:?}\n  in pieces: {other:?}"))?;
    let (said, again) = (whole.said(), cut.said());
    must(said == again, || format!("in one piece: {}\n  in pieces: {}", said.escape_ascii(), again.escape_ascii()))?;
    let mut kinds = Vec::new();
    let mut left = said.strip_prefix(PREFACE).unwrap_or(&said);
    while let [a, b, c, kind, flags, _, _, _, _, payload @ ..] = left {
        let length = u32::from_be_bytes([0, *a, *b, *c]) as usize;
        let cut = || format!("a frame is cut: {}", said.escape_ascii());
        let (payload, after) = payload.split_at_checked(length).ok_or_else(cut)?;
        let code = matches!(*kind, kind::RST_STREAM | kind::GOAWAY).then(|| payload.last().copied());
        kinds.push((*kind, *flags, about(length), code));
        left = after;
    }
    must(left.is_empty(), || format!("half a head: {}", left.escape_ascii()))?;
    let streams: Vec<_> = one.iter().map(|(body, fields, end)| (about(body.len()), *fields, end.clone())).collect();
    Ok(seen((first % 2, kinds, streams)))
}
