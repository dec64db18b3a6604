//! Rules of the protocol, frame by frame, without a socket.

use super::super::frame::{self, HEAD_BYTES, Head, PREFACE, flag, kind, setting};
use super::super::hpack::{Decoder, Encoder};
use super::super::reason::{Error, Reason};
use super::super::{RESPONSE_WINDOW_BYTES, RESPONSE_WINDOW_BYTES_MIN, STREAM_ERRORS_MAX, WINDOW_BYTES, fuzzing};
use super::{Cancels, Connection, Key, Limits, OUTBOX_BYTES_MAX, OUTBOX_STOP_BYTES, Piece, Side, UNREAD_WINDOW_BYTES};
use crate::message::fields::Fields;
use crate::message::request::RequestHead;
use bytes::Bytes;
use http::{Request, StatusCode};
use std::collections::HashMap;
use std::task::{Context, Poll, Waker};

const LIMITS: Limits = Limits { streams_max: 10, head_bytes_max: 4096 };
const END: u8 = flag::END_HEADERS | flag::END_STREAM;

/// A connection under test, and the frames that it has written.
struct Peer {
    ours: Connection,
    decoder: Decoder,
}

fn cx() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

impl Peer {
    /// A server under test, after its client's preface.
    fn client() -> Peer {
        let mut peer = Peer { ours: Connection::new(Side::Server, LIMITS), decoder: Decoder::new() };
        peer.ours.receive(PREFACE);
        peer.send(kind::SETTINGS, 0, 0, &[]);
        peer.written();
        peer
    }

    /// A client under test, after its server's SETTINGS.
    fn server() -> Peer {
        let mut peer = Peer { ours: Connection::new(Side::Client, LIMITS), decoder: Decoder::new() };
        peer.send(kind::SETTINGS, 0, 0, &[]);
        let hello = peer.bytes();
        assert!(hello.starts_with(PREFACE));
        peer
    }

    fn send(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let mut out = Vec::new();
        frame::write(&mut out, kind, flags, stream, payload);
        self.ours.receive(&out);
    }

    fn send_head(&mut self, stream: u32, flags: u8, lines: &[(&str, &str)]) {
        self.send(kind::HEADERS, flags, stream, &block(lines));
    }

    fn bytes(&mut self) -> Vec<u8> {
        fuzzing::said(&mut self.ours)
    }

    fn written(&mut self) -> Vec<(Head, Vec<u8>)> {
        let all = self.bytes();
        let mut rest = &all[..];
        let mut frames = Vec::new();
        while let Some((head, after)) = rest.split_first_chunk::<HEAD_BYTES>() {
            let head = Head::read(head);
            let (payload, after) = after.split_at(head.length);
            frames.push((head, payload.to_vec()));
            rest = after;
        }
        assert!(rest.is_empty());
        frames
    }

    /// The written frames' types, streams and error codes.
    fn summary(&mut self) -> Vec<(u8, u32, u32)> {
        let code = |(head, payload): (Head, Vec<u8>)| {
            let code = match head.kind {
                kind::RST_STREAM => u32::from_be_bytes(payload.try_into().unwrap()),
                kind::GOAWAY => u32::from_be_bytes(payload[4..8].try_into().unwrap()),
                _ => 0,
            };
            (head.kind, head.stream, code)
        };
        self.written().into_iter().map(code).collect()
    }

    fn lines(&mut self, block: &[u8]) -> Vec<String> {
        let mut lines = Vec::new();
        self.decoder
            .read(block, &mut |line| lines.push(String::from_utf8_lossy(line.text).trim_end().to_lowercase()))
            .unwrap();
        lines
    }

    fn accept(&mut self) -> Key {
        self.ours.accept().expect("a request").0
    }
}

fn block(lines: &[(&str, &str)]) -> Vec<u8> {
    let mut encoder = Encoder::new();
    let mut block = Vec::new();
    lines.iter().for_each(|(name, value)| encoder.line(&mut block, name.as_bytes(), value.as_bytes()));
    block
}

const GET: &[(&str, &str)] = &[(":method", "GET"), (":scheme", "http"), (":authority", "a"), (":path", "/")];
const POST: &[(&str, &str)] = &[(":method", "POST"), (":scheme", "http"), (":authority", "a"), (":path", "/")];

fn with(
    lines: &[(&'static str, &'static str)],
    more: &[(&'static str, &'static str)],
) -> Vec<(&'static str, &'static str)> {
    [lines, more].concat()
}

fn goaway(reason: Reason) -> Vec<(u8, u32, u32)> {
    vec![(kind::GOAWAY, 0, reason.code())]
}

fn reset(stream: u32, reason: Reason) -> Vec<(u8, u32, u32)> {
    vec![(kind::RST_STREAM, stream, reason.code())]
}

#[test]
fn a_connection_error_sends_goaway_with_its_code() {
    type Frame<'f> = (u8, u8, u32, &'f [u8]);
    let head = block(GET);
    let padded = [&[200][..], &head].concat();
    let settings = |name: u16, value: u32| [&name.to_be_bytes()[..], &value.to_be_bytes()].concat();
    let window = settings(setting::INITIAL_WINDOW_SIZE, 1 << 31);
    let small = settings(setting::MAX_FRAME_SIZE, 100);
    let push = settings(setting::ENABLE_PUSH, 2);
    let more = ((1_u32 << 31) - 1).to_be_bytes();
    let long = vec![0; frame::PAYLOAD_BYTES_MAX + 1];
    let cases: &[(&[Frame<'_>], Reason)] = &[
        (&[(kind::HEADERS, END, 0, &head)], Reason::PROTOCOL_ERROR),
        (&[(kind::HEADERS, END, 2, &head)], Reason::PROTOCOL_ERROR),
        (&[(kind::HEADERS, END, 3, &head), (kind::HEADERS, END, 1, &head)], Reason::STREAM_CLOSED),
        (&[(kind::HEADERS, END | flag::PADDED, 1, &padded)], Reason::PROTOCOL_ERROR),
        (&[(kind::HEADERS, END | flag::PRIORITY, 1, &[0; 4])], Reason::FRAME_SIZE_ERROR),
        (&[(kind::HEADERS, END, 1, &[0xff; 50])], Reason::COMPRESSION_ERROR),
        (&[(kind::HEADERS, 0, 1, &head), (kind::DATA, 0, 1, b"x")], Reason::PROTOCOL_ERROR),
        (&[(kind::HEADERS, 0, 1, &head), (kind::CONTINUATION, END, 3, b"")], Reason::PROTOCOL_ERROR),
        (&[(kind::HEADERS, 0, 1, &head), (77, 0, 1, b"x")], Reason::PROTOCOL_ERROR),
        (&[(kind::CONTINUATION, END, 1, &head)], Reason::PROTOCOL_ERROR),
        (&[(kind::DATA, 0, 0, b"x")], Reason::PROTOCOL_ERROR),
        (&[(kind::DATA, 0, 1, b"x")], Reason::PROTOCOL_ERROR),
        (&[(kind::DATA, 0, 1, &long)], Reason::FRAME_SIZE_ERROR),
        (&[(kind::RST_STREAM, 0, 1, &[0; 4])], Reason::PROTOCOL_ERROR),
        (&[(kind::RST_STREAM, 0, 1, &[0; 5])], Reason::FRAME_SIZE_ERROR),
        (&[(kind::SETTINGS, 0, 1, &[])], Reason::PROTOCOL_ERROR),
        (&[(kind::SETTINGS, 0, 0, &[0; 5])], Reason::FRAME_SIZE_ERROR),
        (&[(kind::SETTINGS, flag::ACK, 0, &[0; 6])], Reason::FRAME_SIZE_ERROR),
        (&[(kind::SETTINGS, 0, 0, &window)], Reason::FLOW_CONTROL_ERROR),
        (&[(kind::SETTINGS, 0, 0, &small)], Reason::PROTOCOL_ERROR),
        (&[(kind::SETTINGS, 0, 0, &push)], Reason::PROTOCOL_ERROR),
        (&[(kind::PUSH_PROMISE, END, 1, &[0; 4])], Reason::PROTOCOL_ERROR),
        (&[(kind::PING, 0, 0, &[0; 7])], Reason::FRAME_SIZE_ERROR),
        (&[(kind::PING, 0, 1, &[0; 8])], Reason::PROTOCOL_ERROR),
        (&[(kind::GOAWAY, 0, 0, &[0; 7])], Reason::FRAME_SIZE_ERROR),
        (&[(kind::GOAWAY, 0, 1, &[0; 8])], Reason::PROTOCOL_ERROR),
        (&[(kind::WINDOW_UPDATE, 0, 0, &[0; 3])], Reason::FRAME_SIZE_ERROR),
        (&[(kind::WINDOW_UPDATE, 0, 0, &[0; 4])], Reason::PROTOCOL_ERROR),
        (&[(kind::WINDOW_UPDATE, 0, 1, &[0, 0, 0, 1])], Reason::PROTOCOL_ERROR),
        (&[(kind::WINDOW_UPDATE, 0, 0, &more)], Reason::FLOW_CONTROL_ERROR),
        (&[(kind::PRIORITY, 0, 1, &[0; 4])], Reason::FRAME_SIZE_ERROR),
        (&[(kind::PRIORITY, 0, 0, &[0; 5])], Reason::PROTOCOL_ERROR),
    ];
    for (number, (frames, reason)) in cases.iter().enumerate() {
        let mut peer = Peer::client();
        frames.iter().for_each(|(kind, flags, stream, payload)| peer.send(*kind, *flags, *stream, payload));
        assert_eq!(peer.summary(), goaway(*reason), "case {number}");
        assert!(peer.ours.is_over() && peer.ours.accept().is_none());
        assert_eq!(peer.ours.end(), Some(Error::Broken(*reason)));
        // Nothing is written afterwards.
        peer.send(kind::PING, 0, 0, &[0; 8]);
        assert!(peer.written().is_empty());
    }
    for first in [&b"GET / HTTP/1.1\r\n\r\n"[..], b"PRI * HTTP/2.0\r\n\r\nSM\r\n\rX"] {
        let mut peer = Peer { ours: Connection::new(Side::Server, LIMITS), decoder: Decoder::new() };
        peer.written();
        peer.ours.receive(first);
        assert_eq!(peer.summary(), goaway(Reason::PROTOCOL_ERROR));
    }
    let mut peer = Peer { ours: Connection::new(Side::Server, LIMITS), decoder: Decoder::new() };
    peer.written();
    peer.ours.receive(PREFACE);
    peer.send_head(1, END, GET);
    assert_eq!(peer.summary(), goaway(Reason::PROTOCOL_ERROR), "settings come first");
}

#[test]
fn a_stream_that_breaks_a_rule_is_reset_and_the_others_go_on() {
    let bodies: &[(&str, u8, &[u8], Reason)] = &[
        ("5", flag::END_STREAM, b"four", Reason::PROTOCOL_ERROR),
        ("5", 0, b"longer", Reason::PROTOCOL_ERROR),
        ("+5", flag::END_STREAM, b"hello", Reason::PROTOCOL_ERROR),
    ];
    for (length, flags, body, reason) in bodies {
        let mut peer = Peer::client();
        let lines = [POST, &[("content-length", length)]].concat();
        peer.send_head(1, flag::END_HEADERS, &lines);
        peer.send(kind::DATA, *flags, 1, body);
        assert_eq!(peer.summary(), reset(1, *reason), "{length}");
        // What was on its way is no error.
        peer.send(kind::DATA, flag::END_STREAM, 1, b"late");
        peer.send_head(3, END, GET);
        assert!(peer.written().is_empty());
        assert!(peer.ours.accept().is_some() && peer.ours.accept().is_none());
    }
    let mut peer = Peer::client();
    peer.send_head(1, END, &with(GET, &[("connection", "close")]));
    peer.send_head(3, END, &GET[..3]);
    peer.send_head(5, END, &with(POST, &[("content-length", "1")]));
    let told = [1, 3, 5].map(|stream| reset(stream, Reason::PROTOCOL_ERROR)).concat();
    assert_eq!(peer.summary(), told);
    // On an open stream: a second END_STREAM, and trailers without one.
    peer.send_head(7, END, GET);
    peer.send(kind::DATA, 0, 7, b"x");
    peer.send_head(9, flag::END_HEADERS, POST);
    peer.send_head(9, flag::END_HEADERS, &[("x", "y")]);
    peer.send_head(11, flag::END_HEADERS, POST);
    peer.send_head(11, END, &[(":path", "/")]);
    peer.send_head(13, flag::END_HEADERS, POST);
    peer.send(kind::WINDOW_UPDATE, 0, 13, &[0; 4]);
    let told = [(7, Reason::STREAM_CLOSED), (9, Reason::PROTOCOL_ERROR), (11, Reason::PROTOCOL_ERROR)];
    let told = [told.map(|(stream, reason)| reset(stream, reason)).concat(), reset(13, Reason::PROTOCOL_ERROR)];
    assert_eq!(peer.summary(), told.concat());
    assert!(peer.ours.accept().is_none());
}

#[test]
fn a_head_that_is_too_large_is_refused_and_one_without_an_end_ends_all() {
    let mut peer = Peer::client();
    let large = "y".repeat(4096);
    for (stream, flags) in [(1, END), (3, flag::END_HEADERS)] {
        peer.send_head(stream, flags, &[GET, &[("x", &large)]].concat());
        let said = peer.written();
        assert_eq!((said[0].0.kind, said[0].0.flags, said[0].0.stream), (kind::HEADERS, END, stream));
        let lines = peer.lines(&said[0].1);
        assert_eq!(lines, [":status: 431", "x-zeroscale-reason: malformed"]);
        assert_eq!(said.len(), if flags == END { 1 } else { 2 });
    }
    assert!(peer.ours.accept().is_none() && !peer.ours.is_over());
    for piece in [&[0; 0][..], &[b'x'; 1000], &[b'x'; 16_000]] {
        let mut peer = Peer::client();
        peer.send_head(1, 0, GET);
        for _ in 0..100 {
            peer.send(kind::CONTINUATION, 0, 1, piece);
        }
        assert_eq!(peer.summary(), goaway(Reason::ENHANCE_YOUR_CALM));
    }
}

#[test]
fn streams_beyond_the_limit_are_refused_until_one_ends() {
    let mut peer = Peer::client();
    for number in 0..11 {
        peer.send_head(2 * number + 1, END, GET);
    }
    assert_eq!(peer.summary(), reset(21, Reason::REFUSED_STREAM));
    let first = peer.accept();
    peer.ours.send_response(first, StatusCode::OK, &Fields::default(), true).unwrap();
    peer.ours.drop_handle(first, false);
    peer.send_head(23, END, GET);
    assert_eq!(peer.summary(), [(kind::HEADERS, 1, 0)]);
}

#[test]
fn floods_end_the_connection() {
    // Each flood arrives in one read, because the limit is per read.
    let floods: &[(u8, u32, &[u8])] = &[
        (kind::PING, 0, &[0; 8]),
        (kind::SETTINGS, 0, &[]),
        (kind::DATA, 1, &[]),
        (kind::PRIORITY, 1, &[0; 5]),
        (99, 0, &[]),
    ];
    for (kind, stream, payload) in floods {
        let mut peer = Peer::client();
        peer.send_head(1, flag::END_HEADERS, POST);
        let mut flood = Vec::new();
        (0..2000).for_each(|_| frame::write(&mut flood, *kind, 0, *stream, payload));
        peer.ours.receive(&flood);
        assert_eq!(peer.summary().last(), goaway(Reason::ENHANCE_YOUR_CALM).last(), "{kind}");
    }
    let mut peer = Peer::client();
    let mut both = Vec::new();
    for number in 0..200 {
        frame::write(&mut both, kind::HEADERS, END, 2 * number + 1, &block(GET));
        frame::write_reset(&mut both, 2 * number + 1, Reason::CANCEL);
    }
    peer.ours.receive(&both);
    assert_eq!(peer.summary(), goaway(Reason::ENHANCE_YOUR_CALM));
    let mut peer = Peer::client();
    for number in 0..1025 {
        peer.send_head(2 * number + 1, END, &GET[..2]);
    }
    assert_eq!(peer.summary().last(), goaway(Reason::ENHANCE_YOUR_CALM).last());
    // One that does not read its responses is not read any more.
    let mut peer = Peer::client();
    let mut pings = 0;
    while peer.ours.may_read() {
        peer.send(kind::PING, 0, 0, &[0; 8]);
        pings += 1;
        assert!(pings < 10_000);
    }
    peer.written();
    assert!(peer.ours.may_read());
}

#[test]
fn successful_streams_offset_stream_errors() {
    // As many of both as there may be, ten times over; then errors alone.
    let mut peer = Peer::client();
    let mut ids = (0..).map(|number| 2 * number + 1);
    for _ in 0..10 * STREAM_ERRORS_MAX {
        peer.send_head(ids.next().unwrap(), END, &GET[..2]);
        peer.send_head(ids.next().unwrap(), END, GET);
        let key = peer.accept();
        peer.ours.send_response(key, StatusCode::OK, &Fields::default(), true).unwrap();
        peer.ours.drop_handle(key, false);
        assert!(peer.written().iter().all(|(head, _)| head.kind != kind::GOAWAY));
    }
    for _ in 0..STREAM_ERRORS_MAX {
        peer.send_head(ids.next().unwrap(), END, &GET[..2]);
        assert_ne!(peer.summary(), goaway(Reason::ENHANCE_YOUR_CALM));
    }
    peer.send_head(ids.next().unwrap(), END, &GET[..2]);
    assert_eq!(peer.summary().last(), goaway(Reason::ENHANCE_YOUR_CALM).last());
    // A stream that the client cancels does not count as a success.
    let mut peer = Peer::client();
    for number in 0..=2 * STREAM_ERRORS_MAX as u32 {
        peer.send_head(2 * number + 1, END, if number % 2 == 0 { &GET[..2] } else { GET });
        if number % 2 == 1 {
            let key = peer.accept();
            peer.send(kind::RST_STREAM, 0, 2 * number + 1, &Reason::CANCEL.code().to_be_bytes());
            peer.ours.drop_handle(key, false);
        }
    }
    assert_eq!(peer.summary().last(), goaway(Reason::ENHANCE_YOUR_CALM).last());
}

#[test]
fn split_bodies_arrive_complete_and_their_window_is_returned() {
    let mut peer = Peer::client();
    peer.send_head(1, flag::END_HEADERS, POST);
    let key = peer.accept();
    let mut draw = fastrand::Rng::with_seed(9);
    let mut sent = Vec::new();
    let mut got = Vec::new();
    let mut send_window = i64::from(UNREAD_WINDOW_BYTES);
    while sent.len() < 5 << 20 {
        let length = *draw.choice(&[1, 100, 5000, 16_384]).unwrap();
        let piece: Vec<u8> = (0..length).map(|_| draw.u8(..)).collect();
        let padding = if length < 16_000 && draw.bool() { Some(draw.u8(..)) } else { None };
        let mut frame = Vec::new();
        match padding {
            None => frame::write(&mut frame, kind::DATA, 0, 1, &piece),
            Some(padding) => {
                let payload = [&[padding][..], &piece, &vec![0; usize::from(padding)]].concat();
                frame::write(&mut frame, kind::DATA, flag::PADDED, 1, &payload);
            }
        }
        send_window -= (frame.len() - HEAD_BYTES) as i64;
        assert!(send_window >= 0);
        sent.extend_from_slice(&piece);
        let at = draw.usize(0..=frame.len());
        peer.ours.receive(&frame[..at]);
        peer.ours.receive(&frame[at..]);
        if draw.u8(..) < 100 || send_window < 40_000 {
            while let Poll::Ready((Some(Ok(Piece::Data(piece))), false)) = peer.ours.poll_piece(key, &cx()) {
                got.extend_from_slice(&piece);
            }
        }
        let mut streams = 0;
        for (head, payload) in peer.written() {
            assert_eq!(head.kind, kind::WINDOW_UPDATE);
            // Both windows shrink alike, so their updates arrive close together.
            if head.stream == 1 {
                send_window += i64::from(u32::from_be_bytes(payload.try_into().unwrap()));
                streams += 1;
            }
        }
        assert!(streams <= 1);
    }
    peer.send_head(1, END, &[("grpc-status", "0")]);
    while let Poll::Ready((Some(Ok(piece)), last)) = peer.ours.poll_piece(key, &cx()) {
        match piece {
            Piece::Data(piece) => got.extend_from_slice(&piece),
            Piece::Trailers(trailers) => assert!(last && trailers["grpc-status"] == "0"),
        }
    }
    assert!(got == sent && peer.ours.is_read(key));
    // A stream whose window is used up.
    let mut peer = Peer::client();
    peer.send_head(1, flag::END_HEADERS, POST);
    for _ in 0..UNREAD_WINDOW_BYTES / 16_384 {
        peer.send(kind::DATA, 0, 1, &[0; 16_384]);
    }
    peer.send(kind::DATA, 0, 1, &[0; UNREAD_WINDOW_BYTES as usize % 16_384]);
    assert!(peer.written().is_empty());
    peer.send(kind::DATA, 0, 1, &[0]);
    assert_eq!(peer.summary(), reset(1, Reason::FLOW_CONTROL_ERROR));
}

#[test]
fn an_unread_stream_does_not_starve_one_that_is_read() {
    let mut peer = Peer::client();
    let mut send_window = HashMap::from([(0, i64::from(WINDOW_BYTES))]);
    let mut keys = Vec::new();
    for stream in [1, 3] {
        peer.send_head(stream, flag::END_HEADERS, POST);
        send_window.insert(stream, i64::from(UNREAD_WINDOW_BYTES));
        keys.push(peer.accept());
    }
    // Sends as much of a body as flow control allows, and applies window updates.
    let mut send = |peer: &mut Peer, stream: u32, key: Option<Key>, bytes: usize| {
        for sent in (0..bytes).step_by(8192) {
            for at in [0, stream] {
                let left = send_window.get_mut(&at).unwrap();
                *left -= 8192;
                assert!(*left >= 0, "{sent} bytes have gone, and no more may");
            }
            peer.send(kind::DATA, 0, stream, &[0; 8192]);
            while let Some(key) = key
                && peer.ours.poll_piece(key, &cx()).is_ready()
            {}
            for (head, payload) in peer.written() {
                assert_eq!(head.kind, kind::WINDOW_UPDATE);
                *send_window.get_mut(&head.stream).unwrap() +=
                    i64::from(u32::from_be_bytes(payload.try_into().unwrap()));
            }
        }
    };
    // The first stream is read until its window has grown, and then no more.
    send(&mut peer, 1, Some(keys[0]), 64 << 10);
    send(&mut peer, 1, None, 600 << 10);
    send(&mut peer, 3, Some(keys[1]), 4 << 20);
}

#[test]
fn unread_heads_are_bounded() {
    let mut peer = Peer::client();
    let mut lines = Fields::default();
    let mut asked = 0;
    while peer.ours.may_read() {
        assert!(asked < 10_000, "{} bytes wait", peer.ours.outbox.len());
        peer.send_head(2 * asked + 1, END, GET);
        let key = peer.accept();
        lines.set_header("x-long", format!("{asked:01000}").as_bytes());
        peer.ours.send_response(key, StatusCode::NO_CONTENT, &lines, true).unwrap();
        peer.ours.drop_handle(key, false);
        asked += 1;
    }
    assert!(peer.ours.outbox.len() < OUTBOX_STOP_BYTES + 4096);
    assert_eq!(peer.written().len(), asked as usize);
    assert!(peer.ours.may_read());
    // Nor does a client open one more stream.
    let mut peer = Peer::server();
    let mut parts = parts("GET");
    for opened in 0.. {
        assert!(opened < 10_000, "{} bytes wait", peer.ours.outbox.len());
        parts.set_header("x-long", format!("{opened:01000}").as_bytes());
        match peer.ours.poll_open(&cx(), &parts, false) {
            Poll::Ready(key) => peer.ours.drop_handle(key.unwrap(), true),
            Poll::Pending => break,
        }
    }
    assert!(!peer.ours.has_capacity() && peer.ours.outbox.len() < OUTBOX_STOP_BYTES + 4096);
    peer.written();
    assert!(peer.ours.poll_open(&cx(), &parts, false).is_ready());
}

#[test]
fn nothing_is_sent_beyond_the_windows_and_all_of_it_in_the_end() {
    let mut draw = fastrand::Rng::with_seed(4);
    for _ in 0..50 {
        let mut peer = Peer::client();
        let window = draw.u32(0..20_000);
        let mut settings = setting::INITIAL_WINDOW_SIZE.to_be_bytes().to_vec();
        settings.extend_from_slice(&window.to_be_bytes());
        peer.send(kind::SETTINGS, 0, 0, &settings);
        let streams = draw.usize(1..6);
        let mut bodies = Vec::new();
        for number in 0..streams {
            peer.send_head(2 * number as u32 + 1, END, GET);
            let key = peer.accept();
            peer.ours.send_response(key, StatusCode::OK, &Fields::default(), false).unwrap();
            let body: Vec<u8> = (0..draw.usize(0..100_000)).map(|_| draw.u8(..)).collect();
            peer.ours.send_data(key, Bytes::from(body.clone()), true).unwrap();
            bodies.push((body, Vec::new(), i64::from(window), false));
        }
        let mut send_window = 65_535_i64;
        while bodies.iter().any(|(_, _, _, ended)| !ended) {
            for (head, payload) in peer.written().into_iter().filter(|(head, _)| head.kind == kind::DATA) {
                let (_, got, left, ended) = &mut bodies[head.stream as usize / 2];
                *left -= payload.len() as i64;
                send_window -= payload.len() as i64;
                assert!(*left >= 0 && send_window >= 0 && !*ended && payload.len() <= frame::PAYLOAD_BYTES_MAX);
                got.extend_from_slice(&payload);
                *ended = head.has(flag::END_STREAM);
            }
            let more = draw.u32(1..30_000);
            let stream = draw.usize(0..streams);
            match draw.bool() {
                true if !bodies[stream].3 => {
                    bodies[stream].2 += i64::from(more);
                    peer.send(kind::WINDOW_UPDATE, 0, 2 * stream as u32 + 1, &more.to_be_bytes());
                }
                _ => {
                    send_window += i64::from(more);
                    peer.send(kind::WINDOW_UPDATE, 0, 0, &more.to_be_bytes());
                }
            }
        }
        assert!(bodies.iter().all(|(sent, got, ..)| sent == got));
    }
}

#[test]
fn unread_output_does_not_pile_up() {
    let mut peer = Peer::client();
    peer.send(kind::WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes());
    let mut settings = setting::INITIAL_WINDOW_SIZE.to_be_bytes().to_vec();
    settings.extend_from_slice(&(1_u32 << 30).to_be_bytes());
    peer.send(kind::SETTINGS, 0, 0, &settings);
    peer.written();
    peer.send_head(1, END, GET);
    let key = peer.accept();
    peer.ours.send_response(key, StatusCode::OK, &Fields::default(), false).unwrap();
    let mut pieces = 0;
    while peer.ours.poll_sent(key, &cx()).is_ready() {
        peer.ours.send_data(key, Bytes::from_static(&[0; 10_000]), false).unwrap();
        pieces += 1;
    }
    assert!(peer.ours.outbox.len() < OUTBOX_BYTES_MAX + 10_000);
    let bodies: usize =
        peer.written().iter().filter(|(head, _)| head.kind == kind::DATA).map(|(head, _)| head.length).sum();
    assert_eq!(bodies, pieces * 10_000);
    assert!(peer.ours.poll_sent(key, &cx()).is_ready());
}

fn parts(method: &str) -> RequestHead {
    RequestHead::from(&Request::builder().method(method).uri("http://a/b").body(()).unwrap().into_parts().0)
}

fn open(peer: &mut Peer, method: &str, has_body: bool) -> Key {
    match peer.ours.poll_open(&cx(), &parts(method), has_body) {
        Poll::Ready(Ok(key)) => key,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_response_follows_its_1xx_responses_and_matches_its_length() {
    let mut peer = Peer::server();
    let key = open(&mut peer, "GET", false);
    let said = peer.written();
    let lines = peer.lines(&said[0].1);
    assert_eq!((lines.len(), said[0].0.flags, said[0].0.stream), (4, END, 1));
    peer.send_head(1, flag::END_HEADERS, &[(":status", "103"), ("link", "x")]);
    assert!(peer.ours.poll_response(key, &cx()).is_pending());
    peer.send_head(1, flag::END_HEADERS, &[(":status", "200"), ("content-length", "5")]);
    let Poll::Ready(Ok(head)) = peer.ours.poll_response(key, &cx()) else { panic!("an answer") };
    assert_eq!((head.head.status().as_u16(), head.length), (200, Some(5)));
    peer.send(kind::DATA, flag::END_STREAM, 1, b"hello");
    let whole = (Some(Ok(Piece::Data(Bytes::from_static(b"hello")))), true);
    assert_eq!(peer.ours.poll_piece(key, &cx()), Poll::Ready(whole));
    peer.ours.drop_handle(key, true);
    assert!(peer.written().is_empty());
    // A response without a body may still declare a length.
    for (method, status) in [("HEAD", "200"), ("GET", "304")] {
        let key = open(&mut peer, method, false);
        let id = peer.written()[0].0.stream;
        peer.send_head(id, flag::END_HEADERS, &[(":status", status), ("content-length", "5")]);
        peer.send(kind::DATA, flag::END_STREAM, id, b"");
        assert!(peer.ours.poll_response(key, &cx()).is_ready());
        assert!(peer.written().is_empty() && peer.ours.is_read(key));
    }
    for wrong in [vec![(":status", "101")], vec![("x", "y")], vec![(":status", "200"), (":path", "/")]] {
        let key = open(&mut peer, "GET", false);
        let id = peer.written()[0].0.stream;
        peer.send_head(id, flag::END_HEADERS, &wrong);
        assert_eq!(peer.summary(), reset(id, Reason::PROTOCOL_ERROR));
        assert!(matches!(peer.ours.poll_response(key, &cx()), Poll::Ready(Err(Error::GivenUp(_)))));
    }
    let key = open(&mut peer, "GET", false);
    let id = peer.written()[0].0.stream;
    peer.send(kind::DATA, 0, id, b"before its head");
    assert_eq!(peer.summary(), reset(id, Reason::PROTOCOL_ERROR));
    peer.ours.drop_handle(key, true);
}

#[test]
fn an_abandoned_stream_is_reset_with_the_right_code() {
    // A server that has responded while its client is still sending.
    let mut peer = Peer::client();
    peer.send_head(1, flag::END_HEADERS, POST);
    let key = peer.accept();
    peer.ours.drop_handle(key, true);
    peer.send(kind::DATA, 0, 1, b"unread");
    peer.ours.send_response(key, StatusCode::OK, &Fields::default(), true).unwrap();
    assert_eq!(peer.summary(), [(kind::HEADERS, 1, 0)]);
    peer.ours.drop_handle(key, false);
    assert_eq!(peer.summary(), reset(1, Reason::NO_ERROR));
    // A server that has not responded.
    peer.send_head(3, END, GET);
    let key = peer.accept();
    peer.ours.drop_handle(key, false);
    assert_eq!(peer.summary(), reset(3, Reason::CANCEL));
    // A client that does not want the rest.
    let mut peer = Peer::server();
    let key = open(&mut peer, "POST", true);
    peer.written();
    peer.ours.drop_handle(key, true);
    assert_eq!(peer.summary(), reset(1, Reason::CANCEL));
    assert!(matches!(peer.ours.poll_reset(key, &cx()), Poll::Ready(Error::GivenUp(Reason::CANCEL))));
    peer.ours.drop_handle(key, false);
    // A server that resets the upload after a complete response.
    let key = open(&mut peer, "POST", true);
    peer.written();
    peer.send_head(3, flag::END_HEADERS, &[(":status", "413")]);
    peer.send(kind::DATA, flag::END_STREAM, 3, b"no");
    peer.send(kind::RST_STREAM, 0, 3, &[0; 4]);
    assert!(peer.ours.poll_response(key, &cx()).is_ready());
    assert!(matches!(peer.ours.poll_piece(key, &cx()), Poll::Ready((Some(Ok(_)), true))));
    assert!(matches!(peer.ours.poll_sent(key, &cx()), Poll::Ready(Err(Error::Reset(Reason::NO_ERROR)))));
    assert!(peer.written().is_empty());
}

#[test]
fn an_end_that_was_announced_serves_what_had_begun() {
    let mut peer = Peer::client();
    peer.ours.leave();
    let said = peer.written();
    assert_eq!((said.len(), said[0].0.kind, said[1].0.kind), (2, kind::PING, kind::GOAWAY));
    assert_eq!(said[1].1[..4], 0x7fff_ffff_u32.to_be_bytes());
    peer.send(kind::PING, flag::ACK, 0, &said[0].1);
    let asked = peer.written();
    assert_eq!((asked.len(), asked[0].0.kind), (1, kind::PING));
    peer.send_head(1, END, GET);
    peer.send(kind::PING, flag::ACK, 0, &asked[0].1);
    let told = peer.written();
    assert_eq!((told[0].0.kind, &told[0].1[..4]), (kind::GOAWAY, &1_u32.to_be_bytes()[..]));
    // Later streams are ignored.
    peer.send_head(3, flag::END_HEADERS, POST);
    peer.send(kind::DATA, flag::END_STREAM, 3, b"x");
    peer.send(kind::WINDOW_UPDATE, 0, 3, &[0, 0, 0, 1]);
    peer.send(kind::RST_STREAM, 0, 3, &[0; 4]);
    assert!(peer.written().is_empty() && !peer.ours.is_over());
    let key = peer.accept();
    peer.ours.send_response(key, StatusCode::OK, &Fields::default(), true).unwrap();
    peer.ours.drop_handle(key, false);
    assert_eq!(peer.summary(), [(kind::HEADERS, 1, 0)]);
    assert!(peer.ours.is_over() && peer.ours.end().is_none());
    // A client also learns from GOAWAY which of its streams are served.
    let mut peer = Peer::server();
    let first = open(&mut peer, "GET", false);
    let second = open(&mut peer, "GET", false);
    peer.written();
    peer.send(kind::GOAWAY, 0, 0, &[0, 0, 0, 1, 0, 0, 0, 0]);
    assert!(matches!(peer.ours.poll_response(second, &cx()), Poll::Ready(Err(Error::GoneAway(_)))));
    assert!(matches!(peer.ours.poll_open(&cx(), &parts("GET"), false), Poll::Ready(Err(Error::GoneAway(_)))));
    assert!(peer.ours.poll_response(first, &cx()).is_pending() && !peer.ours.is_over());
    peer.send_head(1, END, &[(":status", "200")]);
    assert!(peer.ours.poll_response(first, &cx()).is_ready() && peer.ours.is_over());
}

#[test]
fn a_client_waits_for_stream_capacity() {
    let mut peer = Peer::server();
    peer.send(kind::SETTINGS, 0, 0, &[0, 3, 0, 0, 0, 1]);
    let key = open(&mut peer, "GET", false);
    assert!(peer.ours.poll_open(&cx(), &parts("GET"), false).is_pending());
    peer.ours.wakes.clear();
    peer.send_head(1, END, &[(":status", "200")]);
    assert!(!peer.ours.wakes.is_empty());
    open(&mut peer, "GET", false);
    peer.ours.drop_handle(key, true);
}

#[test]
fn the_end_of_a_connection_wakes_all_waiters() {
    let mut peer = Peer::server();
    let keys: Vec<Key> = (0..5).map(|_| open(&mut peer, "POST", true)).collect();
    peer.ours.closed();
    for key in keys {
        assert_eq!(peer.ours.poll_response(key, &cx()).map(Result::err), Poll::Ready(Some(Error::Closed)));
        assert_eq!(peer.ours.send_data(key, Bytes::new(), true), Err(Error::Closed));
        peer.ours.drop_handle(key, true);
        peer.ours.drop_handle(key, false);
    }
    assert!(peer.ours.is_over());
}

/// Adds the window updates among the written frames to `windows`, by stream.
fn take_updates(peer: &mut Peer, windows: &mut HashMap<u32, i64>) {
    for (head, payload) in peer.written().into_iter().filter(|(head, _)| head.kind == kind::WINDOW_UPDATE) {
        *windows.get_mut(&head.stream).unwrap() += i64::from(u32::from_be_bytes(payload.try_into().unwrap()));
    }
}

#[test]
fn the_connections_window_covers_its_streams_windows_after_they_have_grown() {
    let mut draw = fastrand::Rng::with_seed(5);
    let mut peer = Peer { ours: Connection::new(Side::Server, LIMITS), decoder: Decoder::new() };
    let mut windows = HashMap::from([(0, 65_535)]);
    peer.ours.receive(PREFACE);
    peer.send(kind::SETTINGS, 0, 0, &[]);
    let mut keys = Vec::new();
    for number in 0..LIMITS.streams_max {
        peer.send_head(2 * number + 1, flag::END_HEADERS, POST);
        windows.insert(2 * number + 1, i64::from(UNREAD_WINDOW_BYTES));
        keys.push(peer.accept());
    }
    for step in 0..1500 {
        take_updates(&mut peer, &mut windows);
        assert!(2 * windows[&0] >= windows.values().sum(), "{windows:?}");
        let number = draw.usize(..keys.len());
        let stream = 2 * number as u32 + 1;
        let bytes = windows[&stream].min(16_384);
        [0, stream].iter().for_each(|at| *windows.get_mut(at).unwrap() -= bytes);
        peer.send(kind::DATA, 0, stream, &vec![0; bytes as usize]);
        // All are read until their windows have grown, and then only the first.
        while (step < 100 || number == 0) && peer.ours.poll_piece(keys[number], &cx()).is_ready() {}
    }
    assert!(windows[&1] > 0 && windows[&3] == 0, "{windows:?}");
}

#[test]
fn a_responses_window_grows_only_while_its_reader_keeps_up() {
    for (keeps_up, expected) in [(true, WINDOW_BYTES), (false, RESPONSE_WINDOW_BYTES)] {
        let mut peer = Peer::server();
        let key = open(&mut peer, "GET", false);
        peer.send_head(1, flag::END_HEADERS, &[(":status", "200")]);
        let mut windows = HashMap::from([(0, 0), (1, i64::from(RESPONSE_WINDOW_BYTES_MIN))]);
        let mut largest = 0;
        for _ in 0..200 {
            take_updates(&mut peer, &mut windows);
            while windows[&1] > 0 {
                let bytes = windows[&1].min(16_384);
                *windows.get_mut(&1).unwrap() -= bytes;
                peer.send(kind::DATA, 0, 1, &vec![0; bytes as usize]);
            }
            while peer.ours.poll_piece(key, &cx()).is_ready() && keeps_up {}
            largest = largest.max(peer.ours.stream(key).whole_window);
        }
        assert_eq!(largest, expected);
    }
}

/// Calls that were opened and cancelled while we did not read.
fn expired_calls(ids: impl Iterator<Item = u32>) -> Vec<u8> {
    let mut calls = Vec::new();
    for id in ids {
        frame::write(&mut calls, kind::HEADERS, flag::END_HEADERS, id, &block(POST));
        frame::write(&mut calls, kind::DATA, flag::END_STREAM, id, &[0; 5]);
        frame::write_reset(&mut calls, id, Reason::CANCEL);
    }
    calls
}

#[test]
fn a_burst_of_cancels_retires_the_connection_and_its_other_streams_go_on() {
    for count in [101, 600, 5000] {
        let mut peer = Peer::client();
        peer.send_head(1, END, GET);
        let watch = peer.accept();
        expired_calls((3..).step_by(2).take(count)).chunks(64 << 10).for_each(|read| peer.ours.receive(read));
        let said = peer.summary();
        assert_eq!(said[..2], [(kind::PING, 0, 0), (kind::GOAWAY, 0, 0)], "{count}");
        assert!(said.iter().all(|(_, _, code)| *code == 0) && peer.ours.accept().is_none(), "{count}");
        peer.ours.send_response(watch, StatusCode::OK, &Fields::default(), true).unwrap();
    }
    // A request in the same read is served, even if it is the connection's first.
    let mut peer = Peer::client();
    let mut read = expired_calls((1..).step_by(2).take(200));
    frame::write(&mut read, kind::HEADERS, END, 401, &block(GET));
    peer.ours.receive(&read);
    assert!(peer.ours.accept().is_some() && peer.ours.end().is_none());
}

#[test]
fn an_open_stream_does_not_let_a_flood_of_cancels_go_on() {
    let mut peer = Peer::client();
    peer.send_head(1, END, GET);
    peer.accept();
    expired_calls((3..).step_by(2).take(12_000)).chunks(1000).for_each(|read| peer.ours.receive(read));
    assert_eq!(peer.summary().last(), goaway(Reason::ENHANCE_YOUR_CALM).last());
}

#[test]
fn after_its_cancels_a_client_opens_no_stream_and_closes_after_its_last() {
    let mut peer = Peer::server();
    peer.ours.limit_cancels(Cancels::up_to(3));
    let watch = open(&mut peer, "GET", false);
    for _ in 0..3 {
        assert!(peer.ours.has_capacity());
        let key = open(&mut peer, "GET", false);
        peer.ours.drop_handle(key, true);
    }
    assert!(!peer.ours.has_capacity() && peer.summary().iter().all(|(kind, ..)| *kind != kind::GOAWAY));
    peer.send_head(1, END, &[(":status", "200")]);
    assert_eq!(peer.summary(), goaway(Reason::NO_ERROR));
    assert!(peer.ours.poll_response(watch, &cx()).is_ready() && peer.ours.is_over());
}

#[test]
fn a_client_shares_a_connection_as_far_as_its_server_would_bear_the_cancels_of_all() {
    let mut peer = Peer::server();
    peer.ours.limit_cancels(Cancels { first: 3, ..Cancels::up_to(5) });
    let mut id = 1;
    for expected in [3, 4, 5, 5] {
        let mut keys = Vec::new();
        while peer.ours.bears_another_cancel() {
            keys.push(open(&mut peer, "GET", false));
        }
        assert_eq!(keys.len(), expected);
        for key in keys {
            peer.send_head(id, END, &[(":status", "200")]);
            peer.ours.drop_handle(key, true);
            id += 2;
        }
    }
}

#[test]
fn a_client_knows_whether_the_servers_window_covers_another_body() {
    let mut peer = Peer::server();
    let first = open(&mut peer, "POST", true);
    assert!(!peer.ours.covers_another_body(), "the first may take the whole window");
    peer.ours.send_data(first, Bytes::from_static(b"whole"), true).unwrap();
    assert!(peer.ours.covers_another_body());
    let second = open(&mut peer, "POST", true);
    peer.ours.send_data(second, Bytes::from_static(&[0; 60_000]), true).unwrap();
    assert!(!peer.ours.covers_another_body(), "the server has not read it");
    peer.send(kind::WINDOW_UPDATE, 0, 0, &(2 * 65_535_u32).to_be_bytes());
    let third = open(&mut peer, "POST", true);
    assert!(peer.ours.covers_another_body());
    open(&mut peer, "POST", true);
    assert!(!peer.ours.covers_another_body());
    peer.ours.drop_handle(third, true);
    assert!(peer.ours.covers_another_body());
}
