//! Opens the ports that a manifest needs, and builds their routes.
//!
//! Each service also has an internal port on loopback, for its siblings. `NAME.localhost` would not
//! do, because the C library may not resolve it, and a client may send another `Host`.

use super::access::{Access, Published};
use super::ledger::Traffic;
use super::manifest::{Manifest, local_host, subject_of};
use super::service::Source;
use super::yaml::{Blame, Errors};
use super::{revision, urls};
use crate::instance::sockets::Sockets;
use activator::Activator;
use routes::config::{Listener, Port, RouteConfig};
use routes::guards::{Guards, HttpsRedirect};
use routes::rule::{Audience, Route, Rule};
use routes::{Backend, Filters, Host, Target};
use runtime::host_limit::HostLimit;
use runtime::net::fds::Budget;
use runtime::net::listen::listen;
use status::Share;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

/// Removed services whose internal port stays open.
const REMOVED_MAX: usize = 1000;

pub(super) struct Ports {
    /// The address of `--listen`. The listeners are on its IP address.
    main: SocketAddr,
    sockets: Sockets,
    fds: Budget,
    /// The public ports that the activator has, each with whether it speaks TLS, and its address.
    open: BTreeMap<u16, (bool, IpAddr)>,
    /// By service. A removed service keeps its port, because its siblings' pods still have the URL.
    internal: BTreeMap<String, u16>,
    /// The ports that systemd has passed, and that no service or listener has had. They serve like the main one.
    spare: BTreeSet<u16>,
}

impl Ports {
    /// `sockets` must have `main` already.
    pub(super) fn new(main: SocketAddr, sockets: Sockets, fds: Budget) -> Ports {
        Ports { main, spare: sockets.passed_ports(), sockets, fds, open: BTreeMap::new(), internal: BTreeMap::new() }
    }

    /// Gives the activator the sockets of all new ports, or none.
    pub(super) fn open(&mut self, manifest: &Manifest, activator: &Activator) -> Result<(), Blame> {
        let errors = Errors::default();
        // By port: whether it speaks TLS and its address, where it is written, and the service that has it.
        let ip = self.main.ip();
        let mut wanted = BTreeMap::from([(self.main.port(), ((false, ip), "--listen", None))]);
        for (port, listener) in &manifest.listeners {
            wanted.insert(*port, ((listener.certificates.is_some(), ip), &listener.place, None));
        }
        for (name, service) in &manifest.services {
            let Some((port, place)) = &service.port else { continue };
            if wanted.insert(*port, ((false, service.port_ip), place, Some(name))).is_some() {
                errors.add_about(name, format_args!("{place}: {port} is the port of --listen"));
            }
        }
        let claimed = BTreeSet::from_iter(
            wanted.keys().copied().chain(manifest.broken.values().filter_map(|broken| broken.port)),
        );
        for port in self.sockets.passed_ports() {
            wanted.entry(port).or_insert(((false, ip), "socket activation", None));
        }
        let needed = (wanted.len() + manifest.servers().count()) as u64;
        if !self.fds.can_spare(needed) {
            errors.add(format_args!("cannot open {needed} ports for the services: {}", HostLimit::Descriptors.text()));
            return Err(errors.blame().unwrap_or_default());
        }
        let mut sockets = Vec::new();
        for (port, ((_, ip), place, service)) in
            wanted.iter().filter(|(port, (kind, ..))| self.open.get(port) != Some(kind))
        {
            let address = SocketAddr::new(*ip, *port);
            let problem = |error| format!("{place}: cannot listen on {address}: {error}");
            match (self.sockets.on(address), service) {
                (Ok(all), _) => sockets.extend(all.into_iter().map(|socket| (socket, false))),
                // Its TLS or its address has changed. The activator binds it again once it has closed the old socket.
                (Err(error), _) if self.open.contains_key(port) && error.kind() == ErrorKind::AddrInUse => {}
                (Err(error), Some(service)) => errors.add_about(service, problem(error)),
                (Err(error), None) => match manifest.listeners.get(port).map(|listener| &listener.source) {
                    // At the start, the services must not be served without their listener's TLS.
                    Some(Source::File(file)) if !self.open.is_empty() => {
                        errors.add_about(&subject_of(file), problem(error));
                    }
                    _ => errors.add(problem(error)),
                },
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
        if let Some(blame) = errors.blame() {
            return Err(blame);
        }
        self.sockets.release();
        self.spare.retain(|port| !claimed.contains(port));
        sockets.into_iter().for_each(|(socket, internal)| activator.provide_socket(socket, internal));
        self.open = wanted.into_iter().map(|(port, (kind, ..))| (port, kind)).collect();
        self.internal.retain(|name, _| !internal.contains_key(name));
        // Removed services keep their ports only while descriptors abound.
        let kept = (1..=REMOVED_MAX).take_while(|kept| self.fds.can_spare(4 * (needed + *kept as u64))).count();
        internal.extend(std::mem::take(&mut self.internal).into_iter().take(kept));
        self.internal = internal;
        Ok(())
    }

    /// `ZEROSCALE_URL_NAME` for each service.
    pub(super) fn variables(&self, manifest: &Manifest) -> Vec<(OsString, OsString)> {
        let variable =
            |(name, port): (&String, &u16)| (urls::variable(name).into(), format!("http://127.0.0.1:{port}").into());
        manifest.servers().filter_map(|(name, _)| self.internal.get_key_value(name)).map(variable).collect()
    }

    pub(super) fn url(&self, service: &str) -> String {
        let port = self.main.port();
        let scheme = if self.open.get(&port).is_some_and(|(tls, _)| *tls) { "https" } else { "http" };
        format!("{scheme}://{service}.localhost:{port}")
    }

    /// For the manifest that was last opened, of which `access` may publish less.
    pub(super) fn routes(&self, manifest: &Manifest, access: &Access, traffic: &Traffic, version: u64) -> RouteConfig {
        let mut config = RouteConfig { version, ..RouteConfig::default() };
        let mut by_host = Vec::new();
        let mut by_port = BTreeMap::new();
        // A proxy in front is there for `hosts`, so without them a peer whose user is unknown is taken for the owner.
        let has_hosts = manifest.services.values().any(|service| !service.hosts.is_empty());
        let own_audience = Audience::Owner { admits_unknown_user: !has_hosts };
        // A port stays open while its service is removed or unpublished.
        for number in self.internal.values() {
            by_port
                .insert(*number, vec![(Host::Any, route("", &[], None, Audience::Siblings { skips_guards: false }))]);
        }
        for (number, _) in manifest.services.values().flat_map(|service| &service.port) {
            by_port.insert(*number, Vec::new());
        }
        for (name, service) in manifest.servers() {
            let Some((shares, published)) = traffic.get(name).zip(access.services.get(name)) else { continue };
            let guards = published.guards.as_ref();
            let public = route(name, shares, guards, Audience::Public);
            by_host.extend(named_routes(name, shares, published, manifest, own_audience));
            by_port.extend(published.port.map(|number| (number, vec![(Host::Any, public)])));
            let internal = route(name, shares, None, Audience::Siblings { skips_guards: guards.is_some() });
            by_port.extend(self.internal.get(name).map(|number| (*number, vec![(Host::Any, internal)])));
            for share in shares {
                config.services.extend(service.rules.clone().map(|rules| (revision::id(&share.revision), rules)));
            }
        }
        let nobody = route("", &[], None, Audience::Public);
        by_host.extend(
            manifest.broken.values().flat_map(|broken| &broken.hosts).map(|host| (host.clone(), nobody.clone())),
        );
        config.ports.extend(by_port.into_iter().map(|(number, routes)| (number, Arc::new(port(number, routes)))));
        for (number, listener) in &manifest.listeners {
            let is_served = access.listeners.contains_key(number) || *number == self.main.port();
            let routes = if is_served { by_host.clone() } else { Vec::new() };
            let mut port = port(listener.public_port.unwrap_or(*number), routes);
            port.tls = listener.certificates.is_some();
            port.certificates = listener.certificates.clone().unwrap_or_default();
            config.ports.insert(*number, Arc::new(port));
        }
        for number in self.sockets.passed_ports().into_iter().chain([self.main.port()]) {
            let is_served = number == self.main.port() || self.spare.contains(&number);
            let routes = || if is_served { by_host.clone() } else { Vec::new() };
            config.ports.entry(number).or_insert_with(|| Arc::new(port(number, routes())));
        }
        for (number, port) in &mut config.ports {
            Arc::make_mut(port).ip = self.open.get(number).map(|(_, ip)| *ip);
        }
        config
    }
}

/// The routes for the names that we give a service, and for its hosts. Of two for one name the first counts.
fn named_routes(
    name: &str,
    shares: &[Share],
    published: &Published,
    manifest: &Manifest,
    own_audience: Audience,
) -> Vec<(Host, Arc<Route>)> {
    let guards = published.guards.as_ref();
    let rewritten_host = manifest.services.get(name).and_then(|service| service.rewritten_host.as_ref());
    let listed = |shares: &[Share], guards: Option<&Arc<Guards>>| {
        let mut route = Arc::unwrap_or_clone(route(name, shares, guards, Audience::Public));
        route.rules.iter_mut().for_each(|rule| rule.filters.host = rewritten_host.cloned());
        Arc::new(route)
    };
    let mut targets = vec![(local_host(name, None), shares.to_vec())];
    for share in shares.iter().filter(|share| share.tag.is_some()) {
        targets.push((local_host(name, share.tag.as_deref()), vec![Share { percent: 100, ..share.clone() }]));
    }
    let mut routes = Vec::new();
    for (host, shares) in targets {
        let is_listed = published.hosts.contains(&host);
        let route = if is_listed { listed(&shares, guards) } else { route(name, &shares, guards, own_audience) };
        routes.push((host, route));
    }
    let public = listed(shares, guards);
    let mut redirecting = guards.map(|guards| Guards::clone(guards)).unwrap_or_default();
    redirecting.https_redirect.get_or_insert(HttpsRedirect::ExceptChallenges);
    let certified = listed(shares, Some(&Arc::new(redirecting)));
    for host in &published.hosts {
        routes.push((host.clone(), if manifest.has_certificate(host) { &certified } else { &public }.clone()));
    }
    routes
}

fn port(public_port: u16, routes: Vec<(Host, Arc<Route>)>) -> Port {
    Port { public_port, listeners: vec![Listener { host: Host::Any, routes }], ..Port::default() }
}

/// Without shares, its requests get 404.
fn route(name: &str, shares: &[Share], guards: Option<&Arc<Guards>>, audience: Audience) -> Arc<Route> {
    let backends = shares.iter().filter(|share| share.percent > 0).map(|share| Backend {
        target: Target::Revision(revision::id(&share.revision)),
        weight: share.percent,
        filters: Filters::default(),
    });
    let is_default = shares.is_empty();
    let rule = Rule { backends: backends.collect(), guards: guards.cloned(), audience, is_default, ..Rule::default() };
    Arc::new(Route { name: name.into(), rules: vec![rule], probe_hash: None })
}
