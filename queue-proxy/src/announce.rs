//! Reports the app's first readiness to the activators, which would otherwise
//! learn the pod's address from the API server up to a second later. A failure
//! costs only that second.

use crate::push::{self, AGENT};
use crate::readiness::Target;
use crate::sidecar::Sidecar;
use plumbing::config::token;
use plumbing::protocol::grpc::{self, Call};
use plumbing::server::worker::Worker;
use proto::readiness::{ANNOUNCE, Announcement};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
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

pub(crate) async fn run(sidecar: Arc<Sidecar>, worker: Worker, activators: Target, token_file: Option<PathBuf>) {
    let ready = watch::Sender::new(false);
    let probing = async {
        let began = Instant::now();
        while !sidecar.prober.ask(&worker, &sidecar.closing).await {
            sleep((began.elapsed() / 100).clamp(PROBE_PAUSE.0, PROBE_PAUSE.1)).await;
        }
        ready.send_replace(true);
    };
    let announcing = async {
        let addresses = push::resolve(&activators).await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot resolve ZEROSCALE_ANNOUNCE_ADDR");
            Default::default()
        });
        let to = |address| announce(sidecar.clone(), address, token_file.clone(), ready.subscribe());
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
