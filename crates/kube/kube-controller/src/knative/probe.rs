//! The probe that shows an activator behind a revision's public Service, before its last pods go.

use http::header::USER_AGENT;
use http::{Request, StatusCode};
use http_proxy::client::simple::{SimpleClient, read_body};
use http_proxy::message::headers::NETWORK_PROBE;
use knative::pa::PodAutoscaler;
use knative::sks::Protocol;
use std::io;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(3);
const BODY_BYTES_MAX: usize = 1024;
/// The probe header's value, which only an activator returns as the body.
const ACTIVATOR: &str = "activator";

/// Each probe uses a new connection, so it meets the Service's current endpoints.
pub(super) async fn reaches_activator(pa: &PodAutoscaler) -> Result<(), String> {
    let port = if pa.spec.protocol == Protocol::H2c { 81 } else { 80 };
    // The pod's search path adds the cluster's domain.
    let host = format!("{}.{}.svc:{port}", pa.status.service_name, pa.meta.namespace);
    let result = tokio::time::timeout(TIMEOUT, exchange(&host)).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    result.map_err(|error| format!("the probe of {host} reached no activator, so the last pods stay: {error}"))
}

async fn exchange(host: &str) -> io::Result<()> {
    let request =
        Request::get("/healthz").header(USER_AGENT, "Knative-Autoscaling-Probe").header(NETWORK_PROBE, ACTIVATOR);
    let response = SimpleClient::connect(host).await?.send(request).await?;
    match (response.status(), read_body(response, BODY_BYTES_MAX).await?) {
        (StatusCode::OK, body) if body == ACTIVATOR => Ok(()),
        (status, _) => Err(io::Error::other(format!("something else responded with {status}"))),
    }
}
