//! TLS for outgoing connections off the request path: collectors, probes and triggers.

use super::given_roots::GivenRoots;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ConfigBuilder, DigitallySignedStruct, RootCertStore, SignatureScheme, WantsVerifier};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// A bundle of all public authorities has a quarter of a MiB.
const PEM_MIB_MAX: u64 = 16;

/// A connection with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

#[derive(Clone, Debug)]
pub enum Verify {
    /// Against the system's roots, or those in `SSL_CERT_FILE` and `SSL_CERT_DIR`.
    SystemRoots,
    /// Against the roots in this PEM file.
    Roots(PathBuf),
    /// Not at all, as in kubelet's probes.
    Never,
}

/// Client settings. Files are read for each connection, so rotated certificates take effect.
#[derive(Clone, Debug)]
pub struct Connector {
    /// Which servers to accept.
    pub verify: Verify,
    /// PEM files of the client's certificate chain and key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// The one ALPN protocol to offer.
    pub alpn: &'static str,
}

impl Connector {
    /// Performs the handshake with `host`, a name or an IP address. The caller sets the timeout.
    ///
    /// # Errors
    /// When a file cannot be read or the handshake fails.
    pub async fn connect(self, host: &str, stream: TcpStream) -> Result<Box<dyn Stream>, String> {
        let name = ServerName::try_from(host.to_owned()).map_err(|error| format!("{host}: {error}"))?;
        // The system's roots can be hundreds of files, and this thread also serves requests.
        let config = tokio::task::spawn_blocking(move || self.config()).await.map_err(|error| error.to_string())??;
        let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
        Ok(Box::new(stream.map_err(|error| format!("TLS handshake failed: {error}"))?))
    }

    fn config(&self) -> Result<ClientConfig, String> {
        let builder = builder()?;
        let builder = match &self.verify {
            Verify::SystemRoots => {
                builder.with_root_certificates(roots(rustls_native_certs::load_native_certs().certs))
            }
            Verify::Roots(file) => {
                let roots = GivenRoots::new(certificates(file)?).map_err(|error| in_file(file, error))?;
                builder.dangerous().with_custom_certificate_verifier(Arc::new(roots))
            }
            Verify::Never => builder.dangerous().with_custom_certificate_verifier(Arc::new(AcceptAny)),
        };
        let mut config = match &self.identity {
            Some((chain, file)) => {
                let key =
                    PrivateKeyDer::from_pem_slice(read_pem(file)?.as_bytes()).map_err(|error| in_file(file, error))?;
                builder.with_client_cert_resolver(
                    identity(certificates(chain)?, key).map_err(|error| in_file(chain, error))?,
                )
            }
            None => builder.with_no_client_auth(),
        };
        config.alpn_protocols = vec![self.alpn.into()];
        Ok(config)
    }
}

/// Client settings that are already in memory. There is no `Debug`, because they hold a key.
#[derive(Default)]
pub struct InMemory {
    /// Roots to trust in addition to the system's.
    pub roots: Vec<CertificateDer<'static>>,
    /// Accept any server.
    pub skip_verification: bool,
    /// The client's certificate chain and key.
    pub identity: Option<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)>,
}

impl InMemory {
    /// Builds the configuration. It blocks while it reads the system's roots.
    ///
    /// # Errors
    /// When there is no root at all, or the key does not match the certificate.
    pub fn config(mut self) -> Result<ClientConfig, String> {
        let verifier: Arc<dyn ServerCertVerifier> = if self.skip_verification {
            Arc::new(AcceptAny)
        } else {
            self.roots.extend(rustls_native_certs::load_native_certs().certs);
            Arc::new(GivenRoots::new(self.roots).map_err(|error| error.to_string())?)
        };
        let builder = builder()?.dangerous().with_custom_certificate_verifier(verifier);
        match self.identity {
            Some((chain, key)) => Ok(builder.with_client_cert_resolver(identity(chain, key)?)),
            None => Ok(builder.with_no_client_auth()),
        }
    }
}

/// Returns what presents a client certificate. Unlike rustls's own builder, it accepts X.509 version 1, which
/// `openssl x509 -req` makes. A wrong key for such a certificate shows only in the handshake.
///
/// # Errors
/// When the key is invalid, or is known not to match.
pub fn identity(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<SingleCertAndKey>, String> {
    let key = ring::sign::any_supported_type(&key).map_err(|error| error.to_string())?;
    let pair = CertifiedKey::new(chain, key);
    match pair.keys_match() {
        Ok(()) | Err(rustls::Error::InvalidCertificate(_)) => Ok(Arc::new(pair.into())),
        Err(error) => Err(error.to_string()),
    }
}

/// Returns what verifies a server against `roots` alone, as Go does.
///
/// # Errors
/// When there is no root.
pub fn verifier(roots: Vec<CertificateDer<'static>>) -> Result<Arc<dyn ServerCertVerifier>, String> {
    Ok(Arc::new(GivenRoots::new(roots).map_err(|error| error.to_string())?))
}

fn builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, String> {
    ClientConfig::builder_with_provider(Arc::new(super::provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())
}

pub(super) fn roots(certificates: Vec<CertificateDer<'static>>) -> RootCertStore {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(certificates);
    store
}

/// Reads the certificates of a PEM file.
///
/// # Errors
/// The file's name, and why it has none.
pub fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(read_pem(file)?.as_bytes()).collect();
    let all = all.map_err(|error| in_file(file, error))?;
    if all.is_empty() { Err(in_file(file, "no PEM certificate found")) } else { Ok(all) }
}

fn read_pem(file: &Path) -> Result<String, String> {
    input::read_text(file, PEM_MIB_MAX).map_err(|error| in_file(file, error))
}

fn in_file(file: &Path, error: impl std::fmt::Display) -> String {
    format!("{}: {error}", file.display())
}

/// Skips the signatures too: they prove nothing about an unverified certificate,
/// and checking them would reject X.509 v1 certificates that kubelet accepts.
#[derive(Debug)]
struct AcceptAny;

impl ServerCertVerifier for AcceptAny {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        let mut schemes = super::provider().signature_verification_algorithms.supported_schemes();
        // ring cannot verify P-521, which etcd's own certificates use, but nothing is verified here.
        schemes.push(SignatureScheme::ECDSA_NISTP521_SHA512);
        schemes
    }
}
