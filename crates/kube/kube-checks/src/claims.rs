//! Keeps two ScaledServices from taking over the same Service, workload or activator port.

use crate::context::Context;
use crate::network;
use crate::refusals::{Ports, SERVICE, TARGET};
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::resource::Invalid;
use kube_api::resource::condition::Reason;
use kube_api::resource::status::Route;
use kube_watch::cluster::scaled::Scaled;
use std::cell::LazyCell;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Far longer than a status write takes to come back through the watch.
const CLAIM_LIFETIME: Duration = Duration::from_secs(30);

type Claims = HashMap<Key, (Name, Instant)>;

/// The Services and the workload that a spec names, each with its field.
fn keys(scaled: &Scaled) -> impl Iterator<Item = (Key, &'static str)> {
    let field = |name: &str| if scaled.spec.service_name() == Some(name) { SERVICE } else { "spec.additionalPorts" };
    let services =
        scaled.wanted_ports.iter().map(move |wanted| (scaled.service_key(&wanted.name), field(&wanted.name)));
    services.chain([(scaled.target_key(&scaled.spec.scale_target_ref), TARGET)])
}

fn rival(context: &Context, scaled: &Scaled, claims: &Claims, key: Key) -> Option<Name> {
    let bound = context.cluster.holders(key);
    let claimed = claims
        .get(&key)
        .filter(|(name, at)| at.elapsed() < CLAIM_LIFETIME && context.cluster.scaled.get(name).is_some());
    let mut holders = bound.map(|other| other.name.clone()).chain(claimed.map(|(name, _)| name.clone()));
    // Two can hold one key after a restore from a backup: the first by name keeps it.
    holders.find(|other| if scaled.holds(key) { *other < scaled.name } else { *other != scaled.name })
}

fn conflicts_with(context: &Context, scaled: &Scaled, claims: &Claims) -> Vec<Invalid> {
    let conflict = |(key, field)| {
        let other = rival(context, scaled, claims, key)?;
        Some(Invalid::new(Reason::Conflict, field, format!("already used by ScaledService {}", other.name)))
    };
    let mut conflicts: Vec<_> = keys(scaled).filter_map(conflict).collect();
    conflicts.dedup();
    conflicts
}

/// What other ScaledServices have of that which the spec names.
pub(crate) fn conflicts(context: &Context, scaled: &Scaled) -> Vec<Invalid> {
    conflicts_with(context, scaled, &context.claims.lock())
}

/// Reserves the Services, the workload, and an activator port for each port of the app.
pub(crate) fn claim(context: &Context, scaled: &Scaled, wanted: Ports) -> Result<Vec<Route>, Vec<Invalid>> {
    let mut claims = context.claims.lock();
    let conflicts = conflicts_with(context, scaled, &claims);
    if !conflicts.is_empty() {
        return Err(conflicts);
    }
    let targets: Vec<_> = wanted.iter().map(|(_, port)| &port.target_port).collect();
    // Most passes need no new port.
    let usable = LazyCell::new(|| network::usable_ports(context, scaled, &targets));
    let mut routes = Vec::<Route>::new();
    for (service, port) in wanted.iter().cloned() {
        let earlier = routes.iter().find(|route| route.port.target_port == port.target_port);
        let kept = match routes.is_empty() {
            // The main route keeps its port whatever it leads to.
            true => scaled.route(),
            false => scaled.other_ports().find(|route| route.port.target_port == port.target_port),
        };
        let is_free = |number: u16| {
            rival(context, scaled, &claims, Key::new(number)).is_none()
                && routes.iter().all(|route| route.activator_port != number)
        };
        let activator_port = if let Some(route) = earlier.or(kept.filter(|route| is_free(route.activator_port))) {
            route.activator_port
        } else if let Some(number) = usable.iter().find(|port| !scaled.holds(Key::new(port)) && is_free(**port)) {
            *number
        } else {
            let problem = format!("all {} activator ports that it could have are in use", usable.len());
            return Err(vec![Invalid::new(Reason::TooManyServices, SERVICE, problem)]);
        };
        routes.push(Route { service, port, activator_port });
    }
    let now = Instant::now();
    let ports = routes.iter().map(|route| Key::new(route.activator_port));
    for key in keys(scaled).map(|(key, _)| key).chain(ports).filter(|key| !scaled.holds(*key)) {
        claims.retain(|_, (_, at)| now - *at < CLAIM_LIFETIME);
        claims.insert(key, (scaled.name.clone(), now));
    }
    Ok(routes)
}
