//! Plain upstreams: backends that we do not scale. Each is a [`Revision`] with no
//! limit, sidecars or load reports, so that it shares balancing, retries and ejection.

use super::Revision;
use super::condition::Condition;
use super::pods::Pod;
use policy::moment::Moment;
use policy::revision::{Aggregation, Bounds, NO_LIMIT, RevisionId, RevisionSpec, ScaleSpec, Timeouts, WindowSpec};
use policy::world::{Network, Path, Protocol, RevisionView};
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// How long a request waits while every endpoint is ejected.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(2);
/// The only default timeout, so that streams may last.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

/// Only the limit and the timeouts are ever read.
static VIEW: LazyLock<RevisionView> = LazyLock::new(|| {
    let unused = Duration::ZERO;
    let spec = RevisionSpec {
        service: "".into(),
        configuration: "".into(),
        container_concurrency: 0,
        timeouts: Timeouts { total: NO_LIMIT, response_start: None, idle: Some(IDLE_TIMEOUT), upgrade: None },
        scale: ScaleSpec::KNATIVE,
        windows: WindowSpec { stable: unused, panic: unused, aggregation: Aggregation::Linear },
        bounds: Bounds {
            min_scale: 0,
            max_scale: 0,
            scale_to_zero: false,
            grace: unused,
            retention: unused,
            progress_deadline: unused,
        },
    };
    RevisionView {
        spec: Arc::new(spec),
        pods: Vec::new(),
        path: Path::Direct,
        path_since: Moment::from_unix_nanos(0),
        trouble: None,
        without_room: 0,
        network: Network::default(),
    }
});

pub(crate) fn create(
    name: &Arc<str>,
    protocol: Protocol,
    new: impl FnOnce(RevisionId, &RevisionView) -> Revision,
) -> Revision {
    Revision { plain: Some(protocol), ..new(RevisionId::new("upstream", name.clone()), &VIEW) }
}

pub(crate) fn set_endpoints(upstream: &Revision, endpoints: &[SocketAddr]) {
    let pod = |address: &SocketAddr| Pod::new(address.to_string().into(), *address, Condition::with_sidecar(false));
    let unique = std::collections::BTreeSet::from_iter(endpoints);
    upstream.pods.choose(unique.into_iter().map(pod).collect(), None);
}
