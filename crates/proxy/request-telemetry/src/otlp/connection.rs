//! A connection to a collector, kept between exports.

use super::export::{SendError, Signal};
use super::{grpc, http};
use crate::config::{Export, Protocol, exporter_variable};
use bytes::Bytes;
use http_proxy::protocol::grpc::Link;
use runtime::tls::client::{Connector, Stream, Verify};
use std::path::PathBuf;

/// Longest response body that is read from a collector.
pub(super) const RESPONSE_BYTES_MAX: usize = 64 << 10;

pub(super) enum Connection {
    Http(http::Client),
    Grpc(Link<Box<dyn Stream>>),
}

impl Connection {
    pub(super) async fn open(export: &Export, signal: Signal) -> Result<Connection, SendError> {
        let endpoint = &export.endpoint;
        let stream = runtime::net::dns::connect(endpoint.authority()).await.map_err(SendError::transport)?;
        let _ = stream.set_nodelay(true);
        runtime::net::keepalive::on_upstream(&stream);
        let stream: Box<dyn Stream> = match endpoint.tls {
            true => connector(export.protocol, signal)?.connect(&endpoint.host, stream).await.map_err(|error| {
                SendError::Transport(format!(
                    "{error} (check OTEL_EXPORTER_OTLP_CERTIFICATE; plain text needs http://)"
                ))
            })?,
            false => Box::new(stream),
        };
        match export.protocol {
            Protocol::Http => http::Client::open(stream).await.map(Connection::Http),
            Protocol::Grpc => {
                let link = Link::open(stream).await.map_err(SendError::transport)?;
                Ok(Connection::Grpc(if endpoint.tls { link.over_tls() } else { link }))
            }
        }
    }

    /// Sends one message and returns the collector's response message.
    pub(super) async fn send(
        &mut self,
        export: &Export,
        signal: Signal,
        agent: &str,
        message: &Bytes,
    ) -> Result<Bytes, SendError> {
        match self {
            Connection::Http(client) => client.post(export, agent, message.clone()).await,
            Connection::Grpc(link) => grpc::call(link, export, agent, signal.method(), message).await,
        }
    }
}

/// Certificate paths come straight from the process environment, like `SSL_CERT_FILE`.
fn connector(protocol: Protocol, signal: Signal) -> Result<Connector, SendError> {
    let signal = signal.name().to_uppercase();
    let file = |suffix| {
        exporter_variable(|name| std::env::var(name).ok(), &signal, suffix).map(|(_, path)| PathBuf::from(path))
    };
    let certificate = file("CLIENT_CERTIFICATE");
    let key = file("CLIENT_KEY");
    if certificate.is_some() != key.is_some() {
        let error = "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and OTEL_EXPORTER_OTLP_CLIENT_KEY must be set together";
        return Err(SendError::Permanent(error.to_owned()));
    }
    Ok(Connector {
        verify: file("CERTIFICATE").map_or(Verify::SystemRoots, Verify::Roots),
        identity: certificate.zip(key),
        alpn: if protocol == Protocol::Grpc { "h2" } else { "http/1.1" },
    })
}
