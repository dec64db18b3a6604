//! Chooses the port of a container that gets requests, and finds the ways that lead past us.

use super::scope;
use crate::compose::container::Container;
use crate::up::annotations::{OF_REQUESTS, Own, SLEEP_AFTER, WORKER};
use crate::up::defaults::Defaults;
use crate::up::service::{self, Service};
use crate::up::yaml::{self, Field};
use model::settings::DOZE;
use std::collections::BTreeSet;
use std::net::IpAddr;

pub(super) const CONTAINER_PORT: &str = "container-port";
/// The usual ports of SSH, mail, DNS, LDAP, TLS, databases, caches, brokers, file sharing, chat, streaming, remote
/// desktops and games. They are served only if a label names them.
pub(super) const NOT_HTTP: [u16; 40] = [
    21, 22, 25, 53, 110, 139, 143, 389, 443, 445, 465, 554, 587, 636, 993, 995, 1194, 1433, 1883, 1935, 2222, 3306,
    3389, 4222, 5222, 5269, 5432, 5672, 5900, 6379, 6667, 6697, 8883, 9042, 9092, 11211, 22000, 25565, 27017, 64738,
];

/// The container's port that gets requests; `None` for a worker. Without a label that asks for it, a container is
/// served only if it has been open to the same clients.
pub(super) fn http_port(container: &Container, own: &Own<'_>, is_dependency: bool, defaults: &Defaults) -> Option<u16> {
    let named = own.get(CONTAINER_PORT);
    let worker = yaml::boolean(&own.get(WORKER));
    if worker == Some(true) {
        return None;
    }
    if named.exists() {
        return service::port(&named);
    }
    let is_set = |key: &str| own.get(key).exists();
    let sleeps_by_itself = !is_dependency && !is_set("triggers") && (is_set(SLEEP_AFTER) || is_set(DOZE.name));
    let is_asked = worker.is_some() || sleeps_by_itself || OF_REQUESTS.into_iter().any(is_set);
    let is_local = defaults.listen.ip().is_loopback();
    let open = container.published.iter().filter(|published| is_asked || is_local || !published.is_on_loopback());
    let is_http = |port: &u16| !NOT_HTTP.contains(port);
    let mut ports = BTreeSet::from_iter(open.map(|published| published.port).filter(is_http));
    if ports.is_empty() && is_asked {
        ports.extend(container.exposed.iter().copied().filter(is_http));
    }
    match ports.len() {
        1 => ports.pop_first(),
        0 if is_asked => named.invalid("is missing, and the container exposes no HTTP port"),
        2.. if is_asked || !is_dependency => {
            let ports = Vec::from_iter(ports.iter().map(u16::to_string)).join(", ");
            named.invalid(format_args!("is missing; say which of the ports {ports} serves HTTP, or set {WORKER}"))
        }
        _ => None,
    }
}

/// Refuses a container that publishes a port of ours, which the engine could not start, and one that other machines
/// reach past its guards. `served` is its port that gets the requests.
pub(super) fn check(
    container: &Container,
    labels: &Field<'_>,
    service: &Service,
    served: Option<u16>,
    defaults: &Defaults,
) {
    let is_published = container.published.iter().any(|it| Some(it.port) == served && !it.is_on_loopback());
    let is_reached = is_published || container.is_on_host_network || scope::routing_proxy(container).is_some();
    if is_reached && service.guards.as_ref().is_some_and(|guards| guards.controls_access()) {
        let advice = "publish its port only on 127.0.0.1, and route to it only through zeroscale";
        labels.error(format_args!(
            "other machines reach it past its guards, because {}; {advice}",
            bypasses(container).join(", and ")
        ));
    }
    let ours = [Some(defaults.listen), service.port.as_ref().map(|(port, _)| (service.port_ip, *port).into())];
    for published in &container.published {
        let shares_address = |ip: IpAddr| ip.is_unspecified() || published.host_ip.is_none_or(|other| other == ip);
        let is_ours = |port: &u16| ours.iter().flatten().any(|own| own.port() == *port && shares_address(own.ip()));
        if let Some(port) = published.host_port.filter(is_ours) {
            let problem = format!("the container publishes port {port}, where zeroscale listens");
            labels.error(format_args!("{problem}; replace its `ports` with `expose`"));
        }
    }
}

/// The ways in which clients reach a container that we stop.
pub(super) fn bypasses(container: &Container) -> Vec<String> {
    let mut ways = Vec::new();
    // A port on loopback that the engine chooses is there for us.
    for published in container.published.iter().filter(|port| port.host_port.is_some() || !port.is_on_loopback()) {
        let number = published.host_port.map_or_else(|| "a port".to_owned(), |port| format!("port {port}"));
        ways.push(format!("it publishes {number}"));
    }
    if container.is_on_host_network {
        ways.push("it is on the host's network".to_owned());
    }
    ways.extend(scope::routing_proxy(container).map(|proxy| format!("it has a route of its own for {proxy}")));
    ways
}
