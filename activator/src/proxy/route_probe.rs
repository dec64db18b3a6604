//! Knative's probe of an ingress route, which asks which version of the route is served.
//!
//! Any client may send this probe, because it wakes nothing and reveals only a hash.

use super::context::Session;
use super::route::{self, Routed};
use crate::{Listener, Scope, routing};
use http::HeaderValue;
use http_proxy::message::head;
use http_proxy::message::name::{Name, Names};
use http_proxy::message::request::RequestHead;
use http_proxy::server::probe;

const PROBE: &[u8] = b"probe";

pub(super) struct RouteProbe {
    /// The hash to echo.
    hash: Option<HeaderValue>,
}

impl RouteProbe {
    /// Removes the probe's headers and returns the probe, if the request is one and matches a route that has a hash.
    #[inline]
    pub(super) fn take(head: &mut RequestHead, scope: &Scope) -> Option<RouteProbe> {
        let Listener::Ingress { port, .. } = scope.listener else { return None };
        if head.get(Name::NetworkProbe) != Some(PROBE) {
            return None;
        }
        let route_hash = routing::probe_hash(scope.table.load().ports.get(&port)?, head)?;
        let sent_hash = head::probe_hash(head);
        head.remove(Names::of(&[Name::NetworkProbe, Name::NetworkHash]));
        // The value `override` asks for the route's own hash. Any other value is echoed as it is.
        let hash = sent_hash.map(|hash| if hash == "override" { route_hash } else { hash });
        Some(RouteProbe { hash })
    }

    /// Routes the probe. A probe with a hash is forwarded if its backend is a plain upstream. In every other case the
    /// activator responds itself, as Knative's activator does.
    pub(super) fn route(self, session: &mut Session, head: &mut RequestHead) -> Routed {
        let revision = match route::route(session, head) {
            Routed::Done(Ok(revision)) => revision,
            other => return other,
        };
        let hash = match self.hash {
            Some(hash) if revision.is_plain() => hash,
            hash => return Routed::Done(Err(Box::new(probe::ingress(hash.as_ref())))),
        };
        head.set(Name::NetworkProbe, PROBE);
        head.set(Name::NetworkHash, hash.as_bytes());
        Routed::Done(Ok(revision))
    }
}
