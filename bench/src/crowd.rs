//! Opens many long-lived client connections.

use anyhow::{Context, ensure};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Addresses that they come from: one has too few ports.
const SOURCES: usize = 8;
const PATIENCE: Duration = Duration::from_secs(20);

/// One more connection, its source taken in turn.
pub(crate) fn connected(to: SocketAddr, number: usize) -> anyhow::Result<TcpStream> {
    let source = Ipv4Addr::new(127, 0, 0, 1 + u8::try_from(number % SOURCES)?);
    let descriptor = socket(AddressFamily::INET, SocketType::STREAM, None)?;
    bind(&descriptor, &SocketAddr::from((source, 0)))?;
    connect(&descriptor, &to).with_context(|| format!("connecting to {to}"))?;
    let stream = TcpStream::from(descriptor);
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// Trusts the certificate that the proxies have in `folder`.
pub(crate) fn tls_config(folder: &Path) -> anyhow::Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(folder.join("tls.crt"))?)?;
    let builder =
        ClientConfig::builder_with_provider(runtime::tls::provider().into()).with_safe_default_protocol_versions()?;
    Ok(Arc::new(builder.with_root_certificates(roots).with_no_client_auth()))
}

/// This many connections, each idle after one request.
pub(crate) fn idle_after_a_request(to: SocketAddr, count: usize) -> anyhow::Result<Vec<TcpStream>> {
    let mut kept = Vec::new();
    for number in 0..count {
        let mut stream = connected(to, number)?;
        ask(&mut stream, "/0")?;
        kept.push(stream);
    }
    Ok(kept)
}

/// A request, and the head of its response.
pub(crate) fn ask(stream: &mut (impl Read + Write), path: &str) -> anyhow::Result<()> {
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: r0.example\r\n\r\n").as_bytes())?;
    let mut answer = [0; 4096];
    let read = stream.read(&mut answer)?;
    ensure!(answer[..read].starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&answer[..read]));
    Ok(())
}

/// Whether the peer has closed or reset the connection, whatever is left to read.
pub(crate) fn is_closed(socket: &TcpStream) -> bool {
    poll(&mut [PollFd::new(socket, PollFlags::RDHUP)], Some(&Timespec::default())) != Ok(0)
}

/// The text of a page.
pub(crate) fn page(of: SocketAddr, path: &str) -> anyhow::Result<String> {
    let mut stream = connected(of, 0)?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: bench.example\r\nConnection: close\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    Ok(text)
}
