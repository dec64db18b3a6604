//! Polls one endpoint's `/status`. Each has its own task, so a slow one delays no other.

use crate::client::{BODY_BYTES_MAX, Port};
use crate::cluster;
use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use dashboard::Dashboard;
use http::{Request, StatusCode};
use http_proxy::client::simple::{SimpleClient, read_body};
use std::fmt;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const INTERVAL: Duration = Duration::from_millis(500);
/// A large status is polled less often, to bound the work that it costs its source.
const BYTES_PER_SECOND_MAX: f64 = 1e6;
/// The pause after a failure in a cluster, where each new connection goes through the API server.
const CLUSTER_RETRY: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The default of the activator's `METRICS_PROMETHEUS_PORT`.
const ACTIVATOR_PORT: u16 = 9090;

/// Something that serves `/status`.
pub(crate) enum Endpoint {
    Admin(Port),
    Activator { namespace: String, pod: String },
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Endpoint::Admin(port) => port.fmt(f),
            Endpoint::Activator { namespace, pod } => write!(f, "pod {namespace}/{pod}"),
        }
    }
}

pub(super) async fn run(endpoint: Endpoint, dashboard: Dashboard) {
    let name = endpoint.to_string();
    let mut connection = None;
    let in_cluster = matches!(endpoint, Endpoint::Admin(Port::Cluster(..)) | Endpoint::Activator { .. });
    loop {
        let began = Instant::now();
        let status = endpoint.get(&mut connection, &dashboard.status_path()).await;
        let pause = match &status {
            Ok(body) => INTERVAL.max(Duration::from_secs_f64(body.len() as f64 / BYTES_PER_SECOND_MAX)),
            Err(_) if in_cluster => CLUSTER_RETRY,
            Err(_) => INTERVAL,
        };
        dashboard.report(&name, status.as_deref().map_err(|error| format!("{error:#}")));
        tokio::time::sleep_until(began + pause).await;
    }
}

impl Endpoint {
    pub(crate) async fn activators(namespace: &str) -> Result<Vec<Endpoint>, String> {
        let pods = tokio::time::timeout(cluster::TIMEOUT, cluster::activators(namespace)).await;
        let pods =
            pods.map_err(|_| format!("cannot find the activators: no response within {:?}", cluster::TIMEOUT))??;
        Ok(pods.into_iter().map(|pod| Endpoint::Activator { namespace: namespace.to_owned(), pod }).collect())
    }

    /// Keeps a working connection in `kept`, because a port forward is expensive to open.
    pub(crate) async fn get(&self, kept: &mut Option<SimpleClient>, path: &str) -> anyhow::Result<Bytes> {
        let mut connection = match kept.take().filter(|connection| !connection.is_closed()) {
            Some(connection) => connection,
            None => timeout(cluster::TIMEOUT, self.connect()).await.context("cannot connect")??,
        };
        let exchange = timeout(RESPONSE_TIMEOUT, exchange(&mut connection, path)).await;
        let body = exchange.map_err(|_| anyhow!("no response within {RESPONSE_TIMEOUT:?}"))?;
        // An admin socket closes its connection after each response.
        *kept = (body.is_ok() && !matches!(self, Endpoint::Admin(Port::Socket(_)))).then_some(connection);
        match self {
            Endpoint::Activator { .. } => body.with_context(|| {
                format!("no status; does it run Zeroscale's image, with metrics on port {ACTIVATOR_PORT}?")
            }),
            Endpoint::Admin(_) => body,
        }
    }

    async fn connect(&self) -> anyhow::Result<SimpleClient> {
        match self {
            Endpoint::Admin(port) => port.connect().await?.context("not running"),
            Endpoint::Activator { namespace, pod } => {
                let stream = cluster::connect_to(namespace, pod, ACTIVATOR_PORT).await.map_err(anyhow::Error::msg)?;
                Ok(SimpleClient::over(stream, "localhost").await?)
            }
        }
    }
}

async fn exchange(connection: &mut SimpleClient, path: &str) -> anyhow::Result<Bytes> {
    let response = connection.send(Request::get(path)).await?;
    ensure!(response.status() == StatusCode::OK, "/status returned {}", response.status());
    Ok(read_body(response, BODY_BYTES_MAX).await?)
}
