//! Knative's probe of an ingress route, which asks which version of the route is served.
//! Anybody may send one: it wakes nothing, and tells only a hash.

use super::context::Session;
use super::route::{self, Routed};
use crate::{Listener, Scope, routing};
use http::HeaderValue;
use http::request::Parts;
use http_proxy::message::headers::{NETWORK_HASH, NETWORK_PROBE};
use http_proxy::server::probe;

const PROBE: HeaderValue = HeaderValue::from_static("probe");

/// The request extension of such a probe: the hash to echo.
#[derive(Clone)]
pub(super) struct RouteProbe(Option<HeaderValue>);

impl RouteProbe {
    /// Takes the probe headers, if the request matches a route that has a hash.
    pub(super) fn take(parts: &mut Parts, scope: &Scope) -> Option<RouteProbe> {
        let Listener::Ingress { port, .. } = scope.listener else { return None };
        if parts.headers.get(NETWORK_PROBE) != Some(&PROBE) {
            return None;
        }
        let own = routing::probe_hash(scope.table.load().ports.get(&port)?, parts)?;
        parts.headers.remove(NETWORK_PROBE);
        let hash = parts.headers.remove(NETWORK_HASH).map(|sent| if sent == "override" { own } else { sent });
        Some(RouteProbe(hash))
    }

    /// A plain upstream gets the probe. For a revision we respond, as Knative's activator does.
    pub(super) fn route(self, session: &mut Session, parts: &mut Parts) -> Routed {
        let revision = match route::route(session, parts) {
            Routed::Done(Ok(revision)) => revision,
            other => return other,
        };
        let hash = match self.0 {
            Some(hash) if revision.plain.is_some() => hash,
            hash => return Routed::Done(Err(Box::new(probe::ingress(hash.as_ref())))),
        };
        parts.headers.extend([(NETWORK_PROBE, PROBE), (NETWORK_HASH, hash)]);
        Routed::Done(Ok(revision))
    }
}
