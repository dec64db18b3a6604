//! Sends one scrape request to a pod or a Service.

use super::answer::{BODY_BYTES_MAX, CONTENT_TYPE, Fault, check_head, read_body};
use bytes::Bytes;
use http::header::{ACCEPT, CONNECTION, HOST, HeaderName, HeaderValue};
use http::{Method, Request, Uri};
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::client::delivery::Delivery;
use http_proxy::client::{Received, SendError};
use http_proxy::server::worker::Worker;
use model::compat::Compat;
use policy::admission::retry::Repeat;
use policy::scaling::capacity::Responses;
use proto::stats::Stat;
use runtime::net::fds::Room;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::lookup_host;
use tokio::sync::Semaphore;

/// Knative's timeout for a request, including the time to connect.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const HEAD_BYTES_MAX: usize = 8 << 10;
/// Maximum concurrent DNS lookups.
const LOOKUPS_MAX: usize = 32;
const PATH: &str = "/metrics";

/// Makes a mesh route the request to the addressed pod.
const PASSTHROUGH: HeaderName = HeaderName::from_static("k-passthrough-lb");
/// Knative's name for that header when scraping.
const PASSTHROUGH_STRICT: HeaderName = HeaderName::from_static("knative-direct-lb");

/// A stat, and the count of responses that our sidecars add.
pub(super) type Scraped = (Stat, Option<Responses>);

pub(super) enum Destination {
    /// A pod, over a pooled connection, with the `Host` to use in a mesh.
    Pod(SocketAddr, Option<String>),
    /// `HOST:PORT`, over a new connection so that another pod may respond.
    Service(String),
}

/// Clones share the connection pool and the lookup limit.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) worker: Worker,
    compat: Compat,
    lookups: Arc<Semaphore>,
}

impl Client {
    pub(super) fn new(worker: Worker, compat: Compat) -> Client {
        Client { worker, compat, lookups: Arc::new(Semaphore::new(LOOKUPS_MAX)) }
    }

    pub(super) async fn scrape(self, destination: Destination) -> Result<Scraped, Fault> {
        tokio::select! {
            result = exchange(&self, destination) => result,
            () = self.worker.wheel().sleep(REQUEST_TIMEOUT) => Err(Fault::Timeout),
        }
    }

    /// Resolves a host. A lookup cannot be cancelled and occupies a thread, so it holds its permit until it ends.
    async fn look_up(&self, host: String) -> Result<SocketAddr, Fault> {
        let permit = self.lookups.clone().try_acquire_owned().map_err(|_| Fault::Connect)?;
        let found = tokio::spawn(async move {
            let _permit = permit;
            lookup_host(host).await.ok().and_then(|mut found| found.next())
        });
        found.await.ok().flatten().ok_or(Fault::Connect)
    }
}

async fn exchange(client: &Client, destination: Destination) -> Result<Scraped, Fault> {
    let Client { worker, compat, .. } = client;
    let (address, request) = match destination {
        Destination::Pod(address, host) => (address, to_pod(address, host, *compat)?),
        Destination::Service(host) => {
            let address = client.look_up(host.clone()).await?;
            let mut request = question(&host)?;
            request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            (address, request)
        }
    };
    let mut delivery = Delivery { head_bytes_max: Some(HEAD_BYTES_MAX), ..Delivery::new(Repeat::AfterReuse) };
    let response = worker.pool().deliver(address, request, &mut delivery).await.map_err(fault)?;
    let checked = check_head(response.status(), response.headers());
    let mut received = response.into_body();
    // Read the body of a rejected response too, so that the connection can be reused.
    let (body, ended) = read(&mut received).await?;
    if ended && worker.fds().room() == Room::Free {
        received.put_back();
    }
    checked?;
    Ok((read_body(&body, *compat)?, proto::responses::find(&body)))
}

fn to_pod(address: SocketAddr, host: Option<String>, compat: Compat) -> Result<Request<Body>, Fault> {
    let Some(host) = host else { return question(&address.to_string()) };
    let mut request = question(&host)?;
    let name = if compat == Compat::Strict { PASSTHROUGH_STRICT } else { PASSTHROUGH };
    request.headers_mut().insert(name, HeaderValue::from_static("true"));
    Ok(request)
}

/// Builds a scrape request with the given `Host`.
///
/// # Errors
/// [`Fault::Connect`] if `host` is not a valid header value.
pub fn question(host: &str) -> Result<Request<Body>, Fault> {
    let mut request = Request::new(Body::empty());
    *request.method_mut() = Method::GET;
    *request.uri_mut() = Uri::from_static(PATH);
    let fields = request.headers_mut();
    fields.insert(HOST, HeaderValue::try_from(host).map_err(|_| Fault::Connect)?);
    fields.insert(ACCEPT, HeaderValue::from_static(CONTENT_TYPE));
    Ok(request)
}

/// Reads a body until it exceeds [`BODY_BYTES_MAX`], and returns whether it ended.
async fn read(received: &mut Received) -> Result<(Vec<u8>, bool), Fault> {
    let mut body = Vec::new();
    while body.len() <= BODY_BYTES_MAX {
        if received.is_end_stream() {
            return Ok((body, true));
        }
        match poll_fn(|cx| Pin::new(&mut *received).poll_frame(cx)).await {
            None => return Ok((body, true)),
            Some(Ok(frame)) => {
                let data: Bytes = frame.into_data().unwrap_or_default();
                body.extend_from_slice(&data[..data.len().min(BODY_BYTES_MAX + 1)]);
            }
            Some(Err(_)) => return Err(Fault::Broken),
        }
    }
    Ok((body, false))
}

fn fault(error: SendError) -> Fault {
    match error {
        SendError::NotSent { .. } => Fault::Connect,
        SendError::Broken { .. } | SendError::OtherVersion { .. } => Fault::Broken,
    }
}
