//! The released `h1::Handler` trait, and the functions that serve a connection with one.

use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use http_proxy::net::socket::Socket;
use http_proxy::protocol::h1::{ConnectionOptions, DisconnectHint, Guess, Incoming, Settings};
use http_proxy::released::fast_request::{FastRequest, Rules};
use http_proxy::released::handler::{self, Answered, End, RequestHandler, Resumed};
use http_proxy::scheduling::wheel::Wheel;
use std::fmt::Display;
use std::time::Duration;

/// What the server needs from the connection's owner.
pub struct Conditions<'c, G> {
    pub settings: &'c Settings,
    /// Timers of the worker that it runs on.
    pub wheel: &'c Wheel,
    /// Decides whether a client has disconnected. Called at EOF, then every 25 ms while that is
    /// unclear. `|_| Guess::Here` serves until a write fails.
    pub gone: G,
    /// How to rewrite fast requests; `None` disables the fast path.
    pub plain: Option<Rules>,
}

pub trait Handler<B> {
    /// Handles a request on the general path.
    fn whole(&self, request: Request<Incoming>) -> impl Future<Output = Response<B>>;

    /// How long an idle connection stays open during a drain.
    fn linger(&self) -> Duration {
        Duration::ZERO
    }

    /// Handles a fast request; required if [`Conditions::plain`] is set. `None` closes the
    /// connection.
    fn plain(&self, request: FastRequest) -> impl Future<Output = Option<Answered<B>>> {
        drop(request);
        std::future::ready(None)
    }
}

impl<H, F, B> Handler<B> for H
where
    H: Fn(Request<Incoming>) -> F,
    F: Future<Output = Response<B>>,
{
    fn whole(&self, request: Request<Incoming>) -> impl Future<Output = Response<B>> {
        self(request)
    }
}

/// Serves a connection. Once `drain` is ready the current request is the last.
pub fn serve<H, B, G, D>(
    socket: impl Into<Socket>,
    conditions: Conditions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<B>>
where
    H: Handler<B>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    handler::serve(socket.into(), conditions.into_parts(), drain, Adapter(handler))
}

/// Responds to a queued request, then continues like [`serve`].
pub fn resume<H, B, G, D>(
    resumed: Resumed<B>,
    conditions: Conditions<'_, G>,
    drain: D,
    handler: H,
) -> impl Future<Output = End<B>>
where
    H: Handler<B>,
    B: Body<Data = Bytes> + Unpin,
    B::Error: Display,
    G: Fn(DisconnectHint) -> Guess,
    D: Future<Output = ()> + Unpin,
{
    handler::resume(resumed, conditions.into_parts(), drain, Adapter(handler))
}

impl<'c, G> Conditions<'c, G> {
    fn into_parts(self) -> (ConnectionOptions<'c, G>, Option<Rules>) {
        let Conditions { settings, wheel, gone, plain } = self;
        (ConnectionOptions { settings, wheel, gone, idle_seconds: None }, plain)
    }
}

struct Adapter<H>(H);

impl<B, H: Handler<B>> RequestHandler<B> for Adapter<H> {
    fn general(&self, request: Request<Incoming>) -> impl Future<Output = Response<B>> {
        self.0.whole(request)
    }

    fn linger(&self) -> Duration {
        self.0.linger()
    }

    fn fast(&self, request: FastRequest) -> impl Future<Output = Option<Answered<B>>> {
        self.0.plain(request)
    }
}
