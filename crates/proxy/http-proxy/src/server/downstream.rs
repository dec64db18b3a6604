//! Facts about an accepted connection.

use super::serve::stage::{CurrentStage, Stage};
use crate::client::Pool;
use crate::client::private::PrivatePool;
use crate::message::fields::Fields;
use crate::message::login;
use crate::protocol::h1::{DisconnectHint, Guess};
use crate::scheduling::wheel::Sleep;
use crate::server::worker::Worker;
use parking_lot::Mutex;
use policy::admission::admit::PodKey;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A client connection, as request tasks see it.
pub struct Downstream {
    pub peer: SocketAddr,
    /// The worker that serves the connection.
    pub worker: Worker,
    /// Descriptors are scarce: respond with `fd_limit` and close.
    pub fds_scarce: bool,
    pub tls: bool,
    /// A PROXY protocol header has said that the client used TLS.
    pub(crate) had_tls_at_balancer: bool,
    local: Option<SocketAddr>,
    user: OnceLock<User>,
    /// Requests in progress.
    requests: AtomicU32,
    /// All requests so far.
    begun: AtomicU64,
    pub(crate) server_name: OnceLock<Box<str>>,
    /// See [`super::client_timeouts::ClientTimeouts::millis`].
    timeouts: [AtomicU32; 2],
    pub(super) stage: CurrentStage,
    is_http2: AtomicBool,
    is_of_activator: AtomicBool,
    /// Set once the client has sent credentials that log in a connection.
    login: OnceLock<Box<Login>>,
    /// The timer of a request that has ended. Reusing it saves setting and cancelling one for each request.
    spare_timer: Mutex<Option<Box<Sleep>>>,
}

/// The most revisions for which one connection remembers the pod of its login.
const LOGIN_PODS_MAX: usize = 16;

/// The upstream side of a client that may have logged its connection in.
struct Login {
    connections: PrivatePool,
    /// The number of each revision that the client has called, oldest first, and the pod that has its login.
    pods: Mutex<Vec<(u64, PodKey)>>,
}

impl Downstream {
    pub(crate) fn new(
        peer: SocketAddr,
        local: Option<SocketAddr>,
        worker: Worker,
        fds_scarce: bool,
        tls: bool,
    ) -> Downstream {
        Downstream {
            user: OnceLock::new(),
            peer,
            worker,
            fds_scarce,
            tls,
            had_tls_at_balancer: false,
            local,
            requests: AtomicU32::new(0),
            begun: AtomicU64::new(0),
            server_name: OnceLock::new(),
            timeouts: Default::default(),
            stage: CurrentStage::new(Stage::Open),
            is_http2: AtomicBool::new(false),
            is_of_activator: AtomicBool::new(false),
            login: OnceLock::new(),
            spare_timer: Mutex::new(None),
        }
    }

    #[inline]
    pub(crate) fn set_timeouts(&self, millis: [u32; 2]) {
        self.timeouts.iter().zip(millis).for_each(|(place, millis)| place.store(millis, Ordering::Relaxed));
    }

    /// Turns the client timeouts off for a peer that applies them to its own client.
    #[inline]
    pub fn disable_client_timeouts(&self) {
        self.set_timeouts([0; 2]);
    }

    /// Exempts the connection from dismissals. An activator chooses a pod for each request, and a close could race with
    /// its next one.
    #[inline]
    pub fn note_activator(&self) {
        self.is_of_activator.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_of_activator(&self) -> bool {
        self.is_of_activator.load(Ordering::Relaxed)
    }

    /// True if a PROXY protocol header has said that the client used TLS to reach the load balancer.
    #[inline]
    pub fn had_tls_at_balancer(&self) -> bool {
        self.had_tls_at_balancer
    }

    #[inline]
    pub(crate) fn take_timer(&self) -> Option<Box<Sleep>> {
        self.spare_timer.lock().take()
    }

    #[inline]
    pub(crate) fn keep_timer(&self, timer: Box<Sleep>) {
        *self.spare_timer.lock() = Some(timer);
    }

    pub(crate) fn body_timeout(&self) -> Option<Duration> {
        self.timeout(0)
    }

    pub(crate) fn send_timeout(&self) -> Option<Duration> {
        self.timeout(1)
    }

    fn timeout(&self, index: usize) -> Option<Duration> {
        Some(Duration::from_millis(self.timeouts[index].load(Ordering::Relaxed).into())).filter(|span| !span.is_zero())
    }

    /// Stands for the client of a request that this process makes itself.
    pub(crate) fn own(worker: Worker) -> Arc<Downstream> {
        Arc::new(Downstream::new(SocketAddr::from(([127, 0, 0, 1], 0)), None, worker, false, false))
    }

    /// A dummy for tests.
    #[cfg(test)]
    pub(crate) fn anybody() -> Arc<Downstream> {
        Downstream::own(Worker::here(&runtime::shutdown::Shutdown::new(), runtime::net::fds::Budget::unlimited()))
    }

    /// Counts a request until the guard is dropped.
    pub(crate) fn begin(self: &Arc<Self>) -> Busy {
        self.requests.fetch_add(1, Ordering::Relaxed);
        self.begun.fetch_add(1, Ordering::Relaxed);
        Busy(self.clone())
    }

    pub(crate) fn requests_begun(&self) -> u64 {
        self.begun.load(Ordering::Relaxed)
    }

    /// Whether an earlier request has come on this connection.
    pub fn is_reused(&self) -> bool {
        self.requests_begun() > 1
    }

    /// The name that the client sent in its TLS handshake (SNI), in lower case.
    pub fn server_name(&self) -> Option<&str> {
        self.server_name.get().map(|name| &**name)
    }

    /// Closes the connection as a drain does: with `Connection: close` on the next response, or with a GOAWAY. Call it
    /// from the connection's own task, which also runs its requests.
    pub fn retire(&self) {
        self.stage.advance(Stage::Retired);
    }

    /// Whether the connection is retired, or its port has begun to drain.
    pub fn is_closing(&self) -> bool {
        self.stage.has_reached(Stage::Announced)
    }

    /// Gives the client upstream connections of its own, if its request may log one in, as NTLM does.
    #[inline]
    pub fn note_credentials(&self, fields: &Fields) {
        if login::binds_connection(fields) {
            let new = || Login { connections: PrivatePool::beside(self.worker.pool()), pods: Mutex::default() };
            self.login.get_or_init(|| Box::new(new()));
        }
    }

    /// Whether the client has upstream connections of its own.
    #[inline]
    pub fn has_login(&self) -> bool {
        self.login.get().is_some()
    }

    /// The pool for a request with these headers.
    #[inline]
    pub fn pool_for(&self, fields: &Fields) -> &Pool {
        let login = self.login_of(fields);
        login.map_or(self.worker.pool(), |login| &login.connections.pool)
    }

    /// Returns the login that a request with these headers is a part of.
    #[inline]
    fn login_of(&self, fields: &Fields) -> Option<&Login> {
        let login = self.login.get()?;
        // An HTTP/2 peer may be a proxy with many clients, so its anonymous requests inherit no login.
        (self.http2_requests().is_none() || login::binds_connection(fields)).then_some(login)
    }

    /// Records that a request with these headers goes to this pod of the revision, if it is a part of a login.
    #[inline]
    pub fn note_login_pod(&self, fields: &Fields, revision: u64, pod: PodKey) {
        let Some(login) = self.login_of(fields) else { return };
        let mut pods = login.pods.lock();
        pods.retain(|(known, _)| *known != revision);
        if pods.len() == LOGIN_PODS_MAX {
            pods.remove(0);
        }
        pods.push((revision, pod));
    }

    /// Returns the revision's pod that has the login which this request is a part of.
    pub fn login_pod(&self, fields: &Fields, revision: u64) -> Option<PodKey> {
        let login = self.login_of(fields)?;
        login.pods.lock().iter().find(|(known, _)| *known == revision).map(|(_, pod)| *pod)
    }

    pub(super) fn note_http2(&self) {
        self.is_http2.store(true, Ordering::Relaxed);
    }

    /// The requests in progress, or `None` on an HTTP/1 connection.
    pub fn http2_requests(&self) -> Option<u32> {
        self.is_http2.load(Ordering::Relaxed).then(|| self.requests.load(Ordering::Relaxed))
    }

    pub(crate) fn is_busy(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > 0
    }

    pub(crate) fn has_several_requests(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > 1
    }

    /// The peer's IP address, with IPv4-mapped addresses converted to IPv4.
    pub fn ip(&self) -> IpAddr {
        self.peer.ip().to_canonical()
    }

    /// The inode of the peer's socket, if the peer is a process of our own user on this machine.
    /// Makes system calls.
    pub fn socket_of_own_user(&self) -> Option<u32> {
        let (inode, user) = self.worker.sockets().identify(self.peer, self.local?)?;
        is_own_user(user).then_some(inode)
    }

    /// Whose program a peer on this machine is. The first call makes system calls.
    pub fn user(&self) -> User {
        *self.user.get_or_init(|| {
            let Some(local) = self.local else { return User::Other };
            match self.worker.sockets().identify(self.peer, local) {
                Some((_, user)) if is_own_user(user) => User::Own,
                None if self.worker.sockets().guess_of_local(self.peer, local) == Guess::Unknown => User::Unknown,
                _ => User::Other,
            }
        })
    }

    /// Asks the kernel whether a client on this machine has closed its socket.
    pub(crate) fn guess(&self, _: DisconnectHint) -> Guess {
        self.local.map_or(Guess::Unknown, |local| self.worker.sockets().guess(self.peer, local))
    }
}

/// Whose program a peer on this machine is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum User {
    Own,
    /// Another user's, or one that has closed its socket.
    Other,
    /// The kernel does not say.
    Unknown,
}

/// Whether this process runs as `user`, or `user` has started it with sudo.
fn is_own_user(user: u32) -> bool {
    let own = rustix::process::geteuid();
    user == own.as_raw() || own.is_root() && std::env::var("SUDO_UID").is_ok_and(|id| id.parse() == Ok(user))
}

/// Counts a request until its response has ended.
pub(crate) struct Busy(pub(crate) Arc<Downstream>);

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.requests.fetch_sub(1, Ordering::Relaxed);
    }
}
