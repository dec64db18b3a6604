//! The program's wiring in Knative's `activator` Deployment.

use crate::Joined;
use activator::Activator;
use activator::config::{AuthServers, Routes};
use activator::env::ProgramSettings;
use activator::stats::websocket::Reach;
use http_proxy::net::tls::{self, Acceptor};
use http_proxy::server::serve::Port;
use http_proxy::server::side;
use kube_watch::knative::Installation;
use kube_watch::knative::activator::Config;
use kube_watch::knative::activator::settings::{self, Network};
use model::compat::Compat;
use observe::request_log::Template;
use observe::{Component, Setup};
use policy::discovery::mesh::MeshMode;
use runtime::config::env::Env;
use runtime::critical;
use runtime::shutdown::Shutdown;
use runtime::telemetry::stats::StatSource;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The settings that only this platform has.
#[derive(Clone)]
pub(crate) struct Options {
    address: IpAddr,
    /// Of the HTTPS port. Its certificate comes from a Secret.
    tls: tls::Settings,
}

impl Options {
    pub(crate) fn read(env: &mut Env, compat: Compat) -> Options {
        let address = env.own_form("POD_IP", "IP address").unwrap_or(Ipv4Addr::UNSPECIFIED.into());
        Options { address, tls: tls::variables::read(env, "ACTIVATOR", Path::new(""), compat) }
    }
}

/// The connection to the API server, and the config maps.
pub(crate) struct Connected {
    options: Options,
    installation: Installation,
    tasks: JoinSet<()>,
    network: watch::Receiver<Network>,
    observability: watch::Receiver<observe::Config>,
}

/// Reads the config maps into `settings`. Variables that are set take precedence over them.
pub(crate) async fn connect(options: Options, settings: &mut ProgramSettings) -> Result<Connected, String> {
    let mut tasks = JoinSet::new();
    let installation = Installation::connect("activator", &mut tasks).await?;
    let maps = &installation.config_maps;
    // Defaults in place of an invalid map could turn encryption off.
    let first = maps.read("config-network", Network::parse)?;
    let network = maps.follow("config-network", first, Network::parse);
    if let Some(cluster) = &mut settings.config.cluster {
        if cluster.probing.mesh == MeshMode::Auto {
            cluster.probing.mesh = first.mesh.mode;
        }
        cluster.probing.passthrough |= first.mesh.pod_addressability;
    }
    let name = variable("CONFIG_OBSERVABILITY_NAME").unwrap_or_else(|| "config-observability".to_owned());
    let observability = maps.follow(&name, settings.observe.clone(), |data| {
        let json = variable("OBSERVABILITY_CONFIG").map_or_else(|| settings::observability(data), Ok)?;
        let config = observe::Config::parse(Component::Activator, &json, variable).map_err(|all| all.join("; "))?;
        request_log(&config).map(|_| config)
    });
    settings.observe = observability.borrow().clone();
    Ok(Connected { options, installation, tasks, network, observability })
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn request_log(config: &observe::Config) -> Result<Option<(Template, bool)>, String> {
    let compiled = config.request_log.as_ref().map(|log| Ok((Template::compile(&log.template)?, log.probes)));
    compiled.transpose().map_err(|all: Vec<String>| format!("logging.request-log-template: {}", all.join("; ")))
}

/// Opens the request ports only after the first lists, so that no revision is taken for unknown.
pub(crate) async fn join(
    settings: &mut ProgramSettings,
    Connected { options, installation, mut tasks, network, observability }: Connected,
    stats: (StatSource, watch::Sender<Reach>),
    link: &Shutdown,
    side_ports: &Shutdown,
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
    let kube_watch::knative::activator::start::Platform { world, routes, certificates, replicas } =
        kube_watch::knative::activator::start::start(&installation, config, &mut tasks).await;
    settings.config.pod_roots = Some(certificates.roots.clone());
    settings.config.routes = Some(Routes::new(routes, ports.bind));
    // A KIngress cannot name an auth server.
    settings.config.auth_servers = AuthServers::Nowhere;
    let first = settings.clone();
    let on_created = Box::new(move |activator| {
        tasks.spawn(reload(first, activator, network, observability));
        critical::spawn("Kubernetes", async move { tasks.join_next().await });
    });
    let acceptor = match &settings.tls {
        Some(files) => Acceptor::new(files),
        None => Acceptor::choosing(&options.tls, move |_| certificates.own()),
    };
    let mut serving = crate::clear_text_ports(ports)?;
    let https = crate::open("https", "ZEROSCALE_HTTPS_PORT", ports.address(ports.https))?;
    serving.push(Port::with_tls(https, acceptor.map_err(|error| format!("https: {error}"))?));
    let profiling = crate::open("profiling", "PROFILING_PORT", ports.address(ports.profiling))?;
    let respond = move |request: http::Request<_>| std::future::ready(replicas.respond(request.uri().path()));
    critical::spawn("replica port", side::serve(profiling, side_ports.clone(), respond));
    Ok(Joined {
        world,
        serving,
        linked: crate::report(settings, stats, link),
        member: None,
        on_created: Some(on_created),
    })
}

/// Applies changes to the request log, and warns of those that need a restart, as they do in Knative.
async fn reload(
    settings: ProgramSettings,
    activator: Activator,
    mut network: watch::Receiver<Network>,
    mut observability: watch::Receiver<observe::Config>,
) {
    let first = &settings.observe;
    let mesh = network.borrow().mesh;
    loop {
        tokio::select! {
            Ok(()) = network.changed() => if network.borrow().mesh != mesh {
                tracing::warn!("the mesh settings of config-network apply after a restart");
            },
            Ok(()) = observability.changed() => {
                let new = observability.borrow().clone();
                if (&new.metrics, &new.tracing, &new.sampler) != (&first.metrics, &first.tracing, &first.sampler) {
                    tracing::warn!("the metrics and tracing settings of config-observability apply after a restart");
                }
                let who = settings.identity.clone();
                let compat = settings.config.compat;
                let setup = Setup { component: Component::Activator, who, compat, app: None };
                let log = request_log(&new).unwrap_or_default();
                activator.replace_observer(settings.config.observer.with_request_log(log, setup));
            }
        }
    }
}
