//! Small HTTP/1 servers for the admin and metrics ports. Their clients are few, so the limits are
//! tight.

use crate::body::Body;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue, X_CONTENT_TYPE_OPTIONS};
use http::{Request, Response, StatusCode};
use http_body::Body as HttpBody;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use runtime::net::accept::{self, Limits};
use runtime::shutdown::Shutdown;
use std::error::Error;
use std::time::Duration;
use tokio::net::TcpListener;

const LIMITS: Limits = Limits { connections: 128, per_peer: 128, lifetime: Duration::MAX };
/// The head of a request must be complete this long after it began.
const HEAD_TIMEOUT: Duration = Duration::from_secs(60);
const HEAD_BYTES_MAX: usize = 32 << 10;

/// Serves until `shutdown` drains, then closes the listener. Connections are
/// tracked by `shutdown`, finish their current response, and are dropped at
/// its second stage. Each request carries its peer's `SocketAddr` as an extension.
pub async fn serve<H, F, B>(listener: TcpListener, shutdown: Shutdown, handler: H)
where
    H: Fn(Request<Incoming>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: HttpBody<Data = Bytes, Error: Into<Box<dyn Error + Send + Sync>>> + Send + 'static,
{
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES_MAX);
    accept::serve(listener, LIMITS, &shutdown, |stream, peer| {
        let handler = handler.clone();
        let shutdown = shutdown.clone();
        let service = service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(peer);
            let response = handler(request);
            async move {
                // Pipelined scrapes must not monopolise a thread that also serves requests and timers.
                tokio::task::yield_now().await;
                Ok::<_, !>(response.await)
            }
        });
        let connection = builder.serve_connection(TokioIo::new(stream), service);
        async move { accept::drive(connection, &shutdown, http1::Connection::graceful_shutdown).await }
    })
    .await;
}

/// The 404 response, with Knative's body.
pub fn not_found() -> Response<Body> {
    let mut response = Response::new(Body::full(Bytes::from_static(b"404 page not found\n")));
    *response.status_mut() = StatusCode::NOT_FOUND;
    let fields = response.headers_mut();
    fields.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    fields.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    async fn ask(stream: &mut TcpStream, request: &str) -> String {
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = vec![0; 4096];
        let n = stream.read(&mut response).await.unwrap();
        String::from_utf8_lossy(&response[..n]).into_owned()
    }

    async fn started() -> (std::net::SocketAddr, Shutdown) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shutdown = Shutdown::new();
        let handler = |request: Request<Incoming>| async move {
            match request.uri().path() {
                "/here" => Response::new(Body::empty()),
                _ => not_found(),
            }
        };
        tokio::spawn(serve(listener, shutdown.clone(), handler));
        (address, shutdown)
    }

    #[tokio::test]
    async fn a_connection_serves_requests_until_shutdown() {
        let (address, shutdown) = started().await;
        let mut stream = TcpStream::connect(address).await.unwrap();
        assert!(
            ask(&mut stream, "POST /here HTTP/1.1\r\nhost: a\r\ncontent-length: 0\r\n\r\n").await.contains(" 200 ")
        );
        let missing = ask(&mut stream, "GET / HTTP/1.1\r\nhost: a\r\n\r\n").await;
        assert!(missing.contains(" 404 ") && missing.ends_with("\r\n\r\n404 page not found\n"), "{missing}");
        shutdown.drain();
        shutdown.finished().await;
        assert_eq!(stream.read(&mut [0; 8]).await.unwrap(), 0);
        assert!(TcpStream::connect(address).await.is_err());
    }

    #[tokio::test]
    async fn excess_connections_are_closed_and_half_open_ones_do_not_delay_shutdown() {
        let (address, shutdown) = started().await;
        let mut held = Vec::new();
        for _ in 0..LIMITS.connections {
            let mut stream = TcpStream::connect(address).await.unwrap();
            stream.write_all(b"GET /he").await.unwrap();
            held.push(stream);
        }
        let mut beyond = TcpStream::connect(address).await.unwrap();
        assert_eq!(beyond.read(&mut [0; 8]).await.unwrap_or(0), 0);
        tokio::time::pause();
        shutdown.drain();
        shutdown.stop();
        tokio::time::timeout(Duration::from_secs(5), shutdown.finished()).await.unwrap();
    }
}
