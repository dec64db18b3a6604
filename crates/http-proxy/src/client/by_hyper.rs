//! The connection pool of the hyper fallback. Unlike `http1`, it does not learn idle timeouts.

use super::connect::{Connector, Patience};
use super::delivery::Delivery;
use super::http1::IDLE_CONNECTIONS_MAX;
use super::{Received, SendError};
use crate::body::Body;
use crate::client::idle::{IDLE_MAX, IdleLimit, Stake};
use crate::protocol::h1::Break;
use crate::protocol::hyper1::of_server;
use http::{Request, Response, StatusCode, Version};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use policy::admission::retry::Failure;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// How often expired connections are swept while any are idle.
const SWEEP: Duration = Duration::from_secs(5);

pub(super) struct ByHyper {
    connector: Connector,
    idle: Mutex<HashMap<SocketAddr, Vec<Idle>>>,
    some_are_idle: Notify,
}

struct Idle {
    sender: SendRequest<Body>,
    since: Instant,
}

/// Returns a connection to its pool.
pub(super) struct Home {
    pool: Arc<ByHyper>,
    address: SocketAddr,
    sender: SendRequest<Body>,
}

impl Home {
    pub(super) fn put_back(self) {
        self.pool.put(self.address, self.sender);
    }
}

impl ByHyper {
    pub(super) fn new(connector: Connector) -> Arc<ByHyper> {
        Arc::new(ByHyper { connector, idle: Mutex::default(), some_are_idle: Notify::new() })
    }

    pub(super) async fn send(
        self: &Arc<Self>,
        address: SocketAddr,
        mut request: Request<Body>,
        delivery: &mut Delivery,
    ) -> Result<Response<Received>, SendError> {
        *request.version_mut() = Version::HTTP_11;
        let mut again = !delivery.options.patience.is_zero();
        loop {
            let pooled = match delivery.attempts.may_have_been_read() {
                true => None,
                false => self.take(address, delivery.options.stake()).await,
            };
            let (mut sender, was_reused) = match pooled {
                Some(sender) => (sender, true),
                None => match self.connect(address, delivery.patience()).await {
                    Ok(sender) => (sender, false),
                    Err(error) => return Err(SendError::NotSent { error }),
                },
            };
            delivery.options.note_connected();
            let copy = delivery.options.repeatable.then(|| copy_of_head(&request));
            let mut failed = match sender.try_send_request(request).await {
                Ok(response) => return self.on_response(address, sender, response).await,
                Err(failed) => failed,
            };
            let error = failed.error();
            let text = error.to_string();
            let at = place(error);
            request = match (failed.take_message(), copy) {
                (Some(unsent), _) if was_reused || again => unsent,
                (Some(_), _) => return Err(SendError::NotSent { error: text }),
                (None, Some(copy)) if at == Break::BeforeAnswer => {
                    if !delivery.retries(Failure::Dropped { was_reused }, true, &self.connector.wheel).await {
                        return Err(SendError::Broken { error: text, at });
                    }
                    copy
                }
                (None, _) => return Err(SendError::Broken { error: text, at }),
            };
            again &= was_reused;
        }
    }

    async fn on_response(
        self: &Arc<Self>,
        address: SocketAddr,
        sender: SendRequest<Body>,
        mut response: Response<hyper::body::Incoming>,
    ) -> Result<Response<Received>, SendError> {
        let mut upgraded = None;
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            upgraded = hyper::upgrade::on(&mut response).await.ok().and_then(of_server);
        }
        let home = Home { pool: self.clone(), address, sender };
        Ok(response.map(|body| Received::by_hyper(body, home, upgraded)))
    }

    async fn connect(&self, address: SocketAddr, patience: Patience) -> Result<SendRequest<Body>, String> {
        let made = self.connector.connect(address, patience).await?;
        let (mut sender, driver) =
            http1::handshake(TokioIo::new(made.stream)).await.map_err(|error| error.to_string())?;
        tokio::spawn(async move {
            let _fd = made.fd;
            if let Err(error) = driver.with_upgrades().await {
                tracing::debug!(%address, %error, "a connection to a pod or app ended with an error");
            }
        });
        sender.ready().await.map_err(|error| error.to_string())?;
        Ok(sender)
    }

    async fn take(&self, address: SocketAddr, stake: Stake) -> Option<SendRequest<Body>> {
        loop {
            let mut idle = self.pop(address)?;
            if idle.since.elapsed() > IdleLimit::default().reuse_max(stake) {
                // The remaining connections are older still.
                return None;
            }
            if idle.sender.ready().await.is_ok() {
                return Some(idle.sender);
            }
        }
    }

    fn pop(&self, address: SocketAddr) -> Option<Idle> {
        self.idle.lock().get_mut(&address)?.pop()
    }

    fn put(&self, address: SocketAddr, sender: SendRequest<Body>) {
        if sender.is_closed() {
            return;
        }
        let mut all = self.idle.lock();
        let idle = all.entry(address).or_default();
        if idle.len() < IDLE_CONNECTIONS_MAX {
            idle.push(Idle { sender, since: Instant::now() });
        }
        self.some_are_idle.notify_one();
    }

    /// See [`super::Pool::sweep`].
    pub(super) async fn sweep(&self) {
        loop {
            self.some_are_idle.notified().await;
            while self.sweep_once() {
                self.connector.wheel.sleep(SWEEP).await;
            }
        }
    }

    /// Returns whether any idle connections remain.
    fn sweep_once(&self) -> bool {
        let mut all = self.idle.lock();
        all.retain(|_, idle| {
            idle.retain(|idle| !idle.sender.is_closed() && idle.since.elapsed() < IDLE_MAX);
            !idle.is_empty()
        });
        !all.is_empty()
    }
}

fn copy_of_head(request: &Request<Body>) -> Request<Body> {
    let mut copy = Request::new(Body::empty());
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.version_mut() = request.version();
    *copy.headers_mut() = request.headers().clone();
    copy
}

fn place(error: &hyper::Error) -> Break {
    if error.is_parse() {
        Break::Answer
    } else if error.is_user() {
        Break::RequestBody
    } else {
        Break::BeforeAnswer
    }
}
