//! The HTTP/1 client of commands, controllers and probes, on one connection. Callers set the timeouts.

use super::write_first::WriteFirst;
use bytes::Bytes;
use http::header::HOST;
use http::request::Builder;
use http::{Request, Response};
use http_body_util::{BodyExt, Empty, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use std::io;
use tokio::io::{AsyncRead, AsyncWrite};

/// The limits on the head of a probe's response.
const PROBE_HEAD_BYTES_MAX: usize = 64 << 10;
const PROBE_FIELDS_MAX: usize = 128;

/// A keep-alive connection. It closes once this and any response in flight are dropped.
pub struct SimpleClient {
    sender: SendRequest<Full<Bytes>>,
    host: String,
}

impl SimpleClient {
    pub async fn connect(address: &str) -> io::Result<SimpleClient> {
        let stream = runtime::net::dns::connect(address).await?;
        stream.set_nodelay(true)?;
        SimpleClient::over(stream, address).await
    }

    /// Uses an open stream, with `host` as the `Host` of each request.
    pub async fn over<S>(stream: S, host: &str) -> io::Result<SimpleClient>
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let (sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        // Connection errors surface through the request and the body.
        tokio::spawn(connection);
        Ok(SimpleClient { sender, host: host.to_owned() })
    }

    /// Returns once the response head has arrived.
    pub async fn send(&mut self, request: Builder) -> io::Result<Response<Incoming>> {
        self.send_body(request, Bytes::new()).await
    }

    /// [`SimpleClient::send`] with a body.
    pub async fn send_body(&mut self, request: Builder, body: Bytes) -> io::Result<Response<Incoming>> {
        let request = request.header(HOST, &self.host).body(Full::new(body)).map_err(io::Error::other)?;
        self.sender.ready().await.map_err(io::Error::other)?;
        self.sender.send_request(request).await.map_err(io::Error::other)
    }

    /// Whether the connection is known to have ended.
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }
}

/// Sends a probe on a connection of its own, with exactly the request's headers. Their names are in title case, as
/// apps see them in all other requests. The connection closes once the response has been read or dropped.
pub async fn send_probe<S>(stream: S, request: Request<()>) -> Result<Response<Incoming>, hyper::Error>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .max_buf_size(PROBE_HEAD_BYTES_MAX)
        .max_headers(PROBE_FIELDS_MAX)
        .handshake(TokioIo::new(WriteFirst::new(stream)))
        .await?;
    let response = sender.send_request(request.map(|()| Empty::<Bytes>::new()));
    tokio::spawn(connection);
    response.await
}

/// Escapes the printable characters that hyper does not send in a target.
pub fn escaped(target: &str) -> String {
    target.replace('"', "%22").replace('<', "%3C").replace('>', "%3E").replace('`', "%60")
}

/// Reads the whole body, and fails if it is larger than `bytes_max`.
pub async fn read_body(response: Response<Incoming>, bytes_max: usize) -> io::Result<Bytes> {
    Ok(Limited::new(response.into_body(), bytes_max).collect().await.map_err(io::Error::other)?.to_bytes())
}
