//! Plain upstreams: backends that Zeroscale does not scale.
//!
//! A plain upstream is a [`Revision`] without a concurrency limit, sidecars or load reports. It therefore uses the same
//! code for load balancing, retries and ejection.

use super::Revision;
use super::condition::Condition;
use super::pods::Pod;
use http_proxy::net::tls::upstream::UpstreamTls;
use model::moment::Moment;
use model::revision::{NO_LIMIT, RevisionId, Timeouts};
use model::service::{Path, Protocol, ServiceSpec, ServiceView};
use routes::config::Upstream;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// How long a request waits while every endpoint is ejected.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a request waits for the only usable endpoint to accept a connection. This is nginx's connect timeout.
const BACKLOG_WAIT_MAX: Duration = Duration::from_secs(60);
/// The only timeout that applies by default, so that long streams are not cut off.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// The view from which every plain upstream is created. Only its concurrency limit and its timeouts are read.
static VIEW: LazyLock<ServiceView> = LazyLock::new(|| {
    let timeouts = Timeouts { total: NO_LIMIT, response_start: None, idle: Some(IDLE_TIMEOUT), upgrade: None };
    let spec = ServiceSpec { timeouts, ..ServiceSpec::named("") };
    ServiceView { path: Path::Direct, ..ServiceView::new(Arc::new(spec), Moment::default()) }
});

/// Creates a plain upstream, with the caller's constructor of revisions.
pub(crate) fn create(
    name: &Arc<str>,
    spec: &Upstream,
    new_revision: impl FnOnce(RevisionId, &ServiceView) -> Revision,
) -> Revision {
    let id = RevisionId::new("upstream", name.clone());
    let backend_tls = spec.tls.then(|| Arc::new(UpstreamTls::unverified(spec.protocol == Protocol::H2c)));
    Revision { plain: Some(spec.protocol), backend_tls, ..new_revision(id, &VIEW) }
}

/// Returns whether `upstream` connects to its endpoints as `spec` asks.
pub(crate) fn speaks(upstream: &Revision, spec: &Upstream) -> bool {
    upstream.plain == Some(spec.protocol) && upstream.backend_tls.is_some() == spec.tls
}

/// Returns whether a request retries the same endpoint after a connect timeout, instead of ejecting the endpoint.
///
/// This applies to the last usable endpoint of a plain upstream. Its listen backlog may merely be full, and without
/// another endpoint the request would fail.
pub(crate) fn retries_connect_timeout(upstream: &Revision, waited: Duration) -> bool {
    upstream.is_plain() && upstream.pods.count_not_ejected() == 1 && waited < BACKLOG_WAIT_MAX
}

/// Replaces the endpoints of a plain upstream.
pub(crate) fn set_endpoints(upstream: &Revision, endpoints: &[SocketAddr]) {
    let pods = BTreeSet::from_iter(endpoints)
        .into_iter()
        .map(|address| Pod::new(address.to_string().into(), *address, Condition::without_sidecar()))
        .collect();
    upstream.pods.set_active(pods, None);
}
