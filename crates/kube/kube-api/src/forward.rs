//! Reaches the autoscalers' diagnostics ports through the API server,
//! which checks the user's own `pods/portforward` permission.

use crate::client::decode::Raw;
use crate::client::errors::message;
use crate::client::kubeconfig;
use crate::names;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ApiResource, ListParams, PartialObjectMeta};
use kube::{Api, Client, ResourceExt};
use policy::sharding::own;
use std::collections::BTreeSet;
use tokio::io::{AsyncRead, AsyncWrite};

/// The namespace of Knative Serving's documented install.
const KNATIVE_NAMESPACE: &str = "knative-serving";

/// The namespace and name of each autoscaler pod that decides: Zeroscale's leader, or the holders
/// of Knative's buckets. Without a `namespace`, the installation is looked up.
pub async fn replicas(namespace: Option<&str>) -> Result<BTreeSet<(String, String)>, String> {
    let leases = installation(&client().await?, namespace).await?;
    let now = Timestamp::now();
    let holder = |lease: &Lease| Some((lease.namespace()?, holder(lease, now)?.to_owned()));
    let pods: BTreeSet<_> = leases.iter().filter_map(holder).collect();
    if pods.is_empty() { Err("no autoscaler is the leader; try again".to_owned()) } else { Ok(pods) }
}

/// Connects to one of the [`replicas`].
pub async fn connect(namespace: &str, pod: &str) -> Result<impl AsyncRead + AsyncWrite + Unpin + Send + use<>, String> {
    connect_to(namespace, pod, names::DIAGNOSTICS_PORT).await
}

/// The names of the running activator pods, Zeroscale's or Knative's.
pub async fn activators(namespace: &str) -> Result<Vec<String>, String> {
    let running = ListParams::default().fields("status.phase=Running");
    let api = Api::<Raw>::namespaced_with(client().await?, namespace, &ApiResource::erase::<Pod>(&()));
    let pods = api.list(&running).await.map_err(|error| {
        let error = message(&error);
        format!("cannot find the activators (needs to list pods, as in the Role zeroscale-diagnostics): {error}")
    })?;
    let is_activator = |pod: &PartialObjectMeta<Pod>| {
        ["app.kubernetes.io/component", "app"]
            .iter()
            .any(|key| pod.labels().get(*key).is_some_and(|of| of == "activator"))
    };
    Ok(pods.iter().filter_map(Raw::decode).filter(is_activator).map(|pod| pod.name_any()).collect())
}

/// Connects to a port of any pod.
pub async fn connect_to(
    namespace: &str,
    pod: &str,
    port: u16,
) -> Result<impl AsyncRead + AsyncWrite + Unpin + Send + use<>, String> {
    let pods = Api::<Pod>::namespaced(client().await?, namespace);
    let mut forwarder = pods.portforward(pod, &[port]).await.map_err(|error| {
        let error = message(&error);
        format!("cannot forward a port (needs pods/portforward, as in the Role zeroscale-diagnostics): {error}")
    })?;
    forwarder.take_stream(port).ok_or_else(|| "the API server forwarded no port".to_owned())
}

/// A client for the current context of the user's kubeconfig.
pub async fn client() -> Result<Client, String> {
    kubeconfig::client().await.map_err(|error| format!("cannot load a kubeconfig: {error}"))
}

/// The autoscaler Leases of one namespace.
async fn installation(client: &Client, given: Option<&str>) -> Result<Vec<Lease>, String> {
    let candidates = given.map_or(vec![names::DEFAULT_NAMESPACE, KNATIVE_NAMESPACE], |given| vec![given]);
    let leases = ApiResource::erase::<Lease>(&());
    let mut first_error = None;
    for namespace in &candidates {
        let api = Api::<Lease>::namespaced(client.clone(), namespace);
        // The Role zeroscale-diagnostics allows this request, but no list.
        match api.get(names::AUTOSCALER).await {
            Ok(lease) => return Ok(vec![lease]),
            Err(kube::Error::Api(status)) => first_error = first_error.or(Some(status.message)),
            Err(error) => return Err(format!("cannot reach the API server: {}", message(&error))),
        }
        let buckets = list(&Api::namespaced_with(client.clone(), namespace, &leases)).await;
        if !buckets.is_empty() {
            return Ok(buckets);
        }
    }
    if given.is_none() {
        let found = list(&Api::all_with(client.clone(), &leases)).await;
        if found.first().is_some_and(|first| found.iter().all(|lease| lease.namespace() == first.namespace())) {
            return Ok(found);
        }
    }
    let namespaces = candidates.join(" or ");
    let error = first_error.unwrap_or_default();
    Err(format!("cannot find the autoscaler in namespace {namespaces} (see --system-namespace): {error}"))
}

/// Empty if the user may not list Leases.
async fn list(api: &Api<Raw>) -> Vec<Lease> {
    let listed = api.list(&ListParams::default()).await.map(|list| list.items).unwrap_or_default();
    let mut leases: Vec<Lease> = listed.iter().filter_map(Raw::decode).collect();
    leases.retain(|lease| lease.name_any() == names::AUTOSCALER || own::is_bucket_host(&lease.name_any()));
    leases
}

/// The holder's pod. Expired bucket Leases stay behind when the number of buckets changes.
fn holder(lease: &Lease, now: Timestamp) -> Option<&str> {
    let spec = lease.spec.as_ref()?;
    let identity = spec.holder_identity.as_deref()?;
    if lease.name_any() == names::AUTOSCALER {
        return Some(identity);
    }
    let age = now.as_second() - spec.renew_time.as_ref()?.0.as_second();
    if age > i64::from(spec.lease_duration_seconds?) {
        return None;
    }
    own::Holder::parse(identity).map(|holder| holder.pod)
}
