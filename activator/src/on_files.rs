//! The program's wiring for the file platform.

use crate::metrics_port;
use crate::startup::PLATFORM;
use crate::wiring::{self, Joined, Stages, StatsChannels};
use activator::config::{AuthServers, Routes};
use activator::env::Settings;
use http_proxy::net::tls::Acceptor;
use http_proxy::server::serve::Port;
use http_proxy::server::side;
use runtime::config::env::Env;
use runtime::config::flags::{self, Flag};
use runtime::net::listen::warn_if_public;
use runtime::{clock, critical};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use tokio::net::TcpListener;

pub(crate) const INGRESS_BIND: Flag =
    Flag { name: "--ingress-bind", variable: "ZEROSCALE_INGRESS_BIND", parse: flags::ip };

/// The settings that only this platform has.
pub(crate) struct Options {
    /// The snapshot file.
    path: PathBuf,
    /// The IP address of the listeners in the file.
    ingress_bind: IpAddr,
    /// Whether the second port for requests stays closed.
    has_one_port: bool,
}

impl Options {
    pub(crate) fn read(env: &mut Env, settings: &Settings, has_one_port: bool) -> Options {
        if settings.tls.is_none() {
            env.has_no_effect(&["ZEROSCALE_HTTPS_PORT"], "without ZEROSCALE_CERT_DIR");
        }
        let ingress_bind = INGRESS_BIND.read(env).and_then(|ip| ip.parse().ok());
        Options { path: read_path(env), ingress_bind: ingress_bind.unwrap_or(settings.ports.bind), has_one_port }
    }
}

/// Reads `file:PATH`, which is all that remains once `kubernetes` and `knative` are ruled out.
fn read_path(env: &mut Env) -> PathBuf {
    if env.raw(PLATFORM).is_none_or(str::is_empty) {
        let hint = if env.is_by_hand() { "; set --snapshots" } else { "" };
        env.fault(format!("required key {PLATFORM} missing value{hint}"));
    }
    let parse = |text: &str| match text.strip_prefix("file:") {
        Some(path) if !path.is_empty() => Ok(path.into()),
        _ => Err(format!("`{text}` is neither file:PATH, kubernetes nor knative")),
    };
    env.own(PLATFORM, parse).unwrap_or_default()
}

/// Opens the ports, and starts sending stats and following the snapshot file.
pub(crate) fn join(
    settings: &mut Settings,
    options: Options,
    stats: StatsChannels,
    stages: &Stages,
) -> Result<Joined, String> {
    let ports = &settings.ports;
    let mut serving =
        vec![open_request_port("http", "--listen or ZEROSCALE_HTTP_PORT", ports.address(ports.http))?.into()];
    if !options.has_one_port {
        serving.push(open_request_port("http2", "ZEROSCALE_HTTP2_PORT", ports.address(ports.http2))?.into());
    }
    if let Ok(Some(address)) = metrics_port::address(settings) {
        warn_if_public(address, "read the metrics");
    }
    if let Some(tls) = &settings.tls {
        let acceptor = Acceptor::new(tls).map_err(|error| format!("https: {error}"))?;
        let https = open_request_port("https", "ZEROSCALE_HTTPS_PORT", ports.address(ports.https))?;
        serving.push(Port::with_tls(https, acceptor));
    }
    let profiling = wiring::open_port("profiling", "PROFILING_PORT", ports.address(ports.profiling))?;
    tokio::spawn(side::serve(profiling, stages.side_ports.clone(), |_| async { side::not_found() }));
    let stats_task = wiring::spawn_stats_task(settings, stats, &stages.link);

    let source = snapshot_file::Source { path: options.path, now: clock::now };
    let last_shutdown_stage = stages.workers.clone();
    let (snapshots, routes) =
        snapshot_file::follow::follow(source, async move { last_shutdown_stage.stopping().await });
    critical::spawn("snapshot file", snapshots.ended);
    settings.config.routes = Some(Routes::new(routes, options.ingress_bind));
    settings.config.auth_servers = AuthServers::Anywhere;
    Ok(Joined { snapshots: snapshots.latest, serving, stats_task, membership: None, on_created: None })
}

fn open_request_port(name: &str, setting: &str, address: SocketAddr) -> Result<TcpListener, String> {
    warn_if_public(address, "reach every revision past the routes' guards (--ingress-bind publishes only the routes)");
    wiring::open_port(name, setting, address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_platform_must_name_a_file() {
        let read = |value: &str| {
            let mut env = Env::new([(PLATFORM.into(), value.into())]);
            let path = read_path(&mut env);
            env.finish(path).map_err(|faults| faults.to_string())
        };
        assert_eq!(read("file:/world.yaml"), Ok("/world.yaml".into()));
        for value in ["", "file:", "/world.yaml", "k8s"] {
            assert!(read(value).unwrap_err().contains(PLATFORM), "{value}");
        }
    }
}
