//! Opens connections to event sources, within the addresses that the caller allows.

use crate::failure::Failure;
use crate::fields::{Fields, invalid};
use crate::trigger::Invalid;
use runtime::executor::on_share;
use runtime::net::dns;
use runtime::tls::client::{InMemory, Stream};
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio_rustls::TlsConnector;

/// The share of the blocking pool that all triggers have together.
pub(crate) static THREADS: Semaphore = Semaphore::const_new(8);

/// Tells why the platform forbids connections to an address, if it does.
pub type Forbidden = Arc<dyn Fn(IpAddr) -> Option<&'static str> + Send + Sync>;

/// Which addresses triggers may connect to.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) local_addresses: bool,
    pub(crate) forbidden: Forbidden,
}

impl Network {
    /// The allowed addresses of `host`. Callers connect to exactly these, so DNS cannot change in between.
    pub(crate) async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        let mut allowed = Vec::new();
        let mut obstacle = "the name has no address";
        for address in dns::lookup(host, port).await? {
            match self.obstacle(address.ip()) {
                Some(cause) => obstacle = cause,
                None => allowed.push(address),
            }
        }
        if allowed.is_empty() { Err(io::Error::other(obstacle)) } else { Ok(allowed) }
    }

    fn obstacle(&self, address: IpAddr) -> Option<&'static str> {
        if !self.local_addresses && is_local(address) {
            return Some("loopback and link-local addresses are not allowed in a cluster");
        }
        (self.forbidden)(address.to_canonical())
    }

    pub(crate) async fn connect(
        &self,
        host: &str,
        port: u16,
        tls: Option<Arc<ClientConfig>>,
    ) -> io::Result<Box<dyn Stream>> {
        let stream = dns::connect_to_any(self.resolve(host, port).await?).await?;
        stream.set_nodelay(true)?;
        let Some(config) = tls else { return Ok(Box::new(stream)) };
        let name = ServerName::try_from(unbracketed(host).to_owned()).map_err(io::Error::other)?;
        Ok(Box::new(TlsConnector::from(config).connect(name, stream).await?))
    }
}

impl reqwest::dns::Resolve for Network {
    fn resolve(&self, name: reqwest::dns::Name) -> reqwest::dns::Resolving {
        let network = self.clone();
        Box::pin(async move {
            let addresses = Network::resolve(&network, name.as_str(), 0).await?;
            Ok(Box::new(addresses.into_iter()) as reqwest::dns::Addrs)
        })
    }
}

pub(crate) fn unbracketed(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

fn is_local(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(v4) => v4.is_loopback() || v4.is_unspecified() || v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_loopback() || v6.is_unspecified() || v6.is_unicast_link_local(),
    }
}

/// Reads `unsafeSsl` and the PEM parameters, whose names differ between trigger types.
pub(crate) fn tls_settings(fields: Fields<'_>, [ca, cert, key]: [&str; 3]) -> Result<InMemory, Invalid> {
    let certificates = |name: &str| {
        let Some(pem) = fields.parameter(name)? else { return Ok(Vec::new()) };
        let parsed: Option<Vec<_>> = CertificateDer::pem_slice_iter(pem.as_bytes()).map(Result::ok).collect();
        parsed.filter(|all| !all.is_empty()).ok_or_else(|| invalid(name, "must be PEM certificates, not a file name"))
    };
    let chain = certificates(cert)?;
    let identity = match (chain.is_empty(), fields.parameter(key)?) {
        (true, None) => None,
        (true, Some(_)) => return Err(invalid(cert, format!("is required with `{key}`"))),
        (false, None) => return Err(invalid(key, format!("is required with `{cert}`"))),
        (false, Some(pem)) => {
            let parsed = PrivateKeyDer::from_pem_slice(pem.as_bytes());
            Some((chain, parsed.map_err(|_| invalid(key, "must be an unencrypted PEM private key"))?))
        }
    };
    Ok(InMemory { roots: certificates(ca)?, skip_verification: fields.flag("unsafeSsl")?, identity })
}

/// Whether the settings have a CA or a client certificate.
pub(crate) fn has_certificates(settings: &InMemory) -> bool {
    !settings.roots.is_empty() || settings.identity.is_some()
}

/// Builds a client configuration off the runtime's thread, because that reads the system's roots.
pub(crate) async fn tls_config(settings: InMemory) -> Result<ClientConfig, Failure> {
    let built = on_share(&THREADS, || settings.config()).await.unwrap_or_else(|error| Err(error.to_string()));
    built.map_err(|error| Failure::quoting("cannot set up TLS", &error))
}

#[cfg(test)]
mod tests {
    use super::is_local;

    #[test]
    fn local_addresses_are_recognised_in_both_families() {
        for address in ["127.0.0.2", "0.0.0.0", "169.254.1.1", "::1", "::", "fe80::1", "::ffff:127.0.0.1"] {
            assert!(is_local(address.parse().unwrap()), "{address}");
        }
        for address in ["10.96.0.10", "fd00::a"] {
            assert!(!is_local(address.parse().unwrap()), "{address}");
        }
    }
}
