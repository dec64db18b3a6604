//! Certificates, and TLS towards servers that are off the request path.

pub mod client;
mod given_roots;
pub mod pem;

pub use rustls::sign::CertifiedKey;

use rustls::crypto::ring::kx_group;

/// The cryptography of all our TLS.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but aws-lc-rs would enlarge every pod")]
pub fn provider() -> rustls::crypto::CryptoProvider {
    // A client sends a key for the first, and rustls puts the slowest there.
    let kx_groups = vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1];
    rustls::crypto::CryptoProvider { kx_groups, ..rustls::crypto::ring::default_provider() }
}
