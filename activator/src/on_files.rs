//! The program's wiring for `ZEROSCALE_PLATFORM=file:PATH`.

use crate::wiring::{self, Joined, Stages, StatsChannels};
use activator::config::{AuthServers, Routes};
use activator::env::{Platform, ProgramSettings};
use http_proxy::net::tls::Acceptor;
use http_proxy::server::serve::Port;
use http_proxy::server::side;
use runtime::{clock, critical};

/// Opens the ports, and starts sending stats and following the snapshot file.
pub(crate) fn join(settings: &mut ProgramSettings, stats: StatsChannels, stages: &Stages) -> Result<Joined, String> {
    let ports = &settings.ports;
    let mut serving = wiring::open_clear_text_ports(ports)?;
    if let Some(tls) = &settings.tls {
        let acceptor = Acceptor::new(tls).map_err(|error| format!("https: {error}"))?;
        let https = wiring::open_port("https", "ZEROSCALE_HTTPS_PORT", ports.address(ports.https))?;
        serving.push(Port::with_tls(https, acceptor));
    }
    let profiling = wiring::open_port("profiling", "PROFILING_PORT", ports.address(ports.profiling))?;
    tokio::spawn(side::serve(profiling, stages.side_ports.clone(), |_| async { side::not_found() }));
    let stats_task = wiring::spawn_stats_task(settings, stats, &stages.link);

    let Platform::File(path) = &settings.platform;
    let source = snapshot_file::Source { path: path.clone(), now: clock::now };
    let last_shutdown_stage = stages.workers.clone();
    let (snapshots, routes) =
        snapshot_file::follow::follow(source, async move { last_shutdown_stage.stopping().await });
    critical::spawn("snapshot file", snapshots.ended);
    settings.config.routes = Some(Routes::new(routes, ports.bind));
    settings.config.auth_servers = AuthServers::Anywhere;
    Ok(Joined { world: snapshots.world, serving, stats_task, membership: None, on_created: None })
}
