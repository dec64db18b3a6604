//! Tests our client and server against the `h2` crate.

use super::{Driver, Error, Incoming, Limits, Pipe, Receiving, serve};
use crate::body::Body;
use crate::message::request::RequestHead;
use crate::net::socket::Socket;
use crate::protocol::h1::Upgraded;
use crate::server::downstream::Downstream;
use crate::server::handled::Handled;
use bytes::Bytes;
use h2::RecvStream;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, Version};
use http_body_util::BodyExt;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};

const PATIENCE: Duration = Duration::from_secs(60);

async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let ours = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (ours, listener.accept().await.unwrap().0)
}

/// A message's headers, body pieces and trailers.
#[derive(Clone)]
struct Message {
    fields: HeaderMap,
    body: Vec<Bytes>,
    trailers: HeaderMap,
}

impl Message {
    fn draw(draw: &mut fastrand::Rng) -> Message {
        let fields = fields(draw);
        let pieces = *draw.choice(&[0, 1, 1, 3, 40]).unwrap();
        let body = (0..pieces)
            .map(|_| {
                let length = *draw.choice(&[1, 5, 900, 1025, 16_384, 70_000]).unwrap();
                Bytes::from(vec![draw.u8(..); length])
            })
            .collect();
        let trailers = if draw.bool() { self::fields(draw) } else { HeaderMap::new() };
        Message { fields, body, trailers }
    }

    fn whole(&self) -> Vec<u8> {
        self.body.concat()
    }
}

/// Random headers with any valid value bytes, some of them repeated.
fn fields(draw: &mut fastrand::Rng) -> HeaderMap {
    let names = ["accept", "x-request-id", "user-agent", "grpc-timeout", "x", "cookie", "x-very-long-name-of-a-field"];
    let mut fields = HeaderMap::new();
    for _ in 0..draw.usize(0..12) {
        let value: Vec<u8> = match draw.bool() {
            true => (0..draw.usize(0..40)).map(|_| draw.u8(b' '..=255)).filter(|byte| *byte != 127).collect(),
            false => vec![b'a'; draw.usize(0..4) * 30],
        };
        // HTTP/2 forbids blanks around a value (RFC 9113, section 8.2.1).
        let value = HeaderValue::from_bytes(value.trim_ascii()).unwrap();
        fields.append(HeaderName::from_static(draw.choice(names).unwrap()), value);
    }
    fields
}

/// Fails when the stream is reset.
async fn read_theirs(mut body: RecvStream) -> Result<(Vec<u8>, HeaderMap), h2::Error> {
    let mut all = Vec::new();
    while let Some(piece) = body.data().await {
        let piece = piece?;
        body.flow_control().release_capacity(piece.len())?;
        all.extend_from_slice(&piece);
    }
    Ok((all, body.trailers().await?.unwrap_or_default()))
}

async fn send_theirs(mut stream: h2::SendStream<Bytes>, message: &Message) -> Option<()> {
    let bare = message.trailers.is_empty();
    for piece in &message.body {
        let mut piece = piece.clone();
        while !piece.is_empty() {
            stream.reserve_capacity(piece.len());
            let room = poll_fn(|cx| stream.poll_capacity(cx)).await?.ok()?;
            stream.send_data(piece.split_to(room.min(piece.len())), false).ok()?;
        }
    }
    match bare {
        true => stream.send_data(Bytes::new(), true).ok(),
        false => stream.send_trailers(message.trailers.clone()).ok(),
    }
}

/// Our server, which echoes each request's headers and body.
async fn ours() -> (TcpStream, oneshot::Sender<()>, JoinHandle<()>) {
    let (client, socket) = pair().await;
    let (stop, stopped) = oneshot::channel::<()>();
    let serving = tokio::spawn(async move {
        let caller = Downstream::anybody();
        let begin = |head: RequestHead, body: Incoming| {
            let response = async move {
                let head = http::request::Parts::from(&head);
                assert_eq!(head.version, Version::HTTP_2);
                let incoming = crate::body::incoming::Incoming::Http2(body);
                let (body, _) =
                    crate::body::upload::Upload::watch(incoming, &Default::default(), &Downstream::anybody());
                let mut response = Response::new(body);
                *response.headers_mut() = head.headers;
                let path = HeaderValue::from_str(&head.uri.to_string()).unwrap();
                response.headers_mut().insert("x-path", path);
                response.headers_mut().insert("x-method", HeaderValue::from_str(head.method.as_str()).unwrap());
                Handled::Reply(response.into())
            };
            (response, caller.begin())
        };
        let head_timeout = std::time::Duration::from_secs(60);
        let limits = Limits { streams_max: 250, head_bytes_max: 1 << 16, head_timeout, strict: false };
        let drain = async { stopped.await.unwrap_or_default() };
        serve(Upgraded::new(Socket::Plain(socket), Bytes::new()), &caller, limits, drain, begin).await.unwrap();
        assert!(!caller.is_busy());
    });
    (client, stop, serving)
}

#[tokio::test]
async fn an_h2_client_gets_its_request_echoed() {
    let mut draw = fastrand::Rng::with_seed(21);
    for table in [4096, 0, 100] {
        let (socket, stop, serving) = ours().await;
        let mut builder = h2::client::Builder::new();
        builder.header_table_size(table).initial_window_size(*draw.choice(&[1000, 65_535, 1 << 20]).unwrap());
        let (sender, connection) = builder.handshake::<_, Bytes>(socket).await.unwrap();
        let ended = tokio::spawn(connection);
        let mut calls = JoinSet::new();
        for number in 0..150 {
            let message = Message::draw(&mut draw);
            let mut request = Request::new(());
            *request.uri_mut() = format!("http://shop.example/{}?{number}", number % 7).parse().unwrap();
            *request.method_mut() = if draw.bool() { Method::POST } else { Method::PUT };
            *request.headers_mut() = message.fields.clone();
            let sender = sender.clone();
            let leaves = draw.u8(..) < 30;
            calls.spawn(async move {
                let method = request.method().clone();
                let uri = request.uri().to_string();
                let bare = message.body.is_empty() && message.trailers.is_empty();
                let (response, stream) = sender.ready().await.unwrap().send_request(request, bare).unwrap();
                if leaves {
                    return;
                }
                let sending = async {
                    if !bare {
                        send_theirs(stream, &message).await.unwrap();
                    }
                };
                let reading = async {
                    let (mut head, body) = response.await.unwrap().into_parts();
                    let (body, trailers) = read_theirs(body).await.unwrap();
                    head.headers.remove("date").unwrap();
                    assert_eq!(head.headers.remove("x-path").unwrap(), uri);
                    assert_eq!(head.headers.remove("x-method").unwrap(), method.as_str());
                    assert!(head.headers == message.fields && trailers == message.trailers);
                    assert!(body == message.whole());
                };
                tokio::join!(sending, reading);
            });
        }
        let all = tokio::time::timeout(PATIENCE, calls.join_all());
        all.await.expect("all are answered");
        stop.send(()).unwrap();
        drop(sender);
        tokio::time::timeout(PATIENCE, ended).await.expect("it ends").unwrap().unwrap();
        tokio::time::timeout(PATIENCE, serving).await.expect("the server ends").unwrap();
    }
}

/// An `h2` echo server for one connection.
async fn theirs(socket: TcpStream, window: u32, table: u32) {
    let mut builder = h2::server::Builder::new();
    builder.initial_window_size(window).header_table_size(table).max_concurrent_streams(100);
    let mut connection = builder.handshake(socket).await.unwrap();
    while let Some(next) = connection.accept().await {
        let Ok((request, mut respond)) = next else { return };
        tokio::spawn(async move {
            let (head, body) = request.into_parts();
            let Ok((body, trailers)) = read_theirs(body).await else { return };
            let mut response = Response::new(());
            *response.headers_mut() = head.headers;
            response.headers_mut().insert("x-path", HeaderValue::from_str(&head.uri.to_string()).unwrap());
            let message = Message { fields: HeaderMap::new(), body: vec![body.into()], trailers };
            // The client may have cancelled the stream.
            if let Ok(stream) = respond.send_response(response, false) {
                let _ = send_theirs(stream, &message).await;
            }
        });
    }
}

async fn head(receiving: &mut Receiving) -> Result<HeaderMap, Error> {
    Ok(poll_fn(|cx| receiving.poll_response(cx)).await?.head.to_map())
}

/// A message's body. Only HTTP/2 can deliver trailers, so such bodies pass through our server above.
fn body(message: &Message) -> Body {
    Body::full(message.whole().into())
}

#[tokio::test]
async fn an_h2_server_echoes_our_clients_requests() {
    let mut draw = fastrand::Rng::with_seed(22);
    for (window, table) in [(1000, 4096), (1 << 20, 0), (65_535, 100)] {
        let (ours, socket) = pair().await;
        tokio::spawn(theirs(socket, window, table));
        let mut driver = Driver::of_server(ours, 100, 1 << 16);
        let link = driver.link().clone();
        let driving = tokio::spawn(async move { poll_fn(|cx| driver.poll(cx)).await });
        let mut calls = JoinSet::new();
        for number in 0..150 {
            let message = Message::draw(&mut draw);
            let link = link.clone();
            let leaves = draw.u8(..) < 30;
            calls.spawn(async move {
                let mut request = Request::new(());
                let uri = format!("http://shop.example/{}?{number}", number % 7);
                *request.uri_mut() = uri.parse().unwrap();
                *request.method_mut() = Method::POST;
                *request.headers_mut() = message.fields.clone();
                let parts = RequestHead::from(&request.into_parts().0);
                let has_body = !message.body.is_empty();
                let (mut receiving, sending) = poll_fn(|cx| link.poll_open(cx, &parts, has_body)).await.unwrap();
                if leaves {
                    return;
                }
                let sending = async {
                    if let Some(sending) = sending {
                        Pin::new(&mut Pipe::new(sending, body(&message))).await;
                    }
                };
                let reading = async {
                    let mut fields = head(&mut receiving).await.unwrap();
                    assert_eq!(fields.remove("x-path").unwrap(), uri);
                    assert!(fields == message.fields);
                    let whole = Incoming::new(Some(receiving), None).collect().await.unwrap();
                    assert!(whole.to_bytes() == message.whole());
                };
                tokio::join!(sending, reading);
            });
        }
        tokio::time::timeout(PATIENCE, calls.join_all()).await.expect("all are answered");
        driving.abort();
        assert!(driving.await.unwrap_err().is_cancelled());
        let parts = RequestHead::new(Method::GET, "/");
        let opened = poll_fn(|cx| link.poll_open(cx, &parts, false)).await;
        assert_eq!(opened.err(), Some(Error::Closed));
    }
}
