//! Serves HTTP/1 with the hyper fallback.

use super::Settings;
use super::requests::Answering;
use crate::body::Body;
use crate::body::incoming::Incoming;
use crate::net::socket::Socket;
use crate::protocol::h1::limits::FIELDS_MAX;
use crate::protocol::h1::{H2_PREFACE, Upgraded};
use crate::protocol::hyper1;
use crate::scheduling::wheel::{Sleep, Wheel};
use bytes::BytesMut;
use http::{Request, Response};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use runtime::shutdown::Shutdown;
use std::future::Future;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use tokio::io::AsyncReadExt;

/// The smallest head limit that hyper accepts.
const HEAD_BYTES_MIN: usize = 8192;

/// Serves a connection until it ends. One that starts with HTTP/2's preface is returned, with the preface unread.
pub(super) async fn serve<A, F>(
    socket: Socket,
    settings: &Settings,
    wheel: &Wheel,
    shutdown: &Shutdown,
    peer: SocketAddr,
    answer: A,
) -> Option<Upgraded>
where
    A: Fn(Request<Incoming>) -> Answering<F>,
    F: Future<Output = Response<Body>> + Send + 'static,
{
    let socket = match begin(socket, wheel.sleep(settings.head_timeout)).await? {
        Begun::Http1(socket) => socket,
        Begun::Http2(socket) => return Some(socket),
    };
    let service = service_fn(|request| HyperResponse(answer(hyper1::incoming(request))));
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(settings.head_timeout)
        .max_buf_size(settings.head_bytes_max.max(HEAD_BYTES_MIN))
        .max_headers(FIELDS_MAX);
    let mut served = pin!(builder.serve_connection(TokioIo::new(socket), service).with_upgrades());
    let ended = tokio::select! {
        ended = &mut served => ended,
        () = shutdown.draining() => {
            served.as_mut().graceful_shutdown();
            served.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%peer, %error, "a connection ended with an error");
    }
    None
}

/// Adapts the response future to hyper's infallible service.
struct HyperResponse<F>(Answering<F>);

impl<F: Future<Output = Response<Body>>> Future for HyperResponse<F> {
    type Output = Result<Response<Body>, std::convert::Infallible>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0).poll(cx).map(Ok)
    }
}

enum Begun {
    Http1(Upgraded),
    Http2(Upgraded),
}

/// Reads until it is clear which version a client speaks.
async fn begin(mut socket: Socket, late: Sleep) -> Option<Begun> {
    let mut read = BytesMut::new();
    let mut late = pin!(late);
    loop {
        if !H2_PREFACE.starts_with(&read[..read.len().min(H2_PREFACE.len())]) {
            return Some(Begun::Http1(Upgraded::new(socket, read.freeze())));
        }
        if read.len() >= H2_PREFACE.len() {
            return Some(Begun::Http2(Upgraded::new(socket, read.freeze())));
        }
        tokio::select! {
            count = socket.read_buf(&mut read) => if !matches!(count, Ok(1..)) { return None },
            () = &mut late => return None,
        }
    }
}
