//! The settings of one run, and how they are read from a scenario file.

pub mod apps;
pub(crate) mod distribution;
pub(crate) mod document;
pub(crate) mod habits;
mod keys;
pub(crate) mod manifest;
pub mod overload;
mod read;
pub(crate) mod scaling;
#[cfg(test)]
mod tests;
pub(crate) mod values;

pub use distribution::Distribution;
pub use habits::Habits;

use crate::load::{Demand, Load, Sample};
use model::compat::Compat;
use model::profile::Profile;
use model::service::ServiceSpec;
use policy::hpa;
use policy::load::collect::Silence;
use std::sync::Arc;
use std::time::Duration;

/// The most pods that the model creates, whatever a policy orders.
pub(crate) const PODS_MAX: u32 = 10_000;

/// Everything that determines a run.
#[derive(Clone, Debug)]
pub struct Scenario {
    pub habits: Habits,
    /// The offered load.
    pub load: Load,
    /// What the load was given as. A CPU load is the pods' usage as it stands; otherwise usage
    /// follows from the requests in progress.
    pub(crate) demand: Demand,
    /// How requests arrive and wait.
    pub requests: Requests,
    /// What decides the number of pods.
    pub(crate) policy: Policy,
    /// The service's concurrency limit and scaling settings.
    pub service: Arc<ServiceSpec>,
    /// The pods.
    pub pods: Pods,
    /// The settings of the HPA algorithm.
    pub(crate) hpa: Hpa,
    /// The nodes; without them there is room for every pod.
    pub(crate) nodes: Option<NodeGroup>,
    /// Millicores that a pod uses while it starts; 0 = starts do not compete.
    pub(crate) start_cpu: i64,
    /// What a dozing pod costs, as a share of a running one.
    pub(crate) doze_cost: f64,
    pub(crate) variation: Variation,
    /// What the autoscaler has learned before the run.
    pub(crate) learned: Profile,
    pub overload: Option<overload::Overload>,
}

impl Scenario {
    /// A run without nodes, in which all requests take the same time.
    pub fn new(load: Load, demand: Demand, requests: Requests, policy: Policy, service: ServiceSpec) -> Scenario {
        Scenario {
            habits: habits::Habits::default(),
            load,
            demand,
            requests,
            policy,
            service: Arc::new(service),
            pods: Pods::default(),
            hpa: Hpa::default(),
            nodes: None,
            start_cpu: 0,
            doze_cost: 1.0,
            variation: Variation::default(),
            learned: Profile::default(),
            overload: None,
        }
    }
}

/// How requests and starts differ from their means.
#[derive(Clone, Debug, Default)]
pub(crate) struct Variation {
    pub(crate) durations: Durations,
    /// `None` if the load's seconds give the start time.
    pub(crate) starts: Option<Distribution>,
    /// The time that the first pod takes, if it differs.
    pub(crate) first_start: Option<Duration>,
    pub(crate) seed: u64,
}

/// Where each request's duration comes from.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Durations {
    /// All take [`Requests::duration`].
    #[default]
    Same,
    Drawn(Distribution),
    /// Never empty.
    Traced(Arc<[Sample]>),
}

impl Durations {
    /// The share of the requests that are connections which stay open.
    pub(crate) fn open_share(&self) -> f64 {
        match self {
            Durations::Drawn(distribution) => distribution.open_share(),
            Durations::Same | Durations::Traced(_) => 0.0,
        }
    }
}

/// What decides the number of pods.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Policy {
    /// Zeroscale's autoscaler.
    Zeroscale {
        /// Its mode.
        compat: Compat,
        /// What it makes of an empty window.
        silence: Silence,
        /// Whether the activator reports bursts between its regular reports.
        burst_reports: bool,
    },
    /// Kubernetes' Horizontal Pod Autoscaler.
    Hpa,
    /// A constant count.
    Fixed(u32),
}

/// How requests arrive and wait.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Requests {
    /// Seconds that a request takes at a pod.
    pub duration: f64,
    /// Cores that a request uses during that time.
    pub cores: f64,
    /// Who sends them.
    pub clients: Clients,
    /// How they are spread over time.
    pub arrivals: Arrivals,
    /// A request that has waited this long is rejected.
    pub wait_limit: Duration,
    /// Requests beyond this many waiting ones are rejected.
    pub held_max: f64,
}

/// Who sends the requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clients {
    /// Independent users: requests keep arriving while others wait.
    Open,
    /// As many clients as the offered concurrency, each with one request at a time.
    Closed,
}

/// How requests are spread over time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrivals {
    /// Whole requests at equal intervals.
    Even,
    /// Whole requests at random times, from this seed.
    Poisson(u64),
    /// A continuous flow, with exponentially distributed durations.
    Fluid,
}

/// The service's pods.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Pods {
    /// Pods that are ready at the beginning.
    pub initial: u32,
    /// How long a deleted pod stays.
    pub stop: Duration,
    /// Millicores that each requests.
    pub cpu_request: i64,
    /// The target, if the service scales on CPU.
    pub cpu_target: Option<hpa::ResourceTarget>,
}

/// The settings of the HPA algorithm.
#[derive(Clone, Debug, PartialEq)]
pub struct Hpa {
    /// Time between the syncs of [`Policy::Hpa`].
    pub(crate) sync_period: Duration,
    /// The period that a usage sample covers.
    pub(crate) metric_window: Duration,
    /// The controller's settings, for [`Policy::Hpa`].
    pub(crate) controller: hpa::Settings,
    /// The `behavior` block.
    pub(crate) behavior: Option<hpa::Behavior>,
}

impl Default for Hpa {
    /// Kubernetes' defaults.
    fn default() -> Hpa {
        let period = Duration::from_secs(15);
        Hpa { sync_period: period, metric_window: period, controller: hpa::Settings::KUBERNETES, behavior: None }
    }
}

/// A group of equal nodes under the Cluster Autoscaler. Its durations are whole seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct NodeGroup {
    /// Allocatable millicores of a node.
    pub(crate) cpu: i64,
    /// Nodes that are ready at the beginning.
    pub(crate) initial: u32,
    /// The smallest size of the group.
    pub(crate) min: u32,
    /// The largest size of the group.
    pub(crate) max: u32,
    /// Time from adding a node until it is ready.
    pub(crate) boot: Duration,
    /// Time between the Cluster Autoscaler's scans.
    pub(crate) scan_interval: Duration,
    /// A node may be unneeded below this share of requested CPU.
    pub(crate) utilization_threshold: f64,
    /// How long a node must be unneeded before it is drained.
    pub(crate) unneeded_time: Duration,
    /// No node is drained for this long after one was added.
    pub(crate) delay_after_add: Duration,
    /// Time from draining a node until it is gone.
    pub(crate) delete_delay: Duration,
}

impl Requests {
    /// The concurrency that one unit of a demand causes.
    pub(crate) fn concurrency_per(&self, demand: Demand) -> f64 {
        match demand {
            Demand::Concurrency => 1.0,
            Demand::Rps => self.duration,
            Demand::Cpu => 1.0 / self.cores,
        }
    }
}
