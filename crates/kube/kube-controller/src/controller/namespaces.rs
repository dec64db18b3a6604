//! Lets the deletion of a namespace go on once its pods are gone.
//!
//! Kubernetes waits for half of the longest grace period before it looks at the namespace again, and injection has
//! extended that period to minutes. Any change of the Namespace object ends the wait.

use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::Patch;
use kube_api::cache::Key;
use kube_api::client::calls::{found, patch_params};
use kube_api::client::errors::message;
use kube_api::names::DRAINED_ANNOTATION;
use kube_checks::context::Context;
use kube_ingress::objects::NamespaceInfo;
use serde_json::json;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const POLL: Duration = Duration::from_secs(1);

pub(super) async fn run(context: Arc<Context>) {
    let pods_in = |namespace: &str| context.cluster.pods.find(Key::label(namespace, None));
    // The terminating namespaces that have had an injected pod.
    let mut draining = HashSet::new();
    loop {
        sleep(POLL).await;
        for namespace in context.caches.namespaces.names_with(NamespaceInfo::terminating_key()) {
            if pods_in(&namespace.name).iter().any(|pod| pod.sidecar.is_some()) {
                draining.insert(namespace.name);
            }
        }
        let drained: Vec<_> = draining.extract_if(|namespace| pods_in(namespace).is_empty()).collect();
        if context.is_leading() {
            for namespace in &drained {
                mark_as_drained(&context, namespace).await;
            }
        }
    }
}

async fn mark_as_drained(context: &Context, namespace: &str) {
    let patch = Patch::Merge(json!({"metadata": {"annotations": {DRAINED_ANNOTATION: "true"}}}));
    let api = Api::<Namespace>::all(context.cluster.client.clone());
    if let Err(error) = found(api.patch(namespace, &patch_params(), &patch).await) {
        tracing::debug!(%namespace, error = message(&error), "cannot hasten the deletion of a namespace");
    }
}
