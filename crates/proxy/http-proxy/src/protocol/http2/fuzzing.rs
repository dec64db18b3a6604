//! Runs a connection on byte slices, for fuzzing.

use super::connection::{Connection, Key, Limits, Piece, Side};
use super::hpack::{Decoder, Discard, Encoder};
use crate::message::fields::Fields;
use crate::message::request::RequestHead;
use crate::net::outbox::SLICES;
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, request};
use std::io::IoSlice;
use std::task::{Context, Poll, Waker};

/// A connection, and all of its streams.
pub struct Bare {
    connection: Connection,
    /// What has been received on each stream.
    streams: Vec<Stream>,
}

/// The data and outcome of one stream.
pub struct Stream {
    key: Key,
    has_reader: bool,
    pub body: Vec<u8>,
    /// The received headers and trailers, in order.
    pub fields: Vec<HeaderMap>,
    /// How it ended, if it has.
    pub end: Option<String>,
}

impl Bare {
    pub fn server() -> Bare {
        Bare::new(Side::Server)
    }

    /// A client that has sent this many requests, every second one with an unfinished body.
    pub fn client(requests: usize) -> Bare {
        let mut bare = Bare::new(Side::Client);
        for number in 0..requests {
            let mut head = RequestHead::new(Method::POST, "/a?b");
            head.address(b"shop.example");
            let has_body = number % 2 == 1;
            if let Poll::Ready(Ok(key)) = bare.connection.poll_open(&cx(), &head, has_body) {
                bare.streams.push(Stream::new(key, true));
            }
        }
        bare
    }

    fn new(side: Side) -> Bare {
        let limits = Limits { streams_max: 20, head_bytes_max: 1024 };
        Bare { connection: Connection::new(side, limits), streams: Vec::new() }
    }

    /// Processes bytes from the peer.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.connection.receive(bytes);
    }

    /// Takes the pending output.
    pub fn said(&mut self) -> Vec<u8> {
        said(&mut self.connection)
    }

    /// Reads all streams. A server responds to each with `body`, and releases it.
    pub fn conclude(&mut self, body: &Bytes) -> &[Stream] {
        while let Some((key, request, has_reader)) = self.connection.accept() {
            let mut stream = Stream::new(key, has_reader);
            stream.fields.push(request::Parts::from(&request.head).headers);
            self.read(&mut stream);
            let mut fields = Fields::default();
            fields.append_header("server", b"bare");
            let sent = self.connection.send_response(key, StatusCode::OK, &fields, false);
            if sent.is_ok() {
                let _ = self.connection.send_data(key, body.clone(), true);
            }
            if has_reader {
                self.connection.drop_handle(key, true);
            }
            self.connection.drop_handle(key, false);
            self.streams.push(stream);
        }
        let mut streams = std::mem::take(&mut self.streams);
        for stream in streams.iter_mut().filter(|stream| stream.fields.is_empty()) {
            if let Poll::Ready(response) = self.connection.poll_response(stream.key, &cx()) {
                match response {
                    Ok(response) => stream.fields.push(response.head.to_map()),
                    Err(error) => stream.end = Some(error.to_string()),
                }
                self.read(stream);
            }
        }
        self.streams = streams;
        &self.streams
    }

    fn read(&mut self, stream: &mut Stream) {
        while stream.has_reader && stream.end.is_none() {
            match self.connection.poll_piece(stream.key, &cx()) {
                Poll::Pending => return,
                Poll::Ready((Some(Ok(Piece::Data(piece))), _)) => stream.body.extend_from_slice(&piece),
                Poll::Ready((Some(Ok(Piece::Trailers(trailers))), _)) => stream.fields.push(*trailers),
                Poll::Ready((Some(Err(error)), _)) => stream.end = Some(error.to_string()),
                Poll::Ready((None, _)) => stream.end = Some("whole".to_owned()),
            }
        }
    }
}

impl Stream {
    fn new(key: Key, has_reader: bool) -> Stream {
        Stream { key, has_reader, body: Vec::new(), fields: Vec::new(), end: None }
    }
}

/// Decodes the HPACK blocks of one connection, up to the first invalid one.
///
/// # Panics
/// If the fields change on being encoded and decoded again, or if discarding the
/// blocks in fragments of `step` bytes leaves a different dynamic table.
pub fn check_hpack(blocks: &[&[u8]], step: usize) {
    let decode = |decoder: &mut Decoder, block: &[u8]| {
        let mut lines = Vec::new();
        (decoder.read(block, &mut |line| lines.push(line.with(line.text.to_vec()))).is_ok(), lines)
    };
    let dynamic_table: Vec<u8> = (0xbe..0xff).collect();
    let mut decoder = Decoder::new();
    let mut discarding = Decoder::new();
    let mut encoder = Encoder::new();
    let mut next_hop = Decoder::new();
    for block in blocks {
        let mut discard = Discard::default();
        let discarded = block.chunks(step).try_for_each(|fragment| discard.feed(&mut discarding, fragment));
        let (true, mut lines) = decode(&mut decoder, block) else { return };
        assert!(discarded.is_ok() && discard.is_complete());
        assert_eq!(decode(&mut decoder, &dynamic_table), decode(&mut discarding, &dynamic_table));
        let mut encoded = Vec::new();
        encoder.begin(&mut encoded);
        lines.retain(|line| line.field().map(|field| encoder.field(&mut encoded, field)).is_some());
        assert_eq!(decode(&mut next_hop, &encoded), (true, lines));
    }
}

/// Takes a connection's output, as if it had been written.
pub(super) fn said(connection: &mut Connection) -> Vec<u8> {
    let mut all = Vec::new();
    loop {
        connection.pump();
        let mut slices = [IoSlice::new(&[]); SLICES];
        let count = connection.outbox.slices(&mut slices);
        let before = all.len();
        slices[..count].iter().for_each(|slice| all.extend_from_slice(slice));
        if all.len() == before {
            return all;
        }
        connection.written(all.len() - before);
    }
}

fn cx() -> Context<'static> {
    Context::from_waker(Waker::noop())
}
