//! The metrics of the ScaledServices that are refused or failing.
//!
//! They are rendered from the stored status, so every replica has them and no restart clears them.

use kube_api::resource::condition::{ConditionStatus, ConditionType, Reason};
use kube_api::resource::status::Status;
use kube_checks::context::Context;
use runtime::telemetry::prometheus::{header, labels, sample};
use std::sync::Arc;

/// 1 while a ScaledService is refused, with the `reason` of its condition `Ready`. Other services have no series.
const REFUSED: &str = "zeroscale_kubernetes_service_refused";
/// 1 while a ScaledService's pods do not start or cannot be reached, with the `reason` of its condition. Other services
/// have no series.
const FAILING: &str = "zeroscale_kubernetes_service_failing";

pub struct Outages(pub(super) Arc<Context>);

impl Outages {
    /// In Prometheus' text format.
    pub fn exposition(&self) -> String {
        let mut out = String::new();
        header(&mut out, REFUSED, "1 while a ScaledService is refused.", "gauge");
        self.samples(&mut out, REFUSED, refusal);
        header(&mut out, FAILING, "1 while a ScaledService's pods do not start or cannot be reached.", "gauge");
        self.samples(&mut out, FAILING, failure);
        out
    }

    fn samples(&self, out: &mut String, metric: &str, reason_of: fn(&Status) -> Option<&Reason>) {
        let objects = &self.0.caches.objects;
        for name in objects.names() {
            let Some(object) = objects.get(&name) else { continue };
            if let Some(reason) = object.status.as_ref().and_then(reason_of) {
                sample(out, metric, &labels([("revision", name.to_string()), ("reason", reason.to_string())]), 1);
            }
        }
    }
}

/// Returns why the service is refused, if it is. A failed template also clears `Ready`, but counts as a [`failure`].
pub(super) fn refusal(status: &Status) -> Option<&Reason> {
    why_not_ready(status).filter(|reason| **reason != Reason::TemplateFailed)
}

/// Returns why the service's pods do not start or cannot be reached, if that is so.
pub(super) fn failure(status: &Status) -> Option<&Reason> {
    let active = &status.condition(&ConditionType::Active)?.reason;
    // A service that is paused at zero is meant to have no pod.
    if *active == Reason::Paused {
        return None;
    }
    // A failing probe does not count, because the app may just take minutes to start. A broken app is reported once its
    // start times out.
    if active.failure().is_some() && *active != Reason::ProbeFailing {
        return Some(active);
    }
    why_not_ready(status).filter(|reason| **reason == Reason::TemplateFailed)
}

fn why_not_ready(status: &Status) -> Option<&Reason> {
    let ready = status.condition(&ConditionType::Ready)?;
    (ready.status == ConditionStatus::False).then_some(&ready.reason)
}
