//! TLS. An [`Acceptor`] terminates it, with one certificate that is reloaded
//! from its files or with certificates chosen by SNI; [`runtime::tls::client`] originates it.

mod current;
mod curve;
pub mod names;
mod pair;
mod plaintext;
mod sni;
#[cfg(test)]
mod tests;
pub mod upstream;
pub mod variables;

use crate::admission::memory;
use crate::net::socket;
use crate::scheduling::wheel::Wheel;
use current::Current;
use curve::Configs;
use rustls::crypto::{CryptoProvider, ring};
use rustls::server::{Accepted, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, SupportedProtocolVersion};
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{LazyConfigAcceptor, StartHandshake};
use tokio_util::io::InspectReader;

/// Most concurrent handshakes.
pub(crate) const HANDSHAKES_MAX: usize = 256;
/// The same on a public port, where round trips are long and clients come in bursts.
const PUBLIC_HANDSHAKES_MAX: usize = 8192;
/// How long a handshake may take.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Knative's handshake timeout, which is its header read timeout.
pub(crate) const HANDSHAKE_TIMEOUT_STRICT: Duration = Duration::from_secs(60);
/// The shortest interval between checks of the files.
pub const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Knative's reload interval.
pub const CHECK_EVERY_STRICT: Duration = Duration::from_secs(60);

/// What is offered to clients, in order of preference.
const ALPN: [&[u8]; 3] = [b"h2", b"http/1.1", b"http/1.0"];
/// Session tickets per handshake. Knative sends one.
const TICKETS: usize = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    Tls12,
    Tls13,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The certificate chain, its own first (PEM).
    pub certificate: PathBuf,
    /// Its key (PEM).
    pub key: PathBuf,
    pub min: Version,
    pub max: Version,
    /// Cipher suites of TLS 1.2 by their IANA names; empty = all that are safe.
    pub cipher_suites: Vec<String>,
    /// Curves by name; empty = all.
    pub curves: Vec<String>,
    /// The shortest interval between checks of the files, which handshakes trigger.
    pub check_every: Duration,
    /// How long a handshake may take.
    pub handshake_timeout: Duration,
    /// Most concurrent handshakes. Further clients are disconnected.
    pub handshakes_max: usize,
}

impl Settings {
    /// For `tls.crt` and `tls.key` in a folder; TLS 1.3 alone.
    pub fn of(folder: &Path) -> Settings {
        Settings {
            certificate: folder.join("tls.crt"),
            key: folder.join("tls.key"),
            min: Version::Tls13,
            max: Version::Tls13,
            cipher_suites: Vec::new(),
            curves: Vec::new(),
            check_every: CHECK_EVERY,
            handshake_timeout: HANDSHAKE_TIMEOUT,
            handshakes_max: HANDSHAKES_MAX,
        }
    }
}

/// Terminates TLS on accepted connections. Clones share it.
#[derive(Clone)]
pub struct Acceptor {
    shared: Arc<Shared>,
}

struct Shared {
    configs: Configs,
    /// Set where the certificate comes from files.
    current: Option<Arc<Current>>,
    under_way: AtomicUsize,
    handshake_timeout: Duration,
    handshakes_max: usize,
}

/// The cipher suites and curves that the settings allow.
fn provider(settings: &Settings) -> Result<CryptoProvider, String> {
    let suites = names::suites(&settings.cipher_suites, settings.min, settings.max)?;
    let curves = names::curves(&settings.curves)?;
    for name in suites.missing.iter().chain(&curves.missing) {
        tracing::warn!(name, "ignoring an unsupported cipher suite or curve");
    }
    Ok(CryptoProvider { cipher_suites: suites.found, kx_groups: curves.found, ..runtime::tls::provider() })
}

impl Acceptor {
    /// Reads the certificate.
    ///
    /// # Errors
    /// If it is unreadable, does not match its key, or the settings leave no cipher suite or curve.
    pub fn new(settings: &Settings) -> Result<Acceptor, String> {
        let provider = provider(settings)?;
        let current = Arc::new(Current::new(settings.certificate.clone(), settings.key.clone(), settings.check_every)?);
        Acceptor::with(settings, provider, current.clone(), Some(current))
    }

    /// For public clients: TLS 1.2 and 1.3, with the certificate that `choose`
    /// returns for the SNI name (empty if there is none).
    ///
    /// # Errors
    /// When the system has no randomness for session tickets.
    pub fn by_name(
        choose: impl Fn(&str) -> Option<Arc<CertifiedKey>> + Send + Sync + 'static,
    ) -> Result<Acceptor, String> {
        let settings =
            Settings { min: Version::Tls12, handshakes_max: PUBLIC_HANDSHAKES_MAX, ..Settings::of(Path::new("")) };
        Acceptor::choosing(&settings, choose)
    }

    /// Like [`Acceptor::by_name`], with the versions and limits of `settings`. Its files are not read.
    ///
    /// # Errors
    /// When the settings leave no cipher suite or curve.
    pub fn choosing(
        settings: &Settings,
        choose: impl Fn(&str) -> Option<Arc<CertifiedKey>> + Send + Sync + 'static,
    ) -> Result<Acceptor, String> {
        Acceptor::with(settings, provider(settings)?, Arc::new(sni::ByName(choose)), None)
    }

    fn with(
        settings: &Settings,
        provider: CryptoProvider,
        certificates: Arc<dyn ResolvesServerCert>,
        current: Option<Arc<Current>>,
    ) -> Result<Acceptor, String> {
        let fault = |error: rustls::Error| error.to_string();
        // Stateless resumption: clients keep the session in a ticket.
        let ticketer = ring::Ticketer::new().map_err(fault)?;
        let build = |provider| {
            let mut config = ServerConfig::builder_with_provider(Arc::new(provider))
                .with_protocol_versions(&versions(settings.min, settings.max))?
                .with_no_client_auth()
                .with_cert_resolver(certificates.clone());
            config.alpn_protocols = ALPN.iter().map(|protocol| protocol.to_vec()).collect();
            config.ticketer = ticketer.clone();
            config.send_tls13_tickets = TICKETS;
            config.session_storage = Arc::new(NoServerSessionStorage {});
            Ok(config)
        };
        let shared = Shared {
            configs: Configs::new(provider, build).map_err(fault)?,
            current,
            under_way: AtomicUsize::new(0),
            handshake_timeout: settings.handshake_timeout,
            handshakes_max: settings.handshakes_max,
        };
        Ok(Acceptor { shared: Arc::new(shared) })
    }

    /// Performs the handshake, with its timeout on `wheel`. An error closes the connection, after an alert if one
    /// applies. `poll_deadline` is a second timeout, which is polled again after it has expired.
    ///
    /// # Errors
    /// If the client speaks no allowed TLS version or is too slow, or too many handshakes are in progress.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
        wheel: &Wheel,
        mut poll_deadline: impl FnMut(&mut Context<'_>) -> Poll<()>,
    ) -> io::Result<TlsStream<TcpStream>> {
        let Some(_guard) = self.shared.enter() else {
            return Err(io::Error::new(ErrorKind::ResourceBusy, "too many TLS handshakes are under way"));
        };
        let mut timeout = wheel.sleep(self.shared.handshake_timeout);
        let mut poll_late = |cx: &mut Context<'_>| match Pin::new(&mut timeout).poll(cx) {
            Poll::Pending => poll_deadline(cx),
            expired => expired,
        };
        if !socket::await_input(&stream, poll_fn(&mut poll_late)).await {
            return Err(too_slow());
        }
        if plaintext::suspected(&stream).await? {
            return tokio::select! {
                error = plaintext::refuse(stream) => Err(error),
                () = poll_fn(poll_late) => Err(too_slow()),
            };
        }
        self.handshake(stream, poll_late).await
    }

    async fn handshake(
        &self,
        mut stream: TcpStream,
        mut poll_late: impl FnMut(&mut Context<'_>) -> Poll<()>,
    ) -> io::Result<TlsStream<TcpStream>> {
        if let Some(current) = &self.shared.current {
            current.look();
        }
        let mut memory = memory::Handshake::new();
        let mut accepting = {
            let hello = read_hello(&mut stream, &mut memory, &mut poll_late).await?;
            let config = self.shared.configs.for_client(hello.client_hello().named_groups().unwrap_or_default());
            StartHandshake::from_parts(hello, stream).into_stream(config)
        };
        let mut has_had_last_read = false;
        poll_fn(|cx| {
            // rustls does not say how much it has buffered, so the input is counted before it is read.
            let unread = accepting.get_ref().and_then(|stream| rustix::io::ioctl_fionread(stream).ok());
            let polled = Pin::new(&mut accepting).poll(cx);
            if polled.is_ready() {
                return polled;
            }
            if !memory.receive(unread.unwrap_or(0) as usize) {
                return Poll::Ready(Err(no_memory()));
            }
            ready!(poll_late(cx));
            // Unread input may be the end of the handshake, with a request behind it.
            let may_finish = accepting.get_ref().is_some_and(socket::has_unread);
            if may_finish && !std::mem::replace(&mut has_had_last_read, true) {
                return Poll::Pending;
            }
            Poll::Ready(Err(too_slow()))
        })
        .await
    }
}

async fn read_hello(
    stream: &mut TcpStream,
    memory: &mut memory::Handshake,
    mut poll_late: impl FnMut(&mut Context<'_>) -> Poll<()>,
) -> io::Result<Accepted> {
    let unpaid = AtomicUsize::new(0);
    let counted = InspectReader::new(stream, |bytes| _ = unpaid.fetch_add(bytes.len(), Ordering::Relaxed));
    let mut reading = LazyConfigAcceptor::new(rustls::server::Acceptor::default(), counted);
    poll_fn(|cx| {
        let polled = Pin::new(&mut reading).poll(cx);
        if !memory.receive(unpaid.swap(0, Ordering::Relaxed)) {
            return Poll::Ready(Err(no_memory()));
        }
        match polled {
            Poll::Ready(start) => Poll::Ready(start.map(|start| start.accepted)),
            Poll::Pending => poll_late(cx).map(|()| Err(too_slow())),
        }
    })
    .await
}

fn no_memory() -> io::Error {
    io::Error::new(ErrorKind::OutOfMemory, "no memory for the TLS handshake")
}

fn too_slow() -> io::Error {
    io::Error::new(ErrorKind::TimedOut, "the TLS handshake took too long")
}

impl Shared {
    fn enter(&self) -> Option<HandshakeGuard<'_>> {
        let place = HandshakeGuard(&self.under_way);
        let before = self.under_way.fetch_add(1, Ordering::Relaxed);
        (before < self.handshakes_max).then_some(place)
    }
}

/// Counts a handshake until dropped.
struct HandshakeGuard<'a>(&'a AtomicUsize);

impl Drop for HandshakeGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

fn versions(min: Version, max: Version) -> Vec<&'static SupportedProtocolVersion> {
    let all = [(Version::Tls13, &TLS13), (Version::Tls12, &TLS12)];
    all.into_iter().filter(|(version, _)| (min..=max).contains(version)).map(|(_, known)| known).collect()
}
