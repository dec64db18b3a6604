//! The demo's load generator, on its own thread. It is open-loop: a slow response does not
//! delay later requests.

use super::schedule::Schedule;
use super::tally::Tally;
use http::{HeaderMap, Request};
use http_proxy::client::simple::{SimpleClient, read_body};
use http_proxy::message::headers::{COLD_START, REASON};
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Requests beyond this limit wait for a connection, which counts toward their latency.
const CONNECTIONS_MAX: usize = 256;
/// A request that takes longer counts as lost.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The sample app responds with one line.
const BODY_BYTES_MAX: usize = 1 << 20;

/// Starts sending. The receiver resolves when the last request has finished.
pub(crate) fn start(
    address: SocketAddr,
    schedule: Schedule,
    tally: Arc<Tally>,
    stop: CancellationToken,
) -> io::Result<oneshot::Receiver<()>> {
    let (over, ended) = oneshot::channel();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    std::thread::Builder::new().name("load".to_owned()).spawn(move || {
        runtime.block_on(async {
            tokio::select! {
                () = drive(address, schedule, tally) => drop(over.send(())),
                () = stop.cancelled() => {}
            }
        });
    })?;
    Ok(ended)
}

async fn drive(address: SocketAddr, schedule: Schedule, tally: Arc<Tally>) {
    let clients = Arc::new(Clients::new(address));
    let begin = Instant::now();
    let mut requests = JoinSet::new();
    for after in schedule.arrivals() {
        let due = begin + after;
        tokio::time::sleep_until(due.into()).await;
        tally.send();
        requests.spawn(one(clients.clone(), tally.clone(), due));
        while requests.try_join_next().is_some() {}
    }
    while requests.join_next().await.is_some() {}
}

/// One request, counted once.
async fn one(clients: Arc<Clients>, tally: Arc<Tally>, due: Instant) {
    match tokio::time::timeout(TIMEOUT, clients.get()).await {
        Ok(Ok(Outcome { good: true, cold_start, .. })) => tally.complete(due, cold_start),
        Ok(Ok(Outcome { status, .. })) => tally.lose(status),
        Ok(Err(error)) => tally.lose(format!("{error:#}")),
        Err(_) => tally.lose(format!("no response within {TIMEOUT:?}")),
    }
}

struct Outcome {
    good: bool,
    /// The status, and our reason where there is one.
    status: String,
    cold_start: Option<Duration>,
}

/// Keep-alive connections.
struct Clients {
    address: SocketAddr,
    permits: Semaphore,
    idle: Mutex<Vec<SimpleClient>>,
}

impl Clients {
    fn new(address: SocketAddr) -> Clients {
        Clients { address, permits: Semaphore::new(CONNECTIONS_MAX), idle: Mutex::default() }
    }

    async fn get(&self) -> anyhow::Result<Outcome> {
        let _permit = self.permits.acquire().await?;
        // The most recently used connection, so that surplus ones stay idle.
        let idle = std::iter::from_fn(|| self.idle.lock().pop()).find(|client| !client.is_closed());
        let mut client = match idle {
            Some(client) => client,
            None => SimpleClient::connect(&self.address.to_string()).await?,
        };
        let response = client.send(Request::get("/")).await?;
        let status = response.status();
        let headers = response.headers();
        let reason = text(headers, &REASON).unwrap_or_default();
        let outcome = Outcome {
            good: status.is_success(),
            status: format!("{status} {reason}").trim_end().to_owned(),
            cold_start: text(headers, &COLD_START).and_then(|millis| millis.parse().ok()).map(Duration::from_millis),
        };
        read_body(response, BODY_BYTES_MAX).await?;
        self.idle.lock().push(client);
        Ok(outcome)
    }
}

fn text<'a>(fields: &'a HeaderMap, name: &http::HeaderName) -> Option<&'a str> {
    fields.get(name)?.to_str().ok()
}
