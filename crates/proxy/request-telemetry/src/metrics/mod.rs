//! Request metrics with Knative's names, labels and buckets, for Prometheus and OTLP.
//!
//! They bypass the `metrics` facade, which would look up six series by strings per request, keep
//! raw samples, and lack scopes and `target_info`. Here host and route tag are interned on arrival,
//! and each label set takes one lookup in a per-thread cache.

mod counters;
mod histogram;
mod instruments;
mod labels;
mod names;
mod page;
mod process;
mod reading;
mod registry;
mod text;

pub(crate) use counters::Dropped;
pub use instruments::{Instrument, Scope, Unit};
pub use page::answer;
pub use reading::{Attribute, Family, Point, Sample};
pub use text::{families, page};

pub(crate) use labels::{Labels, Method, Status, method_name};
pub(crate) use reading::Reading;
pub(crate) use registry::Registry;

use super::component::Component;
use model::compat::Compat;
use model::moment::Moment;
use runtime::clock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// Reads the number of running and queued requests.
pub(crate) type Depth = Box<dyn Fn() -> u64 + Send + Sync>;

/// The activator's per-revision metrics, and its additional families.
#[derive(Default)]
pub struct More {
    /// Each revision's common attributes and its series.
    pub revisions: Vec<(Vec<(&'static str, Attribute)>, Series)>,
    /// Further series.
    pub families: Vec<Family>,
}

/// Reads [`More`] at export time, so that a deleted revision leaves no series behind.
pub(crate) type ReadMore = Box<dyn Fn() -> More + Send + Sync>;

/// One revision's series, allocated at its first request. Clones made after that share them.
#[derive(Clone, Default)]
pub struct Series(OnceLock<Arc<Registry>>);

impl Series {
    pub(crate) fn registry(&self, metrics: &Metrics) -> Arc<Registry> {
        self.0.get_or_init(|| Arc::new(Registry::new(metrics.compat, metrics.component))).clone()
    }

    fn begun(&self) -> Option<&Arc<Registry>> {
        self.0.get()
    }
}

/// All metrics of one component.
pub struct Metrics {
    /// All of a sidecar's series; in an activator, those of requests that match no revision.
    pub(crate) own: Registry,
    compat: Compat,
    component: Component,
    /// Unset without a concurrency limit, since there is no queue.
    depth: OnceLock<Depth>,
    /// The depth when the last request was forwarded, plus one; 0 before the first. Strict mode reports this stale
    /// value, as Knative does.
    stale_depth: AtomicU64,
    more: OnceLock<ReadMore>,
    resource: Vec<(String, String)>,
    app: Option<(String, u16)>,
    began: Moment,
    dropped: Arc<Dropped>,
}

pub(crate) struct Setup {
    pub(crate) compat: Compat,
    pub(crate) component: Component,
    pub(crate) resource: Vec<(String, String)>,
    /// Host and port of the app, where there is one.
    pub(crate) app: Option<(String, u16)>,
    pub(crate) dropped: Arc<Dropped>,
}

impl Metrics {
    pub(crate) fn new(setup: Setup) -> Metrics {
        Metrics {
            own: Registry::new(setup.compat, setup.component),
            compat: setup.compat,
            component: setup.component,
            depth: OnceLock::new(),
            stale_depth: AtomicU64::new(0),
            more: OnceLock::new(),
            resource: setup.resource,
            app: setup.app,
            began: clock::now(),
            dropped: setup.dropped,
        }
    }

    /// Registers the reader of the queue depth.
    pub(crate) fn read_depth(&self, depth: Depth) {
        let _ = self.depth.set(depth);
    }

    /// Registers the reader of per-revision metrics.
    pub(crate) fn read_more(&self, more: ReadMore) {
        let _ = self.more.set(more);
    }

    /// A request's labels without the status. An activator also omits the host until the revision is known.
    pub(crate) fn labels(&self, arrival: &super::arrival::Arrival<'_>) -> Labels {
        match self.component {
            Component::Sidecar => self.own.labels(arrival),
            Component::Activator => Labels::nameless(arrival),
        }
    }

    /// Samples the queue depth for strict mode when a request is forwarded.
    pub(crate) fn started(&self) {
        if let (Compat::Strict, Some(depth)) = (self.compat, self.depth.get()) {
            self.stale_depth.store(depth() + 1, Ordering::Relaxed);
        }
    }

    fn depth(&self) -> Option<u64> {
        match (self.compat, self.depth.get()) {
            (_, None) => None,
            (Compat::Better, Some(depth)) => Some(depth()),
            (Compat::Strict, Some(_)) => self.stale_depth.load(Ordering::Relaxed).checked_sub(1),
        }
    }
}

#[cfg(test)]
mod tests;
