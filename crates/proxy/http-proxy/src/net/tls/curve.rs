//! Lets the client's order choose the curve of the key exchange.
//!
//! rustls takes P-384 from any client that lists it, as all browsers do. They send no key for it, so that costs a
//! further round trip, and ten times the CPU time of X25519.

use rustls::crypto::CryptoProvider;
use rustls::{NamedGroup, ServerConfig};
use std::sync::Arc;

/// Two configurations that differ only in their curves.
pub(super) struct Configs {
    all: Arc<ServerConfig>,
    without_p384: Option<Arc<ServerConfig>>,
}

impl Configs {
    pub(super) fn new(
        provider: CryptoProvider,
        build: impl Fn(CryptoProvider) -> Result<ServerConfig, rustls::Error>,
    ) -> Result<Configs, rustls::Error> {
        let mut cheap = provider.clone();
        cheap.kx_groups.retain(|group| group.name() != NamedGroup::secp384r1);
        let without_p384 = if cheap.kx_groups.is_empty() { None } else { Some(Arc::new(build(cheap)?)) };
        Ok(Configs { all: Arc::new(build(provider)?), without_p384 })
    }

    /// `offered` is in the client's order.
    pub(super) fn for_client(&self, offered: &[NamedGroup]) -> Arc<ServerConfig> {
        let allowed = &self.all.crypto_provider().kx_groups;
        let first = offered.iter().find(|name| allowed.iter().any(|group| group.name() == **name));
        match &self.without_p384 {
            Some(cheap) if first != Some(&NamedGroup::secp384r1) => cheap.clone(),
            _ => self.all.clone(),
        }
    }
}
