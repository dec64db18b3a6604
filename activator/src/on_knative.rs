//! The program's wiring in Knative's `activator` Deployment.

use crate::wiring::{self, Joined, Stages, StatsChannels};
use activator::Activator;
use activator::config::{AuthServers, Routes};
use activator::env::Settings;
use http_proxy::net::tls::{self, Acceptor};
use http_proxy::server::serve::Port;
use http_proxy::server::side;
use kube_watch::knative::Installation;
use kube_watch::knative::activator::Config;
use kube_watch::knative::activator::settings::{self, Network};
use kube_watch::knative::activator::start::{Platform, start};
use model::compat::Compat;
use policy::discovery::mesh::MeshMode;
use request_telemetry::Component;
use request_telemetry::request_log::Template;
use runtime::config::env::Env;
use runtime::critical;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The settings that only this platform has.
#[derive(Clone)]
pub(crate) struct Options {
    /// The pod's IP address.
    address: IpAddr,
    /// The settings of the HTTPS port. Its certificate comes from a Secret.
    tls: tls::Settings,
}

impl Options {
    pub(crate) fn read(env: &mut Env, compat: Compat) -> Options {
        let address = env.own_form("POD_IP", "IP address").unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        if env.is_from_flag("ZEROSCALE_LOG_LEVEL") {
            env.warn("config-logging overrides --log-level; set ZEROSCALE_LOG_LEVEL");
        }
        Options { address, tls: tls::variables::read(env, "ACTIVATOR", Path::new(""), compat) }
    }
}

/// What [`connect`] hands to [`join`]: the connection to the API server, and the watched config maps.
pub(crate) struct Connected {
    options: Options,
    installation: Installation,
    tasks: JoinSet<()>,
    network: watch::Receiver<Network>,
    observability: watch::Receiver<request_telemetry::Config>,
}

/// Connects to the API server, and reads the config maps into `settings`. Environment variables take precedence over
/// the config maps.
pub(crate) async fn connect(options: Options, settings: &mut Settings) -> Result<Connected, String> {
    let mut tasks = JoinSet::new();
    let installation = Installation::connect("activator", &mut tasks).await?;
    let config_maps = &installation.config_maps;
    // An invalid `config-network` is an error, because its defaults could turn encryption off.
    let initial_network = config_maps.read("config-network", Network::parse)?;
    let network = config_maps.follow("config-network", initial_network, Network::parse);
    if let Some(cluster) = &mut settings.config.cluster {
        if cluster.probing.mesh == MeshMode::Auto {
            cluster.probing.mesh = initial_network.mesh.mode;
        }
        cluster.probing.passthrough |= initial_network.mesh.pod_addressability;
    }
    let name = non_empty_variable("CONFIG_OBSERVABILITY_NAME").unwrap_or_else(|| "config-observability".to_owned());
    let observability = config_maps.follow(&name, settings.observe.clone(), parse_observability);
    settings.observe = observability.borrow().clone();
    Ok(Connected { options, installation, tasks, network, observability })
}

/// Parses the data of `config-observability`, or `OBSERVABILITY_CONFIG` if that is set.
fn parse_observability(data: &BTreeMap<String, String>) -> Result<request_telemetry::Config, String> {
    let json = match non_empty_variable("OBSERVABILITY_CONFIG") {
        Some(json) => json,
        None => settings::observability(data)?,
    };
    let config = request_telemetry::Config::parse(Component::Activator, &json, non_empty_variable)
        .map_err(|errors| errors.join("; "))?;
    // An invalid template makes the whole config invalid.
    compile_request_log(&config)?;
    Ok(config)
}

fn non_empty_variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns the request log's template and whether probes are logged, or `None` if the request log is off.
fn compile_request_log(config: &request_telemetry::Config) -> Result<Option<(Template, bool)>, String> {
    let Some(log) = &config.request_log else { return Ok(None) };
    match Template::compile(&log.template) {
        Ok(template) => Ok(Some((template, log.probes))),
        Err(errors) => Err(format!("logging.request-log-template: {}", errors.join("; "))),
    }
}

/// Starts watching Knative's objects, opens the ports, and starts sending stats. The ports open only after the objects
/// have been listed, so that no existing revision is taken for an unknown one.
pub(crate) async fn join(
    settings: &mut Settings,
    Connected { options, installation, mut tasks, network, observability }: Connected,
    stats: StatsChannels,
    stages: &Stages,
) -> Result<Joined, String> {
    settings.config.time_out_mute_tunnels = true;
    let ports = &settings.ports;
    let config = Config {
        address: options.address,
        bind: ports.bind,
        replica_port: ports.profiling,
        domain: settings.config.cluster.as_ref().map(|cluster| cluster.domain.clone()).unwrap_or_default(),
        announcements: settings.config.compat == Compat::Better,
        network: network.clone(),
        routes_applied: settings.config.routes_applied.subscribe(),
    };
    let Platform { snapshots, routes, certificates, replicas } = start(&installation, config, &mut tasks).await;
    settings.config.pod_roots = Some(certificates.roots.clone());
    settings.config.routes = Some(Routes::new(routes, ports.bind));
    // A KIngress cannot name an auth server.
    settings.config.auth_servers = AuthServers::Nowhere;
    let initial_settings = settings.clone();
    let on_created = Box::new(move |activator| {
        tasks.spawn(follow_config_maps(initial_settings, activator, network, observability));
        // The program fails as soon as any of the tasks ends.
        critical::spawn("Kubernetes", async move { tasks.join_next().await });
    });

    let acceptor = match &settings.tls {
        Some(files) => Acceptor::new(files),
        // The activator presents the certificate from its Secret, whichever server name the client asks for.
        None => Acceptor::choosing(&options.tls, move |_server_name| certificates.own()),
    };
    let http = wiring::open_port("http", "ZEROSCALE_HTTP_PORT", ports.address(ports.http))?;
    let http2 = wiring::open_port("http2", "ZEROSCALE_HTTP2_PORT", ports.address(ports.http2))?;
    let https = wiring::open_port("https", "ZEROSCALE_HTTPS_PORT", ports.address(ports.https))?;
    let acceptor = acceptor.map_err(|error| format!("https: {error}"))?;
    let serving = vec![http.into(), http2.into(), Port::with_tls(https, acceptor)];
    let profiling = wiring::open_port("profiling", "PROFILING_PORT", ports.address(ports.profiling))?;
    // The profiling port doubles as the replica port, on which other activators and sidecars query this activator.
    let replica_port = side::serve(profiling, stages.side_ports.clone(), move |request| {
        std::future::ready(replicas.respond(request.uri().path()))
    });
    critical::spawn("replica port", replica_port);

    let stats_task = wiring::spawn_stats_task(settings, stats, &stages.link);
    Ok(Joined { snapshots, serving, stats_task, membership: None, on_created: Some(on_created) })
}

/// Applies changes to the request log. Other changes need a restart, as in Knative, so they only cause a warning.
async fn follow_config_maps(
    settings: Settings,
    activator: Activator,
    mut network: watch::Receiver<Network>,
    mut observability: watch::Receiver<request_telemetry::Config>,
) {
    let initial = &settings.observe;
    let initial_mesh = network.borrow().mesh;
    loop {
        tokio::select! {
            Ok(()) = network.changed() => if network.borrow().mesh != initial_mesh {
                tracing::warn!("the mesh settings of config-network apply after a restart");
            },
            Ok(()) = observability.changed() => {
                let new = observability.borrow().clone();
                if new.metrics != initial.metrics || new.tracing != initial.tracing || new.sampler != initial.sampler {
                    tracing::warn!("the metrics and tracing settings of config-observability apply after a restart");
                }
                let request_log = compile_request_log(&new).unwrap_or_default();
                let setup = wiring::telemetry_setup(&settings);
                activator.replace_observer(settings.config.observer.with_request_log(request_log, setup));
            }
        }
    }
}
