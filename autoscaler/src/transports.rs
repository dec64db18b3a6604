//! Settings for Knative's stats transports: the WebSocket server, scraping, and forwarding
//! between replicas.
//!
//! `env.own` parses a variable with the given function, and `env.own_form` with `FromStr`. Both return `None` if the
//! variable is unset, empty or invalid, and record an invalid value as an error.

use crate::flags::{BUCKETS, MESH, SCRAPE, SCRAPE_MAX, SILENCE, WEBSOCKET, WEBSOCKET_MESSAGE_BYTES};
use autoscaler::stats::forward::{Owner, Owners};
use autoscaler::stats::scrape;
use autoscaler::stats::websocket::Limits;
use model::compat::Compat;
use policy::discovery::mesh::MeshMode;
use runtime::config::env::Env;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

pub(crate) const ADDRESSABLE: &str = "ZEROSCALE_POD_ADDRESSABILITY";
const PROFILING: &str = "PROFILING_PORT";

// Knative has the same default ports and the same limit on buckets.
const WEBSOCKET_PORT: u16 = 8080;
const PROFILING_PORT: u16 = 8008;
const BUCKETS_MAX: usize = 10;

#[derive(Debug)]
pub(crate) struct Transports {
    /// The address for WebSocket stats and the kubelet's probes.
    pub(crate) websocket: SocketAddr,
    /// The limits of the WebSocket server.
    pub(crate) limits: Limits,
    /// The address of the profiling port. It always responds with 404, as Knative's does while profiling is off.
    pub(crate) profiling: SocketAddr,
    /// The scraper's settings, or `None` if scraping is disabled.
    pub(crate) scrape: Option<scrape::Settings>,
    /// The replica that owns each bucket, which is a share of the revisions.
    pub(crate) owners: Owners,
}

/// The IP address of the ports that name none, if the user has chosen one.
#[derive(Clone, Copy)]
pub(crate) struct Bind(pub(crate) Option<IpAddr>);

impl Bind {
    pub(crate) fn read(self, env: &mut Env, name: &str) -> Option<SocketAddr> {
        match self.0 {
            Some(ip) => env.own(name, |text| runtime::net::listen::parse_address(text, ip)),
            None => env.listen_address(name),
        }
    }

    pub(crate) fn default(self, port: u16) -> SocketAddr {
        SocketAddr::new(self.0.unwrap_or(Ipv6Addr::UNSPECIFIED.into()), port)
    }
}

/// Reads the settings. `connections` and `rate` are the limits that the WebSocket and gRPC servers have in common.
pub(crate) fn read(env: &mut Env, bind: Bind, compat: Compat, connections: usize, rate: u32) -> Transports {
    let websocket = bind.read(env, WEBSOCKET).unwrap_or(bind.default(WEBSOCKET_PORT));
    let mut limits = Limits { connections, rate, ..Limits::default() };
    if let Some(message_bytes) = env.own(WEBSOCKET_MESSAGE_BYTES, parse_positive) {
        limits.message_bytes = message_bytes;
    }
    if let Some(idle_timeout) = env.duration(SILENCE) {
        limits.silence = idle_timeout;
    }
    let profiling_port = env.own_form(PROFILING, "port").unwrap_or(PROFILING_PORT);
    Transports {
        limits,
        profiling: SocketAddr::new(websocket.ip(), profiling_port),
        scrape: read_scrape(env, compat),
        owners: read_owners(env, compat),
        websocket,
    }
}

/// Reads the scraper's settings. Returns `None` if the port is 0, which disables scraping.
fn read_scrape(env: &mut Env, compat: Compat) -> Option<scrape::Settings> {
    let mut settings = scrape::Settings::new(compat);
    settings.passthrough = env.flag(ADDRESSABLE);
    if let Some(mesh) = env.own(MESH, parse_mesh_mode) {
        settings.mesh = mesh;
    }
    if let Some(in_flight_max) = env.own(SCRAPE_MAX, parse_positive) {
        settings.under_way = in_flight_max;
    }
    if let Some(port) = env.own_form(SCRAPE, "port") {
        settings.port = port;
    }
    if settings.port == 0 {
        env.has_no_effect(&[SCRAPE_MAX, MESH, ADDRESSABLE], "while scraping is off");
        return None;
    }
    Some(settings)
}

/// Reads the owners of the buckets. Each replica of a StatefulSet owns the bucket with its ordinal. Outside a
/// StatefulSet there are no buckets, and this replica owns all revisions.
fn read_owners(env: &mut Env, compat: Compat) -> Owners {
    let is_strict = compat == Compat::Strict;
    if is_strict {
        // Knative requires these variables even for a single replica.
        env.required("POD_NAME");
        env.required("POD_IP");
    }
    let Some(ordinal) = env.own_form::<usize>("STATEFUL_CONTROLLER_ORDINAL", "ordinal") else {
        return Owners::default();
    };
    let service = env.text("STATEFUL_SERVICE_NAME");
    if service.is_empty() {
        return Owners::default();
    }
    let bucket_count = env.own(BUCKETS, parse_bucket_count).unwrap_or(1);
    if ordinal >= bucket_count {
        env.fault(format!("STATEFUL_CONTROLLER_ORDINAL: {ordinal} is not below {BUCKETS} ({bucket_count})"));
    }
    let pod = env.text("POD_NAME");
    let Some(stateful_set) = pod.strip_suffix(&format!("-{ordinal}")).filter(|name| !name.is_empty()) else {
        env.fault(format!("POD_NAME: `{pod}` does not end in -{ordinal}, the ordinal"));
        return Owners::default();
    };
    let namespace = env.text("SYSTEM_NAMESPACE");
    let domain = text_or(env, "CLUSTER_DOMAIN", "cluster.local");
    let protocol = text_or(env, "STATEFUL_SERVICE_PROTOCOL", "http");
    let port = env.own_form::<u16>("STATEFUL_SERVICE_PORT", "port").unwrap_or(80);
    // A bucket's name is a URL with this protocol and port, which default to `http` and 80. Nothing listens there, so
    // for `http` the default mode connects to the WebSocket port instead.
    let connect_port = if protocol == "http" && !is_strict { WEBSOCKET_PORT } else { port };
    Owners::new((0..bucket_count).map(|bucket| {
        let host = format!("{stateful_set}-{bucket}.{service}.{namespace}.svc.{domain}");
        let name = Arc::from(format!("{protocol}://{host}:{port}"));
        let owner = if bucket == ordinal { Owner::Here } else { Owner::At(vec![format!("{host}:{connect_port}")]) };
        (name, Some(owner))
    }))
}

/// Returns a variable's value, or `default` if the variable is unset or empty.
fn text_or(env: &Env, name: &str, default: &str) -> String {
    let text = env.text(name);
    if text.is_empty() { default.to_owned() } else { text }
}

fn parse_mesh_mode(text: &str) -> Result<MeshMode, String> {
    text.parse::<MeshMode>().map_err(|modes| format!("`{text}` is not {modes}"))
}

fn parse_bucket_count(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count @ 1..=BUCKETS_MAX) => Ok(count),
        _ => Err(format!("`{text}` is not a number from 1 to {BUCKETS_MAX}")),
    }
}

pub(crate) fn parse_positive(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count @ 1..) => Ok(count),
        _ => Err(format!("`{text}` is not a positive integer")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::revision::RevisionId;

    fn given(compat: Compat, lines: &[(&str, &str)]) -> Result<Transports, String> {
        let mut env = Env::new(lines.iter().map(|(name, value)| (name.into(), value.into())));
        let read = read(&mut env, Bind(None), compat, 10, 20);
        env.finish(read).map_err(|faults| faults.to_string())
    }

    const SET: [(&str, &str); 6] = [
        ("POD_NAME", "autoscaler-1"),
        ("POD_IP", "10.0.0.1"),
        ("SYSTEM_NAMESPACE", "knative-serving"),
        ("STATEFUL_CONTROLLER_ORDINAL", "1"),
        ("STATEFUL_SERVICE_NAME", "autoscaler"),
        (BUCKETS, "3"),
    ];

    #[test]
    fn the_default_ports_are_knatives() {
        let transports = given(Compat::Better, &[]).unwrap();
        assert_eq!((transports.websocket.port(), transports.profiling.port()), (8080, 8008));
        assert_eq!(transports.scrape, Some(scrape::Settings::new(Compat::Better)));
        assert_eq!((transports.limits.connections, transports.limits.rate), (10, 20));
        assert_eq!(given(Compat::Better, &[(SCRAPE, "0")]).unwrap().scrape, None);
        assert_eq!(transports.owners, Owners::default());
        let missing = given(Compat::Strict, &[]).unwrap_err();
        assert!(missing.contains("POD_NAME") && missing.contains("POD_IP"), "{missing}");
    }

    #[test]
    fn a_replica_of_a_set_owns_the_bucket_of_its_ordinal() {
        let owners = given(Compat::Better, &SET).unwrap().owners;
        let name = |n| format!("http://autoscaler-{n}.autoscaler.knative-serving.svc.cluster.local:80");
        assert_eq!(owners.of(&name(1)), Some(&Owner::Here));
        let address = "autoscaler-2.autoscaler.knative-serving.svc.cluster.local:8080".to_owned();
        assert_eq!(owners.of(&name(2)), Some(&Owner::At(vec![address])));
        let here = (0..300).filter(|n| owners.are_here(&RevisionId::new("ns", format!("rev-{n}")))).count();
        assert!((50..150).contains(&here), "{here} of 300, among three");
    }

    #[test]
    fn errors_name_their_variables() {
        let odd = [(WEBSOCKET, "x"), (WEBSOCKET_MESSAGE_BYTES, "0"), (SCRAPE, "-1"), (MESH, "maybe"), (BUCKETS, "11")];
        let faults = given(Compat::Better, &[&SET[..5], &odd].concat()).unwrap_err();
        for (name, _) in odd {
            assert!(faults.contains(name), "{name}: {faults}");
        }
        let beyond = given(Compat::Better, &[&SET[..5], &[(BUCKETS, "1")]].concat()).unwrap_err();
        assert!(beyond.contains("STATEFUL_CONTROLLER_ORDINAL"), "{beyond}");
    }
}
