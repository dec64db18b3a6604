//! Opens the ports that a manifest needs, and builds their routes.
//!
//! Each service also has an internal port on loopback, for its siblings. `NAME.localhost` would not
//! do, because the C library may not resolve it, and a client may send another `Host`.

use super::ledger::Traffic;
use super::manifest::{Manifest, local_host};
use super::revision;
use super::yaml::Errors;
use crate::instance::overview::Share;
use crate::instance::sockets::Sockets;
use activator::Activator;
use plumbing::net::listen::listen;
use routes::internal::{Guards, Listener, Port, Route, RouteConfig, Rule};
use routes::{Backend, Filters, Host, Target};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// Removed services whose internal port stays open.
const REMOVED_MAX: usize = 1000;

pub(super) struct Ports {
    /// The address of `--listen`. The other public ports are on its IP address.
    main: SocketAddr,
    sockets: Sockets,
    /// The public ports that the activator has, and whether each speaks TLS.
    open: BTreeMap<u16, bool>,
    /// By service. A removed service keeps its port, because its siblings' pods still have the URL.
    internal: BTreeMap<String, u16>,
}

impl Ports {
    /// `sockets` must have `main` already.
    pub(super) fn new(main: SocketAddr, sockets: Sockets) -> Ports {
        Ports { main, sockets, open: BTreeMap::new(), internal: BTreeMap::new() }
    }

    /// Gives the activator the sockets of all new ports, or none.
    pub(super) fn open(&mut self, manifest: &Manifest, activator: &Activator) -> Result<(), Vec<String>> {
        let errors = Errors::default();
        let mut wanted = BTreeMap::from([(self.main.port(), (false, "--listen"))]);
        for (port, listener) in &manifest.listeners {
            wanted.insert(*port, (listener.certificates.is_some(), &listener.place));
        }
        for (port, place) in manifest.services.values().flat_map(|service| &service.port) {
            if wanted.insert(*port, (false, place)).is_some() {
                errors.add(format_args!("{place}: {port} is the port of --listen"));
            }
        }
        let mut sockets = Vec::new();
        for (port, (_, place)) in wanted.iter().filter(|(port, (tls, _))| self.open.get(port) != Some(tls)) {
            let address = SocketAddr::new(self.main.ip(), *port);
            match self.sockets.on(address) {
                Ok(socket) => sockets.push((socket, false)),
                // TLS was turned on or off. The activator binds it again once it has closed the old socket.
                Err(_) if self.open.contains_key(port) => {}
                Err(error) => errors.add(format_args!("{place}: cannot listen on {address}: {error}")),
            }
        }
        let mut internal = BTreeMap::new();
        for (name, service) in manifest.servers() {
            let port = self.internal.get(name).copied().map_or_else(
                || {
                    let socket = listen((Ipv4Addr::LOCALHOST, 0).into())?;
                    let port = socket.local_addr()?.port();
                    sockets.push((socket, true));
                    std::io::Result::Ok(port)
                },
                Ok,
            );
            match port {
                Ok(port) => drop(internal.insert(name.clone(), port)),
                Err(error) => errors.add(format_args!("{}: cannot open a port: {error}", service.place)),
            }
        }
        errors.or(())?;
        sockets.into_iter().for_each(|(socket, internal)| activator.provide_socket(socket, internal));
        self.open = wanted.into_iter().map(|(port, (tls, _))| (port, tls)).collect();
        self.internal.retain(|name, _| !internal.contains_key(name));
        internal.extend(std::mem::take(&mut self.internal).into_iter().take(REMOVED_MAX));
        self.internal = internal;
        Ok(())
    }

    /// `NAME_URL` for each service.
    pub(super) fn variables(&self, manifest: &Manifest) -> Vec<(OsString, OsString)> {
        let variable = |(name, port): (&String, &u16)| {
            let name = name.to_ascii_uppercase().replace('-', "_");
            (format!("{name}_URL").into(), format!("http://127.0.0.1:{port}").into())
        };
        manifest.servers().filter_map(|(name, _)| self.internal.get_key_value(name)).map(variable).collect()
    }

    pub(super) fn url(&self, service: &str) -> String {
        let port = self.main.port();
        let scheme = if self.open.get(&port) == Some(&true) { "https" } else { "http" };
        format!("{scheme}://{service}.localhost:{port}")
    }

    /// For the manifest that was last opened.
    pub(super) fn routes(&self, manifest: &Manifest, traffic: &Traffic, version: u64) -> RouteConfig {
        let mut config = RouteConfig { version, ..RouteConfig::default() };
        let mut by_host = Vec::new();
        for ((name, service), shares) in manifest.servers().filter_map(|it| Some((it, traffic.get(it.0)?))) {
            let weights = shares.iter().map(|share| (share, share.percent));
            let guards = service.guards.as_ref();
            let split = route(name, weights.clone(), guards);
            let hosts = service.hosts.iter().cloned().chain([local_host(name, None)]);
            by_host.extend(hosts.map(|host| (host, split.clone())));
            for share in shares {
                by_host.extend(
                    share.tag.as_deref().map(|tag| (local_host(name, Some(tag)), route(name, [(share, 1)], guards))),
                );
                config.services.extend(service.rules.clone().map(|rules| (revision::id(&share.revision), rules)));
            }
            let internal = guards.map_or_else(|| split.clone(), |_| route(name, weights, None));
            let public = service.port.as_ref().map(|(number, _)| (number, split));
            for (number, route) in public.into_iter().chain(self.internal.get(name).zip(Some(internal))) {
                config.ports.insert(*number, Arc::new(port(*number, vec![(Host::Any, route)])));
            }
        }
        for number in self.internal.values() {
            config.ports.entry(*number).or_insert_with(|| Arc::new(port(*number, Vec::new())));
        }
        for (number, listener) in &manifest.listeners {
            let mut port = port(listener.public_port.unwrap_or(*number), by_host.clone());
            port.tls = listener.certificates.is_some();
            port.certificates = listener.certificates.clone().unwrap_or_default();
            config.ports.insert(*number, Arc::new(port));
        }
        config.ports.entry(self.main.port()).or_insert_with(|| Arc::new(port(self.main.port(), by_host)));
        config
    }
}

fn port(public_port: u16, routes: Vec<(Host, Arc<Route>)>) -> Port {
    Port { public_port, listeners: vec![Listener { host: Host::Any, routes }], ..Port::default() }
}

fn route<'a>(
    name: &str,
    shares: impl IntoIterator<Item = (&'a Share, u32)>,
    guards: Option<&Arc<Guards>>,
) -> Arc<Route> {
    let backends = shares.into_iter().filter(|(_, weight)| *weight > 0).map(|(share, weight)| Backend {
        target: Target::Revision(revision::id(&share.revision)),
        weight,
        filters: Filters::default(),
    });
    let rules = vec![Rule { backends: backends.collect(), guards: guards.cloned(), ..Rule::default() }];
    Arc::new(Route { name: name.into(), rules, probe_hash: None })
}
