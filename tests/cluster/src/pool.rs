//! Keeps connections as Go's client does, and says of a failed request which kind of connection it had.

use anyhow::{Context, Result};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::{http1, http2};
use hyper::header::HOST;
use hyper::{Request, Response, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::error::Error;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout_at};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// That of Go's default transport.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

enum Connection {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
}

impl Connection {
    fn is_closed(&self) -> bool {
        match self {
            Connection::Http1(sender) => sender.is_closed(),
            Connection::Http2(sender) => sender.is_closed(),
        }
    }
}

/// Whether an HTTP/2 server has said that it has not processed the request.
fn is_unprocessed(error: &hyper::Error) -> bool {
    let Some(error) = error.source().and_then(|source| source.downcast_ref::<h2::Error>()) else { return false };
    error.is_remote() && (error.is_go_away() || error.reason() == Some(h2::Reason::REFUSED_STREAM))
}

/// The connections to one server. Clones share them.
#[derive(Clone)]
pub(crate) struct Pool {
    url: Uri,
    /// Looked up once, so that a slow DNS server fails no request. A Service keeps its address.
    addresses: Arc<OnceCell<Vec<SocketAddr>>>,
    is_http2: bool,
    idle_max: usize,
    /// With the time since when each is idle; the most recent is last.
    idle: Arc<Mutex<Vec<(Connection, Instant)>>>,
}

impl Pool {
    pub(crate) fn new(url: Uri, idle_max: usize) -> Pool {
        Pool { url, addresses: Arc::default(), is_http2: false, idle_max, idle: Arc::default() }
    }

    /// All its requests share one connection.
    pub(crate) fn http2(url: Uri) -> Pool {
        Pool { is_http2: true, ..Pool::new(url, 1) }
    }

    /// Sends a POST, and again only if the server cannot have processed it. Also returns whether its connection was a new one.
    pub(crate) async fn post(&self) -> (Result<Response<Bytes>>, bool) {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        loop {
            let kept = self.take();
            let is_new = kept.is_none();
            match self.try_post(kept, deadline).await {
                Ok(None) if !is_new => {}
                result => return (result.and_then(|response| response.context("closed before the request")), is_new),
            }
        }
    }

    /// `None` if the connection closed before the request was written.
    async fn try_post(&self, kept: Option<Connection>, deadline: Instant) -> Result<Option<Response<Bytes>>> {
        let connection = match kept {
            Some(connection) => connection,
            None => timeout_at(deadline, self.connect()).await.context("no connection")?.context("connect")?,
        };
        timeout_at(deadline, self.send(connection)).await.context("no response")?
    }

    async fn send(&self, connection: Connection) -> Result<Option<Response<Bytes>>> {
        match connection {
            Connection::Http1(sender) => self.send_http1(sender).await,
            Connection::Http2(sender) => self.send_http2(sender).await,
        }
    }

    async fn send_http2(&self, mut sender: http2::SendRequest<Full<Bytes>>) -> Result<Option<Response<Bytes>>> {
        self.put_back(Connection::Http2(sender.clone()));
        let (head, body) = match sender.try_send_request(Request::post(&self.url).body("hello".into())?).await {
            Ok(response) => response.into_parts(),
            Err(failed) if failed.message().is_some() || is_unprocessed(failed.error()) => {
                self.take();
                return Ok(None);
            }
            Err(failed) => return Err(failed.into_error()).context("after sending"),
        };
        Ok(Some(Response::from_parts(head, body.collect().await.context("after sending")?.to_bytes())))
    }

    async fn send_http1(&self, mut connection: http1::SendRequest<Full<Bytes>>) -> Result<Option<Response<Bytes>>> {
        if connection.ready().await.is_err() {
            return Ok(None);
        }
        let host = self.url.authority().context("the URL has no host")?.as_str();
        let target = self.url.path_and_query().map_or("/", |target| target.as_str());
        let request = Request::post(target).header(HOST, host).body("hello".into())?;
        let (head, body) = match connection.try_send_request(request).await {
            Ok(response) => response.into_parts(),
            Err(failed) if failed.message().is_some() => return Ok(None),
            Err(failed) => return Err(failed.into_error()).context("after sending"),
        };
        let body = body.collect().await.context("after sending")?.to_bytes();
        self.put_back(Connection::Http1(connection));
        Ok(Some(Response::from_parts(head, body)))
    }

    async fn connect(&self) -> Result<Connection> {
        let addresses = self.addresses.get_or_try_init(|| self.look_up()).await?;
        let stream = TcpStream::connect(addresses.as_slice()).await?;
        if self.is_http2 {
            let (sender, driver) = http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await?;
            tokio::spawn(driver);
            return Ok(Connection::Http2(sender));
        }
        let (sender, driver) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(driver);
        Ok(Connection::Http1(sender))
    }

    async fn look_up(&self) -> Result<Vec<SocketAddr>> {
        let host = self.url.host().context("the URL has no host")?.trim_matches(['[', ']']);
        let port = self.url.port_u16().unwrap_or(80);
        Ok(lookup_host((host, port)).await?.collect())
    }

    fn take(&self) -> Option<Connection> {
        let mut idle = self.idle.lock().expect("no holder panics");
        idle.retain(|(connection, since)| !connection.is_closed() && since.elapsed() < IDLE_TIMEOUT);
        idle.pop().map(|(connection, _)| connection)
    }

    fn put_back(&self, connection: Connection) {
        let mut idle = self.idle.lock().expect("no holder panics");
        if idle.len() < self.idle_max {
            idle.push((connection, Instant::now()));
        }
    }
}
