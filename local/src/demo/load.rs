//! The demo's load generator, on its own thread. It is open-loop: a slow response does not
//! delay later requests.

use super::schedule::Schedule;
use super::tally::Tally;
use bytes::Bytes;
use http::header::HOST;
use http::{HeaderMap, Request};
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use plumbing::message::headers::{COLD_START, REASON};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Requests beyond this limit wait for a connection, which counts toward their latency.
const CONNECTIONS_MAX: usize = 256;
/// A request that takes longer counts as lost.
const TIMEOUT: Duration = Duration::from_secs(30);

type Client = SendRequest<Empty<Bytes>>;

/// Starts sending. The receiver resolves when the last request has finished.
///
/// # Errors
/// When the thread or its runtime cannot be made.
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
    idle: Mutex<Vec<Client>>,
}

impl Clients {
    fn new(address: SocketAddr) -> Clients {
        Clients { address, permits: Semaphore::new(CONNECTIONS_MAX), idle: Mutex::default() }
    }

    async fn get(&self) -> anyhow::Result<Outcome> {
        let _permit = self.permits.acquire().await?;
        let mut client = match self.take_idle() {
            Some(client) => client,
            None => self.connect().await?,
        };
        let request = Request::get("/").header(HOST, self.address.to_string()).body(Empty::new())?;
        let (head, mut body) = client.send_request(request).await?.into_parts();
        while let Some(frame) = body.frame().await {
            frame?;
        }
        self.idle().push(client);
        let reason = text(&head.headers, &REASON).unwrap_or_default();
        let cold_start = text(&head.headers, &COLD_START).and_then(|millis| millis.parse().ok());
        Ok(Outcome {
            good: head.status.is_success(),
            status: format!("{} {reason}", head.status).trim_end().to_owned(),
            cold_start: cold_start.map(Duration::from_millis),
        })
    }

    async fn connect(&self) -> anyhow::Result<Client> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let (client, connection) = http1::handshake(TokioIo::new(stream)).await?;
        // Connection errors surface through the request.
        tokio::spawn(connection);
        Ok(client)
    }

    /// Takes the most recently used connection, so that surplus ones stay idle.
    fn take_idle(&self) -> Option<Client> {
        let mut idle = self.idle();
        idle.retain(|client| !client.is_closed());
        let ready = idle.iter().rposition(Client::is_ready)?;
        Some(idle.remove(ready))
    }

    fn idle(&self) -> std::sync::MutexGuard<'_, Vec<Client>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn text<'a>(fields: &'a HeaderMap, name: &http::HeaderName) -> Option<&'a str> {
    fields.get(name)?.to_str().ok()
}
