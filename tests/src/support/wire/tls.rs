//! A TLS client.

use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, RootCertStore};
use std::sync::Arc;
use tokio_rustls::TlsConnector;

/// Connects to servers that present this certificate.
pub fn connector(trusted: &CertificateDer<'_>) -> TlsConnector {
    let mut roots = RootCertStore::empty();
    roots.add(trusted.clone()).expect("a certificate");
    let builder = ClientConfig::builder_with_provider(Arc::new(runtime::tls::provider()));
    let builder = builder.with_safe_default_protocol_versions().expect("ring supports them");
    Arc::new(builder.with_root_certificates(roots).with_no_client_auth()).into()
}
