//! TLS to upstreams on the request path, under roots that can be replaced at any time.

use crate::net::socket::Socket;
use parking_lot::RwLock;
use rustls::client::{Resumption, verify_server_name};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// The certificate authorities that new connections trust. Clones share them.
#[derive(Clone, Default)]
pub struct Roots(Arc<RwLock<Option<TlsConnector>>>);

impl Roots {
    /// Trusts the certificates in these PEM texts and no others. Open connections stay.
    ///
    /// # Errors
    /// When none of them is usable. The previous roots stay then.
    pub fn replace<'a>(&self, texts: impl IntoIterator<Item = &'a [u8]>) -> Result<(), String> {
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(texts.into_iter().flat_map(CertificateDer::pem_slice_iter).flatten());
        if store.is_empty() {
            return Err("no PEM certificate found".to_owned());
        }
        let mut config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| error.to_string())?
            .with_root_certificates(store)
            .with_no_client_auth();
        // All upstreams may share one server name, so a ticket would mostly go to the wrong one.
        config.resumption = Resumption::disabled();
        *self.0.write() = Some(Arc::new(config).into());
        Ok(())
    }
}

/// The identity that an upstream must prove. In an `Arc`, it is the request extension that makes a
/// [`Pool`](crate::client::Pool) use TLS. No ALPN is offered: HTTP/2 is spoken by prior knowledge.
pub struct UpstreamTls {
    /// The trusted certificate authorities.
    pub roots: Roots,
    /// Sent as SNI, and required in the certificate.
    pub server_name: &'static str,
    /// A second DNS name that the certificate must have.
    pub identity: String,
}

impl UpstreamTls {
    pub(crate) async fn connect(&self, stream: TcpStream) -> Result<Socket, String> {
        let connector = self.roots.0.read().clone().ok_or("no certificate authority is known")?;
        let name = |text: &str| ServerName::try_from(text.to_owned()).map_err(|error| format!("{text}: {error}"));
        let server_name = name(self.server_name)?;
        let identity = name(&self.identity)?;
        let stream = connector.connect(server_name, stream).await.map_err(|error| error.to_string())?;
        let leaf = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).ok_or("no certificate")?;
        ParsedCertificate::try_from(leaf)
            .and_then(|leaf| verify_server_name(&leaf, &identity))
            .map_err(|error| error.to_string())?;
        Ok(Socket::Tls(Box::new(stream.into())))
    }
}
