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

/// The manual's tables are generated from the comments here, one for each group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reason {
    // Ready
    /// True, also at zero: Zeroscale scales the workload.
    Managed,
    /// The activators have not taken over the Service yet.
    ///
    /// Remedy: If it lasts more than a few seconds, check that the activators are ready, and that no policy keeps the
    /// autoscalers from the port in the message. See docs/kubernetes/platforms.md#network-plugins.
    Pending,
    /// A pod is starting, to try a changed template. See docs/kubernetes/releases.md.
    TryingTemplate,
    /// The pods of the workload's template do not start. An older pod that still serves is kept.
    TemplateFailed,

    // Refusals
    /// An admission policy or a quota rejects one of Zeroscale's writes.
    ///
    /// Remedy: If the message names `zeroscale-autoscaler`, another mutating webhook changes the object too. Exempt the
    /// autoscalers' service account from that webhook, or set the chart value `admissionPolicy.enabled=false`.
    WriteDenied,
    /// The field that the message names is invalid. An error in `staticResponses`, `waitingPage` or `affinity` turns
    /// off all three.
    InvalidSpec,
    /// The port is missing or ambiguous, or does not speak clear-text HTTP.
    ///
    /// Remedy: For another protocol, leave out `service`, and scale the workload by triggers or as a dependency. See
    /// docs/kubernetes/adopt.md#the-apps-port.
    InvalidPort,
    /// The Service does not exist in the ScaledService's namespace.
    ServiceNotFound,
    /// The Service has the type `ExternalName`, and so no cluster IP.
    ExternalNameService,
    /// The Service is headless, and so has no cluster IP.
    HeadlessService,
    /// Argo Rollouts manages the Service's selector.
    ManagedService,
    /// The Service selects other pods than the workload's, as it does after a blue-green switch.
    SelectorMismatch,
    /// A NetworkPolicy would keep the activators from reaching the app. It counts even if the network plugin does not
    /// enforce policies. See docs/kubernetes/security.md#networkpolicies.
    PolicyBlocksActivators,
    /// An egress policy lets pods call the workload, but not the activators. Entry: `blocked-callers`. See
    /// docs/kubernetes/security.md#egress-rules.
    PolicyBlocksCallers,
    /// The chart's values keep the workload's NetworkPolicy from being copied, so the activators would admit callers
    /// that it denies. Entry: `policy-bypassed`.
    PolicyBypassed,
    /// The Service has a traffic policy of `Local`. While the activators are in the path, only their nodes would
    /// respond, and the app would not see its clients' addresses. Entry: `local-traffic-policy`.
    LocalTrafficPolicy,
    /// The Service also selects the pods of another workload, which would get no requests. Entry: `shared-service`.
    SharedService,
    /// The Service has `publishNotReadyAddresses`, but only ready pods would get requests. Entry:
    /// `not-ready-addresses`.
    NotReadyAddresses,
    /// A cloud load balancer sends to the pods, and `acknowledge` does not name its vendor. See
    /// docs/kubernetes/platforms.md#load-balancers-and-meshes.
    PodTargets,
    /// A Route or an Application Gateway names the app's port by its number.
    NumericTargetPort,
    /// The workload is in a service mesh that `acknowledge` does not name. See
    /// docs/kubernetes/platforms.md#load-balancers-and-meshes.
    ServiceMesh,
    /// The workload does not exist in the ScaledService's namespace. A StatefulSet needs `scaleTargetRef.kind`.
    TargetNotFound,
    /// The workload has no scale subresource, or that has no selector.
    TargetNotScalable,
    /// The autoscalers may not scale this kind of workload.
    TargetForbidden,
    /// The workload's API group does not respond, as when an APIService is down.
    TargetUnavailable,
    /// A HorizontalPodAutoscaler scales the workload, and the spec has neither `scaledBy: keda` nor `paused: true`. See
    /// docs/moving/keda.md.
    TargetHasHPA,
    /// `minScale` or `activationScale` asks for several pods, which would write to one volume claim. See
    /// docs/kubernetes/volumes.md.
    TargetRunsOnce,
    /// Another ScaledService has the Service or the workload.
    ///
    /// Remedy: To scale one workload by several Services, use `additionalPorts`.
    Conflict,
    /// All activator ports that the service could use are taken. See docs/kubernetes/install.md#limits.
    TooManyServices,
    /// `helm uninstall` has restored the workload.
    Uninstalling,

    // Active
    /// True: pods are ready.
    Serving,
    /// True: the last pod dozes, for `scaling.doze.for`. See docs/tasks/doze.md.
    Dozing,
    /// True: pods are ready, but one has sent no stats for 20 s. The service stays off the direct path meanwhile.
    ///
    /// Remedy: Check the pod's node, and read the log of its sidecar. An egress policy must let the pod reach DNS and
    /// the autoscalers.
    StatsMissing,
    /// The workload is at zero until something wakes it.
    ///
    /// Remedy: If it stays while a request is held, check that an autoscaler is the leader. With `scaledBy: keda`,
    /// check the ScaledObject, and use the trigger type `external-push`.
    Idle,
    /// No pod is ready yet.
    ///
    /// Remedy: `kubectl describe pod` shows the current step. If the message names an old pod, make the app exit on
    /// SIGTERM. If a pod is ready, check that it has the labels of the Service's selector.
    Starting,
    /// The first pod waits for a dependency with `ready: true`.
    WaitingForNeeds,

    // Failures
    /// No pod can start, or an awaited dependency cannot or is not ready in time. Held requests get `start_failed`.
    ///
    /// Remedy: Run `kubectl describe pod`, or `kubectl logs --previous` after a crash.
    StartFailed,
    /// No pod became ready within `timeouts.start` of being scheduled. Held requests get `start_timeout`.
    ///
    /// Remedy: Check the app's readiness probe and the Service's `targetPort`. For a slow app, raise `timeouts.start`.
    StartTimeout,
    /// No node fits the pod. Held requests keep waiting.
    Unschedulable,
    /// Pods cannot be created. After 20 s, held requests get `start_failed`.
    ReplicaFailure,
    /// The containers have run for 30 s, but the app's port is closed or its probe fails. Held requests keep waiting.
    ///
    /// Remedy: Make the Service's `targetPort` match the port on which the app listens. If the app's own probe fails,
    /// read the app's log and the pod's Events.
    ProbeFailing,
    /// Kubernetes reports the pods as ready, but a request and the activators' probes have failed. Held requests keep
    /// waiting.
    ///
    /// Remedy: Check that `trustedRanges` covers the activators. Also check the policies of Cilium, Calico or a service
    /// mesh, which Zeroscale cannot see.
    Unreachable,
    /// No pod is ready, and one is on a lost node. The message says whether it will be replaced. Held requests keep
    /// waiting. See docs/kubernetes/failures.md#lost-nodes.
    NodeUnreachable,
    /// A start was given up for one of these reasons, and no pod has been ready since. The next wake-up tries again.
    LastStartFailed,

    // SidecarInjected
    /// True: every pod has a current sidecar.
    Injected,
    /// The spec has `sidecar: false`, or a concurrency limit that covers several ports.
    Disabled,
    /// A NetworkPolicy admits the activators to the app's port, but not to the sidecar's. New pods get no sidecar, and
    /// requests bypass those that exist. See docs/kubernetes/security.md#networkpolicies.
    PolicyBlocksSidecar,
    /// Pods did not start with the sidecar, so new ones get none. See docs/kubernetes/sidecar.md#fallback.
    FellBack,
    /// There are no pods.
    NoPods,
    /// Some pods have no sidecar, and the activators serve them.
    ///
    /// Remedy: Fix the cause in the message: raise the quota or set `sidecarResources`, rename your own container
    /// `queue-proxy`, or declare the port that `targetPort` names. On the host network or in a mesh, set
    /// `sidecar: false`. For other causes, see docs/kubernetes/troubleshoot.md#no-sidecar-is-injected.
    Missing,
    /// Some sidecars have an earlier limit, timeout, port or address. An earlier image does not count.
    Outdated,

    // SignalsHealthy
    /// True: the last reading of every signal succeeded.
    Read,
    /// Some signals have not been read yet.
    NotReadYet,
    /// A signal cannot be read. The message has each such signal and its error. See
    /// docs/kubernetes/troubleshoot.md#a-trigger-or-a-cpu-target-has-no-effect.
    SignalFailed,

    // Compatible
    /// True: no conflict is known.
    NoWarnings,

    // Warnings
    /// The Service selects by a label that the template lacks, such as `role: primary`. Only those pods get requests.
    /// No pod is removed, because a new one might never get the label. A selector for a single pod of a StatefulSet
    /// causes no warning, and wakes enough replicas to include that pod.
    NarrowSelector,
    /// The last pod is kept but does not doze, because the chart value `deletionCost.enabled` is `false`.
    CannotDoze,
    /// An activator has received a TLS handshake for the service within the last 10 minutes. Such callers fail. A port
    /// scanner causes the warning too.
    TLSHandshakes,
    /// The ScaledService or its Service has an annotation for guards, which only routes can have. All requests get 503.
    RouteClosed,
    /// The Service prefers nearby endpoints, by `trafficDistribution` or a topology annotation. Zeroscale's endpoints
    /// have no hints, so requests cross zones, which clouds may bill.
    TopologyIgnored,
    /// The ScaledService has an annotation of KEDA other than `paused` and `paused-replicas`.
    AnnotationIgnored,
    /// The Service has `sessionAffinity: ClientIP`, but the spec's `affinity` overrides it.
    SessionAffinity,
    /// Zeroscale cannot replace the pods that ran before the adoption, so they stay. See
    /// docs/kubernetes/adopt.md#pods-from-before-the-adoption.
    UncountedPods,
    /// Helm or another tool sets the workload's `replicas` by server-side apply. Once Zeroscale has scaled the
    /// workload, the warning stays until the template changes or the autoscalers restart. See
    /// docs/kubernetes/releases.md#gitops.
    ReplicasApplied,
    /// A PodDisruptionBudget's `minAvailable` allows no eviction at the fewest pods that the workload runs with. That
    /// blocks node drains.
    DisruptionBudget,
    /// The spec allows several pods, but they would write to one volume claim. The workload gets no further pod. Entry:
    /// `shared-claim`. See docs/kubernetes/volumes.md.
    SharedClaim,
    /// Another object controls the workload, and its operator may set the replicas too. See
    /// docs/kubernetes/releases.md#replicas-that-others-set.
    ControllingOwner,

    // Stays awake
    /// Kubernetes would delete the claims of each pod that is scaled away. No pod is removed, but KEDA does not heed
    /// that. Entry: `deletes-claims`.
    DeletesClaims,
    /// The rollout is paused, has a partition, or waits for `OnDelete`. After a sleep, all pods would have the new
    /// template. Entry: `held-rollout`.
    HeldRollout,
    /// The members of a StatefulSet start in turn, each once the one before is ready. If their readiness probe needs a
    /// quorum, they never wake. Entry: `ordered-members`. See docs/kubernetes/volumes.md#statefulsets.
    OrderedMembers,
    /// An ephemeral claim or an `emptyDir` would be deleted with its pod. Entry: `ephemeral-data`. See
    /// docs/kubernetes/volumes.md#what-keeps-a-service-awake.
    EphemeralData,
    /// The pods write to a `hostPath`, and could wake on another node. Entry: `host-path`.
    HostPath,
    /// The pod template has `backup.velero.io/backup-volumes`, a backup hook of Velero or `k8up.io/backupcommand`,
    /// which need a running pod. Entry: `pod-backup`.
    PodBackup,
    /// Another Service selects the same pods. Its requests are not counted, and wake nothing. Entry: `other-ports`. See
    /// docs/kubernetes/adopt.md#further-ports-and-services.
    OtherService,
    /// The Service has another port, or the pods have a host port. Its requests are not counted, and wake nothing.
    /// Entry: `other-ports`.
    OtherPort,

    // Paused
    /// True: the replicas are held or left alone. It is also a reason of `Active`, at zero.
    Paused,
    /// True: somebody else has scaled the workload to zero, so requests get 503.
    Stopped,
    /// KEDA or an HPA writes the replicas, so the pause has no effect.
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
            Reason::StartTimeout
            | Reason::Unschedulable
            | Reason::LastStartFailed
            | Reason::FellBack
            | Reason::SignalFailed => Some(Failure::Other),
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
            _ if self.reason.failure().is_some() || self.reason == Reason::StatsMissing => Some(EventType::Warning),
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
