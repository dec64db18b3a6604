//! Polls one endpoint's `/status`. Each has its own task, so a slow one delays no other.

use crate::client::{self, Port, Reply};
use crate::cluster;
use anyhow::{Context, anyhow, bail, ensure};
use bytes::Bytes;
use dashboard::Dashboard;
use http::header::HOST;
use http::{Request, StatusCode};
use http_body_util::Empty;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use std::fmt;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

const INTERVAL: Duration = Duration::from_millis(500);
/// A large status is polled less often, to bound the work that it costs its source.
const BYTES_PER_SECOND_MAX: f64 = 1e6;
/// The pause after a failure in a cluster, where each new connection goes through the API server.
const CLUSTER_RETRY: Duration = Duration::from_secs(5);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
const BODY_BYTES_MAX: usize = 256 << 20;
/// The default of the activator's `METRICS_PROMETHEUS_PORT`.
const ACTIVATOR_PORT: u16 = 9090;

type Connection = SendRequest<Empty<Bytes>>;

/// Something that serves `/status`.
pub(super) enum Endpoint {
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
    let (name, mut connection) = (endpoint.to_string(), None);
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
    /// Keeps a working connection in `kept`, because a port forward is expensive to open.
    async fn get(&self, kept: &mut Option<Connection>, path: &str) -> anyhow::Result<Bytes> {
        let mut connection = match (self, kept.take().filter(|connection| !connection.is_closed())) {
            (Endpoint::Admin(socket @ Port::Socket(_)), _) => return get_once(socket, path).await,
            (_, Some(connection)) => connection,
            (_, None) => timeout(cluster::TIMEOUT, self.connect()).await.context("cannot connect")??,
        };
        let exchange = timeout(RESPONSE_TIMEOUT, exchange(&mut connection, path)).await;
        let body = exchange.map_err(|_| anyhow!("no response within {RESPONSE_TIMEOUT:?}"))?;
        *kept = body.is_ok().then_some(connection);
        match self {
            Endpoint::Activator { .. } => body.with_context(|| {
                format!("no status; does it run Zeroscale's image, with metrics on port {ACTIVATOR_PORT}?")
            }),
            Endpoint::Admin(_) => body,
        }
    }

    async fn connect(&self) -> anyhow::Result<Connection> {
        match self {
            Endpoint::Admin(Port::Cluster(namespace, pod)) => {
                handshake(cluster::connect(namespace, pod).await.map_err(anyhow::Error::msg)?).await
            }
            Endpoint::Activator { namespace, pod } => {
                handshake(cluster::connect_to(namespace, pod, ACTIVATOR_PORT).await.map_err(anyhow::Error::msg)?).await
            }
            Endpoint::Admin(port) => {
                handshake(TcpStream::connect(port.to_string()).await.context("cannot connect")?).await
            }
        }
    }
}

/// An admin socket closes its connection after each response.
async fn get_once(socket: &Port, path: &str) -> anyhow::Result<Bytes> {
    match client::get(socket, path, RESPONSE_TIMEOUT).await {
        Reply::Response(StatusCode::OK, body) => Ok(body),
        Reply::Response(code, _) => bail!("/status returned {code}"),
        Reply::Gone => bail!("not running"),
        Reply::Error(error) => bail!("{}", error.trim_start_matches(&format!("{socket}: "))),
    }
}

async fn handshake(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> anyhow::Result<Connection> {
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // Connection errors surface through the request.
    tokio::spawn(connection);
    Ok(sender)
}

async fn exchange(connection: &mut Connection, path: &str) -> anyhow::Result<Bytes> {
    connection.ready().await?;
    let response = connection.send_request(Request::get(path).header(HOST, "localhost").body(Empty::new())?).await?;
    ensure!(response.status() == StatusCode::OK, "/status returned {}", response.status());
    client::read_body(response, BODY_BYTES_MAX).await
}
