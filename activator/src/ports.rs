//! The listeners that come and go with the platform's objects.
//!
//! A revision may have its own port and *additional* ports, which lead to other ports of its pods. Ingress ports serve
//! the routes. An ingress port is *public*, unless its socket was provided as *internal*. Requests on public ports may
//! depend on an internal port, so a drain closes the internal ports last.

use crate::proxy::service::Proxy;
use crate::revision::Revision;
use crate::{Activator, Listener, Scope, drain};
use http_proxy::net::tls::Acceptor;
use http_proxy::server::serve::Port;
use http_proxy::server::serve::port::LINGER;
use http_proxy::server::worker::Workers;
use model::revision::RevisionId;
use routes::config::RouteConfig;
use runtime::net::listen::listen;
use runtime::shutdown::Shutdown;
use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How long a removed revision's port stays open, so that the cluster's proxies can stop routing to it.
const REMOVED_SETTLE: Duration = Duration::from_secs(5);
/// How long a removed revision's queued requests may still go to its last known pods.
const REMOVED_DRAIN: Duration = Duration::from_secs(10);
/// The delay between attempts to bind a port.
const BIND_RETRY: Duration = Duration::from_secs(1);

/// The open ports. Each port runs as a task, and closes when its `removed` token is cancelled or the process drains.
pub(crate) struct Ports {
    pub(crate) activator: Activator,
    workers: Workers,
    /// The shutdown of the whole activator.
    process: Shutdown,
    /// Tracks the tasks of the public ingress ports.
    public: Shutdown,
    /// The `removed` token of each ingress port.
    ingress: BTreeMap<IngressPort, CancellationToken>,
    /// The `removed` token of each additional port.
    additional: BTreeMap<AdditionalPort, CancellationToken>,
}

/// Identifies an ingress port. A port is reopened when it changes between TLS and clear text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct IngressPort {
    ip: IpAddr,
    number: u16,
    tls: bool,
}

/// Identifies an additional port of a revision.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct AdditionalPort {
    number: u16,
    /// The revision's serial number, which differs for a recreated revision.
    revision_serial: u64,
}

/// A socket from [`Activator::provide_socket`].
pub(crate) struct ProvidedSocket {
    pub(crate) socket: TcpListener,
    /// Whether the socket stays open in a drain until the public ports have finished.
    pub(crate) is_internal: bool,
}

impl Ports {
    pub(crate) fn new(activator: Activator, workers: Workers, process: Shutdown) -> Ports {
        Ports {
            activator,
            workers,
            process,
            public: Shutdown::new(),
            ingress: BTreeMap::new(),
            additional: BTreeMap::new(),
        }
    }

    /// Serves the revision's port, if it has one, and retires the revision after its removal.
    pub(crate) fn open_revision(&self, revision: &Arc<Revision>) {
        let Some(ip) = self.activator.shared.config.own_ports else { return };
        let Some(port) = &revision.port else { return };
        let listener = Listener::Revision(revision.clone());
        let serving = self.serve(SocketAddr::new(ip, port.number), listener, revision.removed.clone(), None);
        let revision = revision.clone();
        let process = self.process.clone();
        self.process.spawn(async move {
            let connections = serving.await;
            tokio::select! {
                biased;
                () = retire_after_removal(&revision, &connections) => {}
                () = finish_connections(&connections, &process) => {}
            }
        });
    }

    /// Opens and closes additional ports to match `wanted`, whose revisions must be in the table already.
    pub(crate) fn set_additional(&mut self, wanted: &BTreeMap<RevisionId, Vec<u16>>) {
        let Some(ip) = self.activator.shared.config.own_ports else { return };
        let table = self.activator.shared.table.load();
        let mut unwanted = std::mem::take(&mut self.additional);
        for (id, numbers) in wanted {
            let Some(revision) = table.revisions.get(id) else { continue };
            for &number in numbers {
                let port = AdditionalPort { number, revision_serial: revision.number };
                let removed = match unwanted.remove(&port) {
                    Some(removed) => removed,
                    None => self.open_additional(SocketAddr::new(ip, number), revision),
                };
                self.additional.insert(port, removed);
            }
        }
        unwanted.values().for_each(CancellationToken::cancel);
    }

    /// Opens an additional port, and returns the token that closes it.
    fn open_additional(&self, address: SocketAddr, revision: &Arc<Revision>) -> CancellationToken {
        let removed = CancellationToken::new();
        let listener = Listener::Additional(revision.clone(), address.port());
        let serving = self.serve(address, listener, removed.clone(), None);
        let process = self.process.clone();
        self.process.spawn(async move { finish_connections(&serving.await, &process).await });
        removed
    }

    /// Opens and closes ingress ports to match `config`.
    pub(crate) fn set_ingress(&mut self, config: &RouteConfig) {
        let Some(routes) = &self.activator.shared.config.routes else { return };
        let mut unwanted = std::mem::take(&mut self.ingress);
        for (&number, spec) in &config.ports {
            let port = IngressPort { ip: spec.ip.unwrap_or(routes.bind), number, tls: spec.tls };
            let removed = match unwanted.remove(&port) {
                Some(removed) => removed,
                None => self.open_ingress(SocketAddr::new(port.ip, number), spec.tls),
            };
            self.ingress.insert(port, removed);
        }
        unwanted.values().for_each(CancellationToken::cancel);
    }

    /// Opens an ingress port on the sockets provided for it, or else at `address`. Returns the token that closes it.
    fn open_ingress(&self, address: SocketAddr, tls: bool) -> CancellationToken {
        let removed = CancellationToken::new();
        let provided = self.activator.shared.provided_sockets.lock().remove(&address.port());
        match provided {
            Some(sockets) => {
                for socket in sockets {
                    self.spawn_ingress(address, tls, removed.clone(), Some(socket));
                }
            }
            None => self.spawn_ingress(address, tls, removed.clone(), None),
        }
        removed
    }

    /// Starts the task that serves one socket of an ingress port.
    fn spawn_ingress(
        &self,
        address: SocketAddr,
        tls: bool,
        removed: CancellationToken,
        provided: Option<ProvidedSocket>,
    ) {
        let port = address.port();
        let is_internal = provided.as_ref().is_some_and(|provided| provided.is_internal);
        let serving = self.serve(address, Listener::Ingress { port, tls }, removed, provided);
        let process = self.process.clone();
        let task = async move { finish_connections(&serving.await, &process).await };
        if is_internal {
            self.process.spawn(task);
        } else {
            self.process.spawn(self.public.track(task));
            tracing::info!(port, tls, "opening an ingress port");
        }
    }

    /// Binds a port. The returned future accepts connections until the port is `removed` or the process drains, and
    /// then yields the connections that are still draining.
    fn serve(
        &self,
        address: SocketAddr,
        listener: Listener,
        removed: CancellationToken,
        provided: Option<ProvidedSocket>,
    ) -> impl Future<Output = Shutdown> + use<> {
        let scope = Arc::new(self.activator.shared.for_listener(listener));
        let mut settings = scope.config.serve.clone();
        let mut close_delay = REMOVED_SETTLE;
        if scope.is_ingress() {
            settings.head_timeout = scope.config.ingress.header_timeout;
            close_delay = Duration::ZERO;
        }
        let is_internal = provided.as_ref().is_some_and(|provided| provided.is_internal);
        // The first attempt is made outside the future, so that the port is open when the activator reports ready.
        let mut bound = bind(&scope, address, provided.map(|provided| provided.socket));
        let workers = self.workers.clone();
        let process = self.process.clone();
        let public = self.public.clone();
        let connections = Shutdown::new();
        // Cancelling this token warns the port's clients of a drain. SIGTERM cancels it too.
        let announced = scope.terminating.child_token();
        async move {
            let port = loop {
                match bound {
                    Ok(port) => break drain::with_announcement(port.lingering(LINGER), &scope, announced.clone()),
                    Err(error) => tracing::error!(%address, %error, "cannot listen; retrying"),
                }
                tokio::select! {
                    () = sleep(BIND_RETRY) => bound = bind(&scope, address, None),
                    () = removed.cancelled() => return connections,
                    () = process.draining() => return connections,
                }
            };
            let closing = async {
                tokio::select! {
                    () = removed.cancelled() => {
                        announced.cancel();
                        sleep(close_delay).await;
                    }
                    () = process.draining() => if is_internal {
                        announced.cancel();
                        public.finished().await;
                    },
                }
                connections.drain();
            };
            let service = Proxy(Activator { shared: scope.clone() });
            tokio::join!(closing, service.serve(port, workers, settings, connections.clone()));
            scope.keeper.release(address);
            connections
        }
    }
}

/// Opens the port for the listener of `scope`. An ingress port also gets its TLS acceptor and the ingress settings.
fn bind(scope: &Scope, address: SocketAddr, provided: Option<TcpListener>) -> io::Result<Port> {
    let Listener::Ingress { port: number, tls } = scope.listener else {
        return Ok(open_socket(scope, address, provided)?.into());
    };
    let port = if tls {
        let state = scope.state.clone();
        let acceptor = Acceptor::by_name(move |name| state.table.load().ports.get(&number)?.certificate(name));
        let acceptor = acceptor.map_err(io::Error::other)?;
        Port::with_tls(open_socket(scope, address, provided)?, acceptor)
    } else {
        open_socket(scope, address, provided)?.into()
    };
    let settings = &scope.config.ingress;
    Ok(port.with_idle_timeout(settings.idle_timeout).behind(settings.proxy_protocol_from.clone()))
}

/// Returns the `provided` socket, the keeper's socket for `address`, or a new one.
fn open_socket(scope: &Scope, address: SocketAddr, provided: Option<TcpListener>) -> io::Result<TcpListener> {
    if let Some(socket) = provided {
        return Ok(socket);
    }
    // The keeper is asked only in a pod, where revisions have their own ports. On a shared host, any process could
    // pose as the keeper.
    if scope.config.own_ports.is_some() { scope.keeper.listen(address) } else { listen(address) }
}

/// Waits for the revision's removal, gives its requests time to finish if it has pods, and then retires it.
async fn retire_after_removal(revision: &Revision, connections: &Shutdown) {
    revision.removed.cancelled().await;
    if !revision.is_at_zero() {
        let _ = timeout(REMOVED_DRAIN, connections.finished()).await;
    }
    revision.retire();
    connections.finished().await;
}

/// Waits for `connections` to finish, and stops them if the process stops first.
async fn finish_connections(connections: &Shutdown, process: &Shutdown) {
    tokio::select! {
        () = connections.finished() => {}
        () = process.stopping() => connections.stop(),
    }
}
