//! Keeps a ScaledService awake for a time, with the user's own permissions.

use crate::client::errors::message;
use crate::forward;
use crate::names::AWAKE_UNTIL_ANNOTATION;
use crate::resource::Pause;
use crate::resource::condition::{ConditionStatus, ConditionType};
use crate::resource::spec::ScaledService;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(500);

/// Returns the time until which it stays awake, once it has a ready pod. A `duration` of zero ends an earlier hold.
/// `namespace` defaults to that of the kubeconfig's context.
///
/// # Errors
/// Why it cannot be woken, or has no ready pod by the end of the duration.
pub async fn wake(namespace: Option<&str>, name: &str, duration: Duration) -> Result<String, String> {
    let client = forward::client().await?;
    let api = Api::<ScaledService>::namespaced(client.clone(), namespace.unwrap_or(client.default_namespace()));
    let until = Timestamp::now().checked_add(duration).map_err(|_| "--for: is too long")?;
    let text = format!("{until:.0}");
    let patch = json!({"metadata": {"annotations": {AWAKE_UNTIL_ANNOTATION: (!duration.is_zero()).then_some(&text)}}});
    if !duration.is_zero() {
        // A refusal leaves no hold behind.
        obstacle(&api.get(name).await.map_err(|error| message(&error))?).map_or(Ok(()), Err)?;
    }
    api.patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.map_err(|error| message(&error))?;
    while !duration.is_zero() {
        tokio::time::sleep(POLL).await;
        match progress(&api.get(name).await.map_err(|error| message(&error))?)? {
            None => break,
            Some(awaited) if Timestamp::now() >= until => return Err(format!("no pod was ready in time: {awaited}")),
            Some(_) => {}
        }
    }
    Ok(text)
}

fn obstacle(object: &ScaledService) -> Option<String> {
    let status = object.status.as_ref()?;
    let ready = status.condition(&ConditionType::Ready)?;
    match object.spec.pause(object.annotations()) {
        _ if status.binding.is_none() && ready.status == ConditionStatus::False => {
            Some(format!("the ScaledService is refused: {}", ready.message))
        }
        _ if status.stopped => Some("somebody has scaled its workload to zero; raise the replicas".to_owned()),
        Ok(Some(Pause::At(0))) => Some("it is paused at zero".to_owned()),
        Ok(Some(Pause::Current)) if status.ready_replicas == 0 => Some("it is paused without a ready pod".to_owned()),
        _ => None,
    }
}

/// What is still awaited, or `None` once a pod is ready and wanted.
fn progress(object: &ScaledService) -> Result<Option<&str>, String> {
    obstacle(object).map_or(Ok(()), Err)?;
    let status = object.status.as_ref();
    let Some((status, active)) = status.zip(status.and_then(|status| status.condition(&ConditionType::Active))) else {
        return Ok(Some("Zeroscale has not adopted the workload yet"));
    };
    // Until then the condition is about the time before the hold.
    let is_wanted = status.last_decision.as_ref().is_none_or(|decision| decision.desired_replicas > 0);
    match active.status {
        ConditionStatus::True if is_wanted => Ok(None),
        ConditionStatus::False if is_wanted && active.reason.failure().is_some() => Err(active.message.clone()),
        _ => Ok(Some(&active.message)),
    }
}
