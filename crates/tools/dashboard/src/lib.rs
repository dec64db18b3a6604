//! The read-only live page of `zeroscale ui`.
//!
//! The caller polls the status API and passes each response to [`Dashboard::report`]. The `model`
//! folds them into one `service` per row and keeps its `history`. The `server` sends the result to
//! the page, whose sources are in `web/` and whose build is in `assets/`.
//!
//! The page asks for each update, so nothing is ever queued for a viewer.

mod history;
mod model;
mod report;
mod server;
mod service;
pub mod summary;
mod viewers;

use bytes::Bytes;
use http_proxy::server::side;
use model::Model;
use parking_lot::Mutex;
use ring::rand::{SecureRandom, SystemRandom};
use runtime::clock;
use runtime::shutdown::Shutdown;
use status::Document;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::{Notify, watch};
use viewers::Viewers;

/// Reports within this time of an update are combined into the next one.
const UPDATE_GAP: Duration = Duration::from_millis(250);
/// Without reports, viewers still get an update this often, which shows them that we are alive.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// With more services than this, only those that somebody views are polled for their decision log.
const FULL_STATUS_SERVICES_MAX: usize = 50;

/// The page's server and data. Clones share it.
#[derive(Clone)]
pub struct Dashboard(Arc<Shared>);

struct Shared {
    token: String,
    model: Mutex<Model>,
    reported: Notify,
    /// The model's version and its overview as JSON, which all viewers share.
    overview: watch::Sender<(u64, Bytes)>,
    viewers: Mutex<Viewers>,
}

impl Dashboard {
    /// An empty dashboard with a new token. With a `namespace`, it shows only that one's services.
    ///
    /// # Errors
    /// When the system has no random numbers.
    pub fn new(namespace: Option<&str>) -> io::Result<Dashboard> {
        let mut token = [0; 16];
        SystemRandom::new().fill(&mut token).map_err(|_| io::Error::other("cannot generate a token"))?;
        Ok(Dashboard(Arc::new(Shared {
            token: format!("{:032x}", u128::from_be_bytes(token)),
            model: Mutex::new(Model::new(namespace)),
            reported: Notify::new(),
            overview: watch::Sender::default(),
            viewers: Mutex::default(),
        })))
    }

    /// The page's URL, with the token, when it is served at `address`.
    pub fn url(&self, address: SocketAddr) -> String {
        format!("http://{address}/?token={}", self.0.token)
    }

    /// The path and query to request from the sources. Only the services that somebody views come with their output.
    pub fn status_path(&self) -> String {
        let is_brief = self.0.model.lock().service_count() > FULL_STATUS_SERVICES_MAX;
        let viewers = self.0.viewers.lock();
        let logs = viewers.services().map(|service| ("log", service));
        let start = if is_brief { "brief" } else { "" };
        format!("/status?{}", form_urlencoded::Serializer::new(start.to_owned()).extend_pairs(logs).finish())
    }

    /// Takes the body of a source's `/status`, or the reason why there is none.
    pub fn report(&self, source: &str, body: Result<&[u8], String>) {
        let document = body.and_then(Document::parse);
        self.0.model.lock().report(source, document);
        self.0.reported.notify_one();
    }

    /// Notes that a source no longer exists.
    pub fn remove(&self, source: &str) {
        self.0.model.lock().remove(source, now());
    }

    /// Serves the page until the future is dropped.
    pub async fn serve(&self, listener: TcpListener) {
        let shared = self.0.clone();
        let respond = move |request: http::Request<_>| server::respond(shared.clone(), request.into_parts().0);
        tokio::join!(self.publish(), side::serve(listener, Shutdown::new(), respond));
    }

    async fn publish(&self) {
        loop {
            let overview = {
                let mut model = self.0.model.lock();
                model.update(now());
                (model.version(), model.overview().into())
            };
            self.0.overview.send_replace(overview);
            tokio::time::sleep(UPDATE_GAP).await;
            let _ = tokio::time::timeout(HEARTBEAT - UPDATE_GAP, self.0.reported.notified()).await;
        }
    }
}

/// Seconds since the Unix epoch, on the monotonic clock.
fn now() -> f64 {
    clock::now().unix_millis() as f64 / 1000.0
}

/// One line for each service in these documents.
pub fn summaries(documents: impl IntoIterator<Item = Document>) -> Vec<summary::Summary> {
    let mut model = Model::new(None);
    for (number, document) in documents.into_iter().enumerate() {
        model.report(&number.to_string(), Ok(document));
    }
    model.summaries()
}
