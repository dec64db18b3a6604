//! The sidecar's listen addresses, and checks for conflicts between them.

use crate::readiness::Target;
use model::compat::Compat;
use observe::config::Metrics;
use runtime::config::env::Env;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Knative's fixed ports.
const ADMIN: u16 = 8022;
const AUTOMETRIC: u16 = 9090;

/// Addresses of the listeners. Port 0 lets the system choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// The IP address of all listeners (`ZEROSCALE_BIND`); by default every IPv6 and IPv4 address.
    pub bind: IpAddr,
    /// The main port (`QUEUE_SERVING_PORT`).
    pub serving: u16,
    /// The main port over TLS (`QUEUE_SERVING_TLS_PORT`).
    pub serving_tls: u16,
    /// The stop hook (8022; `ZEROSCALE_ADMIN_PORT`).
    pub admin: u16,
    /// The stats that the autoscaler scrapes (9090; `ZEROSCALE_METRICS_PORT`).
    pub autometric: u16,
    /// The busy lease (`ZEROSCALE_LEASE_PORT`); `None` if disabled, as it always is in strict mode.
    pub lease: Option<u16>,
}

impl Ports {
    pub(super) fn read(env: &mut Env, compat: Compat) -> Ports {
        Ports {
            bind: env.own_form("ZEROSCALE_BIND", "IP address").unwrap_or(IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
            serving: required(env, "QUEUE_SERVING_PORT", compat),
            serving_tls: required(env, "QUEUE_SERVING_TLS_PORT", compat),
            admin: env.own_form("ZEROSCALE_ADMIN_PORT", "port").unwrap_or(ADMIN),
            autometric: env.own_form("ZEROSCALE_METRICS_PORT", "port").unwrap_or(AUTOMETRIC),
            lease: match env.own_form("ZEROSCALE_LEASE_PORT", "port") {
                Some(port) if compat == Compat::Better => Some(port),
                _ => None,
            },
        }
    }

    /// Always loopback, because only the app may take the lease.
    pub fn lease_ip(&self) -> IpAddr {
        if self.bind.is_loopback() { self.bind } else { IpAddr::V4(Ipv4Addr::LOCALHOST) }
    }

    pub fn address(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.bind, port)
    }
}

/// A required port; 0 if the variable is empty.
pub(super) fn required(env: &mut Env, name: &str, compat: Compat) -> u16 {
    let text = env.required(name);
    if text.is_empty() {
        // A missing variable has already been reported.
        if compat == Compat::Better && env.raw(name).is_some() {
            env.fault(format!("{name}: must not be empty"));
        }
        return 0;
    }
    text.parse().unwrap_or_else(|_| {
        env.fault(format!("{name}: `{text}` is not a valid port"));
        0
    })
}

/// Rejects listeners that share a port, or that use the app's port and would forward to themselves.
pub(super) fn differ(env: &mut Env, ports: &Ports, tls: bool, app: SocketAddr, compat: Compat) {
    if compat == Compat::Strict {
        return;
    }
    let ours = listeners(ports, tls);
    for (at, (name, address)) in ours.iter().enumerate().filter(|(_, (_, address))| address.port() != 0) {
        for (other, _) in ours[..at].iter().filter(|(_, other)| clash(*other, *address)) {
            env.fault(format!("{name}: {} is taken by {other}", address.port()));
        }
        if clash(*address, app) {
            env.fault(format!("{name}: {} is the app's own port (USER_PORT)", address.port()));
        }
    }
}

/// Turns the Prometheus listener off if it would take the port of the app or of another listener.
pub(super) fn disable_clashing_metrics(observe: &mut observe::Config, ports: &Ports, tls: bool, app: SocketAddr) {
    let Metrics::Prometheus(listener) = &observe.metrics else { return };
    let wanted = SocketAddr::new(listener.host.parse().unwrap_or(ports.bind), listener.port);
    let mut taken = listeners(ports, tls).into_iter().chain([("USER_PORT", app)]);
    if let Some((name, _)) = taken.find(|(_, address)| wanted.port() != 0 && clash(*address, wanted)) {
        observe.metrics = Metrics::Off;
        observe.notices.push(format!(
            "OBSERVABILITY_CONFIG: requestMetrics.endpoint (or METRICS_PROMETHEUS_PORT): port {} is taken by {name}; \
             metrics are off",
            wanted.port()
        ));
    }
}

/// The listeners that the sidecar cannot start without, by variable. An unused one has port 0.
fn listeners(ports: &Ports, tls: bool) -> [(&'static str, SocketAddr); 5] {
    [
        ("QUEUE_SERVING_PORT", ports.address(ports.serving)),
        ("QUEUE_SERVING_TLS_PORT", ports.address(if tls { ports.serving_tls } else { 0 })),
        ("ZEROSCALE_ADMIN_PORT", ports.address(ports.admin)),
        ("ZEROSCALE_METRICS_PORT", ports.address(ports.autometric)),
        ("ZEROSCALE_LEASE_PORT", SocketAddr::new(ports.lease_ip(), ports.lease.unwrap_or(0))),
    ]
}

/// Whether two listeners would conflict.
fn clash(one: SocketAddr, other: SocketAddr) -> bool {
    let everywhere = one.ip().is_unspecified() || other.ip().is_unspecified();
    one.port() == other.port() && (everywhere || one.ip() == other.ip())
}

/// `host:port`.
pub(crate) fn target(text: &str) -> Result<Target, String> {
    let authority: Option<http::uri::Authority> = text.parse().ok();
    let found = authority.and_then(|authority| {
        let host = authority.host().trim_start_matches('[').trim_end_matches(']').to_owned();
        let port = authority.port_u16().filter(|port| *port != 0)?;
        (!host.is_empty()).then_some(Target { host, port })
    });
    found.ok_or_else(|| format!("`{text}` is not an address such as autoscaler.knative-serving:8080"))
}
