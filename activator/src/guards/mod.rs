//! The state that a rule's guards keep between requests. `proxy::guard` runs the guards.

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

/// The memory that the requests for one [`Authority`] may hold even when other authorities have used up the total.
/// An authority always gets 256 KiB, and may take a quarter of what is left for all reserves.
const RESERVED_BYTES: Reserve = Reserve { min: 256 << 10, max: usize::MAX, divisor: 4 };

/// A rule's guards with their state, which survives changes to other routes.
pub(crate) struct LiveGuards {
    pub(crate) spec: Arc<Guards>,
    pub(crate) rates: Box<[Rate]>,
    /// The connections of each client, by [`limits::client_key`], if the guards have `max_connections`.
    pub(crate) connections: Option<Arc<Quota<u128>>>,
    /// The credentials that have passed basic auth.
    pub(crate) verified: Verified,
    /// The resources for authenticating requests, if the guards have basic or external auth.
    pub(crate) authority: Option<Arc<Authority>>,
}

/// The resources for authenticating requests. Routes with the same auth server share one authority, so that a slow
/// server takes only one part of the memory, however many routes use it.
pub(crate) struct Authority {
    pub(crate) client: AuthClient,
    /// The memory of the requests that wait to be authenticated.
    pub(crate) memory: Arc<Budget>,
}

/// Finds the state that guards have already, so that rules, hosts and ports with the same guards share it.
#[derive(Clone, Default)]
pub(crate) struct Registry {
    /// The guards by the memory address of their spec.
    guards: WeakMap<usize, LiveGuards>,
    connections: WeakMap<ConnectionsKey, Quota<u128>>,
    authorities: Authorities,
}

/// Guards with the same key count their connections together.
#[derive(Clone, PartialEq, Eq, Hash)]
struct ConnectionsKey {
    route: Arc<str>,
    /// The position of the rule that has set its own limit, or `None` for the route's limit.
    owner: Option<usize>,
    max: u32,
}

#[derive(Clone, Default)]
struct Authorities {
    by_key: WeakMap<AuthorityKey, Authority>,
    /// The memory of all requests that wait to be authenticated. Each authority has a part of it.
    memory: Option<Arc<Budget>>,
}

/// Guards with the same key share an [`Authority`].
#[derive(Clone, PartialEq, Eq, Hash)]
enum AuthorityKey {
    /// A remote auth server. The key has the namespace, because namespaces differ in the addresses that they may call.
    Server { origin: Box<str>, namespace: Arc<str> },
    /// A route that checks passwords, or whose auth server is behind the route's own host.
    Route(Arc<str>),
}

impl Registry {
    /// Returns the state of the guards `spec`, which belong to a rule of `route`.
    pub(crate) fn get_or_create(&mut self, route: &Arc<str>, spec: &Arc<Guards>) -> Arc<LiveGuards> {
        self.guards.get_or_create(Arc::as_ptr(spec).addr(), || {
            let rates = spec.rate_limits.iter().map(|limit| Rate::new(*limit, (route, spec.rate_owner))).collect();
            let connections = spec.max_connections.map(|max| {
                let key = ConnectionsKey { route: route.clone(), owner: spec.connections_owner, max };
                self.connections.get_or_create(key, || Quota::new(max as usize))
            });
            let authority = authority_key(route, spec).map(|key| self.authorities.get_or_create(key));
            LiveGuards { spec: spec.clone(), rates, connections, verified: Verified::default(), authority }
        })
    }

    /// Removes the entries that no rule uses any more.
    pub(crate) fn forget_unused(&mut self) {
        self.guards.forget_unused();
        self.connections.forget_unused();
        self.authorities.by_key.forget_unused();
    }
}

impl Authorities {
    fn get_or_create(&mut self, key: AuthorityKey) -> Arc<Authority> {
        let total = self.memory.get_or_insert_with(|| Arc::new(Budget::of_memory(memory::limit() / 4, RESERVED_BYTES)));
        // Only the total limits an authority's part.
        self.by_key.get_or_create(key, || Authority { client: AuthClient::default(), memory: total.part(usize::MAX) })
    }
}

/// Returns the key of the guards' authority, or `None` if the guards authenticate nobody.
fn authority_key(route: &Arc<str>, spec: &Guards) -> Option<AuthorityKey> {
    if let Some(ExternalAuth { server: AuthServer::Remote(origin), namespace, .. }) = &spec.external_auth {
        return Some(AuthorityKey::Server { origin: origin.clone(), namespace: namespace.clone() });
    }
    if spec.external_auth.is_none() && spec.basic_auth.is_none() {
        return None;
    }
    Some(AuthorityKey::Route(route.clone()))
}
