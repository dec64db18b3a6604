//! Certificates, and TLS towards servers that are off the request path.

pub mod client;
mod given_roots;
pub mod pem;

pub use rustls::sign::CertifiedKey;

/// The cryptography of all our TLS.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but aws-lc-rs would enlarge every pod")]
pub fn provider() -> rustls::crypto::CryptoProvider {
    rustls::crypto::ring::default_provider()
}
