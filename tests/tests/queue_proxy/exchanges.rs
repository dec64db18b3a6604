//! HTTP/1 exchanges with random bodies, slow readers and misbehaving apps.

use fastrand::Rng;
use std::net::SocketAddr;
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// What an app does with a request; told to it in the target.
#[derive(Clone, Copy, Debug)]
enum Behavior {
    /// Answers when it has read all.
    Well,
    /// Answers at once, and reads then.
    Early,
    /// Ends its response this many bytes early, and the connection with it.
    Short(usize),
    /// Sends more than its head says.
    Long(usize),
    /// Says that it closes, and does.
    Closing,
    /// Closes without a word once it has answered.
    Leaving,
    /// In chunks.
    Chunked,
    /// After an interim response.
    Interim,
}

fn bytes(length: usize, seed: usize) -> Vec<u8> {
    const PERIOD: usize = 97 * 26;
    let period = Vec::from_iter((0..PERIOD).map(|at| b"abcdefghijklmnopqrstuvwxyz"[(at * 7 + at / 97 + seed) % 26]));
    let mut all = period.repeat(length.div_ceil(PERIOD));
    all.truncate(length);
    all
}

/// `/LENGTH/SEED/MANNER/EXTRA`
fn target(length: usize, seed: usize, behavior: Behavior) -> String {
    let (word, extra) = match behavior {
        Behavior::Well => ("well", 0),
        Behavior::Early => ("early", 0),
        Behavior::Short(by) => ("short", by),
        Behavior::Long(by) => ("long", by),
        Behavior::Closing => ("closing", 0),
        Behavior::Leaving => ("leaving", 0),
        Behavior::Chunked => ("chunked", 0),
        Behavior::Interim => ("interim", 0),
    };
    format!("/{length}/{seed}/{word}/{extra}")
}

async fn app(mut stream: TcpStream) {
    let mut rng = Rng::with_seed(3);
    let mut input = Vec::new();
    loop {
        let head_end = loop {
            if let Some(at) = input.windows(4).position(|four| four == b"\r\n\r\n") {
                break at + 4;
            }
            let mut piece = [0; 4096];
            match stream.read(&mut piece).await {
                Ok(count @ 1..) => input.extend_from_slice(&piece[..count]),
                _ => return,
            }
        };
        let head = String::from_utf8(input.drain(..head_end).collect()).unwrap().to_ascii_lowercase();
        assert!(
            head.contains("\r\nhost: app.example\r\n") && head.contains("\r\nx-forwarded-for: 127.0.0.1\r\n"),
            "{head}"
        );
        let said = head.split("\r\n").find_map(|line| line.strip_prefix("content-length: "));
        let body_bytes: usize = said.map_or(0, |length| length.parse().unwrap());
        let words: Vec<&str> = head.split(' ').nth(1).unwrap().split('/').collect();
        let (length, seed): (usize, usize) = (words[1].parse().unwrap(), words[2].parse().unwrap());
        let (behavior, extra): (&str, usize) = (words[3], words[4].parse().unwrap());
        let read_body = async |stream: &mut TcpStream, input: &mut Vec<u8>| {
            while input.len() < body_bytes {
                let mut piece = [0; 4096];
                match stream.read(&mut piece).await {
                    Ok(count @ 1..) => input.extend_from_slice(&piece[..count]),
                    _ => return false,
                }
            }
            let body: Vec<u8> = input.drain(..body_bytes).collect();
            assert_eq!(body, bytes(body_bytes, seed), "a request's body");
            true
        };
        if behavior != "early" && !read_body(&mut stream, &mut input).await {
            return;
        }
        let mut body = bytes(length, seed + 1);
        let framing = if behavior == "chunked" {
            let size = format!("{length:x}\r\n");
            let chunk = if length > 0 { [size.as_bytes(), &body, b"\r\n"].concat() } else { Vec::new() };
            body = [&chunk[..], b"0\r\n\r\n"].concat();
            "Transfer-Encoding: chunked".to_owned()
        } else {
            format!("content-LENGTH: {length}")
        };
        match behavior {
            "short" => body.truncate(length - extra.min(length)),
            "long" => body.extend_from_slice(&bytes(extra, 9)),
            _ => {}
        }
        let interim = if behavior == "interim" { "HTTP/1.1 103 Early Hints\r\nLink: </x>\r\n\r\n" } else { "" };
        let close = if behavior == "closing" { "Connection: close\r\n" } else { "" };
        let response = format!("{interim}HTTP/1.1 200 Fine\r\n{close}{framing}\r\nx-seed: {seed}\r\n\r\n");
        let mut response = response.into_bytes();
        response.extend_from_slice(&body);
        let mut rest = &response[..];
        while !rest.is_empty() {
            let count = rest.len().min(if rng.u8(..3) == 0 { rng.usize(1..200) } else { rng.usize(1..200_000) });
            if stream.write_all(&rest[..count]).await.is_err() {
                return;
            }
            rest = &rest[count..];
            if rng.u8(..4) == 0 {
                tokio::task::yield_now().await;
            }
        }
        if behavior == "early" && !read_body(&mut stream, &mut input).await {
            return;
        }
        if matches!(behavior, "short" | "closing" | "leaving") {
            return;
        }
    }
}

/// What a client has got: interim responses, status, body; and whether the
/// connection goes on.
#[derive(Debug, PartialEq, Eq)]
struct Got {
    interims: usize,
    head: Vec<String>,
    body: Vec<u8>,
    goes_on: bool,
}

/// A body out of its chunks, of whatever sizes they came.
fn unchunked(mut chunks: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    loop {
        let line = chunks.windows(2).position(|two| two == b"\r\n").unwrap();
        let size = usize::from_str_radix(std::str::from_utf8(&chunks[..line]).unwrap(), 16).unwrap();
        if size == 0 {
            return body;
        }
        body.extend_from_slice(&chunks[line + 2..][..size]);
        chunks = &chunks[line + 2 + size + 2..];
    }
}

async fn exchange(stream: &mut TcpStream, request: &[u8], rng: &mut Rng, slow: bool) -> Got {
    let (mut reader, mut writer) = stream.split();
    let write = async {
        let mut rest = request;
        while !rest.is_empty() {
            let count = rest.len().min(if rng.u8(..2) == 0 { usize::MAX } else { rng.usize(1..40_000) });
            if writer.write_all(&rest[..count]).await.is_err() {
                return;
            }
            rest = &rest[count..];
            tokio::task::yield_now().await;
        }
    };
    let read = async {
        let (mut input, mut interims) = (Vec::new(), 0);
        let mut more = async |input: &mut Vec<u8>| {
            let mut piece = vec![0; if slow { 8_000 } else { 100_000 }];
            let count = reader.read(&mut piece).await.unwrap_or(0);
            input.extend_from_slice(&piece[..count]);
            count > 0
        };
        let head = loop {
            match input.windows(4).position(|four| four == b"\r\n\r\n") {
                Some(at) => {
                    let head = String::from_utf8(input.drain(..at + 4).collect::<Vec<u8>>()).unwrap();
                    if !head.starts_with("HTTP/1.1 1") {
                        break head;
                    }
                    interims += 1;
                }
                None if more(&mut input).await => {}
                None => return Got { interims, head: vec!["nothing".to_owned()], body: input, goes_on: false },
            }
        };
        let mut lines: Vec<String> = head.trim_end().split("\r\n").map(str::to_ascii_lowercase).collect();
        lines.retain(|line| !line.starts_with("date: "));
        lines[1..].sort();
        let length =
            lines.iter().find_map(|line| line.strip_prefix("content-length: ")).map(|length| length.parse().unwrap());
        let whole = |input: &[u8]| match length {
            Some(length) => input.len() >= length,
            None => input == b"0\r\n\r\n" || input.ends_with(b"\r\n0\r\n\r\n"),
        };
        let mut goes_on = true;
        while !whole(&input) {
            if !more(&mut input).await {
                goes_on = false;
                break;
            }
        }
        let body = if length.is_none() && goes_on { unchunked(&input) } else { input };
        Got { interims, head: lines, body, goes_on }
    };
    tokio::join!(write, read).1
}

#[tokio::test]
async fn an_exchange_does_not_depend_on_its_timing_or_on_a_hop_by_hop_header() {
    let address = listen(app).await;
    let sidecar = TestSidecar::start(address, 10).await;
    let mut rng = Rng::with_seed(5);
    let connect = async |address: SocketAddr| TcpStream::connect(address).await.unwrap();
    let mut ways = [connect(sidecar.address).await, connect(sidecar.address).await];
    for round in 0..400 {
        let sizes = [0, 1, 1000, 1024, 1025, 8_000, 8_192, 20_000, 70_000, 300_000, 1_500_000];
        let length = sizes[rng.usize(..if round % 10 == 0 { 11 } else { 9 })] + rng.usize(..3);
        let body_bytes =
            if rng.bool() { 0 } else { [1, 500, 5_000, 8_100, 10_240, 30_000, 65_536, 90_000][rng.usize(..8)] };
        let behavior = match rng.u8(..16) {
            0 => Behavior::Early,
            1 => Behavior::Short(1 + rng.usize(..length + 1)),
            2 => Behavior::Long(1 + rng.usize(..5_000)),
            3 => Behavior::Closing,
            4 => Behavior::Leaving,
            5 => Behavior::Chunked,
            6 => Behavior::Interim,
            _ => Behavior::Well,
        };
        let (target, method) = (target(length, round, behavior), if body_bytes > 0 { "POST" } else { "GET" });
        let framing = if body_bytes > 0 { format!("content-length: {body_bytes}\r\n") } else { String::new() };
        let mut got = Vec::new();
        let slow = rng.u8(..4) == 0;
        for (stream, way) in ways.iter_mut().zip(["", "te: trailers\r\n"]) {
            let head = format!("{method} {target} HTTP/1.1\r\nhost: app.example\r\n{way}{framing}\r\n");
            let request = [head.as_bytes(), &bytes(body_bytes, round)].concat();
            let exchanged = exchange(stream, &request, &mut rng, slow);
            let one = timeout(TIMEOUT, exchanged).await;
            let one = one.unwrap_or_else(|_| panic!("round {round}, {behavior:?}: no end"));
            if !one.goes_on {
                *stream = connect(sidecar.address).await;
            }
            got.push(one);
        }
        let [plain, whole] = &got[..] else { unreachable!("two ways") };
        let said = |got: &Got| (got.interims, got.head.clone(), got.body.len(), got.goes_on);
        assert_eq!(said(plain), said(whole), "round {round}: {method} {target}, body of {body_bytes}");
        assert!(plain.body == whole.body, "round {round}: {method} {target}: other bytes");
        if matches!(behavior, Behavior::Well | Behavior::Early | Behavior::Long(_) | Behavior::Interim) {
            assert!(plain.body == bytes(length, round + 1), "round {round}: {target}: {} bytes", plain.body.len());
        }
    }
}

/// Long responses are spliced, all through one pipe.
#[tokio::test]
async fn concurrent_long_responses_reach_their_own_clients_despite_stalls_and_disconnects() {
    let sidecar = TestSidecar::start(listen(app).await, 4).await;
    let mut clients = tokio::task::JoinSet::new();
    for seed in 0..8 {
        let mut rng = Rng::with_seed(seed as u64);
        clients.spawn(async move {
            // More than the kernel keeps for a client that does not read.
            let all = bytes(6_000_000, seed + 1);
            for _ in 0..10 {
                let length = [50_000, 83_000, 400_000, all.len()][rng.usize(..4)] - rng.usize(..3_000);
                let by = rng.usize(1..length);
                let (behavior, expected) = match rng.u8(..6) {
                    0 => (Behavior::Short(by), length - by),
                    1 => (Behavior::Closing, length),
                    _ => (Behavior::Well, length),
                };
                let request = format!("GET {} HTTP/1.1\r\nhost: app.example\r\n\r\n", target(length, seed, behavior));
                let mut stream = TcpStream::connect(sidecar.address).await.unwrap();
                if rng.u8(..5) == 0 {
                    stream.write_all(request.as_bytes()).await.unwrap();
                    timeout(TIMEOUT, stream.read_exact(&mut vec![0; expected / 4])).await.expect("a slot").unwrap();
                    continue;
                }
                let exchanged = exchange(&mut stream, request.as_bytes(), &mut rng, seed % 2 == 0);
                let got = timeout(TIMEOUT, exchanged).await.expect("slots come back");
                assert_eq!((got.body.len(), got.goes_on), (expected, expected == length), "{request}");
                assert!(got.body == all[..expected], "{request}: other bytes");
            }
        });
    }
    clients.join_all().await;
}

const CHUNKED: &str = "HTTP/1.1 200 OK\r\nDate: today\r\nTransfer-Encoding: chunked\r\n\r\n";

/// Sends a request through a new sidecar. Returns the client's socket, and the app's once it has
/// read the request. An earlier request fills the pool.
async fn in_flight(headers: &str) -> (TcpStream, TcpStream, TestSidecar) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let sidecar = TestSidecar::start(listener.local_addr().unwrap(), 1).await;
    let mut client = send(sidecar.address, "GET / HTTP/1.1\r\nhost: a\r\n\r\n").await;
    let mut app = listener.accept().await.unwrap().0;
    app.set_nodelay(true).unwrap();
    read_head(&mut app).await;
    app.write_all(OK).await.unwrap();
    read_until(&mut client, "\r\n\r\nok").await;
    client.write_all(format!("GET / HTTP/1.1\r\nhost: a\r\n{headers}\r\n").as_bytes()).await.unwrap();
    assert!(!read_head(&mut app).await.contains("close"));
    (client, app, sidecar)
}

#[tokio::test]
async fn chunks_are_reframed_and_a_broken_body_is_never_completed() {
    let cases = [
        ("0\r\n\r\n", "0\r\n\r\n"),
        ("01;x=y\r\na\r\nA \r\n0123456789\r\n00\r\n\r\n", "1\r\na\r\na\r\n0123456789\r\n0\r\n\r\n"),
        (
            "0\r\nx-sum: 1\r\nhost: b\r\nx-zeroscale-reason: x\r\nx-zeroscale-handback: x\r\n\r\n",
            "0\r\nX-Sum: 1\r\n\r\n",
        ),
        ("1\r\na\r\n0\r\n\r\nHTTP/1.1 200 OK\r\n\r\n", "1\r\na\r\n0\r\n\r\n"),
        ("1\r\na\r\n1\nb\r\n0\r\n\r\n", "1\r\na\r\n1\r\nb\r\n0\r\n\r\n"),
        ("1\r\nab\r\n0\r\n\r\n", "1\r\na\r\n"),
        ("5\r\nab", "2\r\nab\r\n"),
        ("0\r\nx-sum", ""),
        ("zz\r\n", ""),
    ];
    let head = CHUNKED.replace("\r\n\r\n", "\r\nConnection: close\r\n\r\n");
    for (sent, expected) in cases {
        let (mut client, mut app, _sidecar) = in_flight("connection: close\r\n").await;
        app.write_all(format!("{CHUNKED}{sent}").as_bytes()).await.unwrap();
        drop(app);
        assert_eq!(read_all(&mut client).await, format!("{head}{expected}"), "{sent:?}");
    }
}

#[tokio::test]
async fn events_are_forwarded_one_by_one_and_both_connections_are_reused() {
    let (mut client, mut app, _sidecar) = in_flight("").await;
    // The writes end inside a size line, a CRLF and the terminator.
    for (sent, expected) in [
        (CHUNKED, "\r\n\r\n"),
        ("1\r\na\r\n1", "1\r\na\r\n"),
        ("\r\nb\r", "1\r\nb\r\n"),
        ("\n1\r\nc\r\n0\r\n", "1\r\nc\r\n"),
        ("\r\n", "0\r\n\r\n"),
    ] {
        app.write_all(sent.as_bytes()).await.unwrap();
        assert!(read_until(&mut client, expected).await.ends_with(expected), "{sent:?}");
    }
    client.write_all(b"GET /next HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
    assert!(read_head(&mut app).await.contains(" /next "));
}

#[tokio::test]
async fn a_client_that_leaves_an_event_stream_cancels_it() {
    let (mut client, mut app, _sidecar) = in_flight("").await;
    app.write_all(CHUNKED.as_bytes()).await.unwrap();
    read_head(&mut client).await;
    client.set_zero_linger().unwrap();
    drop(client);
    assert_eq!(read_all(&mut app).await, "");
}

#[tokio::test]
async fn connection_close_ends_after_one_complete_response_even_with_a_pipelined_request() {
    for (status, length) in [("200 OK", 0), ("200 OK", 1000), ("200 OK", 20_000), ("304 Not Modified", 0)] {
        let headers = "connection: close\r\n\r\nGET /ignored HTTP/1.1\r\nhost: a\r\n";
        let (mut client, mut app, _sidecar) = in_flight(headers).await;
        let (head, body) =
            (format!("HTTP/1.1 {status}\r\nDate: today\r\nContent-Length: {length}\r\n"), "x".repeat(length));
        app.write_all(format!("{head}\r\n{body}").as_bytes()).await.unwrap();
        assert_eq!(read_all(&mut client).await, format!("{head}Connection: close\r\n\r\n{body}"));
    }
}

async fn read_all(stream: &mut TcpStream) -> String {
    let mut text = String::new();
    timeout(TIMEOUT, stream.read_to_string(&mut text)).await.expect("a close").unwrap();
    text
}
