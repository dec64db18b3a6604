//! nginx, with keep-alive connections to the app.

use super::{Peer, Protocol, Running, Setup, local};
use anyhow::Context;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

const LOG_FORMAT: &str = concat!(
    r#""method":"$request_method","path":"$request_uri","request_bytes":$request_length,"status":$status,"#,
    r#""bytes":$body_bytes_sent,"user_agent":"$http_user_agent","client":"$remote_addr:$remote_port","#,
    r#""upstream":"$upstream_addr","duration":$request_time"#,
);
const SIDECAR_LOG: &str = r#""referer":"$http_referer","protocol":"$server_protocol","trace":"$http_traceparent""#;
const INGRESS_LOG: &str = r#""time":"$time_iso8601","request_id":"$request_id","host":"$host","route":"$server_name""#;

fn config(setup: Setup, address: SocketAddr, app: SocketAddr, folder: &Path) -> String {
    let features = setup.features;
    let folder = folder.display();
    let (module, scheme, listen) = match setup.protocol {
        Protocol::Http1 => ("proxy", "http", if features.tls { "ssl" } else { "" }),
        Protocol::Http2 => ("grpc", "grpc", "http2"),
    };
    let client_protocol = if features.http2_clients { "http2" } else { "" };
    let workers = features.workers.unwrap_or(1);
    let connection = if features.websocket { "upgrade" } else { "" };
    let mut text = format!(
        "user root; daemon off; worker_processes {workers}; error_log stderr error; pid {folder}/nginx.pid;
events {{ worker_connections 16384; multi_accept on; }}
http {{
  server_tokens off; tcp_nodelay on; server_names_hash_max_size 8192;
  keepalive_requests 1000000000; keepalive_timeout 1h; http2_max_concurrent_streams 1000;
  client_body_temp_path {folder}/nginx-body; proxy_temp_path {folder}/nginx-proxy;
  fastcgi_temp_path {folder}/nginx-f; uwsgi_temp_path {folder}/nginx-u; scgi_temp_path {folder}/nginx-s;
  upstream app {{ server {app}; keepalive 512; keepalive_requests 1000000000; keepalive_timeout 1h; }}
  proxy_http_version 1.1; proxy_max_temp_file_size 0; proxy_buffer_size 64k; proxy_buffers 8 64k;
  client_body_buffer_size 128k;
  proxy_set_header Connection '{connection}'; proxy_set_header Host $http_host;
  {module}_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
  {module}_set_header X-Forwarded-Host $http_host; {module}_set_header X-Forwarded-Proto $scheme;
"
    );
    let fields = if features.ingress { INGRESS_LOG } else { SIDECAR_LOG };
    let optional = [
        (
            features.ingress,
            "proxy_set_header X-Forwarded-Port $server_port; proxy_set_header X-Request-Id $request_id;",
        ),
        (features.tls, "ssl_certificate tls.crt; ssl_certificate_key tls.key;"),
        (features.tls, "ssl_protocols TLSv1.3; ssl_conf_command NumTickets 1;"),
        (
            features.guards,
            "allow 10.0.0.0/8; allow 192.168.0.0/16; allow 127.0.0.0/8; deny all; client_max_body_size 1m;",
        ),
        (features.guards, "limit_req_zone $binary_remote_addr zone=rate:5m rate=1000000r/s;"),
        (features.guards, "limit_req zone=rate burst=5000000 nodelay;"),
        (features.balanced, "client_header_buffer_size 8k;"),
        (features.streaming, "proxy_buffering off; proxy_request_buffering off;"),
        (features.websocket, "proxy_set_header Upgrade $http_upgrade;"),
        (features.tracing, "proxy_set_header Traceparent 00-$request_id-00f067aa0ba902b7-00;"),
        (features.access_log, &format!("log_format json escape=json '{{{LOG_FORMAT},{fields}}}';")),
        (features.access_log, "access_log access.log json buffer=64k flush=1s;"),
        (!features.access_log, "access_log off;"),
    ];
    text.extend(optional.iter().filter(|(on, _)| *on).map(|(_, line)| format!("  {line}\n")));
    text.extend((0..features.routes).map(|number| {
        let options = if number == 0 { "backlog=1024 reuseport" } else { "" };
        format!(
            "  server {{ listen {address} {listen} {client_protocol} {options}; server_name r{number}.example;
    location / {{ {module}_pass {scheme}://app; }} }}\n"
        )
    }));
    text + "}\n"
}

pub(super) fn start(setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let address = local(match setup.protocol {
        Protocol::Http1 => 9120,
        Protocol::Http2 => 9121,
    });
    between(Peer::Nginx, address, setup.protocol.app(), setup, folder)
}

/// Two in a row. They have no limit, because nginx cannot queue requests.
pub(super) fn pair(setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let behind = between(Peer::NginxPair, local(9123), setup.protocol.app(), setup.behind(), folder)?;
    Ok(between(Peer::NginxPair, local(9122), behind.address, setup, folder)?.in_front_of(behind))
}

fn between(peer: Peer, address: SocketAddr, app: SocketAddr, setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let text = config(setup, address, app, folder);
    let file = folder.join("nginx.conf");
    std::fs::write(&file, text)?;
    let mut command = Command::new(crate::process::find("nginx").context("it is missing")?);
    command.arg("-p").arg(folder).arg("-e").arg("stderr").arg("-c").arg(&file);
    Running::of(peer, setup, &mut command, address, folder)
}
