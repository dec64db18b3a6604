//! The program `streamapp`: an app on hyper for uploads and streams, in both HTTP versions on `$PORT`.
//!
//! It has the limits of usual HTTP/2 servers. One stream may use up its connection's window, which reopens only as the
//! app reads, as in Go. A connection ends after more than 200 cancels, as in Netty.
//!
//! | Path | Response |
//! | --- | --- |
//! | `/digest` | the [`digest`] of the request's body |
//! | `/digest/worker` | the same, from one of two workers; the body is unread until then |
//! | `/digest/later` | the same, after the next `/release` |
//! | `/echo` | the request's body, as it comes |
//! | `/chunks/N` | [`chunk`], N times |
//! | `/watch` | [`MESSAGE`], for ever |
//! | `/quiet` | [`MESSAGE`], and again with the end after the next `/release` |
//! | `/half` | a part of [`MESSAGE`], and then nothing |
//! | `/hang` | none |
//! | `/open` | the number of other requests in progress |
//! | `/waiting` | the number of requests for `/digest/later` that wait |
//!
//! A response has its request's `Content-Type`, and the headers `x-pid` and `x-version`.

use super::wire::dual;
use super::{Counter, InFlightGuard, Process, TcpServer, binaries, port_after};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Response};
use http_body_util::BodyExt;
use http_body_util::channel::{Channel, Sender};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use ring::digest::{Context, SHA256};
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

/// A message in the framing of gRPC, gRPC-Web and Connect.
pub const MESSAGE: &[u8] = b"\0\0\0\0\x04tick";
/// The window of an HTTP/2 connection, and of each of its streams.
pub const WINDOW_BYTES: u32 = 256 << 10;
const CANCELS_MAX: u32 = 200;
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

static OPEN: LazyLock<Counter> = LazyLock::new(Counter::default);
static WAITING: LazyLock<Counter> = LazyLock::new(Counter::default);
static WORKERS: Semaphore = Semaphore::const_new(2);
static RELEASE: Notify = Notify::const_new();

/// 64 KiB in which a lost or repeated piece shows.
pub fn chunk() -> Bytes {
    static CHUNK: LazyLock<Bytes> = LazyLock::new(|| (0..64 << 10).map(|at| (at % 251) as u8).collect());
    CHUNK.clone()
}

/// Reads a body to its end, and describes its data and its trailers.
pub async fn digest<B: BodyExt<Data = Bytes> + Unpin>(mut body: B) -> Result<String, B::Error> {
    let mut hash = Context::new(&SHA256);
    let mut length = 0;
    let mut trailers = HeaderMap::new();
    while let Some(frame) = body.frame().await {
        match frame?.into_data() {
            Ok(data) => {
                hash.update(&data);
                length += data.len();
            }
            Err(frame) => trailers = frame.into_trailers().unwrap_or_default(),
        }
    }
    Ok(format!("{length} bytes, {:?}, {trailers:?}", hash.finish()))
}

/// Starts the app as a process, and blocks until it listens.
pub fn spawn() -> (SocketAddr, Process) {
    let app = Process::spawn(Command::new(binaries::streamapp().expect("the program")).env("PORT", "0"));
    (app.find_line("its port", |line| port_after(line, "http://127.0.0.1:")), app)
}

/// Runs the program.
pub async fn run() -> anyhow::Result<()> {
    let server = TcpServer::start((Ipv4Addr::LOCALHOST, std::env::var("PORT")?.parse()?).into(), serve).await;
    println!("listening on http://{}", server.address);
    std::future::pending().await
}

#[derive(Default)]
struct Connection {
    cancels: AtomicU32,
    ended: CancellationToken,
}

/// A request in progress. Dropped before its end, it counts as a cancel.
struct Open {
    connection: Arc<Connection>,
    has_ended: bool,
    _counted: InFlightGuard,
}

impl Drop for Open {
    fn drop(&mut self) {
        if !self.has_ended && self.connection.cancels.fetch_add(1, Ordering::Relaxed) == CANCELS_MAX {
            self.connection.ended.cancel();
        }
    }
}

async fn serve(socket: TcpStream) {
    let _ = socket.set_nodelay(true);
    // Otherwise the kernel takes megabytes of an upload that nobody reads.
    let _ = rustix::net::sockopt::set_socket_recv_buffer_size(&socket, WINDOW_BYTES as usize / 2);
    let connection = Arc::<Connection>::default();
    let service = service_fn(|request| {
        respond(request, Open { connection: connection.clone(), has_ended: false, _counted: OPEN.enter() })
    });
    if dual::speaks_http2(&socket).await {
        let mut server = http2::Builder::new(TokioExecutor::new());
        server.initial_stream_window_size(WINDOW_BYTES).initial_connection_window_size(WINDOW_BYTES);
        server.max_pending_accept_reset_streams(CANCELS_MAX as usize);
        connection.ended.run_until_cancelled(server.serve_connection(TokioIo::new(socket), service)).await;
    } else {
        let _ = http1::Builder::new().serve_connection(TokioIo::new(socket), service).await;
    }
}

async fn respond(
    request: Request<Incoming>,
    mut open: Open,
) -> anyhow::Result<Response<Channel<Bytes, anyhow::Error>>> {
    let (head, mut body) = request.into_parts();
    let path = head.uri.path().to_owned();
    let text = match &*path {
        "/hang" => {
            // Over HTTP/1, hyper notices a disconnect only after the body.
            body.collect().await?;
            return std::future::pending().await;
        }
        "/digest" => digest(&mut body).await?,
        "/digest/worker" => {
            let _worker = WORKERS.acquire().await?;
            digest(&mut body).await?
        }
        "/digest/later" => {
            let waiting = WAITING.enter();
            RELEASE.notified().await;
            drop(waiting);
            digest(&mut body).await?
        }
        "/release" => {
            RELEASE.notify_waiters();
            String::new()
        }
        "/open" => (OPEN.in_flight() - 1).to_string(),
        "/waiting" => WAITING.in_flight().to_string(),
        _ => String::new(),
    };
    let (mut sender, stream) = Channel::new(1);
    let mut response = Response::new(stream);
    let fields = response.headers_mut();
    fields.insert("x-pid", std::process::id().into());
    fields.insert("x-version", format!("{:?}", head.version).parse()?);
    let media_type = head.headers.get(CONTENT_TYPE).cloned().unwrap_or(HeaderValue::from_static("text/plain"));
    let is_grpc = media_type == "application/grpc";
    fields.insert(CONTENT_TYPE, media_type);
    tokio::spawn(async move {
        if let Err(error) = write_body(&path, body, text, &mut sender).await {
            return sender.abort(error);
        }
        open.has_ended = true;
        drop(open);
        if is_grpc {
            let _ = sender.send_trailers(HeaderMap::from_iter([("grpc-status".parse().unwrap(), 0.into())])).await;
        }
    });
    Ok(response)
}

async fn write_body(
    path: &str,
    mut request: Incoming,
    text: String,
    response: &mut Sender<Bytes, anyhow::Error>,
) -> anyhow::Result<()> {
    match path.strip_prefix("/chunks/").map(str::parse::<usize>) {
        Some(count) => {
            // hyper would close a connection with an unread body, and the kernel would drop the rest of the response.
            request.collect().await?;
            for _ in 0..count? {
                response.send_data(chunk()).await?;
            }
        }
        None if path == "/echo" => {
            while let Some(frame) = request.frame().await {
                response.send(frame?).await?;
            }
        }
        None if path == "/watch" => loop {
            response.send_data(MESSAGE.into()).await?;
            tokio::time::sleep(WATCH_INTERVAL).await;
        },
        None if path == "/quiet" => {
            let released = RELEASE.notified();
            response.send_data(MESSAGE.into()).await?;
            released.await;
            response.send_data(MESSAGE.into()).await?;
        }
        None if path == "/half" => {
            response.send_data(MESSAGE[..7].into()).await?;
            std::future::pending::<()>().await;
        }
        None => response.send_data(text.into()).await?,
    }
    Ok(())
}
