//! The status, reason and message of each condition. No I/O.

use super::fallback::Symptoms;
use super::phase::Steady;
use super::template::CREATE_WAIT;
use super::wanted::{self, Wanted};
use super::{last_start, nodes, outages};
use kube_api::inject;
use kube_api::resource::condition::ConditionStatus::{self, False, True, Unknown};
use kube_api::resource::condition::{ConditionType, Reason};
use kube_api::resource::status::{Route, Status};
use kube_api::resource::{Invalid, Pause};
use kube_api::workload::trial::{Trial, trial};
use kube_checks::inputs::Inputs;
use kube_checks::progress::Latest;
use kube_checks::{checks, one_copy, sleep};
use kube_watch::cluster::pod::PodInfo;
use kube_watch::doze::Dozing;
use kube_watch::signals::Health;
use kube_watch::startup::Startup;
use kube_watch::view::Stall;
use model::service::{HoldSlot, StartFailureKind};
use policy::scaling::doze;
use std::time::Duration;

/// How long an app may run before a failing probe is reported. Until then the app is taken to be starting.
const PROBE_WAIT: Duration = Duration::from_secs(30);
/// The most warnings that one message lists.
const WARNINGS_MAX: usize = 10;

/// All that a pass knows when it writes the status.
#[derive(Clone, Copy)]
pub(super) struct Observed<'a> {
    pub(super) inputs: &'a Inputs<'a>,
    pub(super) latest: &'a Latest,
    /// The workload's replicas before this pass has scaled. `None` if the workload does not exist.
    pub(super) replicas: Option<i64>,
    pub(super) symptoms: &'a Symptoms,
}

/// A condition's status, reason and message.
pub(super) type State = (ConditionStatus, Reason, String);

/// Returns every condition that applies, except `Ready`. `next` is the status that is about to be written.
pub(super) fn others(observed: Observed<'_>, next: &Status) -> Vec<(ConditionType, State)> {
    let Observed { inputs, replicas, .. } = observed;
    let scaled = inputs.scaled;
    let binding = scaled.status.binding.as_ref();
    let paused = binding.and(scaled.pause).map(|pause| paused(inputs, replicas, pause));
    let states = [
        (ConditionType::Active, binding.map(|_| last_start::remembered(inputs, active(observed, next)))),
        (ConditionType::SidecarInjected, scaled.route().map(|route| sidecar(inputs, route, next))),
        (ConditionType::SignalsHealthy, inputs.health.clone().map(signals)),
        (ConditionType::Compatible, binding.map(|_| compatible(inputs, next))),
        (ConditionType::Paused, next.stopped.then(|| stopped(inputs)).or(paused)),
    ];
    states.into_iter().filter_map(|(kind, state)| Some((kind, state?))).collect()
}

pub(super) fn ready(inputs: &Inputs<'_>, invalid: Option<&Invalid>, next: &Status) -> State {
    if let Some(invalid) = invalid {
        return (False, invalid.reason.clone(), invalid.to_string());
    }
    if let Some(state) = template_trial(inputs, next) {
        return state;
    }
    match Steady::of(next) {
        Steady::NotAdopted | Steady::Worker => {
            let message = if inputs.is_dependency {
                "The workload runs while a service needs it, or its signals ask for it"
            } else {
                "Signals scale the workload"
            };
            let parts = [message.to_owned()].into_iter().chain(inputs.scaled.how_to_add_pods());
            (True, Reason::Managed, Vec::from_iter(parts).join("; "))
        }
        Steady::TakingOver(route) => {
            let first = format!("the autoscaler must first reach each of them on port {}", route.activator_port);
            (Unknown, Reason::Pending, format!("Waiting for the activators to take over the Service; {first}"))
        }
        Steady::Routed => {
            let summary = if inputs.scaled.spec.is_scaled_by_keda() {
                "Requests are held and counted; KEDA scales the workload"
            } else {
                "Requests to the Service scale the workload"
            };
            let mut parts = vec![summary.to_owned()];
            parts.extend(checks::adaptations(inputs));
            parts.extend(inputs.scaled.how_to_add_pods());
            (True, Reason::Managed, parts.join("; "))
        }
    }
}

/// Returns the `Ready` condition while a changed template is tried, or once it has failed.
fn template_trial(inputs: &Inputs<'_>, next: &Status) -> Option<State> {
    // Helm and Flux wait for a workload's own rollout, but at zero that is complete at once. So `Ready` makes them wait
    // for the trial instead.
    let is_tried_at_zero = inputs.scaled.pause.is_none()
        && !next.stopped
        && !inputs.scaled.spec.is_scaled_by_keda()
        && !inputs.pods.all.iter().any(|pod| pod.is_serving());
    match trial(inputs.workload.info.as_ref()?, next.template.as_ref()) {
        Trial::Failed { failure, .. } => {
            Some((False, Reason::TemplateFailed, format!("The workload's pod template does not start: {failure}")))
        }
        Trial::Due if is_tried_at_zero => Some((
            Unknown,
            Reason::TryingTemplate,
            "A pod is starting, to try the workload's changed template".to_owned(),
        )),
        _ => None,
    }
}

/// The word for `status.state`.
pub(super) fn summary(status: &Status) -> &'static str {
    let reason = |kind| status.condition(&kind).map(|condition| &condition.reason);
    let Some(active) = reason(ConditionType::Active) else {
        let is_refused = status.condition(&ConditionType::Ready).is_some_and(|ready| ready.status == False);
        return if is_refused { "Refused" } else { "Pending" };
    };
    if matches!(reason(ConditionType::Paused), Some(Reason::Paused | Reason::Stopped)) {
        return "Paused";
    }
    if active.failure().is_some() || reason(ConditionType::Ready) == Some(&Reason::TemplateFailed) {
        return "Failing";
    }
    match active {
        Reason::Serving | Reason::StatsMissing => "Awake",
        Reason::Dozing => "Dozing",
        // Pods go on serving after a refusal, so the refusal is the summary only without them.
        _ if outages::refusal(status).is_some() => "Refused",
        Reason::Idle => "Asleep",
        Reason::Paused => "Paused",
        _ => "Starting",
    }
}

/// Returns the `Active` condition. The first explanation that applies wins, and problems come before `Serving`.
fn active(observed: Observed<'_>, next: &Status) -> State {
    let Observed { inputs, .. } = observed;
    let wants_pods = wants_pods(observed);
    let serving = serving(observed);
    if wants_pods
        && serving.is_none()
        && let Some(text) = nodes::problem(inputs)
    {
        return (Unknown, Reason::NodeUnreachable, text);
    }
    if let Some(Stall::Unschedulable(text)) = &inputs.pods.stall {
        return (Unknown, Reason::Unschedulable, text.clone());
    }
    // A missing need can be why the start fails, so the need is reported first.
    if wants_pods && let Some(state) = start_with_needs(inputs) {
        return state;
    }
    if let Some(Stall::Failed(kind, text)) = &inputs.pods.stall {
        let reason = match kind {
            StartFailureKind::StartFailed => Reason::StartFailed,
            StartFailureKind::StartTimeout => Reason::StartTimeout,
        };
        return (False, reason, text.clone());
    }
    if let Some(state) = serving.or_else(|| obstacle(observed)) {
        return state;
    }
    if wants_pods { (Unknown, Reason::Starting, what_is_awaited(inputs)) } else { idle(inputs, next) }
}

/// Whether the workload should have pods. Where we do not set its replicas, the autoscaler's last order decides. Before
/// the first order, the pods that exist do.
fn wants_pods(Observed { inputs, latest, replicas, .. }: Observed<'_>) -> bool {
    if !inputs.scaled.spec.is_scaled_by_keda()
        && let Some(Wanted { replicas: wanted, .. }) = wanted::replicas(inputs, latest, replicas)
    {
        return wanted != 0;
    }
    match &latest.progress.order {
        Some(order) => order.wanted != 0,
        None => !inputs.pods.all.is_empty(),
    }
}

/// Returns what keeps pods from being created or from becoming ready.
fn obstacle(Observed { inputs, latest, symptoms, .. }: Observed<'_>) -> Option<State> {
    if inputs.scaled.is_paused_at_zero(&inputs.pods.all) {
        return Some((False, Reason::Paused, "Paused at zero".to_owned()));
    }
    if let Some(failure) = &symptoms.replica_failure {
        let status = if latest.age(latest.progress.lacking_since) < CREATE_WAIT { Unknown } else { False };
        return Some((status, Reason::ReplicaFailure, failure.clone()));
    }
    let text = inputs.pods.live().find_map(|pod| failing_probe(inputs, latest, pod))?;
    Some((Unknown, Reason::ProbeFailing, text))
}

/// A service that sleeps counts as failed if its next start is known to fail.
fn idle(inputs: &Inputs<'_>, next: &Status) -> State {
    if let Some(tried) = &next.template
        && let Some(failure) = &tried.failure
        && inputs.workload.info.as_ref().is_some_and(|workload| workload.template == tried.hash)
    {
        return (False, Reason::StartFailed, format!("the template was tried: {failure}"));
    }
    if let Some(cause) = &inputs.startup.broken_dependency {
        return (False, Reason::StartFailed, cause.clone());
    }
    let until = match inputs.scaled.route() {
        Some(_) => "the next request",
        None if inputs.is_dependency => "a service needs it",
        None => "a trigger is active",
    };
    (False, Reason::Idle, format!("Scaled to zero until {until}"))
}

fn what_is_awaited(inputs: &Inputs<'_>) -> String {
    if inputs.is_stateful()
        && let Some(pod) = inputs.pods.all.iter().find(|pod| pod.terminating)
    {
        format!("The StatefulSet waits until its old pod {} has stopped", pod.name.name)
    } else if inputs.scaled.route().is_none() {
        "No pod is ready yet".to_owned()
    } else if inputs.pods.all.iter().any(|pod| pod.is_serving()) {
        "Requests wait for a ready pod that the Service selects".to_owned()
    } else {
        "Requests wait for the first ready pod".to_owned()
    }
}

/// `None` unless a dependency or an old pod explains why no pod is ready.
fn start_with_needs(inputs: &Inputs<'_>) -> Option<State> {
    let Startup { waiting_for, failure, .. } = &inputs.startup;
    if let Some((StartFailureKind::StartFailed, text)) = failure
        && (inputs.pods.stall.is_some() || !waiting_for.is_empty())
    {
        return Some((False, Reason::StartFailed, text.clone()));
    }
    if !waiting_for.is_empty() {
        return Some((Unknown, Reason::WaitingForNeeds, format!("Waiting for {} to be ready", waiting_for.join(", "))));
    }
    if inputs.pods.live().next().is_some() {
        return None;
    }
    let pod = one_copy::old_pod(inputs)?;
    Some((Unknown, Reason::Starting, format!("Waiting until the old pod {} has stopped", pod.name.name)))
}

/// Returns the `Active` condition of a service with a ready pod, even an unreachable one. `None` if no pod is ready.
fn serving(Observed { inputs, latest, symptoms, .. }: Observed<'_>) -> Option<State> {
    let pods = inputs.routed_pods();
    let (unreachable, reached): (Vec<_>, Vec<_>) =
        pods.iter().filter(|pod| pod.is_serving()).partition(|pod| inputs.pods.unreachable.contains(&pod.name));
    let reach_problem = unreachable.first().map(|pod| {
        let port =
            inputs.scaled.route().and_then(|route| pod.serving_port(&route.port.target_port)).unwrap_or_default();
        let advice = "check that the app listens, and that NetworkPolicies admit the activators";
        format!("the activators cannot reach pod {} on port {port}; {advice}", pod.name.name)
    });
    if reached.is_empty() {
        return reach_problem.map(|text| (False, Reason::Unreachable, text));
    }
    if let Some(problem) = reach_problem.or_else(|| nodes::problem(inputs)).or(symptoms.replica_failure.clone()) {
        return Some((True, Reason::Serving, format!("Some pods are ready, but {problem}")));
    }
    let silent_pod = latest.progress.order.as_ref().and_then(|order| order.silent_pod.as_ref());
    if let Some(pod) = silent_pod.filter(|pod| pod.has_lasted) {
        let text = format!("Pod {} is ready but sends no stats, so requests pass the activators", pod.name);
        return Some((True, Reason::StatsMissing, text));
    }
    if let Some(Dozing { record, .. }) = pods.iter().find_map(|pod| pod.dozing()) {
        let memory = doze::describe(record.mebibytes(), &record.problems);
        return Some((True, Reason::Dozing, format!("The pod dozes: {memory}")));
    }
    Some((True, Reason::Serving, "Pods are ready".to_owned()))
}

fn failing_probe(inputs: &Inputs<'_>, latest: &Latest, pod: &PodInfo) -> Option<String> {
    let app = pod.sidecar.as_ref()?.starting.as_ref().filter(|app| latest.age(app.running_since) >= PROBE_WAIT)?;
    let cause = match app.app_is_ready {
        true => format!("it cannot reach the app on port {}", inputs.scaled.route()?.port.target_port),
        false => "the app's own probe does not pass".to_owned(),
    };
    Some(format!("the sidecar's probe fails in pod {}: {cause}", pod.name.name))
}

/// Returns the `SignalsHealthy` condition. `is_complete` says whether `health` covers all signals.
fn signals((health, is_complete): (Health, bool)) -> State {
    let failures = health.iter().filter_map(|(signal, error)| Some(format!("{signal}: {}", error.as_ref()?)));
    let failures = Vec::from_iter(failures);
    if !failures.is_empty() {
        (False, Reason::SignalFailed, failures.join("; "))
    } else if is_complete {
        (True, Reason::Read, "The last reading of every signal succeeded".to_owned())
    } else {
        (Unknown, Reason::NotReadYet, "Some signals have not been read yet".to_owned())
    }
}

/// Returns the `SidecarInjected` condition.
fn sidecar(inputs: &Inputs<'_>, route: &Route, next: &Status) -> State {
    let expected = inject::summary(&inputs.scaled.name.name, &inputs.scaled.settings, &route.port);
    let sidecars = || inputs.pods.live().map(|pod| pod.sidecar.as_ref().map(|sidecar| &sidecar.summary));
    let (status, reason, message) = if !inputs.scaled.spec.sidecar {
        (False, Reason::Disabled, "spec.sidecar is false, so the activators stay in the path")
    } else if let Some(closed) = &inputs.network.access.blocked_sidecar {
        let loss = if inputs.scaled.settings.revision.hold_slot == HoldSlot::Always {
            ", and holdSlot has no effect"
        } else {
            ""
        };
        let remedy = closed.how_to_allow_sidecar();
        return (
            False,
            Reason::PolicyBlocksSidecar,
            format!("The activators connect to the app itself{loss}: {remedy}"),
        );
    } else if inputs.scaled.limits_several_ports() && inputs.scaled.settings.revision.hold_slot == HoldSlot::Always {
        (False, Reason::Disabled, "holdSlot has no effect, because containerConcurrency covers several ports")
    } else if inputs.scaled.limits_several_ports() {
        (False, Reason::Disabled, "The activators enforce containerConcurrency, because it covers several ports")
    } else if let Some(fallback) = &next.sidecar_fallback {
        return (
            False,
            Reason::FellBack,
            format!("New pods get no sidecar, and the activators serve them: {}", fallback.cause),
        );
    } else if sidecars().next().is_none() {
        (Unknown, Reason::NoPods, "There are no pods")
    } else if let Some(obstacle) = inputs.pods.live().find_map(|pod| pod.not_injected.as_ref()) {
        return (
            False,
            Reason::Missing,
            format!("Some pods have no sidecar, and the activators serve them: {obstacle:.300}"),
        );
    } else if sidecars().any(|sidecar| sidecar.is_none()) {
        (
            False,
            Reason::Missing,
            "Some pods have no sidecar; new pods get one if the namespace has the label zeroscale.dev/inject=enabled \
             and the API server can reach the autoscalers on port 8443",
        )
    } else if sidecars().any(|sidecar| sidecar != Some(&expected)) {
        (
            False,
            Reason::Outdated,
            "Some sidecars have an earlier limit, timeout, port or address; restart the workload to update them",
        )
    } else {
        (True, Reason::Injected, "Every pod has a current sidecar")
    };
    (status, reason, message.to_owned())
}

fn compatible(inputs: &Inputs<'_>, next: &Status) -> State {
    let warnings = checks::warnings(inputs, next);
    let Some((reason, _)) = warnings.first() else {
        return (True, Reason::NoWarnings, "No conflict is known".to_owned());
    };
    let mut texts: Vec<_> = warnings.iter().take(WARNINGS_MAX).map(|(_, text)| text.clone()).collect();
    if warnings.len() > WARNINGS_MAX {
        texts.push(format!("{} more", warnings.len() - WARNINGS_MAX));
    }
    (False, reason.clone(), texts.join(". "))
}

fn stopped(inputs: &Inputs<'_>) -> State {
    let target = &inputs.scaled.spec.scale_target_ref;
    let command = format!("kubectl scale {}/{} --replicas 1", target.kind.to_ascii_lowercase(), target.name);
    (
        True,
        Reason::Stopped,
        format!("Somebody has scaled {target} to zero, and it stays there; to resume, run `{command}`"),
    )
}

fn paused(inputs: &Inputs<'_>, replicas: Option<i64>, pause: Pause) -> State {
    // An HPA does not scale a workload that is at zero.
    if inputs.scaled.spec.is_scaled_by_keda() || (inputs.workload.has_hpa() && replicas != Some(0)) {
        return (
            False,
            Reason::ScaledElsewhere,
            "KEDA or an HPA writes the replicas, so pause that as well".to_owned(),
        );
    }
    match pause {
        Pause::At(count) if replicas > Some(count.into()) && sleep::risks_claims(inputs) => {
            (False, Reason::DeletesClaims, "The replicas stay, because lowering them would delete claims".to_owned())
        }
        Pause::At(2..) if let Some(claim) = one_copy::claim(inputs) => {
            (False, Reason::SharedClaim, format!("No pod is added, because several would write to the claim {claim}"))
        }
        Pause::At(replicas) => (True, Reason::Paused, format!("The replicas are held at {replicas}")),
        Pause::Current => (True, Reason::Paused, "The replicas are left as they are".to_owned()),
    }
}
