//! Production features, switched on alike in every proxy.

use serde_json::{Value, json};
use std::path::Path;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Features {
    /// Routes by host, and sets `X-Forwarded-Port` and `X-Request-Id` too.
    pub(crate) ingress: bool,
    /// TLS 1.3 with an ECDSA P-256 certificate and session tickets.
    pub(crate) tls: bool,
    /// Clients speak HTTP/2, although the app does not.
    pub(crate) http2_clients: bool,
    /// The next proxy gets HTTP/2, although clients and the app do not speak it. Only HAProxy has this.
    pub(crate) http2_upstream: bool,
    /// Clients are a load balancer, whose forwarding headers count.
    pub(crate) balanced: bool,
    /// Responses are long enough to gain from splicing.
    pub(crate) splicing: bool,
    /// Request bodies are long enough to gain from larger buffers.
    pub(crate) large_buffers: bool,
    /// Request and response buffering are off.
    pub(crate) streaming: bool,
    /// Upgrades are passed on.
    pub(crate) websocket: bool,
    /// One JSON line per request, written to a file.
    pub(crate) access_log: bool,
    /// 1 % of traces are exported. Stock nginx and HAProxy only add a `traceparent`.
    pub(crate) tracing: bool,
    /// An allow list, a body limit, and a rate limit that is never reached.
    pub(crate) guards: bool,
    /// Hosts `r0.example` and so on, all with the same upstream.
    pub(crate) routes: usize,
    /// `None` is one worker pinned to a CPU. Otherwise workers may run on any.
    pub(crate) workers: Option<usize>,
}

impl Features {
    pub(crate) const NONE: Features = Features {
        ingress: false,
        tls: false,
        http2_clients: false,
        http2_upstream: false,
        balanced: false,
        splicing: false,
        large_buffers: false,
        streaming: false,
        websocket: false,
        access_log: false,
        tracing: false,
        guards: false,
        routes: 1,
        workers: None,
    };

    pub(crate) fn scheme(self) -> &'static str {
        if self.tls { "https" } else { "http" }
    }

    /// Adds the request log and tracing to an `OBSERVABILITY_CONFIG`. The app stands in for the collector.
    pub(super) fn observability(self, base: &str) -> anyhow::Result<String> {
        let mut config: Value = serde_json::from_str(base)?;
        if self.tracing {
            let endpoint = format!("http://{}/sink", super::Protocol::Http1.app());
            config["tracing"] = json!({"protocol": "http/protobuf", "endpoint": endpoint, "samplingRate": 0.01});
        }
        if self.access_log && !self.ingress {
            config["enableRequestLog"] = true.into();
        }
        Ok(config.to_string())
    }
}

/// Writes `tls.crt`, `tls.key`, and both together as `tls.pem`.
pub(crate) fn write_certificate(folder: &Path) -> anyhow::Result<()> {
    let pair = rcgen::generate_simple_self_signed(["localhost".to_owned()])?;
    let (certificate, key) = (pair.cert.pem(), pair.signing_key.serialize_pem());
    std::fs::write(folder.join("tls.crt"), &certificate)?;
    std::fs::write(folder.join("tls.key"), &key)?;
    Ok(std::fs::write(folder.join("tls.pem"), certificate + &key)?)
}
