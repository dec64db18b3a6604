//! What a rule's guards keep between requests. `proxy::guard` runs them.

pub(crate) mod auth_client;
pub(crate) mod limits;
pub(crate) mod passwords;
mod weak_map;

use auth_client::AuthClient;
use http_proxy::admission::budget::{Budget, Reserve};
use http_proxy::admission::memory;
use limits::Rate;
use passwords::Verified;
use routes::guards::{AuthServer, ExternalAuth, Guards};
use runtime::quota::Quota;
use std::sync::Arc;
use weak_map::WeakMap;

/// What the requests for one auth server may hold although others have used up the total.
const RESERVED_BYTES: Reserve = Reserve { min: 256 << 10, max: usize::MAX, divisor: 4 };

/// Guards with their state, which survives changes to other routes.
pub(crate) struct LiveGuards {
    pub(crate) spec: Arc<Guards>,
    pub(crate) rates: Box<[Rate]>,
    /// Set with `max_connections`.
    pub(crate) connections: Option<Arc<Quota<u128>>>,
    pub(crate) verified: Verified,
    /// Set with basic or external auth.
    pub(crate) authority: Option<Arc<Authority>>,
}

/// What decides about a request. Routes with the same auth server share it, so a slow server
/// takes one part of the memory however many routes it has.
pub(crate) struct Authority {
    pub(crate) client: AuthClient,
    /// For the requests that wait for the decision.
    pub(crate) memory: Arc<Budget>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
enum AuthorityKey {
    /// Namespaces differ in the addresses that they may call.
    Server { origin: Box<str>, namespace: Arc<str> },
    /// Passwords, or a server behind the route's own host.
    Route(Arc<str>),
}

/// The state in use, so that rules, hosts and ports share it.
#[derive(Clone, Default)]
pub(crate) struct Registry {
    /// By the address of their spec.
    guards: WeakMap<usize, LiveGuards>,
    /// By route, owning rule and limit.
    connections: WeakMap<(Arc<str>, Option<usize>, u32), Quota<u128>>,
    authorities: WeakMap<AuthorityKey, Authority>,
    /// For all requests that wait for auth.
    memory: Option<Arc<Budget>>,
}

impl Registry {
    pub(crate) fn get(&mut self, route: &Arc<str>, spec: &Arc<Guards>) -> Arc<LiveGuards> {
        let Registry { guards, connections, authorities, memory } = self;
        guards.get(Arc::as_ptr(spec).addr(), || {
            let quota =
                |max| connections.get((route.clone(), spec.connections_owner, max), || Quota::new(max as usize));
            let authority = |key| {
                let total = || Arc::new(Budget::of_memory(memory::limit() / 4, RESERVED_BYTES));
                let memory = memory.get_or_insert_with(total);
                authorities.get(key, || Authority { client: AuthClient::default(), memory: memory.part(usize::MAX) })
            };
            LiveGuards {
                spec: spec.clone(),
                rates: spec.rate_limits.iter().map(|limit| Rate::new(*limit, (route, spec.rate_owner))).collect(),
                connections: spec.max_connections.map(quota),
                verified: Verified::default(),
                authority: authority_key(route, spec).map(authority),
            }
        })
    }

    pub(crate) fn forget_unused(&mut self) {
        self.guards.forget_unused();
        self.connections.forget_unused();
        self.authorities.forget_unused();
    }
}

fn authority_key(route: &Arc<str>, spec: &Guards) -> Option<AuthorityKey> {
    match &spec.external_auth {
        Some(ExternalAuth { server: AuthServer::Remote(origin), namespace, .. }) => {
            Some(AuthorityKey::Server { origin: origin.clone(), namespace: namespace.clone() })
        }
        None if spec.basic_auth.is_none() => None,
        _ => Some(AuthorityKey::Route(route.clone())),
    }
}
