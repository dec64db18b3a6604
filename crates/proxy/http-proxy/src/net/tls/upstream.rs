//! TLS to upstreams on the request path, under roots that can be replaced at any time.

use crate::net::socket::Socket;
use parking_lot::RwLock;
use runtime::tls::client::InMemory;
use rustls::client::{Resumption, verify_server_name};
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
pub struct Roots {
    connector: Arc<RwLock<Option<TlsConnector>>>,
    /// Set only by [`UpstreamTls::unverified`].
    accepts_any: bool,
}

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
        let mut config = ClientConfig::builder_with_provider(Arc::new(runtime::tls::provider()))
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| error.to_string())?
            .with_root_certificates(store)
            .with_no_client_auth();
        // All upstreams may share one server name, so a ticket would mostly go to the wrong one.
        config.resumption = Resumption::disabled();
        *self.connector.write() = Some(Arc::new(config).into());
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
    /// Returns TLS as ingress-nginx speaks it to a backend: version 1.2 or 1.3, with neither SNI nor verification.
    /// Its connections belong in [`Pool::for_unverified_tls`](crate::client::Pool::for_unverified_tls).
    pub fn unverified(is_http2: bool) -> UpstreamTls {
        const UNUSED_NAME: &str = "unverified.invalid";
        let config = InMemory { skip_verification: true, ..InMemory::default() }.config();
        let connector = config.ok().map(|mut config| {
            config.enable_sni = false;
            config.resumption = Resumption::disabled();
            if is_http2 {
                config.alpn_protocols = vec![b"h2".to_vec()];
            }
            Arc::new(config).into()
        });
        let roots = Roots { connector: Arc::new(RwLock::new(connector)), accepts_any: true };
        UpstreamTls { roots, server_name: UNUSED_NAME, identity: UNUSED_NAME.to_owned() }
    }

    pub(crate) async fn connect(&self, stream: TcpStream) -> Result<Socket, String> {
        let connector = self.roots.connector.read().clone().ok_or("no certificate authority is known")?;
        let name = |text: &str| ServerName::try_from(text.to_owned()).map_err(|error| format!("{text}: {error}"));
        let server_name = name(self.server_name)?;
        let identity = name(&self.identity)?;
        let stream = connector.connect(server_name, stream).await.map_err(|error| error.to_string())?;
        if !self.roots.accepts_any {
            let leaf = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).ok_or("no certificate")?;
            ParsedCertificate::try_from(leaf)
                .and_then(|leaf| verify_server_name(&leaf, &identity))
                .map_err(|error| error.to_string())?;
        }
        Ok(Socket::Tls(Box::new(stream.into())))
    }
}
