//! Tells the activators when the app first becomes ready.
//!
//! The activators would otherwise learn the pod's address from the API server, up to a second later. A failed
//! announcement costs only that second.

use crate::Config;
use crate::push::{self, USER_AGENT};
use crate::readiness::Target;
use crate::sidecar::Sidecar;
use http::Request;
use http::header::HOST;
use http_body::Body as _;
use http_proxy::body::Body;
use http_proxy::client::delivery::Delivery;
use http_proxy::protocol::grpc::{self, Call};
use http_proxy::server::worker::Worker;
use model::compat::Compat;
use policy::admission::retry::Repeat;
use proto::readiness::{ANNOUNCE, Announcement};
use runtime::config::token;
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

/// The shortest pause between two probes of the starting app.
const PROBE_PAUSE_MIN: Duration = Duration::from_millis(5);
/// The longest pause between two probes of the starting app.
const PROBE_PAUSE_MAX: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// How many times an announcement is tried at each activator.
const ATTEMPTS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The size limit of an activator's response. A valid response is empty.
const RESPONSE_BYTES_MAX: usize = 64;

/// Where Knative mounts a service account token if its setting `queue-sidecar-token-audiences` lists `zeroscale.dev`.
const KNATIVE_TOKEN: &str = "/var/run/secrets/tokens/zeroscale.dev";
/// The port of Knative's `activator-service` on which Zeroscale's activators list themselves.
const KNATIVE_LIST_PORT: u16 = 8008;
const LIST_BYTES_MAX: usize = 4096;

/// Where the sidecar finds the activators, and the token that it sends to them.
pub(crate) struct Activators {
    /// The DNS name and port at which the discovery starts.
    name: Target,
    discovery: Discovery,
    token_file: Option<PathBuf>,
}

enum Discovery {
    /// The name resolves to the addresses of all activators.
    Dns,
    /// The name leads to one activator, which serves a list of all activators.
    List,
}

impl Activators {
    /// Returns the configured activators, or else those in Knative's namespace. Returns `None` if this sidecar does
    /// not announce its readiness.
    pub(crate) fn from_config(config: &Config) -> Option<Activators> {
        if let Some(name) = config.announce_to.clone() {
            return Some(Activators { name, discovery: Discovery::Dns, token_file: config.token_file.clone() });
        }
        let namespace = config.knative_namespace.as_ref()?;
        if config.compat == Compat::Strict || !Path::new(KNATIVE_TOKEN).exists() {
            return None;
        }
        let name = Target { host: format!("activator-service.{namespace}.svc"), port: KNATIVE_LIST_PORT };
        Some(Activators { name, discovery: Discovery::List, token_file: Some(KNATIVE_TOKEN.into()) })
    }

    async fn addresses(&self, worker: &Worker) -> Result<BTreeSet<SocketAddr>, String> {
        let resolved = push::resolve(&self.name).await.map_err(|error| error.to_string())?;
        match self.discovery {
            Discovery::Dns => Ok(resolved),
            Discovery::List => {
                let Some(service) = resolved.first() else { return Ok(BTreeSet::new()) };
                timeout(CALL_TIMEOUT, self.fetch_list(*service, worker)).await.map_err(|elapsed| elapsed.to_string())?
            }
        }
    }

    /// Fetches the activators' addresses, one per line. Knative's own activator responds with a 404, whose body yields
    /// an empty list.
    async fn fetch_list(&self, service: SocketAddr, worker: &Worker) -> Result<BTreeSet<SocketAddr>, String> {
        let request = Request::get("/activators").header(HOST, &self.name.host).body(Body::empty());
        let request = request.map_err(|error| error.to_string())?;
        let response = worker.pool().deliver(service, request, &mut Delivery::new(Repeat::Never)).await;
        let mut body = response.map_err(|error| error.to_string())?.into_body();
        let mut text = Vec::new();
        while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
            let frame = frame.map_err(|error| error.to_string())?;
            text.extend(frame.into_data().unwrap_or_default());
            if text.len() > LIST_BYTES_MAX {
                return Err("the list is too long".to_owned());
            }
        }
        Ok(String::from_utf8_lossy(&text).lines().filter_map(|line| line.parse().ok()).collect())
    }
}

/// Probes the app until it is ready, and then tells each activator. The activators are looked up while the app starts.
pub(crate) async fn run(sidecar: Arc<Sidecar>, worker: Worker, activators: Activators) {
    let ready = watch::Sender::new(false);
    let probing = async {
        wait_until_ready(&sidecar, &worker).await;
        ready.send_replace(true);
    };
    let announcing = async {
        let addresses = activators.addresses(&worker).await.unwrap_or_else(|error| {
            tracing::warn!(name = activators.name.host, error, "cannot find the activators to announce readiness to");
            BTreeSet::new()
        });
        let mut tasks = JoinSet::new();
        for address in addresses {
            tasks.spawn(announce(sidecar.clone(), address, activators.token_file.clone(), ready.subscribe()));
        }
        tasks.join_all().await;
    };
    tokio::join!(probing, announcing);
}

/// Probes the app until it is ready. Each pause is a hundredth of the time that the start has taken so far.
async fn wait_until_ready(sidecar: &Sidecar, worker: &Worker) {
    let began = Instant::now();
    while !sidecar.probe(worker).await {
        sleep((began.elapsed() / 100).clamp(PROBE_PAUSE_MIN, PROBE_PAUSE_MAX)).await;
    }
}

/// Tells one activator as soon as `ready` becomes true.
async fn announce(
    sidecar: Arc<Sidecar>,
    activator: SocketAddr,
    token_file: Option<PathBuf>,
    mut ready: watch::Receiver<bool>,
) {
    if !*ready.borrow() {
        // An early "not ready" call lets the activator verify the token while the app is still starting.
        let is_ready = false;
        let _ = call(&sidecar, activator, token_file.as_deref(), is_ready).await;
    }
    if ready.wait_for(|ready| *ready).await.is_err() {
        return;
    }
    let is_ready = true;
    for attempt in 1..=ATTEMPTS {
        let Err(error) = call(&sidecar, activator, token_file.as_deref(), is_ready).await else { return };
        if attempt == ATTEMPTS {
            tracing::warn!(%activator, error, "cannot announce readiness");
        } else {
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Sends one announcement on a new connection.
async fn call(sidecar: &Sidecar, activator: SocketAddr, token_file: Option<&Path>, ready: bool) -> Result<(), String> {
    let revision = &sidecar.config.revision;
    let announcement =
        Announcement { namespace: revision.namespace.to_string(), name: revision.name.to_string(), ready };
    let call = Call {
        authority: &activator.to_string(),
        path: ANNOUNCE,
        user_agent: USER_AGENT,
        fields: &token::headers(token_file)?,
        message: &proto::encode(&announcement),
        timeout: CALL_TIMEOUT,
        answer_max: RESPONSE_BYTES_MAX,
    };
    let exchange = async {
        let stream = crate::readiness::connect(&activator.into()).await?;
        grpc::unary(stream, &call).await.map(drop).map_err(|error| error.to_string())
    };
    timeout(CALL_TIMEOUT, exchange).await.map_err(|elapsed| elapsed.to_string())?
}
