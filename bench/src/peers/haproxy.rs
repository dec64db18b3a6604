//! HAProxy, with shared keep-alive connections to the app.

use super::{AMPLE, Peer, Protocol, Running, Setup, local};
use anyhow::Context;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

const LOG_FORMAT: &str = concat!(
    r#""method":"%HM","path":"%[capture.req.uri,json]","request_bytes":%U,"status":%ST,"bytes":%B,"duration":%Ta,"#,
    r#""user_agent":"%[capture.req.hdr(0),json]","host":"%[capture.req.hdr(1),json]","#,
    r#""client":"%ci:%cp","upstream":"%si:%sp""#,
);
const SIDECAR_LOG: &str = r#""protocol":"%HV""#;
const INGRESS_LOG: &str = r#""time":"%tr","request_id":"%ID","route":"%b""#;

/// Returns which of the installed HAProxies a peer runs.
fn index(peer: Peer) -> u16 {
    matches!(peer, Peer::OtherHaproxy | Peer::OtherHaproxyPair).into()
}

pub(super) fn program(peer: Peer) -> Option<PathBuf> {
    crate::process::find_all("haproxy").into_iter().nth(index(peer).into())
}

fn address(peer: Peer, offset: u16) -> SocketAddr {
    local(if peer == Peer::MultiplexedHaproxies { 9140 } else { 9130 + 4 * index(peer) } + offset)
}

pub(super) fn start(peer: Peer, setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let offset = u16::from(setup.protocol == Protocol::Http2);
    between(peer, address(peer, offset), setup.protocol.app(), setup, folder)
}

/// Two in a row, each with the limit.
pub(super) fn pair(peer: Peer, setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let mut second = setup.behind();
    let mut first = setup;
    if peer == Peer::MultiplexedHaproxies {
        second.features.http2_clients = true;
        first.features.http2_upstream = true;
    }
    let behind = between(peer, address(peer, 3), setup.protocol.app(), second, folder)?;
    Ok(between(peer, address(peer, 2), behind.address, first, folder)?.in_front_of(behind))
}

fn between(peer: Peer, address: SocketAddr, app: SocketAddr, setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let protocol = match setup.protocol {
        Protocol::Http1 => "",
        Protocol::Http2 => " proto h2",
    };
    // Beyond it requests wait here, first in, first out.
    let limit = if setup.limit < AMPLE { format!(" maxconn {}", setup.limit) } else { String::new() };
    let features = setup.features;
    let (workers, scheme) = (features.workers.unwrap_or(1), features.scheme());
    let tls = format!(" ssl crt {}/tls.pem ssl-min-ver TLSv1.3 prefer-client-ciphers", folder.display());
    let tls = if features.tls { &tls } else { "" };
    let client_protocol = match (features.http2_clients, features.tls) {
        (true, true) => " alpn h2",
        (true, false) => " proto h2",
        (false, _) => protocol,
    };
    let protocol = if features.http2_upstream { " proto h2" } else { protocol };
    let hosts = folder.join("hosts.map");
    std::fs::write(&hosts, (0..features.routes).map(|number| format!("r{number}.example app\n")).collect::<String>())?;
    let fields = if features.ingress { INGRESS_LOG } else { SIDECAR_LOG };
    let optional = [
        (features.ingress, "unique-id-format %[uuid]\n  unique-id-header X-Request-Id"),
        (features.ingress, &format!("http-request set-header X-Forwarded-Port {}", address.port())),
        (features.streaming, "option http-no-delay"),
        (features.splicing, "option splice-response"),
        (
            features.tracing,
            "http-request set-header Traceparent 00-0af7651916cd43dd%[rand,hex,lower]-00f067aa0ba902b7-00",
        ),
        (features.access_log, "capture request header User-Agent len 128\n  capture request header Host len 128"),
        (features.access_log, &format!("log stdout format raw local0\n  log-format '{{{LOG_FORMAT},{fields}}}'")),
        (features.ingress, &format!("use_backend %[req.hdr(host),lower,map_str({})]", hosts.display())),
    ];
    let optional: String = optional.iter().filter(|(on, _)| *on).map(|(_, line)| format!("  {line}\n")).collect();
    // Buffers of 64 KiB and more cost HAProxy more CPU time again.
    let buffer_bytes = if features.large_buffers { 32 << 10 } else { 16 << 10 };
    let text = format!(
        "global
  nbthread {workers}
  tune.bufsize {buffer_bytes}
  maxconn 11000
  no strict-limits
defaults
  mode http
  option forwardfor
  http-reuse always
  timeout connect 5s
  timeout client 1h
  timeout server 1h
  timeout queue 300s
  timeout http-keep-alive 1h
frontend in
  bind {address}{tls}{client_protocol}
  http-request set-header X-Forwarded-Host %[req.hdr(host)]
  http-request set-header X-Forwarded-Proto {scheme}
{optional}  default_backend app
backend app
  server app {app}{protocol}{limit} pool-max-conn 1000
"
    );
    let file = folder.join("haproxy.cfg");
    std::fs::write(&file, text)?;
    let mut command = Command::new(program(peer).context("it is missing")?);
    // `-db`: in the foreground, one process.
    command.arg("-db").arg("-f").arg(&file);
    Running::of(peer, setup, &mut command, address, folder)
}
