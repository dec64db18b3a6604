//! The PROXY protocol, versions 1 and 2, by which a TCP load balancer names its client.

use proxy_header::{Error, ParseConfig, ProxyHeader};
use std::io;
use std::net::SocketAddr;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

/// Largest header, extensions included.
const HEADER_MAX: usize = 2048;
/// Version 2's signature and the command for a load balancer's own connection. The family follows.
const LOCAL: &[u8] = b"\r\n\r\n\0\r\nQUIT\n\x20";

const HTTPS_PORT: u16 = 443;

/// What a load balancer says of its client.
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    /// The header says so, or names the port of HTTPS, which is all that version 1 can do.
    pub(crate) used_tls: bool,
}

/// Consumes the header and nothing after it. Returns `None` for the load balancer's own connections.
pub(crate) async fn read_client(stream: &mut TcpStream) -> io::Result<Option<Client>> {
    let mut buffer = vec![0; HEADER_MAX];
    let mut consumed = 0;
    while consumed < HEADER_MAX {
        let available = consumed + stream.peek(&mut buffer[consumed..]).await?;
        // The family of a LOCAL header is to be ignored, but the parser would require its addresses.
        if buffer.starts_with(LOCAL) {
            buffer[LOCAL.len()] = 0;
        }
        match ProxyHeader::parse(&buffer[..available], ParseConfig::default()) {
            Ok((header, length)) => {
                let has_tls_field = header.ssl().is_some_and(|field| field.client_ssl());
                let client = header.proxied_address().map(|addresses| Client {
                    address: addresses.source,
                    used_tls: has_tls_field || addresses.destination.port() == HTTPS_PORT,
                });
                stream.read_exact(&mut buffer[consumed.min(length)..length]).await?;
                return Ok(client);
            }
            Err(Error::BufferTooShort) if available > consumed => {
                consumed += stream.read_exact(&mut buffer[consumed..available]).await?;
            }
            Err(error) => return Err(io::Error::other(error)),
        }
    }
    Err(io::Error::other("the header is too long"))
}
