//! Feeds an input over socket pairs to hyper, our general path and our fast path.

use super::heard::{Heard, Served, Step};
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, HeaderValue};
use http::{Method, Request, Response, StatusCode, request};
use http_body::Body;
use http_body_util::{BodyExt, Full};
use http_proxy::message::trust::Trust;
use http_proxy::message::{headers, target};
use http_proxy::protocol::h1::{
    Answered, ConnectionOptions, DisconnectHint, End, FastRequest, Guess, Incoming, RequestHandler, Rules, Settings,
};
use http_proxy::scheduling::wheel::Wheel;
use hyper_util::rt::TokioIo;
use model::compat::Compat;
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use std::cell::RefCell;
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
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
        runtime.spawn(wheel.clone().drive());
        Ok(Place { runtime, wheel })
    }
}

/// What came of an input.
pub(super) struct All {
    pub(super) ours: Heard,
    pub(super) hypers: Heard,
    /// Ours with fast requests taken as such: what the app would get.
    pub(super) short: Heard,
    /// Requests of those that took the fast path.
    pub(super) fast_path: u64,
}

/// Gives an input to each side.
///
/// # Errors
/// When one of them does not come to an end.
pub(super) fn all(input: &[u8]) -> Result<All, String> {
    PLACE.with(|place| {
        let Place { runtime, wheel } = place.as_ref().map_err(|error| error.to_string())?;
        runtime.block_on(async {
            let (whole, short) = (Whole::default(), Short::default());
            let mut ours = within("ours", ours(input, wheel, None, &whole)).await?;
            (ours.steps, ours.at_app) = (whole.steps.take(), whole.at_app.take());
            let rules = Some(Rules::of(PEER, &Trust::everybody()));
            let mut told = within("ours, the short way,", self::ours(input, wheel, rules, &short)).await?;
            (told.at_app, told.steps) = (short.whole.at_app.take(), short.whole.steps.take());
            let hypers = within("hyper's", hypers(input)).await?;
            Ok(All { ours, hypers, short: told, fast_path: short.fast_path.take() })
        })
    })
}

async fn within(whose: &str, side: impl Future<Output = io::Result<Heard>>) -> Result<Heard, String> {
    let ended = tokio::time::timeout(PATIENCE, side).await.map_err(|_| format!("{whose} does not come to an end"))?;
    ended.map_err(|error| format!("{whose}: {error}"))
}

const PEER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 9));
const APP: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 8080);

/// Takes requests the whole way, as they came and as the app would get them.
#[derive(Default)]
struct Whole {
    steps: RefCell<Vec<Step>>,
    at_app: RefCell<Vec<Step>>,
}

impl RequestHandler<Full<Bytes>> for &Whole {
    async fn general(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let (step, response) = handle(request).await;
        let at_app = match &step {
            Came::Whole(parts, body) => {
                let (body, trailers) = body.clone();
                Step::Served(Served::new(made_ready((**parts).clone(), body.len()), body, trailers))
            }
            Came::Broken => Step::Broken,
        };
        self.at_app.borrow_mut().push(at_app);
        self.steps.borrow_mut().push(step.into());
        response
    }
}

/// Takes fast requests as such.
#[derive(Default)]
struct Short {
    whole: Whole,
    fast_path: RefCell<u64>,
}

impl RequestHandler<Full<Bytes>> for &Short {
    async fn general(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        (&self.whole).general(request).await
    }

    async fn fast(&self, request: FastRequest) -> Option<Answered<Full<Bytes>>> {
        let (parts, body) = request.into_general();
        *self.fast_path.borrow_mut() += 1;
        self.whole.at_app.borrow_mut().push(Step::Served(Served::new(parts, body.to_vec(), None)));
        Some(Answered::Whole(Box::default()))
    }
}

/// As a sidecar makes a request ready for its app, on the whole way: its length
/// is written anew, with no zero before it.
fn made_ready(mut parts: request::Parts, body_bytes: usize) -> request::Parts {
    let marks = headers::receive(&mut parts.headers, PEER, &Trust::everybody());
    target::to_app(&mut parts, APP);
    headers::to_app(&mut parts.headers, marks, PEER, Compat::Better);
    let has_length = parts.headers.contains_key(CONTENT_LENGTH);
    if has_length || (body_bytes == 0 && [Method::POST, Method::PUT, Method::PATCH].contains(&parts.method)) {
        parts.headers.insert(CONTENT_LENGTH, HeaderValue::from(body_bytes));
    }
    parts
}

async fn ours(
    input: &[u8],
    wheel: &Wheel,
    fast_path: Option<Rules>,
    handler: impl RequestHandler<Full<Bytes>>,
) -> io::Result<Heard> {
    let (client, server) = pair()?;
    let settings = Settings::default();
    let conditions = ConnectionOptions {
        settings: &settings,
        wheel,
        gone: |_: DisconnectHint| Guess::Here,
        fast_path,
        idle_seconds: None,
    };
    let served = async {
        let end = http_proxy::protocol::h1::serve_connection(server, conditions, std::future::pending(), handler);
        // Its socket is with what it ended with, if it is anywhere.
        matches!(end.await, End::Http2(_))
    };
    let (got, http2) = tokio::join!(exchange(client, input), served);
    let mut heard = Heard::default();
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
        Ok::<_, Infallible>(response)
    });
    let mut builder = hyper::server::conn::http1::Builder::new();
    builder.half_close(true).max_headers(http_proxy::protocol::h1::limits::FIELDS_MAX);
    let served = async { builder.serve_connection(TokioIo::new(server), service).await };
    let (got, _) = tokio::join!(exchange(client, input), served);
    let mut heard = Heard { steps: steps.take().into_iter().map(Step::from).collect(), ..Heard::default() };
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

/// A request that reached a handler.
enum Came {
    Whole(Box<request::Parts>, (Vec<u8>, Option<http::HeaderMap>)),
    Broken,
}

impl From<Came> for Step {
    fn from(came: Came) -> Step {
        match came {
            Came::Whole(parts, (body, trailers)) => Step::Served(Served::new(*parts, body, trailers)),
            Came::Broken => Step::Broken,
        }
    }
}

async fn handle<B: Body>(request: Request<B>) -> (Came, Response<Full<Bytes>>) {
    let (parts, body) = request.into_parts();
    let mut response = Response::new(Full::default());
    let came = match body.collect().await {
        Ok(collected) => {
            let trailers = collected.trailers().cloned();
            Came::Whole(Box::new(parts), (collected.to_bytes().to_vec(), trailers))
        }
        Err(_) => {
            *response.status_mut() = StatusCode::from_u16(599).unwrap_or(StatusCode::BAD_GATEWAY);
            Came::Broken
        }
    };
    (came, response)
}
