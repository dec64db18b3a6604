//! TLS. An [`Acceptor`] terminates it, with one certificate that is reloaded
//! from its files or with certificates chosen by SNI; [`client`] originates it.

pub mod client;
mod current;
pub mod names;
mod pair;
mod pem;
mod plain;
mod sni;
#[cfg(test)]
mod tests;
pub mod upstream;
pub mod variables;

/// For the other crates of this workspace.
#[doc(hidden)]
pub mod internal {
    pub use super::pem::dns_names;
}

pub use pem::certified_key;
pub use rustls::sign::CertifiedKey;

use crate::runtime::wheel::Wheel;
use current::Current;
use rustls::crypto::{CryptoProvider, ring};
use rustls::server::{NoServerSessionStorage, ResolvesServerCert};
use rustls::version::{TLS12, TLS13};
use rustls::{ServerConfig, SupportedProtocolVersion};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// Handshakes that may be under way at once.
pub const HANDSHAKES_MAX: usize = 256;
/// The same on a public port, where round trips are long and clients come in bursts.
const PUBLIC_HANDSHAKES_MAX: usize = 8192;
/// How long a handshake may take.
pub const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Knative's: that of its heads of requests.
pub const HANDSHAKE_TIMEOUT_STRICT: Duration = Duration::from_secs(60);
/// How often the files are looked at, at most.
pub const CHECK_EVERY: Duration = Duration::from_secs(1);
/// Knative's.
pub const CHECK_EVERY_STRICT: Duration = Duration::from_secs(60);

/// What is offered to clients, in order of preference.
const ALPN: [&[u8]; 2] = [b"h2", b"http/1.1"];
/// Tickets by which a client can resume; Knative sends one.
const TICKETS: usize = 1;

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// 1.2
    Tls12,
    /// 1.3
    Tls13,
}

/// Settings of an acceptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The certificate chain, its own first (PEM).
    pub certificate: PathBuf,
    /// Its key (PEM).
    pub key: PathBuf,
    /// Lowest version.
    pub min: Version,
    /// Highest version.
    pub max: Version,
    /// Cipher suites of TLS 1.2 by their IANA names; empty = all that are safe.
    pub cipher_suites: Vec<String>,
    /// Curves by name; empty = all.
    pub curves: Vec<String>,
    /// The files are looked at when a client comes, at most this often.
    pub check_every: Duration,
    /// How long a handshake may take.
    pub handshake_timeout: Duration,
    /// Handshakes that may be under way at once; beyond, clients are cut off.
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

/// Makes TLS of connections. Clones share it.
#[derive(Clone)]
pub struct Acceptor {
    shared: Arc<Shared>,
}

struct Shared {
    tls: TlsAcceptor,
    /// Set where the certificate comes from files.
    current: Option<Arc<Current>>,
    under_way: AtomicUsize,
    handshake_timeout: Duration,
    handshakes_max: usize,
}

/// The cipher suites and curves that the settings allow.
fn provider(settings: &Settings) -> Result<Arc<CryptoProvider>, String> {
    let suites = names::suites(&settings.cipher_suites, settings.min, settings.max)?;
    let curves = names::curves(&settings.curves)?;
    for name in suites.missing.iter().chain(&curves.missing) {
        tracing::warn!(name, "ignoring an unsupported cipher suite or curve");
    }
    Ok(Arc::new(CryptoProvider { cipher_suites: suites.found, kx_groups: curves.found, ..ring::default_provider() }))
}

impl Acceptor {
    /// Reads the certificate.
    ///
    /// # Errors
    /// When it cannot be read, its key is another's, or there is nothing that
    /// could be agreed on; in words.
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
        provider: Arc<CryptoProvider>,
        certificates: Arc<dyn ResolvesServerCert>,
        current: Option<Arc<Current>>,
    ) -> Result<Acceptor, String> {
        let fault = |error: rustls::Error| error.to_string();
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions(settings.min, settings.max))
            .map_err(fault)?
            .with_no_client_auth()
            .with_cert_resolver(certificates);
        config.alpn_protocols = ALPN.iter().map(|protocol| protocol.to_vec()).collect();
        // Nothing is kept here for clients that may come back: they keep it.
        config.ticketer = ring::Ticketer::new().map_err(fault)?;
        config.send_tls13_tickets = TICKETS;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        let shared = Shared {
            tls: TlsAcceptor::from(Arc::new(config)),
            current,
            under_way: AtomicUsize::new(0),
            handshake_timeout: settings.handshake_timeout,
            handshakes_max: settings.handshakes_max,
        };
        Ok(Acceptor { shared: Arc::new(shared) })
    }

    /// Handshakes; the timer is one of `wheel`. On an error the connection is
    /// closed, after an alert where the protocol has one.
    ///
    /// # Errors
    /// When the client speaks no TLS or none that is allowed, is too slow, or
    /// there are too many handshakes under way.
    pub async fn accept(&self, stream: TcpStream, wheel: &Wheel) -> io::Result<TlsStream<TcpStream>> {
        let Some(_place) = self.shared.enter() else {
            return Err(io::Error::new(ErrorKind::ResourceBusy, "too many TLS handshakes are under way"));
        };
        tokio::select! {
            done = self.handshake(stream) => done,
            () = wheel.sleep(self.shared.handshake_timeout) => {
                Err(io::Error::new(ErrorKind::TimedOut, "the TLS handshake took too long"))
            }
        }
    }

    async fn handshake(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        if plain::suspected(&stream).await? {
            return Err(plain::refuse(stream).await);
        }
        if let Some(current) = &self.shared.current {
            current.look();
        }
        self.shared.tls.accept(stream).await
    }

    /// Handshakes that are under way now.
    pub fn under_way(&self) -> usize {
        self.shared.under_way.load(Ordering::Relaxed)
    }
}

impl Shared {
    fn enter(&self) -> Option<Place<'_>> {
        let place = Place(&self.under_way);
        let before = self.under_way.fetch_add(1, Ordering::Relaxed);
        (before < self.handshakes_max).then_some(place)
    }
}

/// A handshake that is counted.
struct Place<'a>(&'a AtomicUsize);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

fn versions(min: Version, max: Version) -> Vec<&'static SupportedProtocolVersion> {
    let all = [(Version::Tls13, &TLS13), (Version::Tls12, &TLS12)];
    all.into_iter().filter(|(version, _)| (min..=max).contains(version)).map(|(_, known)| known).collect()
}
