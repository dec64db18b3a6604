//! Proxies, clients and a frame-level app for these tests.

use bytes::Bytes;
use http::{HeaderMap, Request, Response, request};
use http_body_util::BodyExt;
use http_proxy::client::AppProtocol;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use queue_proxy::Config;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tests::support::wire::frames::{self, ACK, END_STREAM, Frame, PREFACE, fields, frame, kind};
use tests::support::wire::{h1, h2c};
use tests::support::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// A sidecar with an activator in front of it, and another activator that calls its sidecar.
pub(crate) struct Proxies {
    pub(crate) sidecar: TestSidecar,
    pub(crate) activator: TestActivator,
    caller: TestActivator,
}

impl Proxies {
    pub(crate) async fn start(app: SocketAddr) -> Proxies {
        Proxies::with(app, |_| {}).await
    }

    pub(crate) async fn with(app: SocketAddr, change: impl Fn(&mut Config)) -> Proxies {
        let (sidecar, activator) = pair(Target::Socket, app, 0, &change).await;
        let (_, caller) = pair(Target::Call, app, 0, &change).await;
        Proxies { sidecar, activator, caller }
    }

    pub(crate) fn entries(&self) -> [SocketAddr; 3] {
        [self.sidecar.address, self.activator.address, self.caller.address]
    }
}

/// A sidecar with this limit, and an activator without one in front of it.
pub(crate) async fn pair(
    target: Target,
    app: SocketAddr,
    limit: u32,
    change: impl FnOnce(&mut Config),
) -> (TestSidecar, TestActivator) {
    let sidecar = TestSidecar::of(target, app, limit, change).await;
    let activator = TestActivator::start(0).await;
    activator.ready_at(&[&sidecar]).await;
    (sidecar, activator)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Client {
    Http1,
    UpgradeH2c,
    Http2,
}

impl Client {
    /// Posts `length` bytes on a new connection. Returns the status and body.
    pub(crate) async fn post(self, to: SocketAddr, length: usize) -> anyhow::Result<(u16, String)> {
        let upgrade = match self {
            Client::Http1 => "",
            Client::UpgradeH2c => "connection: Upgrade, HTTP2-Settings\r\nupgrade: h2c\r\nhttp2-settings: \r\n",
            Client::Http2 => {
                let mut request = h2c::request("POST", "/");
                request.headers_mut().insert("content-length", length.into());
                let (response, mut stream) = h2c::Client::open(to).await?.begin(request, false).await?;
                stream.send_data(Bytes::from(payload(length)), true)?;
                let response = h2c::read(response).await?;
                return Ok((response.status, String::from_utf8(response.body)?));
            }
        };
        let head = format!("POST / HTTP/1.1\r\nhost: a\r\n{upgrade}content-length: {length}\r\n\r\n");
        let response = h1::fetch(to, &[head.into_bytes(), payload(length)].concat()).await?;
        Ok((response.status, String::from_utf8(response.body)?))
    }

    /// Posts `count` times at once, and expects 200 with this body each time.
    pub(crate) async fn expect_all(self, to: SocketAddr, count: usize, length: usize, body: &str) {
        let posts: tokio::task::JoinSet<_> = (0..count).map(|_| self.post(to, length)).collect();
        for response in posts.join_all().await {
            assert_eq!(response.unwrap(), (200, body.to_owned()), "{self:?}, {length} bytes");
        }
    }
}

/// The number in an environment variable, such as a generated test's first seed.
pub(crate) fn number_from(variable: &str, default: u64) -> u64 {
    std::env::var(variable).map_or(default, |value| value.parse().expect(variable))
}

/// Bytes in which a lost or repeated piece shows.
pub(crate) fn payload(length: usize) -> Vec<u8> {
    let mut bytes = Vec::from_iter(0..251).repeat(length / 251 + 1);
    bytes.truncate(length);
    bytes
}

/// A request that an app has received whole.
#[derive(Clone, Debug)]
pub(crate) struct Recorded {
    pub(crate) head: request::Parts,
    pub(crate) body: Bytes,
    pub(crate) trailers: HeaderMap,
}

/// An app on hyper that speaks one HTTP version and records the requests that arrive whole.
pub(crate) struct Recorder {
    pub(crate) address: SocketAddr,
    pub(crate) protocol: AppProtocol,
    requests: Arc<Mutex<Vec<Recorded>>>,
}

impl Recorder {
    pub(crate) async fn start(protocol: AppProtocol) -> Recorder {
        let requests = Arc::<Mutex<Vec<Recorded>>>::default();
        let all = requests.clone();
        let service = service_fn(move |request: Request<hyper::body::Incoming>| {
            let all = all.clone();
            async move {
                let (head, body) = request.into_parts();
                let body = body.collect().await?;
                let trailers = body.trailers().cloned().unwrap_or_default();
                all.lock().unwrap().push(Recorded { head, body: body.to_bytes(), trailers });
                hyper::Result::Ok(Response::new("ok".to_owned()))
            }
        });
        let address = listen(move |socket| {
            let (socket, service) = (TokioIo::new(socket), service.clone());
            async move {
                let _ = match protocol {
                    AppProtocol::H2c => {
                        http2::Builder::new(TokioExecutor::new()).serve_connection(socket, service).await
                    }
                    // Otherwise hyper drops a whole request whose connection has closed, and hides it.
                    _ => http1::Builder::new().half_close(true).serve_connection(socket, service).await,
                };
            }
        })
        .await;
        Recorder { address, protocol, requests }
    }

    pub(crate) async fn proxies(&self) -> Proxies {
        Proxies::with(self.address, |config| config.app_protocol = self.protocol).await
    }

    /// The requests since the last call.
    pub(crate) fn take(&self) -> Vec<Recorded> {
        std::mem::take(&mut self.requests.lock().unwrap())
    }
}

/// Either end of an HTTP/2 connection, frame by frame.
pub(crate) struct Peer {
    socket: TcpStream,
    unread: Vec<u8>,
    /// The SETTINGS that it has acknowledged.
    pub(crate) acknowledgements: usize,
}

impl Peer {
    pub(crate) async fn client(to: SocketAddr) -> Peer {
        Peer { socket: frames::open(to, &[]).await.unwrap(), unread: Vec::new(), acknowledgements: 0 }
    }

    /// A server that speaks only HTTP/2. It reads no frames from other clients.
    pub(crate) async fn server(socket: TcpStream, settings: &[u8]) -> Peer {
        let mut peer = Peer { socket, unread: Vec::new(), acknowledgements: 0 };
        peer.write(&frame(kind::SETTINGS, 0, 0, settings)).await;
        let mut preface = [0; PREFACE.len()];
        if peer.socket.read_exact(&mut preface).await.is_err() || preface != PREFACE {
            let _ = peer.socket.read_to_end(&mut Vec::new()).await;
        }
        peer
    }

    pub(crate) async fn write(&mut self, bytes: &[u8]) {
        let _ = self.socket.write_all(bytes).await;
    }

    /// Sends a head of any size.
    pub(crate) async fn head(&mut self, stream: u32, flags: u8, lines: &[(&str, &str)]) {
        self.write(&frames::head(stream, flags, &fields(lines))).await;
    }

    pub(crate) async fn respond(&mut self, stream: u32) {
        self.head(stream, 0, &[(":status", "200")]).await;
        self.write(&frame(kind::DATA, END_STREAM, stream, b"ok")).await;
    }

    /// The next HEADERS, DATA or RST_STREAM frame.
    pub(crate) async fn next(&mut self) -> Option<Frame> {
        loop {
            let next = timeout(TIMEOUT, frames::next(&mut self.socket, &mut self.unread)).await.ok()??;
            match next.kind {
                kind::SETTINGS if next.flags == 0 => {
                    self.acknowledgements += 1;
                    self.write(&frame(kind::SETTINGS, ACK, 0, &[])).await;
                }
                kind::HEADERS | kind::DATA | kind::RST_STREAM => return Some(next),
                _ => {}
            }
        }
    }

    /// The next frame that ends a stream.
    pub(crate) async fn next_end(&mut self) -> Option<Frame> {
        loop {
            let next = self.next().await?;
            if next.flags & END_STREAM != 0 {
                return Some(next);
            }
        }
    }
}
