//! Adapts hyper's HTTP/1 requests and upgrades to our types. The connections are in `server::serve::by_hyper` and
//! `client::by_hyper`.

use crate::body::incoming::Incoming;
use crate::message::headers;
use crate::net::socket::Socket;
use crate::protocol::h1::{OnUpgrade, Upgraded};
use bytes::{Bytes, BytesMut};
use http::{Method, Request, Version};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::oneshot;

/// A request's body, and its upgrade handle if it has one.
pub struct Requested {
    pub(crate) body: hyper::body::Incoming,
    upgrade: Mutex<Option<hyper::upgrade::OnUpgrade>>,
}

impl Requested {
    /// The raw connection, once the response accepts a requested upgrade. Only the first call returns it.
    pub(crate) fn on_upgrade(&self) -> Option<OnUpgrade> {
        let granted = self.upgrade.lock().take()?;
        let (sender, receiver) = oneshot::channel();
        tokio::spawn(async move {
            if let Some(upgraded) = granted.await.ok().and_then(of_client) {
                let _ = sender.send(upgraded);
            }
        });
        Some(OnUpgrade::by(receiver))
    }
}

/// Converts a request from hyper.
pub(crate) fn incoming(mut request: Request<hyper::body::Incoming>) -> Request<Incoming> {
    let asks = request.method() == Method::CONNECT
        || (request.version() == Version::HTTP_11 && headers::upgrade_protocol(request.headers()).is_some());
    let upgrade = Mutex::new(asks.then(|| hyper::upgrade::on(&mut request)));
    request.map(|body| Incoming::Hyper(Requested { body, upgrade }))
}

/// Recovers a client's socket from hyper.
fn of_client(upgraded: hyper::upgrade::Upgraded) -> Option<Upgraded> {
    let parts = upgraded.downcast::<TokioIo<Upgraded>>().ok()?;
    let (socket, unread) = parts.io.into_inner().into_socket();
    Some(Upgraded::new(socket, joined(parts.read_buf, unread)))
}

/// Recovers an upstream's socket from hyper.
pub(crate) fn of_server(upgraded: hyper::upgrade::Upgraded) -> Option<Upgraded> {
    let parts = upgraded.downcast::<TokioIo<TcpStream>>().ok()?;
    Some(Upgraded::new(Socket::Plain(parts.io.into_inner()), parts.read_buf))
}

fn joined(first: Bytes, second: Bytes) -> Bytes {
    if second.is_empty() {
        return first;
    }
    let mut both = BytesMut::from(&first[..]);
    both.extend_from_slice(&second);
    both.freeze()
}
