//! The listeners that come and go with the platform's objects: the revisions' own ports, and the ingress ports.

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
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How long a removed revision's port stays open, until proxies have caught up.
const REMOVED_SETTLE: Duration = Duration::from_secs(5);
/// How long its queued requests may still go to its last known pods.
const REMOVED_DRAIN: Duration = Duration::from_secs(10);
const BIND_RETRY: Duration = Duration::from_secs(1);

pub(crate) struct Ports {
    pub(crate) activator: Activator,
    workers: Workers,
    process: Shutdown,
    /// Tracks the ingress ports that are not internal.
    public: Shutdown,
    /// Closes an ingress port; by number and whether it speaks TLS.
    ingress: BTreeMap<(u16, bool), CancellationToken>,
    /// Closes an additional port; by its number and its revision's.
    additional: BTreeMap<(u16, u64), CancellationToken>,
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
        let Some((bind, port)) = self.activator.shared.config.own_ports.zip(revision.port.as_ref()) else { return };
        let serving = self.serve(
            (bind, port.number).into(),
            Listener::Revision(revision.clone()),
            revision.removed.clone(),
            None,
        );
        let revision = revision.clone();
        let process = self.process.clone();
        self.process.spawn(async move {
            let connections = serving.await;
            let retired = async {
                revision.removed.cancelled().await;
                if !revision.is_at_zero() {
                    let _ = timeout(REMOVED_DRAIN, connections.finished()).await;
                }
                revision.retire();
                connections.finished().await;
            };
            tokio::select! {
                biased;
                () = retired => {}
                () = finish(&connections, &process) => {}
            }
        });
    }

    /// Opens and closes additional ports to match `wanted`, whose revisions must be in the table already.
    pub(crate) fn set_additional(&mut self, wanted: &BTreeMap<RevisionId, Vec<u16>>) {
        let Some(bind) = self.activator.shared.config.own_ports else { return };
        let table = self.activator.shared.table.load();
        let mut ports = Vec::new();
        for (id, numbers) in wanted {
            let Some(revision) = table.revisions.get(id) else { continue };
            ports.extend(numbers.iter().map(|&number| ((number, revision.number), revision)));
        }
        let open = std::mem::take(&mut self.additional);
        self.additional = reconcile(open, ports, |(number, _), revision, removed| {
            let listener = Listener::Additional(revision.clone(), number);
            let serving = self.serve((bind, number).into(), listener, removed, None);
            let process = self.process.clone();
            self.process.spawn(async move { finish(&serving.await, &process).await });
        });
    }

    /// Opens and closes ingress ports to match `config`.
    pub(crate) fn set_ingress(&mut self, config: &RouteConfig) {
        let Some(bind) = self.activator.shared.config.routes.as_ref().map(|routes| routes.bind) else { return };
        let ports = config.ports.iter().map(|(&port, spec)| ((port, spec.tls), ()));
        let open = std::mem::take(&mut self.ingress);
        self.ingress = reconcile(open, ports, |(port, tls), (), removed| {
            let provided = self.activator.shared.provided.lock().remove(&port);
            let sockets = provided.map_or_else(|| vec![None], |sockets| sockets.into_iter().map(Some).collect());
            sockets.into_iter().for_each(|socket| self.open_ingress((bind, port).into(), tls, removed.clone(), socket));
        });
    }

    fn open_ingress(
        &self,
        address: SocketAddr,
        tls: bool,
        removed: CancellationToken,
        provided: Option<(TcpListener, bool)>,
    ) {
        let port = address.port();
        let internal = provided.as_ref().is_some_and(|(_, internal)| *internal);
        let serving = self.serve(address, Listener::Ingress { port, tls }, removed, provided);
        let process = self.process.clone();
        let served = async move { finish(&serving.await, &process).await };
        if internal {
            self.process.spawn(served);
        } else {
            self.process.spawn(self.public.track(served));
            tracing::info!(port, tls, "opening an ingress port");
        }
    }

    /// Accepts until the port is `removed` or the process drains, and returns its draining connections.
    fn serve(
        &self,
        address: SocketAddr,
        listener: Listener,
        removed: CancellationToken,
        provided: Option<(TcpListener, bool)>,
    ) -> impl Future<Output = Shutdown> + use<> {
        let shared = Arc::new(self.activator.shared.for_listener(listener));
        let mut settings = shared.config.serve.clone();
        let mut settle = REMOVED_SETTLE;
        if shared.is_ingress() {
            settings.head_timeout = shared.config.ingress.header_timeout;
            settle = Duration::ZERO;
        }
        let (socket, internal) = provided.unzip();
        let outlasts = (internal == Some(true)).then(|| self.public.clone());
        // Bound here, so that the port is open when the activator reports ready.
        let mut bound = bind(&shared, address, socket);
        let workers = self.workers.clone();
        let process = self.process.clone();
        let connections = Shutdown::new();
        let announced = shared.terminating.child_token();
        async move {
            let port = loop {
                match bound {
                    Ok(port) => break drain::announcing(port.lingering(LINGER), &shared, announced.clone()),
                    Err(error) => tracing::error!(%address, %error, "cannot listen; retrying"),
                }
                tokio::select! {
                    () = sleep(BIND_RETRY) => bound = bind(&shared, address, None),
                    () = removed.cancelled() => return connections,
                    () = process.draining() => return connections,
                }
            };
            let closing = async {
                tokio::select! {
                    () = removed.cancelled() => {
                        announced.cancel();
                        sleep(settle).await;
                    }
                    () = process.draining() => if let Some(public) = &outlasts {
                        announced.cancel();
                        public.finished().await;
                    },
                }
                connections.drain();
            };
            let service = Proxy(Activator { shared: shared.clone() });
            tokio::join!(closing, service.serve(port, workers, settings, connections.clone()));
            shared.sockets.release(address);
            connections
        }
    }
}

/// Keeps the `open` ports that are `wanted`, starts the missing ones and closes the rest. Returns what closes each.
fn reconcile<K: Copy + Ord, T>(
    mut open: BTreeMap<K, CancellationToken>,
    wanted: impl IntoIterator<Item = (K, T)>,
    start: impl Fn(K, T, CancellationToken),
) -> BTreeMap<K, CancellationToken> {
    let mut next = BTreeMap::new();
    for (key, port) in wanted {
        let removed = open.remove(&key).unwrap_or_else(|| {
            let removed = CancellationToken::new();
            start(key, port, removed.clone());
            removed
        });
        next.insert(key, removed);
    }
    open.values().for_each(CancellationToken::cancel);
    next
}

fn bind(shared: &Arc<Scope>, address: SocketAddr, provided: Option<TcpListener>) -> io::Result<Port> {
    let socket = || match provided {
        Some(socket) => Ok(socket),
        // Only a pod, where revisions have their own ports, has a keeper. On a shared host anybody could pose as one.
        None if shared.config.own_ports.is_some() => shared.sockets.listen(address),
        None => listen(address),
    };
    let Listener::Ingress { port, tls } = shared.listener else { return Ok(socket()?.into()) };
    let listener = if tls {
        let all = shared.all.clone();
        let acceptor = Acceptor::by_name(move |name| all.table.load().ports.get(&port)?.certificate(name));
        let acceptor = acceptor.map_err(io::Error::other)?;
        Port::with_tls(socket()?, acceptor)
    } else {
        socket()?.into()
    };
    let settings = &shared.config.ingress;
    Ok(listener.with_idle_timeout(settings.idle_timeout).behind(settings.proxy_protocol_from.clone()))
}

async fn finish(connections: &Shutdown, process: &Shutdown) {
    tokio::select! {
        () = connections.finished() => {}
        () = process.stopping() => connections.stop(),
    }
}
