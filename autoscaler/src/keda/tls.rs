//! TLS for KEDA's connections, with optional client certificates.

use parking_lot::Mutex;
use runtime::tls::client::certificates;
use runtime::tls::pem::certified_key;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use rustls::{RootCertStore, ServerConfig};
use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The paths of the server's PEM files.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The certificate chain.
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// If set, clients need a certificate from one of these authorities.
    pub client_ca: Option<PathBuf>,
}

/// Accepts TLS connections. Connections are rare, so each handshake reads the files again. A rotated certificate
/// therefore takes effect without a file watch.
#[derive(Clone, Debug)]
pub struct Tls {
    files: TlsFiles,
    /// The configuration from the last time that the files were valid.
    last_good: Arc<Mutex<Arc<ServerConfig>>>,
}

impl Tls {
    /// Loads the files, to check that they are usable.
    ///
    /// # Errors
    /// The file that cannot be used, and why.
    pub fn new(files: TlsFiles) -> Result<Tls, String> {
        Ok(Tls { last_good: Arc::new(Mutex::new(files.load()?)), files })
    }

    pub(super) async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let files = self.files.clone();
        match tokio::task::spawn_blocking(move || files.load()).await? {
            Ok(config) => *self.last_good.lock() = config,
            Err(error) => tracing::warn!(error, "the TLS files for KEDA are invalid; keeping the previous ones"),
        }
        let config = self.last_good.lock().clone();
        let accepted = TlsAcceptor::from(config).accept(stream).await;
        // A port scan or a TCP probe only closes the connection, and is not worth a warning.
        if let Err(error) = &accepted
            && error.kind() == io::ErrorKind::InvalidData
        {
            tracing::warn!(%error, "the TLS handshake with a KEDA client failed");
        }
        accepted
    }
}

impl TlsFiles {
    fn load(&self) -> Result<Arc<ServerConfig>, String> {
        let certified_key = certified_key(&read(&self.certificate)?, &read(&self.key)?)
            .map_err(|error| format!("{} and {}", self.certificate.display(), in_file(&self.key, error)))?;
        let provider = Arc::new(runtime::tls::provider());
        let client_verifier = match &self.client_ca {
            Some(path) => WebPkiClientVerifier::builder_with_provider(Arc::new(roots(path)?), provider.clone())
                .build()
                .map_err(|error| in_file(path, error))?,
            None => WebPkiClientVerifier::no_client_auth(),
        };
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| error.to_string())?
            .with_client_cert_verifier(client_verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(certified_key)));
        config.alpn_protocols = vec![b"h2".to_vec()];
        // A resumed session would skip the check against a changed authority.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }
}

fn roots(path: &Path) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path)? {
        roots.add(certificate).map_err(|error| in_file(path, error))?;
    }
    Ok(roots)
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| in_file(path, error))
}

fn in_file(path: &Path, error: impl Display) -> String {
    format!("{}: {error}", path.display())
}
