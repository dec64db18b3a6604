//! The conditions of a ScaledService. A variant's name is its text in the status.
//!
//! Each enum keeps a text that it does not know as `Unrecognized`, because a newer release may have written the status.

use kube::runtime::events::EventType;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// One aspect of the state.
#[derive(JsonSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Condition {
    /// The aspect.
    #[schemars(with = "String")]
    pub r#type: ConditionType,
    /// True, False or Unknown.
    #[schemars(with = "String")]
    pub status: ConditionStatus,
    /// The cause, for programs.
    #[schemars(with = "String")]
    pub reason: Reason,
    /// The cause, for people.
    pub message: String,
    /// When the status last changed.
    pub last_transition_time: String,
    /// The generation that this condition describes.
    pub observed_generation: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConditionType {
    Ready,
    Active,
    SidecarInjected,
    SignalsHealthy,
    Compatible,
    Paused,
    #[serde(untagged)]
    Unrecognized(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConditionStatus {
    True,
    False,
    Unknown,
    #[serde(untagged)]
    Unrecognized(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    // Of `Ready`.
    Managed,
    Pending,
    TryingTemplate,
    TemplateFailed,
    WriteDenied,
    InvalidSpec,
    InvalidPort,
    ServiceNotFound,
    ExternalNameService,
    HeadlessService,
    ManagedService,
    SelectorMismatch,
    PolicyBlocksActivators,
    PodTargets,
    NumericTargetPort,
    ServiceMesh,
    TargetNotFound,
    TargetNotScalable,
    TargetForbidden,
    TargetUnavailable,
    TargetHasHPA,
    Conflict,
    TooManyServices,
    Uninstalling,

    // Of `Active`.
    Serving,
    Dozing,
    Idle,
    Starting,
    WaitingForNeeds,
    StartFailed,
    StartTimeout,
    Unschedulable,
    ReplicaFailure,
    ProbeFailing,
    Unreachable,
    NodeUnreachable,

    // Of `SidecarInjected`.
    Injected,
    Disabled,
    FellBack,
    NoPods,
    Missing,
    Outdated,

    // Of `SignalsHealthy`.
    Read,
    NotReadYet,
    SignalFailed,

    // Of `Compatible`, which also has those reasons of `Ready` that do not end an existing binding.
    NoWarnings,
    NarrowSelector,
    CannotDoze,
    SharedService,
    OtherService,
    OtherPort,
    GuardsIgnored,
    PolicyBypassed,
    PolicyBlocksCallers,
    LocalTrafficPolicy,
    SessionAffinity,
    UncountedPods,
    ReplicasApplied,
    DisruptionBudget,
    DeletesClaims,
    EphemeralData,

    // Of `Paused`. The first is also one of `Active`. `DeletesClaims` is another.
    Paused,
    ScaledElsewhere,

    #[serde(untagged)]
    Unrecognized(String),
}

/// The kind of failure that a reason stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// No pod serves, and only the condition says why.
    HiddenByPods,
    /// A pod does not start. It shows why itself, unless it was the trial of a template and is gone.
    PodStart,
    /// The pods show it, or it does not keep them from serving.
    Other,
}

impl Reason {
    /// `None` unless something has failed that a valid spec asks for.
    pub fn failure(&self) -> Option<Failure> {
        match self {
            Reason::ReplicaFailure | Reason::ProbeFailing | Reason::Unreachable | Reason::NodeUnreachable => {
                Some(Failure::HiddenByPods)
            }
            Reason::StartFailed => Some(Failure::PodStart),
            Reason::StartTimeout | Reason::Unschedulable | Reason::FellBack | Reason::SignalFailed => {
                Some(Failure::Other)
            }
            _ => None,
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl Condition {
    /// The type of the Event that announces it, if it gets one.
    pub fn event_type(&self) -> Option<EventType> {
        use ConditionType::{Compatible, Paused, Ready};
        match (&self.r#type, &self.status) {
            (Ready | Paused, ConditionStatus::True) => Some(EventType::Normal),
            (Ready | Compatible | Paused, ConditionStatus::False) => Some(EventType::Warning),
            _ if self.reason.failure().is_some() => Some(EventType::Warning),
            _ => None,
        }
    }

    /// Whether the Event for `old` has already announced it. `Compatible` has one reason for several warnings.
    pub fn repeats(&self, old: &Condition) -> bool {
        self.r#type == old.r#type
            && self.reason == old.reason
            && (self.r#type != ConditionType::Compatible || self.message == old.message)
    }
}
