//! A client on hyper for either HTTP version, whose bodies are streams.

use crate::support::TIMEOUT;
use anyhow::Context;
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST};
use http::{HeaderMap, Request, Response, Version};
use http_body_util::combinators::BoxBody;
use http_body_util::{BodyExt, Full};
use hyper::body::{Body as _, Incoming};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::timeout;

/// A request's body.
pub type Body = BoxBody<Bytes, !>;

/// The service `web` of `zeroscale up`, which the other proxies accept too.
pub const WEB: &str = "web.localhost";

/// A body that is all there.
pub fn full(bytes: impl Into<Bytes>) -> Body {
    Full::new(bytes.into()).boxed()
}

/// Over HTTP/2, clones share one connection, which is replaced after a GOAWAY. Over HTTP/1, each request has its own.
#[derive(Clone, Debug)]
pub struct Channel {
    /// The version that it speaks.
    pub version: Version,
    address: SocketAddr,
    /// The connection, and how many there have been.
    http2: Arc<Mutex<(Option<http2::SendRequest<Body>>, u32)>>,
}

impl Channel {
    /// It connects at its first request.
    pub fn new(address: SocketAddr, version: Version) -> Channel {
        Channel { version, address, http2: Arc::default() }
    }

    /// Sends a POST, and waits for the response's head. It is sent again only if a graceful GOAWAY has excluded it.
    ///
    /// A body of known size gets a `Content-Length`.
    pub async fn post(
        &self,
        path: &str,
        media_type: &str,
        body: impl Fn() -> Body,
    ) -> anyhow::Result<Response<Incoming>> {
        let request = || {
            let body = body();
            let mut head = match self.version {
                Version::HTTP_2 => Request::post(format!("http://{WEB}{path}")),
                _ => Request::post(path).header(HOST, WEB),
            };
            if let Some(length) = body.size_hint().exact() {
                head = head.header(CONTENT_LENGTH, length);
            }
            head.version(self.version).header(CONTENT_TYPE, media_type).body(body)
        };
        if self.version != Version::HTTP_2 {
            let (mut sender, connection) = http1::handshake(self.connect().await?).await?;
            tokio::spawn(connection);
            return Ok(sender.send_request(request()?).await?);
        }
        let mut retired = 0;
        loop {
            let (mut sender, number) = self.connection_after(retired).await?;
            match sender.try_send_request(request()?).await {
                Ok(response) => return Ok(response),
                Err(error) if error.message().is_some() || was_excluded(error.error()) => retired = number,
                Err(error) => return Err(error.into_error().into()),
            }
        }
    }

    /// The current connection and its number, unless that is `retired`.
    async fn connection_after(&self, retired: u32) -> anyhow::Result<(http2::SendRequest<Body>, u32)> {
        let (current, number) = &mut *self.http2.lock().await;
        if let Some(sender) = current.as_ref().filter(|_| *number > retired) {
            return Ok((sender.clone(), *number));
        }
        let mut client = http2::Builder::new(TokioExecutor::new());
        // The client's own limits must not let one of its streams harm another.
        client.initial_stream_window_size(64 << 10).initial_connection_window_size(1 << 30);
        client.max_concurrent_reset_streams(usize::MAX).max_local_error_reset_streams(None);
        let (sender, connection) = client.handshake(self.connect().await?).await?;
        tokio::spawn(connection);
        *number += 1;
        Ok((current.insert(sender).clone(), *number))
    }

    async fn connect(&self) -> anyhow::Result<TokioIo<TcpStream>> {
        let socket = TcpStream::connect(self.address).await?;
        socket.set_nodelay(true)?;
        Ok(TokioIo::new(socket))
    }
}

fn was_excluded(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref::<h2::Error>());
    cause.is_some_and(|cause| cause.is_go_away() && cause.reason() == Some(h2::Reason::NO_ERROR))
}

/// Waits for a body's next data.
pub async fn next_data(body: &mut Incoming) -> anyhow::Result<Bytes> {
    let frame = timeout(TIMEOUT, body.frame()).await.context("the body stalls")?.context("the body has ended")??;
    frame.into_data().map_err(|frame| anyhow::anyhow!("the body has ended with {:?}", frame.trailers_ref()))
}

/// Reads the rest of a body, and its trailers.
pub async fn rest(body: Incoming) -> anyhow::Result<(Bytes, HeaderMap)> {
    let all = timeout(TIMEOUT, body.collect()).await.context("the body does not end")??;
    let trailers = all.trailers().cloned().unwrap_or_default();
    Ok((all.to_bytes(), trailers))
}
