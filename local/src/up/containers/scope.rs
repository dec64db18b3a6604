//! Decides which containers get no pod, because no request through us would wake them or because others reach them.

use crate::compose::container::{Container, Declared, Phase, Restart};
use std::fmt;

/// Ports of SSH, databases and caches. Apps publish them on the side, or for a developer's tools.
const SIDE_PORTS: [u16; 9] = [22, 1433, 2222, 3306, 5432, 6379, 9042, 11211, 27017];
const HTTPS: u16 = 443;
/// The starts of the names of images that route to other containers by themselves.
const PROXY_IMAGES: [&str; 4] = ["traefik", "caddy-docker-proxy", "nginx-proxy", "swag"];

/// Why a container is left alone.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Reason {
    Zeroscale,
    OptedOut,
    Unlabelled,
    Orphan,
    /// It publishes this port to other machines.
    Published(u16),
    /// This proxy routes to it.
    BehindProxy(&'static str),
    Replicas,
    /// It gets no requests, and no app needs it.
    Unneeded,
}

/// What the labels say of one container.
#[derive(Clone, Copy)]
pub(super) struct Wishes {
    /// The label `enable`.
    pub(super) is_enabled: Option<bool>,
    /// It has a label of ours.
    pub(super) is_labelled: bool,
    /// A labelled container or a service of the files needs it, also through others.
    pub(super) is_needed: bool,
}

/// Why a container is left alone even if an app depends on it. `replicas` counts its service's containers.
pub(super) fn exclusion(container: &Container, wishes: Wishes, replicas: usize) -> Option<Reason> {
    match wishes {
        _ if container.is_zeroscale => Some(Reason::Zeroscale),
        Wishes { is_enabled: Some(false), .. } => Some(Reason::OptedOut),
        Wishes { is_labelled: true, .. } => None,
        Wishes { is_needed: false, .. } => Some(Reason::Unlabelled),
        _ if container.declared == Declared::Orphan => Some(Reason::Orphan),
        _ if replicas > 1 => Some(Reason::Replicas),
        _ => public_port(container).map(Reason::Published).or(routing_proxy(container).map(Reason::BehindProxy)),
    }
}

pub(super) fn is_front_proxy(container: &Container) -> bool {
    let image = container.image.rsplit('/').next().unwrap_or_default();
    let ends_tls =
        container.published.iter().any(|published| published.port == HTTPS || published.host_port == Some(HTTPS));
    ends_tls || PROXY_IMAGES.iter().any(|start| image.starts_with(start))
}

/// A port at which other machines reach it without us.
fn public_port(container: &Container) -> Option<u16> {
    let tcp =
        container.published.iter().filter(|published| !published.is_on_loopback()).map(|published| published.port);
    tcp.filter(|port| !SIDE_PORTS.contains(port)).chain(container.published_udp.iter().copied()).next()
}

/// The proxy that finds the container by its labels, and connects to it directly.
pub(super) fn routing_proxy(container: &Container) -> Option<&'static str> {
    let mut keys = container.labels.keys();
    match container.labels.get("traefik.enable") {
        Some(value) if value.eq_ignore_ascii_case("false") => {}
        _ if keys.clone().any(|key| key.starts_with("traefik.")) => return Some("Traefik"),
        _ => {}
    }
    if keys.any(|key| key == "caddy" || key.starts_with("caddy.") || key.starts_with("caddy_")) {
        return Some("Caddy");
    }
    container.has_virtual_host.then_some("nginx-proxy")
}

impl Reason {
    /// Whether a plain `docker compose up` would start the container, and its owner lets us do that.
    pub(super) fn may_start(self, container: &Container, is_labelled: bool) -> bool {
        let is_ours_to_start = !matches!(self, Reason::Zeroscale | Reason::OptedOut);
        let would_run = match container.declared {
            Declared::Always => true,
            Declared::InProfile | Declared::Orphan => false,
            // A tool under a profile has no restart policy.
            Declared::Unknown => container.restart != Restart::Never || is_labelled,
        };
        is_ours_to_start && would_run && container.steps.before_start(Phase::Created).is_none()
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Zeroscale => f.write_str("it runs zeroscale"),
            Reason::OptedOut => f.write_str("its label zeroscale.dev/enable is false"),
            Reason::Unlabelled => f.write_str("it has no label of zeroscale, such as `zeroscale.dev/enable: true`"),
            Reason::Orphan => f.write_str("its Compose file no longer has it"),
            Reason::Published(port) => write!(f, "it publishes port {port}, where no connection would wake it"),
            Reason::BehindProxy(proxy) => write!(f, "{proxy} connects to it directly"),
            Reason::Replicas => f.write_str("it has several replicas"),
            Reason::Unneeded => f.write_str("it gets no requests, and no app needs it"),
        }
    }
}
