//! Our proxies, with a concurrency limit and Prometheus metrics.

use super::{Peer, Protocol, Running, Setup, local, sidecar_env};
use crate::process::{CLIENTS, PROXY, Process};
use anyhow::Context;
use serde_json::{Value, json};
use std::fmt::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

const METRICS: &str = r#"{"requestMetrics":{"protocol":"prometheus","endpoint":"127.0.0.1:0"}}"#;
const ACTIVATOR_METRICS: &str = r#"{"metrics":{"protocol":"prometheus","endpoint":"127.0.0.1:0"}}"#;

pub(crate) fn binary(name: &str) -> Option<PathBuf> {
    let folder = std::env::var_os("ZEROSCALE_BIN_DIR")?;
    Some(PathBuf::from(folder).join(name)).filter(|file| file.is_file())
}

pub(super) fn missing(name: &str) -> Option<String> {
    match binary(name) {
        Some(_) => None,
        None => Some(format!("`{name}` is not in ZEROSCALE_BIN_DIR (`bench/compare` builds it)")),
    }
}

/// The sidecar's command alone, for who starts it himself.
pub(crate) fn sidecar_command(setup: Setup, address: SocketAddr) -> anyhow::Result<Command> {
    let mut command = Command::new(binary("queue-proxy").context("it is missing")?);
    sidecar_env::set(&mut command, setup, address.port());
    command.envs([
        ("OBSERVABILITY_CONFIG", setup.features.observability(METRICS)?.as_str()),
        ("QUEUE_SERVING_TLS_PORT", "0"),
        ("ZEROSCALE_BIND", "127.0.0.1"),
        ("ZEROSCALE_ADMIN_PORT", "0"),
        ("ZEROSCALE_DRAIN_SETTLE", "100ms"),
        ("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT", "100ms"),
        ("ZEROSCALE_METRICS_PORT", "0"),
    ]);
    // The peers are configured for HTTP/2 to the app too.
    if setup.protocol == Protocol::Http2 {
        command.env("ZEROSCALE_APP_PROTOCOL", "h2c");
    }
    Ok(command)
}

pub(super) fn queue_proxy(setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let address = local(match setup.protocol {
        Protocol::Http1 => 9160,
        Protocol::Http2 => 9161,
    });
    let mut command = sidecar_command(setup, address)?;
    if setup.features.tls {
        command.env("ZEROSCALE_CERT_DIR", folder).env("QUEUE_SERVING_PORT", "0");
        command.env("QUEUE_SERVING_TLS_PORT", address.port().to_string());
    }
    Running::of(Peer::QueueProxy, setup, &mut command, address, folder)
}

/// A snapshot of this many revisions with a pod each, which is the app itself at
/// one of this many addresses. Revision `n` has the host `rN.example`.
pub(crate) fn revisions(count: u32, addresses: u32, setup: Setup) -> String {
    let mut text = "revisions:\n".to_owned();
    for number in 0..count {
        // From 127.1.0.1 on: all of them are the loopback.
        let address = Ipv4Addr::from_bits(Ipv4Addr::new(127, 1, 0, 1).to_bits() + number % addresses);
        let port = setup.protocol.app().port();
        let _ = writeln!(
            text,
            "- {{name: default/r{number}, hosts: [r{number}.example], fallback: {}, containerConcurrency: {}, \
             pods: [{{name: p{number}, address: '{address}:{port}'}}]}}",
            number == 0,
            setup.limit,
        );
    }
    text.push_str("...\n");
    text
}

/// The activator on a snapshot; `unasked` means that pods get requests without
/// being asked whether they are ready, as behind a mesh.
pub(crate) fn activator(setup: Setup, snapshot: &str, unasked: bool, folder: &Path) -> anyhow::Result<Running> {
    let http2 = setup.protocol == Protocol::Http2;
    let port = if unasked { 9170 } else { 9180 } + u16::from(http2);
    let mut command = activator_command(setup, snapshot, port, folder)?;
    command.env("ZEROSCALE_MESH", if unasked { "disabled" } else { "auto" });
    Running::of(Peer::Activator, setup, &mut command, local(port), folder)
}

/// The activator as an ingress in front of the app.
pub(super) fn ingress(peer: Peer, mut setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let features = setup.features;
    let mut hosts: Vec<String> = (0..features.routes).map(|number| format!("r{number}.example")).collect();
    let mut port = 9200;
    if peer == Peer::IngressBaseline {
        port += 10;
        setup.features.workers = features.workers.and(Some(1));
        if features.routes > 1 {
            // One route for every host, so that it takes the same load.
            hosts = vec![String::new()];
        }
    }
    let mut snapshot = format!(
        "revisions: []\ningress:\n  listeners: [{}]\n  upstreams: [{{name: app, endpoints: ['{}']}}]\n  routes:\n",
        listener(port, setup, folder),
        setup.protocol.app(),
    );
    let guards = match features.guards {
        true => concat!(
            "guards: {allow: [10.0.0.0/8, 192.168.0.0/16, 127.0.0.0/8], maxBodySize: 1m,",
            " rateLimit: {requests: 1000000, burst: 5000000}}, ",
        ),
        false => "",
    };
    for (number, host) in hosts.iter().enumerate() {
        let _ = writeln!(
            snapshot,
            "  - {{name: r{number}, hosts: [{host}], {guards}rules: [{{backends: [{{upstream: app}}]}}]}}"
        );
    }
    let mut command = activator_command(setup, &(snapshot + "...\n"), port + 1, folder)?;
    command.env("ZEROSCALE_ACCESS_LOG", features.access_log.to_string());
    Running::of(peer, setup, &mut command, local(port), folder)
}

fn listener(port: u16, setup: Setup, folder: &Path) -> String {
    let certificate = format!(", certificates: [{{certificate: {0}/tls.crt, key: {0}/tls.key}}]", folder.display());
    format!("{{port: {port}{}}}", if setup.features.tls { &certificate } else { "" })
}

fn activator_command(setup: Setup, snapshot: &str, port: u16, folder: &Path) -> anyhow::Result<Command> {
    // The activator watches the snapshot's folder, so each write to a peer's log beside it would cost us CPU time.
    let watched = folder.join(format!("snapshot-{port}"));
    std::fs::create_dir_all(&watched)?;
    let file = watched.join("world.yaml");
    std::fs::write(&file, snapshot)?;
    let mut command = Command::new(super::ours::binary("activator").context("it is missing")?);
    command.env_clear().envs([
        ("POD_NAME", "activator-1"),
        ("POD_IP", "127.0.0.1"),
        ("SYSTEM_NAMESPACE", "knative-serving"),
        ("OBSERVABILITY_CONFIG", &setup.features.observability(ACTIVATOR_METRICS)?),
        ("ZEROSCALE_BIND", "127.0.0.1"),
        ("ZEROSCALE_AUTOSCALER", "127.0.0.1:1"),
        ("ZEROSCALE_DRAIN_SETTLE", "100ms"),
        ("ZEROSCALE_DRAIN_TUNNEL_TIMEOUT", "100ms"),
        ("ZEROSCALE_HTTP2_PORT", "0"),
        ("ZEROSCALE_HTTPS_PORT", "0"),
        ("ZEROSCALE_WORKERS", &setup.features.workers.unwrap_or(1).to_string()),
        ("ZEROSCALE_LOG_LEVEL", "error"),
        ("ZEROSCALE_HELD_MAX", "200000"),
        ("ZEROSCALE_HELD_ALL_MAX", "200000"),
    ]);
    command.env("ZEROSCALE_PLATFORM", format!("file:{}", file.display()));
    command.env("ZEROSCALE_HTTP_PORT", port.to_string());
    if setup.features.balanced {
        command.env("ZEROSCALE_TRUSTED_PROXIES", "127.0.0.0/8");
    }
    command.env("METRICS_PROMETHEUS_PORT", metrics_of(local(port)).port().to_string());
    command.env("PROFILING_PORT", (port + 4).to_string());
    Ok(command)
}

/// Where the activator at this address shows its metrics.
pub(crate) fn metrics_of(activator: SocketAddr) -> SocketAddr {
    local(activator.port() + 2)
}

/// The activator in front of a sidecar.
pub(super) fn both(setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let behind = local(match setup.protocol {
        Protocol::Http1 => 9190,
        Protocol::Http2 => 9191,
    });
    let mut command = sidecar_command(setup.behind(), behind)?;
    let mut sidecar = Process::start("both-queue-proxy", &mut command, Some(PROXY), folder)?;
    sidecar.listens(behind)?;
    let snapshot = format!(
        "revisions:\n- {{name: default/rev, fallback: true, containerConcurrency: {}, \
         pods: [{{name: pod, address: '{behind}'}}]}}\n",
        setup.limit
    );
    let mut running = if setup.features.ingress {
        let port = 9220;
        let route = "{name: r0, hosts: [r0.example], rules: [{backends: [{revision: default/rev}]}]}";
        let ingress = format!("ingress: {{listeners: [{}], routes: [{route}]}}\n...\n", listener(port, setup, folder));
        let mut command = activator_command(setup, &(snapshot + &ingress), port + 1, folder)?;
        Running::of(Peer::Both, setup, &mut command, local(port), folder)?
    } else {
        activator(setup, &(snapshot + "...\n"), false, folder)?
    };
    running.peer = Peer::Both;
    running.processes.push(sidecar);
    Ok(running)
}

/// `zeroscale run`, with an app of its own.
pub(super) fn all_in_one(setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let address = local(9195);
    let mut command = zeroscale_command("run", address, setup, folder)?;
    command.arg("--").args(app_command(setup)?);
    Running::of(Peer::Local, setup, &mut command, address, folder)
}

/// `zeroscale up`, with an app for each route.
pub(super) fn up(setup: Setup, folder: &Path) -> anyhow::Result<Running> {
    let address = local(9196);
    let app = app_command(setup)?;
    let apps = (0..setup.features.routes)
        .map(|n| (format!("r{n}"), json!({"command": app, "hosts": format!("r{n}.example")})));
    let text = format!(
        "apps: {}\ningress: {{listeners: [{}]}}\n",
        Value::from_iter(apps),
        listener(address.port(), setup, folder)
    );
    // A new folder, because `up` keeps state for its file, and watches what is written beside it.
    let file = tempfile::tempdir_in(folder)?.keep().join("apps.yaml");
    std::fs::write(&file, text)?;
    let mut command = zeroscale_command("up", local(9197), setup, folder)?;
    command.arg("--max-pods=0").arg(file);
    Running::of(Peer::Up, setup, &mut command, address, folder)
}

fn zeroscale_command(verb: &str, address: SocketAddr, setup: Setup, folder: &Path) -> anyhow::Result<Command> {
    let protocol = if setup.protocol == Protocol::Http2 { "h2c" } else { "http1" };
    let mut command = Command::new(binary("zeroscale").context("it is missing")?);
    command.envs([("XDG_RUNTIME_DIR", folder), ("XDG_STATE_HOME", folder)]);
    command.args([verb, "--workers=1", "--min-scale=1", "--max-scale=1", "--app-protocol", protocol]);
    command.args([format!("--listen={address}"), format!("--container-concurrency={}", setup.limit)]);
    if setup.features.balanced {
        command.arg("--trusted-proxies=127.0.0.0/8");
    }
    Ok(command)
}

/// Runs an app on the core of the others' app.
fn app_command(setup: Setup) -> anyhow::Result<Vec<String>> {
    let kind = if setup.protocol == Protocol::Http2 { "direct-http2" } else { "direct" };
    let program = super::myself()?.display().to_string();
    Ok(["taskset", "-c", &CLIENTS.to_string(), &program, kind, "127.0.0.1:{port}"].map(str::to_owned).to_vec())
}
