//! Clients that keep their connection, and send a request again only if they know that nobody has processed it.

use super::app::{Fate, SCRIPT, Script};
use bytes::Bytes;
use std::net::SocketAddr;
use std::time::Duration;
use tests::support::wire::h1::Conn;
use tests::support::wire::h2c;
use tokio::net::TcpStream;

#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) method: &'static str,
    pub(super) body_bytes: usize,
    /// A header of HTTP/1, with its line end.
    pub(super) header: &'static str,
    pub(super) script: Script,
}

/// `TE` makes the proxy rewrite the hop-by-hop headers.
pub(super) const GENERAL: &str = "te: trailers\r\n";

impl Request {
    pub(super) fn new(method: &'static str, body_bytes: usize) -> Request {
        Request { method, body_bytes, header: "", script: Script { id: fastrand::u64(1..), ..Script::default() } }
    }

    pub(super) fn get(fate: Fate) -> Request {
        Request::new("GET", 0).with_fate(fate)
    }

    pub(super) fn with_fate(mut self, fate: Fate) -> Request {
        self.script.fate = fate;
        self
    }

    pub(super) fn with_work(mut self, work: Duration) -> Request {
        self.script.work = work;
        self
    }

    pub(super) fn with_header(self, header: &'static str) -> Request {
        Request { header, ..self }
    }

    pub(super) fn id(&self) -> u64 {
        self.script.id
    }

    pub(super) fn as_http1(&self) -> Vec<u8> {
        let Request { method, body_bytes, header, script } = self;
        let script = serde_json::to_string(script).unwrap();
        let head = format!(
            "{method} / HTTP/1.1\r\nhost: shop.example\r\n{SCRIPT}: {script}\r\n{header}content-length: {body_bytes}\r\n\r\n"
        );
        [head.into_bytes(), vec![b'x'; *body_bytes]].concat()
    }

    fn as_http2(&self) -> http::Request<()> {
        let mut head = h2c::request(self.method, "/");
        head.headers_mut().insert(SCRIPT, serde_json::to_string(&self.script).unwrap().parse().unwrap());
        head.headers_mut().insert("content-length", self.body_bytes.into());
        head
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The app's whole response.
    Served,
    /// The connection or the stream was refused, so the request may be sent elsewhere.
    Unprocessed,
    Failed(String),
}

pub(super) enum Client {
    Http1(Option<Conn>),
    Http2(Option<h2::client::SendRequest<Bytes>>),
}

impl Client {
    pub(super) fn http1() -> Client {
        Client::Http1(None)
    }

    pub(super) fn http2() -> Client {
        Client::Http2(None)
    }

    /// Sends on the kept connection, or else on a new one to `address`.
    pub(super) async fn send(&mut self, address: SocketAddr, request: &Request) -> Outcome {
        match self {
            Client::Http1(kept) => send_http1(kept, address, request).await,
            Client::Http2(kept) => send_http2(kept, address, request).await,
        }
    }

    #[track_caller]
    pub(super) fn expect(&mut self, address: SocketAddr, request: &Request) -> impl Future<Output = ()> {
        let caller = std::panic::Location::caller();
        async move { assert_eq!(self.send(address, request).await, Outcome::Served, "{caller}: {request:?}") }
    }
}

async fn send_http1(kept: &mut Option<Conn>, address: SocketAddr, request: &Request) -> Outcome {
    let is_open = |connection: &Conn| {
        connection.stream.try_read(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    };
    let mut connection = match kept.take().filter(is_open) {
        Some(connection) => connection,
        None => match Conn::open(address).await {
            Ok(connection) => connection,
            Err(_) => return Outcome::Unprocessed,
        },
    };
    // A response may have arrived although the write fails.
    let _ = connection.send(&request.as_http1()).await;
    let response = match connection.response().await {
        Ok(response) => response,
        Err(error) => return Outcome::Failed(error.to_string()),
    };
    *kept = (response.whole && response.field("connection") != "close").then_some(connection);
    match response.status == 200 && response.body.len() == request.script.response_bytes {
        true => Outcome::Served,
        false => Outcome::Failed(response.summary()),
    }
}

async fn send_http2(
    kept: &mut Option<h2::client::SendRequest<Bytes>>,
    address: SocketAddr,
    request: &Request,
) -> Outcome {
    if kept.is_none() {
        *kept = open_http2(address).await;
    }
    let Some(connection) = kept.take() else { return Outcome::Unprocessed };
    let Ok(mut connection) = connection.ready().await else { return Outcome::Unprocessed };
    let Ok((response, mut body)) = connection.send_request(request.as_http2(), request.body_bytes == 0) else {
        return Outcome::Unprocessed;
    };
    *kept = Some(connection);
    if request.body_bytes > 0 {
        let _ = body.send_data(vec![b'x'; request.body_bytes].into(), true);
    }
    match h2c::read(response).await {
        Ok(response) if response.status == 200 && response.body.len() == request.script.response_bytes => {
            Outcome::Served
        }
        Ok(response) => Outcome::Failed(format!("{} {}", response.status, response.field("x-zeroscale-reason"))),
        Err(error) if error.downcast_ref().is_some_and(is_unprocessed) => Outcome::Unprocessed,
        Err(error) => Outcome::Failed(format!("{error:#}")),
    }
}

fn is_unprocessed(error: &h2::Error) -> bool {
    let is_beyond_goaway = error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR);
    error.is_remote() && (is_beyond_goaway || error.reason() == Some(h2::Reason::REFUSED_STREAM))
}

/// Like gRPC's client, it has large windows and sends PINGs while it receives.
async fn open_http2(address: SocketAddr) -> Option<h2::client::SendRequest<Bytes>> {
    let stream = TcpStream::connect(address).await.ok()?;
    stream.set_nodelay(true).unwrap();
    let mut builder = h2::client::Builder::new();
    builder.initial_window_size(4 << 20).initial_connection_window_size(4 << 20);
    let (sender, mut connection) = builder.handshake(stream).await.ok()?;
    let mut pings = connection.ping_pong()?;
    tokio::spawn(async move { while pings.ping(h2::Ping::opaque()).await.is_ok() {} });
    tokio::spawn(connection);
    Some(sender)
}
