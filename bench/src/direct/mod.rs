//! The backend: one thread, answers that were built beforehand, so that it is
//! never what is measured.
//!
//! | path | answer |
//! | --- | --- |
//! | `/0`, `/1k`, `/64k`, `/1m` | a body of that size |
//! | `/sink` | takes any body, answers 0 B |
//! | `/5ms` | 1 KiB, after 5 ms |
//! | `/chunked` | 1 KiB in four chunks, in one write |
//! | `/events` | 20 server-sent events, 5 ms apart |
//! | any, with a WebSocket handshake | a message for each message |
//! | `/hold` | nothing, ever |
//! | `/bench/Unary`, `/bench/Stream` (HTTP/2) | gRPC: one message of 1 KiB, or 100 of 128 B |
//!
//! With `?body=N`, a request whose body has another length gets 404.

pub(crate) mod http1;
pub(crate) mod http2;

use std::time::Duration;

/// How long `/5ms` takes.
pub(crate) const WORK: Duration = Duration::from_millis(5);

pub(crate) const BODY_QUERY: &str = "?body=";

pub(crate) const EVENTS: usize = 20;
pub(crate) const EVENT: &str = "data: {\"choices\":[{\"index\":0,\"delta\":{\"content\":\" token\"}}]}\n\n";

/// What a path asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// A body of this many bytes.
    Bytes(usize),
    /// The same, after [`WORK`].
    Slow(usize),
    Chunked,
    Events,
    /// No answer.
    Hold,
    /// One gRPC message of this many bytes.
    Unary(usize),
    /// This many of this many bytes.
    Stream(usize, usize),
    /// 404.
    Unknown,
}

impl Route {
    pub(crate) fn of(target: &str, body_bytes: u64) -> Route {
        let path = match target.split_once(BODY_QUERY) {
            Some((path, length)) if length.parse() == Ok(body_bytes) => path,
            _ => target,
        };
        match path {
            "/" | "/0" | "/sink" => Route::Bytes(0),
            "/1k" => Route::Bytes(1 << 10),
            "/64k" => Route::Bytes(64 << 10),
            "/1m" => Route::Bytes(1 << 20),
            "/5ms" => Route::Slow(1 << 10),
            "/chunked" => Route::Chunked,
            "/events" => Route::Events,
            "/hold" => Route::Hold,
            "/bench/Unary" => Route::Unary(1 << 10),
            "/bench/Stream" => Route::Stream(100, 128),
            _ => Route::Unknown,
        }
    }
}
