//! The sidecar's listen addresses, and checks for conflicts between them.

use crate::readiness::Target;
use model::compat::Compat;
use request_telemetry::config::Metrics;
use runtime::config::env::Env;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Knative's fixed admin port.
const DEFAULT_ADMIN_PORT: u16 = 8022;
/// Knative's fixed port for stats.
const DEFAULT_AUTOMETRIC_PORT: u16 = 9090;

/// The addresses of the listeners. Port 0 lets the system choose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ports {
    /// The IP address of all listeners (`ZEROSCALE_BIND`); by default every IPv6 and IPv4 address.
    pub bind: IpAddr,
    /// The main port (`QUEUE_SERVING_PORT`).
    pub serving: u16,
    /// The main port over TLS (`QUEUE_SERVING_TLS_PORT`).
    pub serving_tls: u16,
    /// The port for the app's preStop hook (`ZEROSCALE_ADMIN_PORT`), 8022 by default.
    pub admin: u16,
    /// The port from which the autoscaler scrapes stats (`ZEROSCALE_METRICS_PORT`), 9090 by default.
    pub autometric: u16,
    /// The port of the busy lease (`ZEROSCALE_LEASE_PORT`), or `None` if it is disabled, as it always is in strict
    /// mode.
    pub lease: Option<u16>,
}

impl Ports {
    pub(super) fn read(env: &mut Env, compat: Compat) -> Ports {
        Ports {
            bind: env.own_form("ZEROSCALE_BIND", "IP address").unwrap_or(IpAddr::V6(Ipv6Addr::UNSPECIFIED)),
            serving: read_required(env, "QUEUE_SERVING_PORT", compat),
            serving_tls: read_required(env, "QUEUE_SERVING_TLS_PORT", compat),
            admin: env.own_form("ZEROSCALE_ADMIN_PORT", "port").unwrap_or(DEFAULT_ADMIN_PORT),
            autometric: env.own_form("ZEROSCALE_METRICS_PORT", "port").unwrap_or(DEFAULT_AUTOMETRIC_PORT),
            lease: match env.own_form("ZEROSCALE_LEASE_PORT", "port") {
                Some(port) if compat == Compat::Better => Some(port),
                _ => None,
            },
        }
    }

    /// Returns the lease port's IP address. It is always loopback, because only the app may take the lease.
    pub fn lease_ip(&self) -> IpAddr {
        if self.bind.is_loopback() { self.bind } else { IpAddr::V4(Ipv4Addr::LOCALHOST) }
    }

    pub fn address(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.bind, port)
    }
}

/// Reads a required port. Returns 0 if the variable is missing, empty or invalid.
pub(super) fn read_required(env: &mut Env, name: &str, compat: Compat) -> u16 {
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

/// An address that is in use, and the variable that sets its port.
struct Listener {
    variable: &'static str,
    address: SocketAddr,
}

/// Rejects listeners that share a port, or that use the app's port and would forward to themselves. Strict mode accepts
/// them.
pub(super) fn reject_clashes(env: &mut Env, ports: &Ports, has_tls: bool, app: SocketAddr, compat: Compat) {
    if compat == Compat::Strict {
        return;
    }
    let listeners = listeners(ports, has_tls);
    for (index, &Listener { variable, address }) in listeners.iter().enumerate() {
        for earlier in &listeners[..index] {
            if clash(address, earlier.address) {
                env.fault(format!("{variable}: {} is taken by {}", address.port(), earlier.variable));
            }
        }
        if clash(address, app) {
            env.fault(format!("{variable}: {} is the app's own port (USER_PORT)", address.port()));
        }
    }
}

/// Turns the Prometheus listener off if it would take the port of the app or of another listener.
pub(super) fn disable_clashing_metrics(
    observe: &mut request_telemetry::Config,
    ports: &Ports,
    has_tls: bool,
    app: SocketAddr,
) {
    let Metrics::Prometheus(prometheus) = &observe.metrics else { return };
    let address = SocketAddr::new(prometheus.host.parse().unwrap_or(ports.bind), prometheus.port);
    let app = Listener { variable: "USER_PORT", address: app };
    let mut others = listeners(ports, has_tls).into_iter().chain([app]);
    if let Some(other) = others.find(|other| clash(address, other.address)) {
        observe.metrics = Metrics::Off;
        observe.notices.push(format!(
            "OBSERVABILITY_CONFIG: requestMetrics.endpoint (or METRICS_PROMETHEUS_PORT): port {} is taken by {}; \
             metrics are off",
            address.port(),
            other.variable
        ));
    }
}

/// Returns the listeners without which the sidecar cannot start. A listener that is not used has port 0.
fn listeners(ports: &Ports, has_tls: bool) -> [Listener; 5] {
    let tls_port = if has_tls { ports.serving_tls } else { 0 };
    let lease = SocketAddr::new(ports.lease_ip(), ports.lease.unwrap_or(0));
    [
        Listener { variable: "QUEUE_SERVING_PORT", address: ports.address(ports.serving) },
        Listener { variable: "QUEUE_SERVING_TLS_PORT", address: ports.address(tls_port) },
        Listener { variable: "ZEROSCALE_ADMIN_PORT", address: ports.address(ports.admin) },
        Listener { variable: "ZEROSCALE_METRICS_PORT", address: ports.address(ports.autometric) },
        Listener { variable: "ZEROSCALE_LEASE_PORT", address: lease },
    ]
}

/// Returns whether two addresses cannot both be bound. Port 0 never clashes, because the system chooses a free port.
fn clash(first: SocketAddr, second: SocketAddr) -> bool {
    let same_port = first.port() != 0 && first.port() == second.port();
    let ips_overlap = first.ip().is_unspecified() || second.ip().is_unspecified() || first.ip() == second.ip();
    same_port && ips_overlap
}

/// Parses `host:port`.
pub(crate) fn parse_target(text: &str) -> Result<Target, String> {
    if let Ok(authority) = text.parse::<http::uri::Authority>() {
        let host = authority.host().trim_start_matches('[').trim_end_matches(']');
        let port = authority.port_u16().unwrap_or(0);
        if !host.is_empty() && port != 0 {
            return Ok(Target { host: host.to_owned(), port });
        }
    }
    Err(format!("`{text}` is not an address such as autoscaler.knative-serving:8080"))
}
