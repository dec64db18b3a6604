//! The probe that shows an activator behind a revision's public Service, before its last pods go.

use bytes::Bytes;
use http::header::{HOST, USER_AGENT};
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use knative::pa::PodAutoscaler;
use knative::sks::Protocol;
use plumbing::message::headers::NETWORK_PROBE;
use std::time::Duration;
use tokio::net::TcpStream;

const TIMEOUT: Duration = Duration::from_secs(3);
const BODY_BYTES_MAX: usize = 1024;
/// The probe header's value, which only an activator returns as the body.
const ACTIVATOR: &str = "activator";

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Each probe uses a new connection, so it meets the Service's current endpoints.
pub(super) async fn reaches_activator(pa: &PodAutoscaler) -> Result<(), String> {
    let port = if pa.spec.protocol == Protocol::H2c { 81 } else { 80 };
    // The pod's search path adds the cluster's domain.
    let host = format!("{}.{}.svc:{port}", pa.status.service_name, pa.meta.namespace);
    let result = tokio::time::timeout(TIMEOUT, exchange(&host)).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    result.map_err(|error| format!("the probe of {host} reached no activator, so the last pods stay: {error}"))
}

async fn exchange(host: &str) -> Result<(), Error> {
    let request = Request::get("/healthz")
        .header(HOST, host)
        .header(USER_AGENT, "Knative-Autoscaling-Probe")
        .header(NETWORK_PROBE, ACTIVATOR)
        .body(Empty::<Bytes>::new())?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(TcpStream::connect(host).await?)).await?;
    let check = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, BODY_BYTES_MAX).collect().await?.to_bytes();
        if head.status == StatusCode::OK && body == ACTIVATOR {
            Ok(())
        } else {
            Err::<(), Error>(format!("something else responded with {}", head.status).into())
        }
    };
    // The connection ends when `check` drops the sender.
    tokio::join!(check, connection).0
}
