//! One probe attempt, on its own connection.

use super::spec::{Check, Target};
use super::{get, grpc};
use model::compat::Compat;
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::net::TcpStream;

/// Why the app is not ready, in one line.
#[derive(Debug)]
pub(crate) enum ProbeError {
    /// The attempt never reached the app.
    Connect(String),
    /// The app was reached, or the attempt timed out.
    Failed(String),
}

impl ProbeError {
    pub(super) fn into_text(self) -> String {
        let (ProbeError::Connect(text) | ProbeError::Failed(text)) = self;
        text
    }
}

/// The settings of an attempt, besides the probe itself.
pub(crate) struct AttemptSettings<'a> {
    /// The mode. In strict mode HTTP probes have Knative's flaws.
    pub(crate) compat: Compat,
    /// Whether HTTP probes try HTTP/2 first.
    pub(crate) detect_http2: bool,
    /// Whether HTTP probes follow redirects, as the kubelet does. In an embedded sidecar a redirect passes instead,
    /// as it does when `zeroscale` itself probes a starting app.
    pub(crate) follows_redirects: bool,
    /// Whether the app has shown that it speaks only HTTP/1.
    pub(crate) http1_only: &'a AtomicBool,
    /// The attempt's timeout, which a gRPC probe sends as `grpc-timeout`. The caller enforces it by dropping the
    /// attempt.
    pub(crate) timeout: Duration,
    /// When to stop reading a response body. This comes before the timeout, so that a slow body cannot fail the probe.
    pub(crate) body_deadline: tokio::time::Instant,
}

/// Probes once.
pub(crate) async fn attempt(check: &Check, settings: &AttemptSettings<'_>) -> Result<(), ProbeError> {
    match check {
        Check::Tcp(target) => connect(target).await.map(drop).map_err(ProbeError::Connect),
        Check::Http(probe) => get::check(probe, settings).await,
        Check::Grpc { target, service } => grpc::check(target, service, settings.timeout).await,
        Check::Exec => Err(ProbeError::Failed("exec probe not supported".to_owned())),
        Check::Nothing => Err(ProbeError::Failed("no probe found".to_owned())),
    }
}

/// Connects to `target`. If its host is a name, the addresses are tried in order.
pub(crate) async fn connect(target: &Target) -> Result<TcpStream, String> {
    let authority = target.authority();
    let stream = match ip_without_lookup(&target.host) {
        Some(ip) => http_proxy::client::dial(SocketAddr::new(ip, target.port)).await,
        None => runtime::net::dns::connect(&authority).await,
    };
    let stream = stream.map_err(|error| format!("dial tcp {authority}: connect: {}", describe(&error)))?;
    let _ = stream.set_nodelay(true);
    Ok(stream)
}

fn ip_without_lookup(host: &str) -> Option<IpAddr> {
    if host == "localhost" { Some(IpAddr::from([127, 0, 0, 1])) } else { host.parse().ok() }
}

/// Describes a connection error in the words that Go, and so Knative, uses.
fn describe(error: &Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        ErrorKind::TimedOut => "connection timed out".to_owned(),
        ErrorKind::HostUnreachable => "no route to host".to_owned(),
        ErrorKind::NetworkUnreachable => "network is unreachable".to_owned(),
        _ => error.to_string(),
    }
}
