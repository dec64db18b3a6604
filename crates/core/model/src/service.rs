//! The model of a service that all components share: its settings, its pods and its orders.
//!
//! A platform publishes a [`Snapshot`] and carries out each [`Order`]. Neither is a
//! delta, so a lost snapshot or order is repaired by the next.

use crate::doze::Doze;
use crate::moment::Moment;
use crate::profile::Profile;
use crate::revision::{Aggregation, Bounds, NO_LIMIT, RevisionId, ScaleSpec, Timeouts, WindowSpec};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

/// Knative's default request timeout. For a service without a request timeout, this is the default limit on a drain,
/// and on a request that makes no progress.
pub const DEFAULT_REQUEST_TIMEOUT: Duration = Duration::from_secs(300);

/// The resolved settings of one revision of a service. `settings` defines their names, ranges and defaults.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceSpec {
    /// The name of the service that owns the revision.
    pub service: Arc<str>,
    /// The name of the Knative Configuration, or of the workload.
    pub configuration: Arc<str>,
    /// The most requests at one pod at a time; 0 = no limit.
    pub container_concurrency: u32,
    pub timeouts: Timeouts,
    /// How long a request may wait for the app without a byte in either direction; `None` = off.
    /// Unlike the idle timeout, it does not affect upgraded connections and clients that read slowly.
    pub progress_timeout: Option<Duration>,
    pub scale: ScaleSpec,
    /// Whether the user has set the target, even if it equals the default.
    pub has_target: bool,
    /// Whether the autoscaler learns a pod's capacity from its response rate under overload, and derives a minimum
    /// scale from that capacity.
    pub learns_capacity: bool,
    pub windows: WindowSpec,
    pub bounds: Bounds,
    /// How long a request may wait for a pod; `None` = the activator's own limit.
    pub wait_limit: Option<Duration>,
    /// How long the app may take to exit after its last request.
    pub stop_timeout: Duration,
    /// The signal that asks a local process to stop.
    pub stop_signal: StopSignal,
    pub hold_slot: HoldSlot,
    /// Whether the user has said when the service sleeps. See [`ServiceSpec::awake_after_accepted`].
    pub has_idle_time: bool,
    /// The protocol that the app is declared to speak; `None` = detect it.
    pub protocol: Option<Protocol>,
    /// How long the last pod dozes before it is removed; zero = no dozing.
    pub doze: Duration,
    /// The paths that warm a dozing pod up; empty = the path of its readiness probe.
    pub doze_warm: Vec<String>,
    /// Open connections stop counting as load once none has moved data for this long; `None` = never.
    pub quiet_after: Option<Duration>,
    /// A pod that uses more than this percentage of one core counts as busy; 0 = off.
    pub busy_cpu: f64,
}

/// Which requests keep their slot after their client has left, while the app sees no disconnect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HoldSlot {
    Never,
    Always,
    /// Under a concurrency limit, those with a method that is not safe, except gRPC and Connect calls.
    #[default]
    Writes,
}

/// How long work that an app has accepted with 202 is taken to go on.
const ACCEPTED_WORK: Duration = Duration::from_secs(600);

impl ServiceSpec {
    /// How long a response of 202 keeps the service awake. An idle time that the user wrote replaces the guess.
    pub fn awake_after_accepted(&self) -> Option<Duration> {
        (!self.has_idle_time).then_some(ACCEPTED_WORK)
    }

    /// Returns a spec with placeholder values, which the rows of the settings table overwrite.
    pub(super) fn blank(name: &str) -> ServiceSpec {
        let zero = Duration::ZERO;
        ServiceSpec {
            service: name.into(),
            configuration: name.into(),
            container_concurrency: 0,
            timeouts: Timeouts { total: zero, response_start: None, idle: None, upgrade: None },
            progress_timeout: None,
            scale: ScaleSpec::KNATIVE,
            has_target: false,
            learns_capacity: false,
            windows: WindowSpec { stable: zero, panic: zero, aggregation: Aggregation::Linear },
            bounds: Bounds {
                min_scale: 0,
                max_scale: 0,
                scale_to_zero: true,
                grace: zero,
                retention: zero,
                progress_deadline: zero,
            },
            wait_limit: None,
            stop_timeout: zero,
            hold_slot: HoldSlot::default(),
            has_idle_time: false,
            stop_signal: StopSignal::TERM,
            protocol: None,
            doze: zero,
            doze_warm: Vec::new(),
            quiet_after: None,
            busy_cpu: 0.0,
        }
    }

    /// Returns the timeout for a whole request, or `None` if a request may last as long as it makes progress.
    pub fn request_timeout(&self) -> Option<Duration> {
        let total = self.timeouts.total;
        if total < NO_LIMIT { Some(total) } else { None }
    }

    /// Returns how long a terminating pod's requests may go on.
    pub fn drain_timeout(&self) -> Duration {
        self.request_timeout().unwrap_or(DEFAULT_REQUEST_TIMEOUT)
    }
}

/// A signal that can ask an app to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StopSignal {
    name: &'static str,
    number: i32,
}

impl StopSignal {
    pub const TERM: StopSignal = StopSignal { name: "TERM", number: 15 };
    const ALL: [StopSignal; 7] = [
        StopSignal::TERM,
        StopSignal { name: "INT", number: 2 },
        StopSignal { name: "QUIT", number: 3 },
        StopSignal { name: "HUP", number: 1 },
        StopSignal { name: "USR1", number: 10 },
        StopSignal { name: "USR2", number: 12 },
        StopSignal { name: "WINCH", number: 28 },
    ];

    /// Returns Linux's number for the signal.
    pub fn number(self) -> i32 {
        self.number
    }
}

impl Default for StopSignal {
    fn default() -> StopSignal {
        StopSignal::TERM
    }
}

impl FromStr for StopSignal {
    type Err = String;

    /// Accepts `SIGINT`, `int` or `2`.
    fn from_str(text: &str) -> Result<StopSignal, String> {
        let upper = text.trim().to_ascii_uppercase();
        let name = upper.strip_prefix("SIG").unwrap_or(&upper);
        let found = StopSignal::ALL.into_iter().find(|known| known.name == name || name.parse() == Ok(known.number));
        found.ok_or_else(|| format!("{text:?} is not one of {}", StopSignal::ALL.map(|known| known.name).join(", ")))
    }
}

impl fmt::Display for StopSignal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SIG{}", self.name)
    }
}

/// Everything that a platform knows at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Snapshot {
    /// A counter that grows with each published snapshot. It is 0 until the first complete snapshot.
    pub version: u64,
    /// An unchanged view keeps its `Arc`, so that readers can skip it.
    pub revisions: BTreeMap<RevisionId, Arc<ServiceView>>,
    pub routes: Routes,
}

/// One revision of a service, as its platform sees it.
#[derive(Clone, Debug, PartialEq)]
pub struct ServiceView {
    pub spec: Arc<ServiceSpec>,
    /// The pods, oldest first.
    pub pods: Vec<Pod>,
    pub path: Path,
    /// When `path` last changed.
    pub path_since: Moment,
    /// The start failure, while pods cannot be started.
    pub start_failure: Option<StartFailure>,
    /// Why a start was given up, until a pod is ready. Unlike `start_failure`, it refuses no request.
    pub failed_start: Option<String>,
    /// The number of pods that are ordered but not started, because of `--max-pods`.
    pub over_limit: u32,
    pub network: Network,
    /// The revision's own activator port. It is set on Kubernetes, where requests are routed by port.
    pub port: Option<OwnPort>,
    /// The activator ports that lead to further ports of the pods.
    pub additional_ports: Vec<AdditionalPort>,
    /// Whether those ports and the own port leave a trusted caller's `X-Forwarded-For` as it is.
    pub passes_forwarded_for: bool,
    /// Whether the revision is held at zero for maintenance. Requests must then not wait for a pod.
    pub paused: bool,
    /// The profile that the platform has stored from earlier orders. A new autoscaler uses it as its first guess.
    pub profile: Profile,
    /// The revisions that this revision needs while it runs.
    pub needs: Arc<[Dependency]>,
    /// Whether the platform runs a pod whatever is ordered, for example to try a new template.
    pub is_kept_awake: bool,
    /// The name of a dependant outside the snapshot that needs this revision now: a pod, a person, or a workload that
    /// is not scaled.
    pub held_by: Option<Arc<str>>,
    /// What the platform advises the owner.
    pub advice: Vec<String>,
}

impl ServiceView {
    /// Creates a view without pods, whose requests pass through the activator since `now`.
    pub fn new(spec: Arc<ServiceSpec>, now: Moment) -> ServiceView {
        ServiceView {
            spec,
            pods: Vec::new(),
            path: Path::Activator,
            path_since: now,
            start_failure: None,
            failed_start: None,
            over_limit: 0,
            network: Network::default(),
            port: None,
            additional_ports: Vec::new(),
            passes_forwarded_for: false,
            paused: false,
            profile: Profile::default(),
            needs: Arc::default(),
            is_kept_awake: false,
            held_by: None,
            advice: Vec::new(),
        }
    }

    /// Counts the pods for which `predicate` holds.
    pub fn count(&self, predicate: impl Fn(&Pod) -> bool) -> u32 {
        u32::try_from(self.pods.iter().filter(|pod| predicate(pod)).count()).unwrap_or(u32::MAX)
    }

    pub fn ready_pods(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| pod.takes_requests())
    }
}

/// A revision that another revision, its dependant, needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dependency {
    pub revision: RevisionId,
    /// Whether the dependant starts only once this dependency is ready. The dependency then also stops only after the
    /// dependant.
    pub is_awaited: bool,
}

/// An activator port on which every request is for one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnPort {
    /// Distinguishes a recreated service from the deleted one of the same name.
    pub uid: Arc<str>,
    /// The port number. It is 0 for a worker, which activators never see.
    pub number: u16,
}

/// An activator port whose requests go to another port of the pods, bypassing their sidecars.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdditionalPort {
    pub number: u16,
    /// The protocol that the app is declared to speak on that port; `None` = the client's HTTP version.
    pub protocol: Option<Protocol>,
    /// The app's port in each pod. A named port can have different numbers during a rollout.
    pub targets: BTreeMap<PodName, u16>,
}

/// One running copy of an app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pod {
    pub name: PodName,
    /// Where requests are sent, by the `embedded` sidecar if there is one. The port is 0 while that is unknown.
    pub address: SocketAddr,
    pub state: PodState,
    /// When `state` last changed.
    pub since: Moment,
    /// Time from the app's start to its first passed readiness probe.
    pub start_took: Option<Duration>,
    /// Whether `address` is a sidecar's rather than the app's; `None` if the platform does not know.
    pub has_sidecar: Option<bool>,
    /// The secret that an activator must send for the pod's sidecar to trust its headers.
    pub secret: Option<Arc<str>>,
    /// Its sidecar, if that runs in the activator's process.
    pub embedded: Option<Embedded>,
    /// The state of the pod's doze, while it dozes. A dozing pod stays ready.
    pub doze: Option<Arc<Doze>>,
    /// Whether the pod terminates, but may still serve while no pod is ready.
    pub is_last_resort: bool,
}

/// A sidecar that the activator calls. Its type, `http_proxy`'s `Callee`, is unknown to this crate.
#[derive(Clone, Debug)]
pub struct Embedded(pub Arc<dyn std::any::Any + Send + Sync>);

impl PartialEq for Embedded {
    fn eq(&self, other: &Embedded) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Embedded {}

/// The stage of a pod's life.
///
/// Only platforms and file formats name the variants. All other code calls [`Pod::takes_requests`],
/// [`Pod::is_starting`] and [`Pod::is_leaving`]. Their matches are exhaustive, so a new variant does
/// not compile until all three handle it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodState {
    /// The pod's readiness probe has not passed yet, or fails now.
    Starting,
    Ready,
    /// The pod gets no new requests, and exits after its last request.
    Terminating,
}

impl PodState {
    /// Returns the state's name in `status` and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            PodState::Starting => "starting",
            PodState::Ready => "ready",
            PodState::Terminating => "terminating",
        }
    }
}

impl Pod {
    pub fn new(name: PodName, address: SocketAddr, state: PodState, since: Moment) -> Pod {
        Pod {
            name,
            address,
            state,
            since,
            start_took: None,
            has_sidecar: None,
            secret: None,
            embedded: None,
            doze: None,
            is_last_resort: false,
        }
    }

    pub fn takes_requests(&self) -> bool {
        match self.state {
            PodState::Ready => true,
            PodState::Starting | PodState::Terminating => false,
        }
    }

    /// Returns whether the pod is expected to take requests once its probe passes.
    pub fn is_starting(&self) -> bool {
        match self.state {
            PodState::Starting => true,
            PodState::Ready | PodState::Terminating => false,
        }
    }

    /// Returns whether the pod is shutting down, and so no longer counts toward an order.
    pub fn is_leaving(&self) -> bool {
        match self.state {
            PodState::Terminating => true,
            PodState::Starting | PodState::Ready => false,
        }
    }
}

/// The desired state of one revision. It is idempotent, and a later snapshot shows its effect.
#[derive(Clone, Debug, PartialEq)]
pub struct Order {
    pub revision: RevisionId,
    /// The desired number of pods.
    pub wanted: u32,
    /// How many of those pods are wanted only because another service needs this one.
    pub for_needs: u32,
    pub path: Path,
    /// A short reason for the platform's log.
    pub reason: &'static str,
    /// Pods to remove first when there are too many; unknown names are ignored.
    pub go_first: Vec<PodName>,
    /// Whether the last pod should doze.
    pub doze: bool,
    /// Whether the revision has been used within its stable window.
    pub is_used: bool,
    /// What the autoscaler has learned, for a platform that stores it.
    pub profile: Profile,
    /// A reason not to take the direct path after all.
    pub silent_pod: Option<SilentPod>,
}

/// A ready pod whose sidecar sends no stats. Its node may be lost, and its load would go unseen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SilentPod {
    pub name: PodName,
    /// Whether the silence has lasted long enough to tell the service's owner.
    pub has_lasted: bool,
    /// Its first stat may still come. That keeps a service from taking the direct path, but does not end it.
    pub is_awaited: bool,
}

/// A pod's name, which is never reused.
pub type PodName = Arc<str>;

/// A revision's cluster networking. Platforms without a cluster use the default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The address of the private Service, with the port of the revision's protocol.
    pub private_service: Option<SocketAddr>,
    /// The ready addresses of the public Endpoints: activators, or pods on the direct path.
    pub activators: BTreeSet<Arc<str>>,
    /// Whether a pod that passes an activator's probe takes requests before the platform marks it
    /// ready. False with an exec readiness probe or a startup probe, which the sidecar cannot see.
    pub trust_probe: bool,
    /// Set if the activator must keep callers out.
    pub barred: Option<Arc<Barred>>,
}

/// The callers that the activator keeps out, because nothing else does.
#[derive(Debug, PartialEq, Eq)]
pub enum Barred {
    /// The service has an access check that cannot be enforced.
    Everybody,
    /// These peers, on these activator ports.
    Peers { peers: Arc<[IpAddr]>, ports: Vec<u16> },
}

impl Default for Network {
    fn default() -> Network {
        Network { private_service: None, activators: BTreeSet::new(), trust_probe: true, barred: None }
    }
}

/// How requests reach a revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Path {
    /// Through the activator (Knative's mode `Proxy`).
    Activator,
    /// Straight to the pods (Knative's mode `Serve`).
    Direct,
}

/// A start failure: why a revision's pods cannot be started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartFailure {
    pub kind: StartFailureKind,
    /// One sentence for users: what was tried and what happened.
    pub text: Arc<str>,
    /// When the failure began.
    pub since: Moment,
}

impl StartFailure {
    /// Creates a failure that began `now`, or when `previous` began if both are of the same kind.
    pub fn after(
        previous: Option<&StartFailure>,
        kind: StartFailureKind,
        text: impl Into<Arc<str>>,
        now: Moment,
    ) -> StartFailure {
        let since = match previous {
            Some(previous) if previous.kind == kind => previous.since,
            _ => now,
        };
        StartFailure { kind, text: text.into(), since }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartFailureKind {
    /// The command could not be run, or exited several times in a row.
    StartFailed,
    /// The readiness probe did not pass within the start timeout.
    StartTimeout,
}

/// Which revision a request is for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Routes {
    /// The revision for each host name. The names are in lower case and have no port.
    pub hosts: BTreeMap<Arc<str>, RevisionId>,
    /// The revision for every other host; `None` rejects unknown hosts.
    pub fallback: Option<RevisionId>,
}

/// The pods that a proxy still uses. A platform stops a pod only after the proxy has released it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holding {
    /// The version of the last snapshot that the proxy applied.
    pub version: u64,
    /// Terminating pods with requests in progress.
    pub pods: BTreeSet<PodName>,
}

impl Holding {
    /// Returns whether `pod`, which has been terminating since snapshot `version`, may be stopped.
    pub fn has_let_go(&self, pod: &str, version: u64) -> bool {
        self.version >= version && !self.pods.contains(pod)
    }
}

/// An HTTP version in clear text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Http1,
    /// HTTP/2 with prior knowledge.
    H2c,
}
