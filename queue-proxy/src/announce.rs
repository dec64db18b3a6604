//! Reports the app's first readiness to the activators, which would otherwise
//! learn the pod's address from the API server up to a second later. A failure
//! costs only that second.

use crate::Options;
use crate::push::{self, AGENT};
use crate::readiness::Target;
use crate::sidecar::Sidecar;
use http::Request;
use http::header::HOST;
use http_proxy::body::Body;
use http_proxy::client::delivery::Delivery;
use http_proxy::protocol::grpc::{self, Call};
use http_proxy::server::worker::Worker;
use hyper::body::Body as _;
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

/// The app is probed every hundredth of the time that it has taken so far, within these bounds.
const PROBE_PAUSE: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(500));
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const ATTEMPTS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The reply is empty.
const REPLY_BYTES_MAX: usize = 64;

/// Where Knative mounts the token when `queue-sidecar-token-audiences` names our audience.
const KNATIVE_TOKEN: &str = "/var/run/secrets/tokens/zeroscale.dev";
/// The port of Knative's `activator-service` on which our activators list themselves.
const KNATIVE_LIST_PORT: u16 = 8008;
const LIST_BYTES_MAX: usize = 4096;

/// How the activators are found.
pub(crate) struct Activators {
    name: Target,
    /// The name leads to one activator, which lists all. Otherwise it resolves to all.
    lists: bool,
    token_file: Option<PathBuf>,
}

impl Activators {
    pub(crate) fn of(options: &Options, compat: Compat) -> Option<Activators> {
        if let Some(name) = options.announce_to.clone() {
            return Some(Activators { name, lists: false, token_file: options.token_file.clone() });
        }
        let host = format!("activator-service.{}.svc", options.knative_namespace.as_ref()?);
        let name = Target { host, port: KNATIVE_LIST_PORT };
        let token_file = Some(KNATIVE_TOKEN.into());
        (compat == Compat::Better && Path::new(KNATIVE_TOKEN).exists()).then_some(Activators {
            name,
            lists: true,
            token_file,
        })
    }

    async fn addresses(&self, worker: &Worker) -> Result<BTreeSet<SocketAddr>, String> {
        let resolved = push::resolve(&self.name).await.map_err(|error| error.to_string())?;
        if !self.lists {
            return Ok(resolved);
        }
        let Some(service) = resolved.first() else { return Ok(resolved) };
        timeout(CALL_TIMEOUT, self.list(*service, worker)).await.map_err(|elapsed| elapsed.to_string())?
    }

    /// Knative's own activator responds with 404, which is an empty list.
    async fn list(&self, service: SocketAddr, worker: &Worker) -> Result<BTreeSet<SocketAddr>, String> {
        let request = Request::get("/activators").header(HOST, &self.name.host).body(Body::empty());
        let request = request.map_err(|error| error.to_string())?;
        let sent = worker.pool().deliver(service, request, &mut Delivery::new(Repeat::Never)).await;
        let mut body = sent.map_err(|error| error.to_string())?.into_body();
        let mut text = Vec::new();
        while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
            text.extend(frame.map_err(|error| error.to_string())?.into_data().unwrap_or_default());
            if text.len() > LIST_BYTES_MAX {
                return Err("the list is too long".to_owned());
            }
        }
        Ok(String::from_utf8_lossy(&text).lines().filter_map(|line| line.parse().ok()).collect())
    }
}

pub(crate) async fn run(sidecar: Arc<Sidecar>, worker: Worker, activators: Activators) {
    let ready = watch::Sender::new(false);
    let probing = async {
        let began = Instant::now();
        while !sidecar.probe(&worker).await {
            sleep((began.elapsed() / 100).clamp(PROBE_PAUSE.0, PROBE_PAUSE.1)).await;
        }
        ready.send_replace(true);
    };
    let announcing = async {
        let addresses = activators.addresses(&worker).await.unwrap_or_else(|error| {
            tracing::warn!(name = activators.name.host, error, "cannot find the activators to announce readiness to");
            Default::default()
        });
        let to = |address| announce(sidecar.clone(), address, activators.token_file.clone(), ready.subscribe());
        addresses.into_iter().map(to).collect::<JoinSet<()>>().join_all().await;
    };
    tokio::join!(probing, announcing);
}

async fn announce(
    sidecar: Arc<Sidecar>,
    activator: SocketAddr,
    token: Option<PathBuf>,
    mut ready: watch::Receiver<bool>,
) {
    if !*ready.borrow() {
        // Has the token reviewed while the app starts.
        let _ = call(&sidecar, activator, token.as_deref(), false).await;
    }
    if ready.wait_for(|ready| *ready).await.is_err() {
        return;
    }
    for attempt in 1..=ATTEMPTS {
        match call(&sidecar, activator, token.as_deref(), true).await {
            Ok(()) => return,
            Err(error) if attempt == ATTEMPTS => tracing::warn!(%activator, error, "cannot announce readiness"),
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}

async fn call(sidecar: &Sidecar, activator: SocketAddr, token: Option<&Path>, ready: bool) -> Result<(), String> {
    let service = &sidecar.config.revision;
    let announcement = Announcement { namespace: service.namespace.to_string(), name: service.name.to_string(), ready };
    let call = Call {
        authority: &activator.to_string(),
        path: ANNOUNCE,
        user_agent: AGENT,
        fields: &token::headers(token)?,
        message: &proto::encode(&announcement),
        timeout: CALL_TIMEOUT,
        answer_max: REPLY_BYTES_MAX,
    };
    let exchange = async {
        let stream = crate::readiness::connect(&activator.into()).await?;
        grpc::unary(stream, &call).await.map(drop).map_err(|error| error.to_string())
    };
    timeout(CALL_TIMEOUT, exchange).await.map_err(|elapsed| elapsed.to_string())?
}
