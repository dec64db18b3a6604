//! A workload's scale subresource.

use crate::context::Context;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube_api::client::calls::found;
use kube_api::name::Name;
use kube_api::resource::spec::TargetRef;

pub fn api(context: &Context, service: &Name, target: &TargetRef, resource: &str) -> Api<DynamicObject> {
    let (group, version) = target.api_version.split_once('/').unwrap_or(("", &target.api_version));
    let resource = ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, &target.kind), resource);
    Api::namespaced_with(context.cluster.client.clone(), &service.namespace, &resource)
}

/// The workload's replicas and selector, or `None` if it does not exist.
/// Workloads are not watched: a change of their replicas shows in their pods.
pub async fn read(
    context: &Context,
    service: &Name,
    target: &TargetRef,
    resource: &str,
) -> kube::Result<Option<(i64, String)>> {
    let scale = found(api(context, service, target, resource).get_scale(&target.name).await)?;
    Ok(scale.map(|scale| {
        let replicas = scale.spec.and_then(|spec| spec.replicas).unwrap_or(0);
        (replicas.into(), scale.status.and_then(|status| status.selector).unwrap_or_default())
    }))
}
