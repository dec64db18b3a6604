//! What a revision scales on, besides or in place of request load.

use crate::hpa::{Behavior, Resource, ResourceTarget};
use std::sync::Arc;
use std::time::Duration;

/// A trigger's reading expires after three polling intervals plus this time, which allows for a slow source.
const SLACK: Duration = Duration::from_secs(10);

/// A revision's signals, and the settings for scaling on them.
#[derive(Clone, Debug, PartialEq)]
pub struct SignalSpec {
    /// How requests affect the pod count.
    pub requests: Requests,
    /// CPU and memory targets. They set the count of a running revision, but never wake it.
    pub resources: Vec<ResourceSpec>,
    /// How long a usage reading stays valid.
    pub usage_max_age: Duration,
    /// Triggers, with unique names.
    pub triggers: Vec<TriggerSpec>,
    /// How fast the signals may change the count.
    pub behavior: Behavior,
    /// How long all triggers must be inactive before the revision scales to zero.
    pub cooldown: Duration,
    /// The pod count that a trigger asks for once it has failed too often.
    pub fallback: Option<Fallback>,
}

impl Default for SignalSpec {
    /// Returns a spec without signals, with KEDA's default settings.
    fn default() -> SignalSpec {
        SignalSpec {
            requests: Requests::Scale,
            resources: Vec::new(),
            usage_max_age: Duration::from_secs(60),
            triggers: Vec::new(),
            behavior: Behavior::default(),
            cooldown: Duration::from_secs(300),
            fallback: None,
        }
    }
}

/// How requests affect the pod count of a revision with signals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Requests {
    /// Request load sets a pod count, like any signal.
    Scale,
    /// Requests wake the revision and keep it from zero, but need only one pod.
    Wake,
    /// The revision is a worker, which receives no requests.
    Never,
}

impl Requests {
    /// Returns the name in diagnostics and recordings. It must not change.
    pub const fn as_str(self) -> &'static str {
        match self {
            Requests::Scale => "scale",
            Requests::Wake => "wake",
            Requests::Never => "never",
        }
    }

    pub fn parse(name: &str) -> Option<Requests> {
        [Requests::Scale, Requests::Wake, Requests::Never].into_iter().find(|kind| kind.as_str() == name)
    }
}

/// A target for CPU or memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResourceSpec {
    pub resource: Resource,
    /// The only container that counts; `None` for the whole pod.
    pub container: Option<Arc<str>>,
    /// The target per pod.
    pub target: ResourceTarget,
}

impl ResourceSpec {
    /// Returns the name in diagnostics: `cpu`, or `cpu/app` for one container.
    pub fn name(&self) -> String {
        let resource = self.resource.as_str();
        self.container.as_ref().map_or(resource.to_owned(), |container| format!("{resource}/{container}"))
    }
}

/// A trigger. Its target comes with each reading, because an external scaler can change it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TriggerSpec {
    /// The name that its readings carry.
    pub name: Arc<str>,
    /// The trigger's type, such as `redis`. It is only displayed.
    pub kind: Arc<str>,
    /// How long a reading stays valid. Each such period without a new reading counts as one failure.
    pub max_age: Duration,
}

impl TriggerSpec {
    /// Returns a trigger that is read every `polling_interval`.
    pub fn new(name: impl Into<Arc<str>>, kind: impl Into<Arc<str>>, polling_interval: Duration) -> TriggerSpec {
        let max_age = polling_interval.saturating_mul(3).saturating_add(SLACK);
        TriggerSpec { name: name.into(), kind: kind.into(), max_age }
    }
}

/// KEDA's `fallback`: the pods that a trigger asks for while it keeps failing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fallback {
    /// The fallback applies after more than this many failures in a row.
    pub failure_threshold: u32,
    /// The pod count to use.
    pub replicas: i32,
    /// How `replicas` combines with the current count.
    pub behavior: FallbackBehavior,
}

/// KEDA's `fallback.behavior`: the pod count that the fallback uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FallbackBehavior {
    /// [`Fallback::replicas`].
    #[default]
    Static,
    /// The current count.
    CurrentReplicas,
    /// The higher of `replicas` and the current count.
    CurrentReplicasIfHigher,
    /// The lower of `replicas` and the current count.
    CurrentReplicasIfLower,
}

impl FallbackBehavior {
    pub const ALL: [FallbackBehavior; 4] = [
        FallbackBehavior::Static,
        FallbackBehavior::CurrentReplicas,
        FallbackBehavior::CurrentReplicasIfHigher,
        FallbackBehavior::CurrentReplicasIfLower,
    ];

    /// Returns the name that KEDA uses.
    pub const fn as_str(self) -> &'static str {
        match self {
            FallbackBehavior::Static => "static",
            FallbackBehavior::CurrentReplicas => "currentReplicas",
            FallbackBehavior::CurrentReplicasIfHigher => "currentReplicasIfHigher",
            FallbackBehavior::CurrentReplicasIfLower => "currentReplicasIfLower",
        }
    }

    pub fn parse(name: &str) -> Option<FallbackBehavior> {
        FallbackBehavior::ALL.into_iter().find(|behavior| behavior.as_str() == name)
    }
}

impl Fallback {
    /// Returns a trigger's pod count after `failures` in a row, if the fallback applies.
    pub(crate) fn pods(&self, failures: u32, current: i32) -> Option<i32> {
        if failures <= self.failure_threshold {
            return None;
        }
        Some(match self.behavior {
            FallbackBehavior::Static => self.replicas,
            FallbackBehavior::CurrentReplicas => current,
            FallbackBehavior::CurrentReplicasIfHigher => current.max(self.replicas),
            FallbackBehavior::CurrentReplicasIfLower => current.min(self.replicas),
        })
    }
}
