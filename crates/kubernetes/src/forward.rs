//! Reaches the leading autoscaler's diagnostics port through the API server,
//! which checks the user's own `pods/portforward` permission.

use crate::names;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, Client};
use tokio::io::{AsyncRead, AsyncWrite};

/// Connects with the current context of the user's kubeconfig. Without a
/// `namespace`, Zeroscale's is looked up.
///
/// # Errors
/// What failed, with the API server's message.
pub async fn connect(namespace: Option<&str>) -> Result<impl AsyncRead + AsyncWrite + Unpin + Send + use<>, String> {
    let client = Client::try_default().await.map_err(|error| format!("cannot load a kubeconfig: {error}"))?;
    let lease = lease(&client, namespace).await?;
    let namespace = lease.metadata.namespace.unwrap_or_default();
    let leader = lease.spec.and_then(|spec| spec.holder_identity).ok_or("no autoscaler is the leader; try again")?;
    let pods = Api::<Pod>::namespaced(client, &namespace);
    let mut forwarder = pods.portforward(&leader, &[names::DIAGNOSTICS_PORT]).await.map_err(|error| {
        format!("cannot forward a port to {namespace}/{leader} (needs the Role zeroscale-diagnostics): {error}")
    })?;
    forwarder.take_stream(names::DIAGNOSTICS_PORT).ok_or_else(|| "the API server forwarded no port".to_owned())
}

async fn lease(client: &Client, given: Option<&str>) -> Result<Lease, String> {
    let namespace = given.unwrap_or(names::DEFAULT_NAMESPACE);
    let error = match Api::namespaced(client.clone(), namespace).get(names::AUTOSCALER).await {
        Ok(lease) => return Ok(lease),
        Err(kube::Error::Api(status)) => status.message,
        Err(error) => return Err(format!("cannot reach the API server: {error}")),
    };
    let by_name = ListParams::default().fields(&format!("metadata.name={}", names::AUTOSCALER));
    if given.is_none()
        && let Ok(found) = Api::<Lease>::all(client.clone()).list(&by_name).await
        && let [only] = found.items.as_slice()
    {
        return Ok(only.clone());
    }
    Err(format!("cannot find the autoscaler in namespace {namespace} (see --system-namespace): {error}"))
}
