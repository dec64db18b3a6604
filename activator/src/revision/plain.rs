//! Plain upstreams: backends that we do not scale. Each is a [`Revision`] with no
//! limit, sidecars or load reports, so that it shares balancing, retries and ejection.

use super::Revision;
use super::condition::Condition;
use super::pods::Pod;
use model::moment::Moment;
use model::revision::{NO_LIMIT, RevisionId, Timeouts};
use model::service::{ServiceSpec, ServiceView};
use model::world::{Path, Protocol};
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// How long a request waits while every endpoint is ejected.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a request waits for the last endpoint to accept a connection: nginx's connect timeout.
const BACKLOG_WAIT_MAX: Duration = Duration::from_secs(60);
/// The only default timeout, so that streams may last.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// Only the limit and the timeouts are ever read.
static VIEW: LazyLock<ServiceView> = LazyLock::new(|| {
    let timeouts = Timeouts { total: NO_LIMIT, response_start: None, idle: Some(IDLE_TIMEOUT), upgrade: None };
    let spec = ServiceSpec { timeouts, ..ServiceSpec::named("") };
    ServiceView { path: Path::Direct, ..ServiceView::new(Arc::new(spec), Moment::default()) }
});

pub(crate) fn create(
    name: &Arc<str>,
    protocol: Protocol,
    new: impl FnOnce(RevisionId, &ServiceView) -> Revision,
) -> Revision {
    Revision { plain: Some(protocol), ..new(RevisionId::new("upstream", name.clone()), &VIEW) }
}

/// Whether a request that has `waited` tries again after a connect timeout, and the endpoint stays in use. Its listen
/// backlog may only be full, and without another endpoint the request would fail.
pub(crate) fn holds(upstream: &Revision, waited: Duration) -> bool {
    upstream.plain.is_some() && upstream.pods.not_ejected() == 1 && waited < BACKLOG_WAIT_MAX
}

pub(crate) fn set_endpoints(upstream: &Revision, endpoints: &[SocketAddr]) {
    let pod = |address: &SocketAddr| Pod::new(address.to_string().into(), *address, Condition::with_sidecar(false));
    let unique = std::collections::BTreeSet::from_iter(endpoints);
    upstream.pods.choose(unique.into_iter().map(pod).collect(), None);
}
