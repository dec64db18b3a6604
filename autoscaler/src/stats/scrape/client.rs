//! Sends one scrape request to a pod or a Service.

use super::answer::{BODY_BYTES_MAX, CONTENT_TYPE, Fault, check_head, read_body as decode_body};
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
use std::time::Duration;

/// Knative's timeout for a request, including the time to connect.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const HEAD_BYTES_MAX: usize = 8 << 10;
const PATH: &str = "/metrics";

/// The header that makes a mesh route the request to the addressed pod.
const PASSTHROUGH: HeaderName = HeaderName::from_static("k-passthrough-lb");
/// The name that Knative's scraper uses instead of [`PASSTHROUGH`].
const PASSTHROUGH_STRICT: HeaderName = HeaderName::from_static("knative-direct-lb");

/// The decoded response to a scrape.
pub(super) struct Scraped {
    pub(super) stat: Stat,
    /// The response counts that our sidecars add.
    pub(super) responses: Option<Responses>,
}

pub(super) enum Destination {
    /// A pod, which is scraped over a pooled connection.
    Pod {
        address: SocketAddr,
        /// The `Host` to send if a mesh must pass the request through to the pod.
        passthrough_host: Option<String>,
    },
    /// A Service's `HOST:PORT`. Each scrape opens a new connection, so that another pod may respond.
    Service(String),
}

/// The HTTP client for scrapes. Clones share the connection pool.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) worker: Worker,
    compat: Compat,
}

impl Client {
    pub(super) fn new(worker: Worker, compat: Compat) -> Client {
        Client { worker, compat }
    }

    /// Scrapes `destination` once, within [`REQUEST_TIMEOUT`].
    pub(super) async fn scrape(self, destination: Destination) -> Result<Scraped, Fault> {
        tokio::select! {
            result = self.send(destination) => result,
            () = self.worker.wheel().sleep(REQUEST_TIMEOUT) => Err(Fault::Timeout),
        }
    }

    async fn send(&self, destination: Destination) -> Result<Scraped, Fault> {
        let (address, request) = match destination {
            Destination::Pod { address, passthrough_host } => {
                (address, pod_request(address, passthrough_host, self.compat)?)
            }
            Destination::Service(host) => {
                let address = self.resolve(host.clone()).await?;
                (address, service_request(&host)?)
            }
        };
        let mut delivery = Delivery { head_bytes_max: Some(HEAD_BYTES_MAX), ..Delivery::new(Repeat::AfterReuse) };
        let response = self.worker.pool().deliver(address, request, &mut delivery).await.map_err(classify)?;
        let head_result = check_head(response.status(), response.headers());
        let mut received = response.into_body();
        // The body of a rejected response is read too, so that the connection can be reused.
        let (body, is_complete) = read_limited(&mut received).await?;
        // The connection returns to the pool only if the process has file descriptors to spare.
        if is_complete && self.worker.fds().room() == Room::Free {
            received.put_back();
        }
        head_result?;
        let stat = decode_body(&body, self.compat)?;
        Ok(Scraped { stat, responses: proto::responses::find(&body) })
    }

    /// Resolves `HOST:PORT` to its first address.
    async fn resolve(&self, host: String) -> Result<SocketAddr, Fault> {
        let addresses = runtime::net::dns::lookup_authority(&host).await.unwrap_or_default();
        addresses.first().copied().ok_or(Fault::Connect)
    }
}

fn pod_request(address: SocketAddr, passthrough_host: Option<String>, compat: Compat) -> Result<Request<Body>, Fault> {
    let Some(host) = passthrough_host else { return question(&address.to_string()) };
    let mut request = question(&host)?;
    let name = if compat == Compat::Strict { PASSTHROUGH_STRICT } else { PASSTHROUGH };
    request.headers_mut().insert(name, HeaderValue::from_static("true"));
    Ok(request)
}

fn service_request(host: &str) -> Result<Request<Body>, Fault> {
    let mut request = question(host)?;
    request.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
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
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::try_from(host).map_err(|_| Fault::Connect)?);
    headers.insert(ACCEPT, HeaderValue::from_static(CONTENT_TYPE));
    Ok(request)
}

/// Reads a body until it ends or exceeds [`BODY_BYTES_MAX`]. Returns the bytes, and whether the body has ended.
async fn read_limited(received: &mut Received) -> Result<(Vec<u8>, bool), Fault> {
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

fn classify(error: SendError) -> Fault {
    match error {
        SendError::NotSent { .. } => Fault::Connect,
        SendError::Broken { .. } | SendError::OtherVersion => Fault::Broken,
    }
}
