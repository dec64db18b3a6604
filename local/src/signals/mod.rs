//! Feeds the autoscaler with a local service's CPU usage, memory usage and triggers.

pub(crate) mod credentials;
pub(crate) mod file;
pub(crate) mod scaled_object;
pub(crate) mod usage;

use crate::assemble::Components;
use autoscaler::Autoscaler;
use model::revision::RevisionId;
use model::service::Snapshot;
use policy::hpa::{Quantities, Resource, ResourceTarget};
use policy::signal::{Requests, ResourceSpec, SignalSpec};
use runtime::clock;
use std::sync::Arc;
use std::time::Duration;
use supervisor::control::Control;
use tokio::sync::watch;
use tokio::task::JoinSet;
use triggers::Poller;
use usage::Sampler;

/// The CPU request of a pod that states none, so that a percentage is one of a core.
const ONE_CORE: i64 = 1000;
/// The HPA's default target.
pub(crate) const CPU_PERCENT: f64 = 80.0;

/// Whether a target of `spec` is a percentage of the pod's request for this resource.
pub(crate) fn needs_request(spec: &SignalSpec, resource: Resource) -> bool {
    let mut targets = spec.resources.iter().filter(|spec| spec.resource == resource);
    targets.any(|spec| matches!(spec.target, ResourceTarget::Utilization(_)))
}

/// A memory target in Knative's unit.
pub(crate) fn mebibytes(count: f64) -> ResourceTarget {
    ResourceTarget::AverageValue((count * f64::from(1 << 20) * 1000.0) as i64)
}

/// What one revision scales on, besides or in place of request load.
pub(crate) struct Signals {
    pub(crate) spec: SignalSpec,
    pub(crate) poller: Option<Poller>,
    /// Each pod's resource requests, which utilisation is measured against.
    pub(crate) requests: Quantities,
    /// The revision's stable window. Sampling and the default scale-down stabilisation follow it.
    pub(crate) window: Duration,
}

/// The parts of an instance that signals use.
#[derive(Clone)]
pub(crate) struct Links {
    autoscaler: Autoscaler,
    pods: Control,
    snapshots: watch::Receiver<Arc<Snapshot>>,
}

impl Links {
    pub(crate) fn new(components: &Components) -> Links {
        let Components { autoscaler, pods, snapshots, .. } = components;
        Links { autoscaler: autoscaler.clone(), pods: pods.clone(), snapshots: snapshots.clone() }
    }
}

/// Stops the sampling and polling when dropped.
pub(crate) struct Running {
    revision: RevisionId,
    autoscaler: Autoscaler,
    _tasks: JoinSet<!>,
}

impl Signals {
    pub(crate) fn new(requests: Quantities, window: Duration) -> Signals {
        let requests = Quantities { cpu: requests.cpu.or(Some(ONE_CORE)), ..requests };
        Signals { spec: SignalSpec::default(), poller: None, requests, window }
    }

    /// Scales on the triggers of a file that has passed its check. `cooldown` applies unless the file sets one.
    pub(crate) fn add_triggers(&mut self, file: &file::File, service: &str, cooldown: Option<Duration>) {
        self.spec = file.config.spec().unwrap_or_default();
        if let (None, Some(time)) = (file.config.cooldown_period, cooldown) {
            self.spec.cooldown = time;
        }
        self.poller = Some(file.poller(service));
    }

    /// Scales on a resource instead of request load. Requests still wake the revision.
    pub(crate) fn scale_on(&mut self, resource: Resource, target: ResourceTarget) {
        self.spec.resources.push(ResourceSpec { resource, container: None, target });
        self.spec.requests = Requests::Wake;
    }

    /// Call it before the revision appears in a snapshot.
    pub(crate) fn start(self, revision: RevisionId, links: Links) -> Running {
        let Signals { mut spec, poller, requests, window } = self;
        let Links { autoscaler, pods, snapshots } = links;
        spec.behavior.scale_down.stabilization_window.get_or_insert(window);
        // A local pod is one container, whatever a manifest calls it.
        spec.resources.iter_mut().for_each(|resource| resource.container = None);

        let report = {
            let autoscaler = autoscaler.clone();
            let revision = revision.clone();
            move |reading| autoscaler.observe(&revision, &reading, clock::now())
        };
        let mut tasks = JoinSet::new();
        if !spec.resources.is_empty() {
            let memory = spec.resources.iter().any(|spec| spec.resource == Resource::Memory);
            let sampler = Sampler { revision: revision.clone(), pods, snapshots, requests, memory };
            tasks.spawn(sampler.run(window, report.clone()));
        }
        if let Some(poller) = poller {
            tasks.spawn(poller.run(report));
        }
        autoscaler.set_signals(&revision, Some(Arc::new(spec)), clock::now());
        Running { revision, autoscaler, _tasks: tasks }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.autoscaler.set_signals(&self.revision, None, clock::now());
    }
}
