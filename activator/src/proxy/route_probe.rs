//! Knative's probe of an ingress route, which asks which version of the route is served.
//!
//! Any client may send this probe, because it wakes nothing and reveals only a hash.

use super::context::Session;
use super::route::{self, Routed};
use crate::{Listener, Scope, routing};
use http::HeaderValue;
use http::request::Parts;
use http_proxy::message::headers::{NETWORK_HASH, NETWORK_PROBE};
use http_proxy::server::probe;

const PROBE: HeaderValue = HeaderValue::from_static("probe");

/// The request extension that marks a route probe.
#[derive(Clone)]
pub(super) struct RouteProbe {
    /// The hash to echo.
    hash: Option<HeaderValue>,
}

impl RouteProbe {
    /// Removes the probe's headers and returns the probe, if the request is one and matches a route that has a hash.
    pub(super) fn take(parts: &mut Parts, scope: &Scope) -> Option<RouteProbe> {
        let Listener::Ingress { port, .. } = scope.listener else { return None };
        if parts.headers.get(NETWORK_PROBE) != Some(&PROBE) {
            return None;
        }
        let route_hash = routing::probe_hash(scope.table.load().ports.get(&port)?, parts)?;
        parts.headers.remove(NETWORK_PROBE);
        let sent_hash = parts.headers.remove(NETWORK_HASH);
        // The value `override` asks for the route's own hash. Any other value is echoed as it is.
        let hash = sent_hash.map(|hash| if hash == "override" { route_hash } else { hash });
        Some(RouteProbe { hash })
    }

    /// Routes the probe. A probe with a hash is forwarded if its backend is a plain upstream. In every other case the
    /// activator responds itself, as Knative's activator does.
    pub(super) fn route(self, session: &mut Session, parts: &mut Parts) -> Routed {
        let revision = match route::route(session, parts) {
            Routed::Done(Ok(revision)) => revision,
            other => return other,
        };
        let hash = match self.hash {
            Some(hash) if revision.is_plain() => hash,
            hash => return Routed::Done(Err(Box::new(probe::ingress(hash.as_ref())))),
        };
        parts.headers.extend([(NETWORK_PROBE, PROBE), (NETWORK_HASH, hash)]);
        Routed::Done(Ok(revision))
    }
}
