//! However a client breaks off, the app sees its whole request or an aborted one.

use crate::support::{Recorded, Recorder};
use fastrand::Rng;
use http_proxy::client::AppProtocol;
use std::collections::HashMap;
use std::net::SocketAddr;
use tests::support::wire::frames::{self, END_STREAM, PREFACE, fields, frame, kind};
use tests::support::wire::h1;
use tests::support::*;
use tokio::io::AsyncWriteExt;

const REQUESTS_PER_WAY: usize = 60;

/// A request, and its bytes on a new connection.
struct Generated {
    method: &'static str,
    target: String,
    body: Vec<u8>,
    trailer: bool,
    wire: Vec<u8>,
    /// Where the head and each part of the body end in `wire`.
    boundaries: Vec<usize>,
    /// The framing is invalid, whatever arrives of it.
    invalid: bool,
}

impl Generated {
    fn new(random: &mut Rng, http2: bool) -> Generated {
        // Around the sizes that the buffer for retries takes, and within the first window.
        let length = random.choice([0, 1, 200, 16_383, 16_385, 60_000]).unwrap();
        let (sized, invalid) = (random.bool(), random.u8(..) < 50);
        let mut request = Generated {
            method: random.choice(["PUT", "POST"]).unwrap(),
            target: format!("/{}?q", random.u64(..)),
            body: (0..length).map(|_| random.u8(..)).collect(),
            trailer: !sized && random.bool(),
            wire: Vec::new(),
            boundaries: Vec::new(),
            invalid: invalid && (http2 || !sized),
        };
        let (body, piece) = (request.body.clone(), random.usize(length / 20 + 1..=16 << 10));
        if http2 {
            request.encode_http2(sized, body.chunks(piece), random)
        } else {
            request.encode_http1(sized, body.chunks(piece), random)
        }
        request
    }

    fn push(&mut self, bytes: &[u8]) {
        self.wire.extend_from_slice(bytes);
        self.boundaries.push(self.wire.len());
    }

    fn encode_http1<'b>(&mut self, sized: bool, pieces: impl Iterator<Item = &'b [u8]>, random: &mut Rng) {
        let framing =
            if sized { format!("content-length: {}", self.body.len()) } else { "transfer-encoding: chunked".into() };
        // `TE` makes the proxy rewrite the hop-by-hop headers.
        let general = if random.bool() { "te: trailers\r\n" } else { "" };
        self.push(
            format!("{} {} HTTP/1.1\r\nhost: a\r\n{general}{framing}\r\n\r\n", self.method, self.target).as_bytes(),
        );
        for piece in pieces {
            match sized {
                true => self.push(piece),
                false => self.push(&[format!("{:x}\r\n", piece.len()).as_bytes(), piece, b"\r\n"].concat()),
            }
        }
        if self.invalid {
            self.push(random.choice(["zz\r\n", "-1\r\n", "1\r\nab\r\n", "0\r\nno colon\r\n"]).unwrap().as_bytes());
        }
        if !sized {
            self.push(if self.trailer { b"0\r\nx-sum: 7\r\n\r\n" } else { b"0\r\n\r\n" });
        }
    }

    fn encode_http2<'b>(&mut self, sized: bool, pieces: impl Iterator<Item = &'b [u8]>, random: &mut Rng) {
        let (length, target) = (self.body.len().to_string(), self.target.clone());
        let mut lines = vec![(":method", self.method), (":scheme", "http"), (":authority", "a"), (":path", &target)];
        lines.extend(sized.then_some(("content-length", &*length)));
        self.push(&[PREFACE, &frame(kind::SETTINGS, 0, 0, &[]), &frames::head(1, 0, &fields(&lines))].concat());
        pieces.for_each(|piece| self.push(&frame(kind::DATA, 0, 1, piece)));
        if self.invalid {
            self.push(&match random.u8(..3) {
                0 if sized => frame(kind::DATA, 0, 1, b"beyond the length"),
                0 | 1 => frame(kind::RST_STREAM, 0, 1, &[0, 0, 0, random.choice([0, 8]).unwrap()]),
                _ => frames::head(1, END_STREAM, &fields(&[(":path", "/")])),
            });
        }
        self.push(&match self.trailer {
            true => frames::head(1, END_STREAM, &fields(&[("x-sum", "7")])),
            false => frame(kind::DATA, END_STREAM, 1, &[]),
        });
    }

    /// How many bytes to send. Faults hide at the boundaries, so those are preferred.
    fn cut(&self, random: &mut Rng) -> usize {
        match random.u8(..6) {
            0 | 1 => self.wire.len(),
            2 => self.boundaries[0],
            3 => *random.choice(&self.boundaries).unwrap(),
            4 => self.wire.len() - random.usize(1..10),
            _ => random.usize(..self.wire.len()),
        }
    }

    fn assert_is(&self, Recorded { head, body, trailers }: &Recorded, way: &str) {
        let seen = (head.method.as_str(), body.len(), trailers.get("x-sum").is_some_and(|sum| sum == "7"));
        assert_eq!(seen, (self.method, self.body.len(), self.trailer), "{way}: {}", self.target);
        assert!(*body == self.body, "{way}: {} has another body", self.target);
    }
}

/// Sends the first `cut` bytes, and waits until the proxy has responded or closed.
async fn send(to: SocketAddr, request: &Generated, cut: usize, http2: bool, random: &mut Rng) {
    let mut connection = h1::Conn::open(to).await.unwrap();
    // The proxies run on this thread, so they see what is written without a pause all at once.
    let pause = if random.bool() { *random.choice(&request.boundaries).unwrap() } else { 0 }.min(cut);
    let _ = connection.send(&request.wire[..pause]).await;
    for _ in 0..if pause > 0 { 20 } else { 0 } {
        tokio::task::yield_now().await;
    }
    let _ = connection.send(&request.wire[pause..cut]).await;
    if cut < request.wire.len() || request.invalid {
        let _ = connection.stream.shutdown().await;
        assert!(read_to_end(&mut connection.stream).await.1, "the proxy closes");
    } else if http2 {
        while let Some(frame) = frames::next(&mut connection.stream, &mut connection.seen).await
            && !(frame.stream == 1 && (frame.kind == kind::RST_STREAM || frame.flags & END_STREAM != 0))
        {}
    } else {
        assert_eq!(connection.response().await.unwrap().status, 200);
    }
}

async fn check(seed: u64, http2: bool, protocol: AppProtocol) {
    let (mut random, app) = (Rng::with_seed(seed), Recorder::start(protocol).await);
    let proxies = app.proxies().await;
    let limited = crate::support::Proxies::with(app.address, |config| {
        config.limit_to(1);
        config.app_protocol = protocol;
    })
    .await;
    let queueing = TestActivator::start(1).await;
    let ways = [
        ("sidecar", proxies.sidecar.address),
        ("activator", proxies.activator.address),
        ("limited sidecar", limited.sidecar.address),
        ("from zero", queueing.address),
    ];
    // By target: the request, whether it was sent whole, and the way that it took.
    let mut sent = HashMap::new();
    for (way, to) in ways.into_iter().flat_map(|way| [way; REQUESTS_PER_WAY]) {
        let request = Generated::new(&mut random, http2);
        let cut = request.cut(&mut random);
        queueing.ready(&[]).await;
        let wake = async {
            until("a request is held", || queueing.held() > 0).await;
            queueing.ready(&[("pod", limited.sidecar.address)]).await;
            std::future::pending().await
        };
        tokio::select! {
            () = send(to, &request, cut, http2, &mut random) => {}
            () = wake => {}
        }
        let is_whole = cut == request.wire.len() && !request.invalid;
        sent.insert(request.target.clone(), (request, is_whole, format!("seed {seed}, {way}, {cut} bytes")));
    }
    for recorded in app.take() {
        let (request, is_whole, way) = sent.remove(recorded.head.uri.path_and_query().unwrap().as_str()).expect("once");
        assert!(is_whole, "{way}: the app got {} bytes as a whole request", recorded.body.len());
        request.assert_is(&recorded, &way);
    }
    let lost: Vec<_> = sent.values().filter(|(_, is_whole, _)| *is_whole).map(|(.., way)| way).collect();
    assert!(lost.is_empty(), "{lost:?}");
    assert!((REQUESTS_PER_WAY..3 * REQUESTS_PER_WAY + 30).contains(&sent.len()), "{} were aborted", sent.len());
}

#[tokio::test]
async fn http1_client_and_http1_app() {
    check(1, false, AppProtocol::Http1).await;
}

#[tokio::test]
async fn http1_client_and_http2_app() {
    check(2, false, AppProtocol::H2c).await;
}

#[tokio::test]
async fn http2_client_and_http1_app() {
    check(3, true, AppProtocol::Http1).await;
}

#[tokio::test]
async fn http2_client_and_http2_app() {
    check(4, true, AppProtocol::H2c).await;
}
