//! The requests that bring a dozing app's working set back into memory.

use crate::client::simple::SimpleClient;
use crate::message::headers::KUBELET_PROBE;
use crate::message::request::RequestHead;
use crate::message::secret::{SECRET, Secret};
use crate::server::callee::Callee;
use http::header::{ACCEPT, HOST, USER_AGENT};
use http::request::Builder;
use http::{HeaderValue, Request, StatusCode};
use http_body_util::{BodyExt, Limited};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// The value of `K-Kubelet-Probe` that keeps a sidecar from counting a request.
pub const WARM_UP: HeaderValue = HeaderValue::from_static("warm-up");
/// The first request faults pages in, and later ones reach the code of a warm cache.
const ROUNDS: usize = 3;
const PARALLEL_MAX: usize = 16;
const TIMEOUT: Duration = Duration::from_secs(10);
/// The rest of a larger body is not read.
const BODY_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Debug)]
pub struct WarmUp {
    pub target: Target,
    pub host: String,
    pub paths: Vec<String>,
}

/// Where the requests go.
#[derive(Clone, Debug)]
pub enum Target {
    /// A sidecar with its secret, or an app that has no sidecar.
    Address(SocketAddr, Option<Secret>),
    Callee(Arc<Callee>),
}

impl WarmUp {
    /// Gets each path, `parallel` times at once so as to reach each worker of a prefork server.
    ///
    /// # Errors
    /// The first failure. The other paths are still tried.
    pub async fn send(&self, parallel: usize) -> Result<(), String> {
        let mut result = Ok(());
        for path in &self.paths {
            let warmed = self.warm(path, parallel.clamp(1, PARALLEL_MAX)).await;
            result = result.and(warmed.map_err(|error| format!("the warm-up request GET {path} failed: {error}")));
        }
        result
    }

    async fn warm(&self, path: &str, parallel: usize) -> io::Result<()> {
        for _ in 0..ROUNDS {
            let requests: JoinSet<_> = (0..parallel).map(|_| self.clone().get(path.to_owned())).collect();
            let results = tokio::time::timeout(TIMEOUT, requests.join_all()).await;
            let results = results.map_err(|_| io::Error::other(format!("no response within {TIMEOUT:?}")))?;
            results.into_iter().collect::<io::Result<()>>()?;
        }
        Ok(())
    }

    async fn get(self, path: String) -> io::Result<()> {
        let request = Request::get(path).header(USER_AGENT, "zeroscale-warm-up").header(ACCEPT, "*/*");
        let request = request.header(KUBELET_PROBE, WARM_UP);
        let status = match self.target {
            Target::Address(address, secret) => send_to(address, secret, &self.host, request).await?,
            Target::Callee(sidecar) => {
                let (head, ()) = request.header(HOST, self.host).body(()).map_err(io::Error::other)?.into_parts();
                sidecar.ask(RequestHead::from(&head), BODY_BYTES_MAX).await?
            }
        };
        match status.as_u16() {
            200..400 => Ok(()),
            status => Err(io::Error::other(format!("status {status}"))),
        }
    }
}

async fn send_to(
    address: SocketAddr,
    secret: Option<Secret>,
    host: &str,
    mut request: Builder,
) -> io::Result<StatusCode> {
    let mut client = SimpleClient::over(TcpStream::connect(address).await?, host).await?;
    if let Some(secret) = &secret {
        request = request.header(SECRET, secret.value());
    }
    let (head, body) = client.send(request).await?.into_parts();
    let mut body = Limited::new(body, BODY_BYTES_MAX);
    while let Some(Ok(_)) = body.frame().await {}
    Ok(head.status)
}
