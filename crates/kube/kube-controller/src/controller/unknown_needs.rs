//! Records a warning event on each pod whose [`NEEDS_ANNOTATION`] lists too many names, or an unknown ScaledService.

use super::events::{event, record};
use super::slices::reference;
use kube::runtime::events::EventType;
use kube_api::cache::Key;
use kube_api::name::Name;
use kube_api::names::NEEDS_ANNOTATION;
use kube_checks::context::Context;
use kube_watch::cluster::pod::PodInfo;
use policy::scaling::needs::NEEDS_MAX;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const POLL: Duration = Duration::from_secs(3);

pub(super) async fn run(context: Arc<Context>) {
    let mut warned = HashSet::new();
    loop {
        sleep(POLL).await;
        if !context.is_leading() {
            continue;
        }
        // The set is built anew in each round, so that it forgets the pods that are gone or no longer have a problem.
        let already_warned = std::mem::take(&mut warned);
        for pod in &context.cluster.pods.find(Key::new(NEEDS_ANNOTATION)) {
            let Some(problem) = problem(&context, pod) else { continue };
            warned.insert(pod.uid.clone());
            if !already_warned.contains(&pod.uid) {
                let note = format!("{NEEDS_ANNOTATION}: {problem}");
                record(&context, &reference(pod), &event(EventType::Warning, "UnknownNeed", &note)).await;
            }
        }
    }
}

fn problem(context: &Context, pod: &PodInfo) -> Option<String> {
    if pod.has_too_many_needs {
        return Some(format!("only the first {NEEDS_MAX} names count"));
    }
    let exists = |name: &str| context.cluster.scaled.get(&Name::new(pod.name.namespace.clone(), name)).is_some();
    let unknown = pod.needs.iter().find(|name| !exists(name))?;
    Some(format!("the namespace has no ScaledService {unknown}"))
}
