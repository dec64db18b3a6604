//! Feeds an input over socket pairs to hyper and to our server, which reads bodies in both of its ways.

use super::heard::{Heard, RawTarget, Served, Step};
use bytes::Bytes;
use http::{Request, Response, StatusCode, request};
use http_body::Body;
use http_body_util::{BodyExt, Full};
use http_proxy::message::request::RequestHead;
use http_proxy::protocol::h1::{ConnectionOptions, DisconnectHint, End, Guess, Handler, Incoming, Settings};
use http_proxy::scheduling::wheel::Wheel;
use http_proxy::server::handled::Handled;
use hyper_util::rt::TokioIo;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use std::cell::{Cell, RefCell};
use std::future::Future;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Runtime};

/// Neither waits for anything but the input, which has an end.
const PATIENCE: Duration = Duration::from_secs(20);

struct Place {
    runtime: Runtime,
    wheel: Wheel,
}

thread_local! {
    static PLACE: io::Result<Place> = Place::new();
}

impl Place {
    fn new() -> io::Result<Place> {
        let (runtime, wheel) = (Builder::new_current_thread().enable_all().build()?, Wheel::new());
        runtime.spawn(wheel.clone().drive(runtime::alarm::Alarm::of_the_runtime()));
        Ok(Place { runtime, wheel })
    }
}

/// What came of an input.
pub(super) struct All {
    pub(super) ours: Heard,
    pub(super) hypers: Heard,
    /// Ours, taking each body that has arrived with its head at once.
    pub(super) at_once: Heard,
    /// How many bodies were taken so.
    pub(super) arrived: u64,
}

/// Gives an input to each side.
///
/// # Errors
/// When one of them does not come to an end.
pub(super) fn all(input: &[u8]) -> Result<All, String> {
    PLACE.with(|place| {
        let Place { runtime, wheel } = place.as_ref().map_err(|error| error.to_string())?;
        runtime.block_on(async {
            let streaming = Recorder::default();
            let taking = Recorder { takes_arrived: true, ..Recorder::default() };
            let at_once = within("ours, with arrived bodies,", ours(input, wheel, &taking)).await?;
            let ours = within("ours", ours(input, wheel, &streaming)).await?;
            let hypers = within("hyper's", hypers(input)).await?;
            Ok(All { ours, hypers, at_once, arrived: taking.arrived.get() })
        })
    })
}

async fn within(whose: &str, side: impl Future<Output = io::Result<Heard>>) -> Result<Heard, String> {
    let ended = tokio::time::timeout(PATIENCE, side).await.map_err(|_| format!("{whose} does not come to an end"))?;
    ended.map_err(|error| format!("{whose}: {error}"))
}

#[derive(Default)]
struct Recorder {
    takes_arrived: bool,
    arrived: Cell<u64>,
    steps: RefCell<Vec<Step>>,
}

impl Handler for &Recorder {
    type Body = Full<Bytes>;
    type Held = !;

    async fn handle(&self, head: RequestHead, mut body: Incoming) -> Handled<Full<Bytes>, !> {
        let mut parts = request::Parts::from(&head);
        if let Ok(raw) = str::from_utf8(head.wire_target())
            && raw != head.target()
        {
            parts.extensions.insert(RawTarget(raw.to_owned()));
        }
        let arrived = if self.takes_arrived { body.take_arrived(usize::MAX) } else { None };
        self.arrived.set(self.arrived.get() + u64::from(arrived.is_some()));
        let (step, response) = match arrived {
            Some(bytes) => handle(Request::from_parts(parts, Full::new(bytes))).await,
            None => handle(Request::from_parts(parts, body)).await,
        };
        self.steps.borrow_mut().push(step);
        Handled::Reply(response.into())
    }
}

async fn ours(input: &[u8], wheel: &Wheel, handler: &Recorder) -> io::Result<Heard> {
    let (client, server) = pair()?;
    let settings = Settings::default();
    let gone = |_: DisconnectHint| Guess::Here;
    let conditions = ConnectionOptions { settings: &settings, wheel, gone, idle_seconds: None };
    let served = async {
        let end = http_proxy::protocol::h1::serve_connection(server, conditions, std::future::pending(), handler);
        // Its socket is with what it ended with, if it is anywhere.
        matches!(end.await, End::Http2(_))
    };
    let (got, http2) = tokio::join!(exchange(client, input), served);
    let mut heard = Heard { steps: handler.steps.take(), ..Heard::default() };
    heard.answered(&got);
    if http2 {
        heard.refusal = Some("HTTP/2".to_owned());
    }
    Ok(heard)
}

async fn hypers(input: &[u8]) -> io::Result<Heard> {
    let steps = RefCell::new(Vec::new());
    let (client, server) = pair()?;
    let service = hyper::service::service_fn(|request| async {
        let (step, response) = handle(request).await;
        steps.borrow_mut().push(step);
        Ok::<_, !>(response)
    });
    let mut builder = hyper::server::conn::http1::Builder::new();
    builder.half_close(true).max_headers(http_proxy::protocol::h1::limits::FIELDS_MAX);
    let served = async { builder.serve_connection(TokioIo::new(server), service).await };
    let (got, _) = tokio::join!(exchange(client, input), served);
    let mut heard = Heard { steps: steps.take(), ..Heard::default() };
    heard.answered(&got);
    Ok(heard)
}

fn pair() -> io::Result<(TcpStream, TcpStream)> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let (one, other) = socketpair(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
    Ok((TcpStream::from_std(one.into())?, TcpStream::from_std(other.into())?))
}

/// Sends the input, in one piece or in some, and its end; then reads to the end.
async fn exchange(mut client: TcpStream, input: &[u8]) -> Vec<u8> {
    let length = input.iter().map(|byte| *byte as usize).sum::<usize>() % (2 * input.len().max(1));
    for piece in input.chunks(length.max(1)) {
        if client.write_all(piece).await.is_err() {
            break;
        }
        if length < input.len() {
            tokio::task::yield_now().await;
        }
    }
    let _ = client.shutdown().await;
    let mut got = Vec::new();
    let _ = client.read_to_end(&mut got).await;
    got
}

async fn handle<B: Body>(request: Request<B>) -> (Step, Response<Full<Bytes>>) {
    let (parts, body) = request.into_parts();
    let mut response = Response::new(Full::default());
    let step = match body.collect().await {
        Ok(collected) => {
            let trailers = collected.trailers().cloned();
            Step::Served(Served::new(parts, collected.to_bytes().to_vec(), trailers))
        }
        Err(_) => {
            *response.status_mut() = StatusCode::from_u16(599).unwrap_or(StatusCode::BAD_GATEWAY);
            Step::Broken
        }
    };
    (step, response)
}
