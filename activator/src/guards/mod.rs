//! What a rule's guards keep between requests. `proxy::guard` runs them.

pub(crate) mod auth_client;
pub(crate) mod limits;
pub(crate) mod passwords;

use auth_client::AuthClient;
use limits::Limits;
use passwords::Verified;
use routes::internal::Guards;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// Guards with their state, which survives changes to other routes.
pub(crate) struct LiveGuards {
    pub(crate) spec: Arc<Guards>,
    pub(crate) limits: Limits,
    pub(crate) verified: Verified,
    pub(crate) auth_client: AuthClient,
}

/// The guards in use, by the address of their spec, so that rules and ports which share one share its limits.
#[derive(Clone, Default)]
pub(crate) struct Registry(HashMap<usize, Weak<LiveGuards>>);

impl Registry {
    pub(crate) fn get(&mut self, spec: &Arc<Guards>) -> Arc<LiveGuards> {
        let known = self.0.entry(Arc::as_ptr(spec).addr()).or_default();
        known.upgrade().unwrap_or_else(|| {
            let (limits, verified, auth_client) = (Limits::new(spec), Verified::default(), AuthClient::default());
            let new = Arc::new(LiveGuards { spec: spec.clone(), limits, verified, auth_client });
            *known = Arc::downgrade(&new);
            new
        })
    }

    pub(crate) fn forget_unused(&mut self) {
        self.0.retain(|_, guards| guards.strong_count() > 0);
    }
}
