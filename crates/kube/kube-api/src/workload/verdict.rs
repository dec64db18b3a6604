//! Waits for the verdict on a workload's current pod template, with the user's own permissions.

use super::trial::{Trial, trial};
use super::{Rollout, WorkloadInfo};
use crate::cache::Entry;
use crate::client::errors::message;
use crate::name::name_of;
use crate::resource::Pause;
use crate::resource::condition::{ConditionStatus, ConditionType, Reason};
use crate::resource::spec::ScaledService;
use crate::{forward, workload};
use k8s_openapi::jiff::Timestamp;
use kube::api::DynamicObject;
use kube::{Api, Client, ResourceExt};
use std::collections::HashMap;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_secs(1);
/// How long a failure must last.
const CONFIRMATION: Duration = Duration::from_secs(3);

/// How a wait has ended well.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Success {
    /// A pod with the template has been available.
    Proven,
    /// The workload has had no replicas since its adoption, so there is nothing to roll out.
    Untried,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed(Success),
    Failed(String),
    /// The template is new, and nothing will try it.
    NotTried(String),
    /// The template was given up at this time, after its progress deadline. It may have healed since.
    GivenUp(String, Timestamp),
    /// With what is awaited.
    Open(String),
}

/// Resolves once the ScaledService is ready, and its template and those of the dependencies that it waits for have
/// been tried. `namespace` defaults to that of the kubeconfig's context. `report` gets each new thing that is awaited.
///
/// # Errors
/// Why a template does not start or cannot be tried, or what was still awaited after `timeout`.
pub async fn await_verdict(
    namespace: Option<&str>,
    name: &str,
    timeout: Duration,
    report: impl Fn(&str),
) -> Result<Success, String> {
    let began = Instant::now();
    let client = forward::client().await?;
    let namespace = namespace.unwrap_or(client.default_namespace()).to_owned();
    let mut reader = Reader { client, namespace, given_up_before: HashMap::new() };
    let mut reported = String::new();
    loop {
        let mut verdict = reader.with_dependencies(name).await;
        // Just after a rollback, a Deployment can still show the failed rollout's condition.
        if matches!(verdict, Ok(Verdict::Failed(_))) {
            tokio::time::sleep(CONFIRMATION).await;
            verdict = reader.with_dependencies(name).await;
        }
        let awaited = match verdict {
            Ok(Verdict::Passed(success)) => return Ok(success),
            Ok(Verdict::Failed(cause) | Verdict::NotTried(cause)) => return Err(cause),
            Ok(Verdict::Open(awaited) | Verdict::GivenUp(awaited, _)) => awaited,
            Err(kube::Error::Api(status)) if matches!(status.code, 401 | 403 | 404) => return Err(status.message),
            Err(error) => format!("cannot reach the API server: {}", message(&error)),
        };
        if began.elapsed() >= timeout {
            return Err(format!("no verdict within {}: {awaited}", model::duration::text(timeout)));
        }
        if awaited != reported {
            report(&awaited);
            reported = awaited;
        }
        tokio::time::sleep(POLL).await;
    }
}

struct Reader {
    client: Client,
    namespace: String,
    /// For each ScaledService, the attempt that had been given up at the first look.
    given_up_before: HashMap<String, Option<Timestamp>>,
}

impl Reader {
    async fn with_dependencies(&mut self, name: &str) -> kube::Result<Verdict> {
        let api = Api::<ScaledService>::namespaced(self.client.clone(), &self.namespace);
        let object = api.get(name).await?;
        let mut verdict = self.alone(&object).await?;
        let mut names = awaited(&object);
        let mut next = 0;
        while let Some(name) = names.get(next).cloned() {
            next += 1;
            let Some(dependency) = api.get_opt(&name).await?.filter(|object| !is_refused(object)) else { continue };
            let further: Vec<_> = awaited(&dependency).into_iter().filter(|needed| !names.contains(needed)).collect();
            names.extend(further);
            let own = match dependency.spec.pause(dependency.annotations()) {
                Ok(Some(Pause::At(0))) => Verdict::Failed("it is paused at zero".to_owned()),
                _ if is_stopped(&dependency) => Verdict::Failed("somebody has scaled it to zero".to_owned()),
                _ => self.alone(&dependency).await?,
            };
            verdict = with_dependency(verdict, &name, own);
        }
        Ok(verdict)
    }

    async fn alone(&mut self, object: &ScaledService) -> kube::Result<Verdict> {
        let target = &object.spec.scale_target_ref;
        let kinds = workload::kinds();
        let Some(kind) =
            kinds.iter().find(|kind| (&kind.api_version, &kind.kind) == (&target.api_version, &target.kind))
        else {
            let cause = format!("only the templates of Deployments and StatefulSets are tried, not of {target}");
            return Ok(Verdict::NotTried(cause));
        };
        let api = Api::<DynamicObject>::namespaced_with(self.client.clone(), &self.namespace, kind);
        let verdict = judge(object, api.get(&target.name).await?);
        let given_up = if let Verdict::GivenUp(_, time) = &verdict { Some(*time) } else { None };
        // Only an attempt during this wait shows that the cause is still there.
        let before = *self.given_up_before.entry(object.name_any()).or_insert(given_up);
        Ok(match verdict {
            Verdict::GivenUp(cause, _) if given_up != before => Verdict::Failed(cause),
            other => other,
        })
    }
}

fn awaited(object: &ScaledService) -> Vec<String> {
    let needs = object.status.iter().flat_map(|status| &status.needs);
    needs.filter(|need| need.ready).map(|need| need.name.clone()).collect()
}

fn is_stopped(object: &ScaledService) -> bool {
    object.status.as_ref().is_some_and(|status| status.stopped)
}

/// Nothing waits for such a dependency.
fn is_refused(object: &ScaledService) -> bool {
    let unbound = object.status.as_ref().filter(|status| status.binding.is_none());
    unbound
        .and_then(|status| status.condition(&ConditionType::Ready))
        .is_some_and(|ready| ready.status == ConditionStatus::False)
}

/// The worse of the two. A dependency that is still awaited explains more than a dependant that waits for it.
pub fn with_dependency(verdict: Verdict, name: &str, dependency: Verdict) -> Verdict {
    let about = |text: String| format!("it needs {name}: {text}");
    match (verdict, dependency) {
        (verdict @ (Verdict::Failed(_) | Verdict::NotTried(_)), _)
        | (verdict, Verdict::Passed(_) | Verdict::NotTried(_)) => verdict,
        (_, Verdict::Failed(cause)) => Verdict::Failed(about(cause)),
        (_, Verdict::Open(awaited) | Verdict::GivenUp(awaited, _)) => Verdict::Open(about(awaited)),
    }
}

/// The status may be older than the workload, so the template's hash decides what it is about.
pub fn judge(object: &ScaledService, workload: DynamicObject) -> Verdict {
    let target = &object.spec.scale_target_ref;
    let is_at_zero = workload.data["spec"]["replicas"] == 0;
    let is_complete = is_complete(&workload);
    let is_overdue = has_exceeded_deadline(&workload);
    let workload = WorkloadInfo::new(name_of(&workload), workload, None);
    let generation = object.metadata.generation.unwrap_or_default();
    let status = object.status.as_ref().filter(|status| status.observed_generation >= generation);
    let Some((status, ready)) = status.zip(status.and_then(|status| status.condition(&ConditionType::Ready))) else {
        return Verdict::Open("Zeroscale has not seen the ScaledService yet".to_owned());
    };
    let is_held =
        object.spec.is_scaled_by_keda() || object.spec.pause(object.annotations()) != Ok(None) || is_stopped(object);
    let is_manual = workload.rollout == Rollout::Manual;
    let obstacle = status.condition(&ConditionType::Active).filter(|active| active.reason.failure().is_some());
    let detail = obstacle.map(|active| format!("; {}", active.message)).unwrap_or_default();
    match trial(&workload, status.template.as_ref()) {
        Trial::Failed { failure, given_up } => {
            let cause = format!("the template of {target} does not start: {failure}");
            match given_up.filter(|given_up| given_up.after >= workload.progress_deadline) {
                _ if is_overdue || is_at_zero && (is_held || is_manual) => Verdict::Failed(cause),
                Some(given_up) => Verdict::GivenUp(cause, given_up.at),
                None => Verdict::Open(cause),
            }
        }
        _ if ready.status != ConditionStatus::True && ready.reason != Reason::TemplateFailed => {
            Verdict::Open(format!("{}: {}", ready.reason, ready.message))
        }
        Trial::Manual => {
            Verdict::NotTried(format!("the rollout of {target} is paused, partitioned or OnDelete, so it is not tried"))
        }
        Trial::Due if is_held && is_at_zero => {
            Verdict::NotTried(format!("a pause or KEDA holds {target} at zero, so its template is not tried"))
        }
        Trial::Passed if is_at_zero || is_complete || is_manual => Verdict::Passed(Success::Proven),
        Trial::Untried
            if is_at_zero && status.binding.as_ref().is_some_and(|binding| binding.original_replicas == 0) =>
        {
            Verdict::Passed(Success::Untried)
        }
        Trial::Untried if is_at_zero => {
            Verdict::NotTried(format!("{target} was scaled to zero before a pod with its template was available"))
        }
        _ if is_overdue => Verdict::Failed(format!("{target} has exceeded its progress deadline{detail}")),
        Trial::Passed | Trial::Untried | Trial::Due => {
            Verdict::Open(format!("the template of {target} is being rolled out{detail}"))
        }
    }
}

fn is_observed(workload: &DynamicObject) -> bool {
    workload.data["status"]["observedGeneration"].as_i64() >= workload.metadata.generation
}

/// What `kubectl rollout status` waits for: every replica is available with the template, and no other is left.
fn is_complete(workload: &DynamicObject) -> bool {
    let count = |key: &str| workload.data["status"][key].as_i64().unwrap_or(0);
    let wanted = workload.data["spec"]["replicas"].as_i64().unwrap_or(1);
    let updated = count("updatedReplicas");
    is_observed(workload) && updated >= wanted && count("replicas") <= updated && count("availableReplicas") >= updated
}

fn has_exceeded_deadline(workload: &DynamicObject) -> bool {
    let mut conditions = workload.data["status"]["conditions"].as_array().into_iter().flatten();
    is_observed(workload) && conditions.any(|condition| condition["reason"] == "ProgressDeadlineExceeded")
}
