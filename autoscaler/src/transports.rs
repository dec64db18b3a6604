//! Settings for Knative's stats transports: the WebSocket server, scraping, and forwarding
//! between replicas.

use crate::flags::{BUCKETS, MESH, SCRAPE, SCRAPE_MAX, SILENCE, WEBSOCKET, WEBSOCKET_MESSAGE_BYTES};
use autoscaler::stats::forward::{Owner, Owners};
use autoscaler::stats::scrape;
use autoscaler::stats::websocket::Limits;
use model::compat::Compat;
use policy::discovery::mesh::MeshMode;
use runtime::config::env::Env;
use std::net::{Ipv6Addr, SocketAddr};
use std::sync::Arc;

pub(crate) const ADDRESSABLE: &str = "ZEROSCALE_POD_ADDRESSABILITY";
const PROFILING: &str = "PROFILING_PORT";

/// Knative's values.
const WEBSOCKET_PORT: u16 = 8080;
const PROFILING_PORT: u16 = 8008;
const BUCKETS_MAX: usize = 10;

#[derive(Debug)]
pub(crate) struct Transports {
    /// Serves WebSocket stats and kubelet probes.
    pub(crate) websocket: SocketAddr,
    pub(crate) limits: Limits,
    /// Returns 404, as Knative does with profiling off.
    pub(crate) profiling: SocketAddr,
    /// `None` disables scraping.
    pub(crate) scrape: Option<scrape::Settings>,
    pub(crate) owners: Owners,
}

/// `connections` and `rate` are the limits shared with the gRPC server.
pub(crate) fn read(env: &mut Env, compat: Compat, (connections, rate): (usize, u32)) -> Transports {
    let everywhere = SocketAddr::from((Ipv6Addr::UNSPECIFIED, WEBSOCKET_PORT));
    let websocket = env.listen_address(WEBSOCKET).unwrap_or(everywhere);
    let mut limits = Limits { connections, rate, ..Limits::default() };
    if let Some(most) = env.own(WEBSOCKET_MESSAGE_BYTES, positive) {
        limits.message_bytes = most;
    }
    if let Some(most) = env.duration(SILENCE) {
        limits.silence = most;
    }
    let profiling = env.own_form(PROFILING, "port").unwrap_or(PROFILING_PORT);
    Transports {
        limits,
        profiling: SocketAddr::new(websocket.ip(), profiling),
        scrape: scrape(env, compat),
        owners: owners(env, compat),
        websocket,
    }
}

fn scrape(env: &mut Env, compat: Compat) -> Option<scrape::Settings> {
    let mut settings = scrape::Settings::new(compat);
    settings.passthrough = env.flag(ADDRESSABLE);
    if let Some(mesh) =
        env.own(MESH, |text| text.parse::<MeshMode>().map_err(|modes| format!("`{text}` is not {modes}")))
    {
        settings.mesh = mesh;
    }
    if let Some(most) = env.own(SCRAPE_MAX, positive) {
        settings.under_way = most;
    }
    if let Some(port) = env.own_form(SCRAPE, "port") {
        settings.port = port;
    }
    (settings.port > 0).then_some(settings)
}

/// Each replica of a StatefulSet owns the bucket of its ordinal. A single replica owns all buckets.
fn owners(env: &mut Env, compat: Compat) -> Owners {
    // Knative requires these variables even for a single replica, so strict mode does too.
    let strict = compat == Compat::Strict;
    let mut name = |name: &str| if strict { env.required(name) } else { env.text(name) };
    let pod = name("POD_NAME");
    let _ = name("POD_IP");
    let namespace = env.text("SYSTEM_NAMESPACE");
    let service = env.text("STATEFUL_SERVICE_NAME");
    let domain = env.text("CLUSTER_DOMAIN");
    let Some(ordinal) = env.own_form::<usize>("STATEFUL_CONTROLLER_ORDINAL", "ordinal") else {
        return Owners::default();
    };
    if service.is_empty() {
        return Owners::default();
    }
    let buckets = env
        .own(BUCKETS, |text| match text.parse() {
            Ok(count @ 1..=BUCKETS_MAX) => Ok(count),
            _ => Err(format!("`{text}` is not a number from 1 to {BUCKETS_MAX}")),
        })
        .unwrap_or(1);
    if ordinal >= buckets {
        env.fault(format!("STATEFUL_CONTROLLER_ORDINAL: {ordinal} is not below {BUCKETS} ({buckets})"));
    }
    let Some(set) = pod.strip_suffix(&format!("-{ordinal}")).filter(|set| !set.is_empty()) else {
        env.fault(format!("POD_NAME: `{pod}` does not end in -{ordinal}, the ordinal"));
        return Owners::default();
    };
    let text = |text: String, default: &str| if text.is_empty() { default.to_owned() } else { text };
    let protocol = text(env.text("STATEFUL_SERVICE_PROTOCOL"), "http");
    let port = env.own_form::<u16>("STATEFUL_SERVICE_PORT", "port").unwrap_or(80);
    let domain = text(domain, "cluster.local");
    // The default protocol and port are part of the bucket names, but nothing listens there.
    let reached = if protocol == "http" && !strict { WEBSOCKET_PORT } else { port };
    Owners::new((0..buckets).map(|bucket| {
        let host = format!("{set}-{bucket}.{service}.{namespace}.svc.{domain}");
        let owner = if bucket == ordinal { Owner::Here } else { Owner::At(vec![format!("{host}:{reached}")]) };
        (Arc::from(format!("{protocol}://{host}:{port}")), Some(owner))
    }))
}

pub(crate) fn positive(text: &str) -> Result<usize, String> {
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
        let read = read(&mut env, compat, (10, 20));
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
