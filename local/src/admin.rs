//! The admin socket: HTTP on a Unix socket that only its owner can open.
//!
//! | job | module |
//! | --- | --- |
//! | the socket directory and its permissions | [`folder`] |
//! | status, metrics and health | [`mod@report`] |
//! | what only this instance can add to `why` | [`why`] |
//! | the pods' memory | [`memory`] |
//! | gauges computed at scrape time | [`gauges`] |
//! | the same metrics on a TCP port | [`metrics_port`] |
//! | logs, and waking, stopping and deploying a service | [`services`] |
//!
//! Its other routes are those of [`admin`].

mod advice;
pub(crate) mod folder;
mod gauges;
mod memory;
pub(crate) mod metrics_port;
pub(crate) mod report;
mod services;
mod why;

use anyhow::Context;
use autoscaler::Autoscaler;
use autoscaler::diagnostics::admin::{self, Page, Reports};
use autoscaler::diagnostics::record::answer as recording;
use autoscaler::diagnostics::why::Explanation;
use http::{Method, Request, StatusCode};
use http_body_util::Either;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
pub(crate) use report::Source;
use runtime::net::accept;
use runtime::shutdown::Shutdown;
pub(crate) use services::Services;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Semaphore;

/// Connections at a time; further ones wait in the socket's backlog.
const CONNECTIONS_MAX: usize = 64;
/// Maximum lifetime of a connection, unless it streams a recording or waits for an action.
const CONNECTION_LIFE: Duration = Duration::from_secs(10);
/// For the head of the request.
const HEAD_TIMEOUT: Duration = Duration::from_secs(2);
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// How often the socket's file is looked for.
const CHECK_EVERY: Duration = Duration::from_secs(10);
/// Time to flush recordings at shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// A socket that is bound but not yet served.
pub(crate) struct Listener {
    socket: Socket,
    services: Option<Services>,
}

/// The admin socket while it is served.
pub(crate) struct Admin {
    shutdown: Shutdown,
    autoscaler: Autoscaler,
}

/// Removes its file when it is dropped.
struct Socket {
    listener: UnixListener,
    path: PathBuf,
}

impl Drop for Socket {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Makes this process's socket, before anything else is started.
///
/// # Errors
/// When the folder is not safe, or the socket cannot be made.
pub(crate) fn open() -> anyhow::Result<Listener> {
    Ok(Listener { socket: bind()?, services: None })
}

fn bind() -> anyhow::Result<Socket> {
    let path = folder::own()?.join(folder::file_name(std::process::id()));
    clear(&path)?;
    let listener =
        UnixListener::bind(&path).with_context(|| format!("cannot create the admin socket {}", path.display()))?;
    let socket = Socket { listener, path };
    // The directory is already private; this protects the socket if it is moved.
    std::fs::set_permissions(&socket.path, std::fs::Permissions::from_mode(0o600))?;
    Ok(socket)
}

/// Removes a stale socket left by an earlier process with the same ID.
fn clear(path: &Path) -> anyhow::Result<()> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    if std::os::unix::net::UnixStream::connect(path).is_ok() {
        anyhow::bail!("the admin socket {} is in use", path.display());
    }
    std::fs::remove_file(path).with_context(|| format!("cannot remove the stale admin socket {}", path.display()))
}

impl Listener {
    /// Also serves the routes of [`services`].
    pub(crate) fn with_services(self, services: Services) -> Listener {
        Listener { services: Some(services), ..self }
    }

    /// Serves requests until the returned handle is closed or dropped.
    pub(crate) fn serve(self, source: Source) -> Admin {
        let shutdown = Shutdown::new();
        let autoscaler = source.autoscaler().clone();
        shutdown.spawn(serve(self.socket, Arc::new(source), self.services, shutdown.clone()));
        Admin { shutdown, autoscaler }
    }
}

impl Admin {
    /// Flushes recordings, closes all connections and removes the socket.
    pub(crate) async fn close(self) {
        self.autoscaler.end_recordings();
        self.shutdown.drain();
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, self.shutdown.finished()).await;
    }
}

impl Drop for Admin {
    fn drop(&mut self) {
        self.shutdown.stop();
    }
}

/// Opens the socket again when the commands would no longer find it. A logout removes the runtime directory, and the
/// next login brings another.
async fn serve(socket: Socket, source: Arc<Source>, services: Option<Services>, shutdown: Shutdown) {
    let mut socket = Some(socket);
    loop {
        let lost = async {
            tokio::time::sleep(CHECK_EVERY).await;
            while folder::has_socket_of(std::process::id()) {
                tokio::time::sleep(CHECK_EVERY).await;
            }
        };
        let accepting = async {
            if let Some(socket) = &socket {
                accept(&socket.listener, &source, &services, &shutdown).await;
            }
            shutdown.draining().await;
        };
        tokio::select! {
            () = accepting => return,
            () = lost => {}
        }
        // The new socket may get the old one's path.
        drop(socket);
        socket = bind().ok();
    }
}

async fn accept(listener: &UnixListener, source: &Arc<Source>, services: &Option<Services>, shutdown: &Shutdown) {
    let free = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Ok(permit) = free.clone().acquire_owned().await
        && let Some((stream, _)) = accept::next(shutdown, || listener.accept()).await
    {
        let source = source.clone();
        let services = services.clone();
        let ending = shutdown.clone();
        shutdown.spawn(async move {
            connection(stream, source, services.as_ref(), &ending).await;
            drop(permit);
        });
    }
}

async fn connection(stream: UnixStream, source: Arc<Source>, services: Option<&Services>, shutdown: &Shutdown) {
    let is_long = AtomicBool::new(false);
    let service = service_fn(|request: Request<Incoming>| {
        let source = source.clone();
        let is_long = &is_long;
        async move {
            let uri = request.uri();
            let is_recording = request.method() == Method::GET && uri.path() == recording::PATH;
            is_long.store(is_recording || request.method() == Method::POST, Ordering::Relaxed);
            if let Some(services) = services
                && let Some(response) = services.respond(request.method(), uri).await
            {
                return Ok(response.map(Either::Left));
            }
            let response = admin::respond(&*source, request.method(), uri).await;
            Ok::<_, !>(response.unwrap_or_else(|| not_found().map(Either::Left)))
        }
    });
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(HEAD_BYTES_MAX).keep_alive(false);
    let served = builder.serve_connection(TokioIo::new(stream), service);
    let is_expired = async {
        tokio::time::sleep(CONNECTION_LIFE).await;
        !is_long.load(Ordering::Relaxed)
    };
    tokio::select! {
        ended = accept::drive(served, shutdown, http1::Connection::graceful_shutdown) => if let Some(Err(error)) = ended {
            tracing::debug!(%error, "admin connection failed");
        },
        true = is_expired => {}
    }
}

fn not_found() -> Page {
    admin::text_page(StatusCode::NOT_FOUND, "not found; try /status, /why/NAME, /metrics, /healthz or /record\n")
}

impl Reports for Source {
    fn autoscaler(&self) -> &Autoscaler {
        &self.autoscaler
    }

    fn amend(&self, explanations: &mut [Explanation]) {
        self.add_to(explanations);
    }

    async fn status(&self, query: &str) -> Page {
        admin::json(StatusCode::OK, &self.status_with_memory(query).await)
    }

    async fn metrics(&self) -> Page {
        admin::prometheus(self.exposition())
    }

    fn health(&self) -> Page {
        let health = Source::health(self);
        let code = if health.ok { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
        admin::json(code, &health)
    }
}
