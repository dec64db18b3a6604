//! Certificates, and TLS towards servers that are off the request path.

pub mod client;
mod given_roots;
pub mod pem;

pub use rustls::sign::CertifiedKey;
