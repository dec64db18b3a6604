//! An app's HTTP version: the setting, and the probes that detect it.

use super::Pool;
use super::connect::Patience;
use crate::protocol::http2::{FRAME_HEAD_BYTES, begins_with_settings};
use http::Version;
use std::net::SocketAddr;
use std::str::FromStr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// How long a server may take to reply to a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// The client preface, with empty SETTINGS.
const HTTP2_PROBE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// The HTTP version used towards an app.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AppProtocol {
    /// HTTP/2 for an HTTP/2 client's streams and HTTP/1.1 for all else, unless the app speaks only the other version.
    #[default]
    Auto,
    /// Always HTTP/1.1.
    Http1,
    /// Always HTTP/2 without TLS, by prior knowledge.
    H2c,
}

impl FromStr for AppProtocol {
    type Err = String;

    fn from_str(text: &str) -> Result<AppProtocol, String> {
        match text.to_ascii_lowercase().as_str() {
            "auto" => Ok(AppProtocol::Auto),
            "http1" => Ok(AppProtocol::Http1),
            "h2c" => Ok(AppProtocol::H2c),
            _ => Err(format!("`{text}` is not one of `auto`, `http1`, `h2c`")),
        }
    }
}

/// How a server replied to a protocol probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Greeting {
    /// With a SETTINGS frame.
    Http2,
    /// With an HTTP/1 status line.
    Http1,
    /// With something else, or by closing the connection.
    Rejected,
    /// Not in time, or it could not be reached.
    Silent,
}

impl Pool {
    /// Greets the server in `version` on a new connection, which is then closed.
    /// HTTP/1 has no greeting, so nothing is sent that an app could take for a request.
    pub async fn probe_protocol(&self, address: SocketAddr, version: Version) -> Greeting {
        let connector = &self.shared.connector;
        let exchange = async {
            let Ok(mut made) = connector.connect(address, Patience::default()).await else { return Greeting::Silent };
            // A failed write may still leave a reply to read.
            let _ = made.stream.write_all(if version == Version::HTTP_2 { HTTP2_PROBE } else { b"" }).await;
            let mut reply = [0; FRAME_HEAD_BYTES];
            match made.stream.read_exact(&mut reply).await {
                Ok(_) if begins_with_settings(&reply) => Greeting::Http2,
                Ok(_) if reply.starts_with(b"HTTP/1.") => Greeting::Http1,
                _ => Greeting::Rejected,
            }
        };
        tokio::select! {
            biased;
            greeting = self.unblocking(address, exchange, |_| false) => greeting,
            () = connector.wheel.sleep(PROBE_TIMEOUT) => Greeting::Silent,
        }
    }
}
