//! `--kube`: diagnostics of the autoscaler in a cluster.

use crate::client::{self, Port, Reply};
use anyhow::{Context, anyhow, bail, ensure};
use autoscaler::diagnostics::admin::Status;
use clap::Args;
use std::time::Duration;

/// Includes a credential plugin's login and the port forward.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, Args)]
pub(crate) struct KubeFlags {
    /// Query the cluster of the current kubeconfig context
    #[arg(long)]
    pub(crate) kube: bool,
    /// Only the services of this namespace [default: all]
    #[arg(short, long, requires = "kube")]
    namespace: Option<String>,
    /// Namespace of the autoscaler [default: zeroscale-system, then knative-serving, else discovered]
    #[arg(long, value_name = "NAMESPACE", requires = "kube")]
    system_namespace: Option<String>,
}

impl KubeFlags {
    /// The autoscalers that decide. Under Knative, each has the revisions of its buckets.
    pub(crate) async fn ports(&self) -> anyhow::Result<Vec<Port>> {
        let found = tokio::time::timeout(TIMEOUT, replicas(self.system_namespace.as_deref())).await;
        let found = found.map_err(|_| anyhow!("--kube: no response within {TIMEOUT:?}"))?;
        let found = found.map_err(|error| anyhow!("--kube: {error}"))?;
        Ok(found.into_iter().map(|(namespace, pod)| Port::Cluster(namespace, pod)).collect())
    }

    /// The namespace to show. Zeroscale's own stands for all.
    pub(crate) fn scope(&self) -> Option<&str> {
        let system = self.system_namespace.as_deref().unwrap_or("zeroscale-system");
        self.namespace.as_deref().filter(|namespace| *namespace != system)
    }

    /// The name with the namespace of `-n`, unless it has one.
    pub(crate) fn qualify(&self, name: &str) -> String {
        match self.scope() {
            Some(namespace) if !name.contains('/') => format!("{namespace}/{name}"),
            _ => name.to_owned(),
        }
    }

    /// The status of the services with those names, or without names of all in scope.
    pub(crate) async fn status(&self, ports: Vec<Port>, names: &[String]) -> anyhow::Result<Status> {
        let mut all = self.statuses(ports, names).await?.into_iter().map(|(_, status)| status);
        let mut merged = all.next().context("no autoscaler has responded")?;
        merged.revisions.extend(all.flat_map(|status| status.revisions));
        merged.revisions.sort_by(|a, b| a.status.revision.cmp(&b.status.revision));
        Ok(merged)
    }

    /// The autoscaler to record. A choice of services in `names` is replaced with their revisions.
    pub(crate) async fn recorded(&self, names: &mut Vec<String>) -> anyhow::Result<Port> {
        let mut ports = self.ports().await?;
        if ports.len() == 1 && self.scope().is_none() && names.is_empty() {
            return Ok(ports.remove(0));
        }
        let Ok([(port, status)]) = <[_; 1]>::try_from(self.statuses(ports, names).await?) else {
            bail!("several autoscalers decide on these revisions; choose one revision with --service");
        };
        *names = status.revisions.into_iter().map(|report| report.status.revision).collect();
        Ok(port)
    }

    /// The autoscalers that have some of the chosen revisions, with those. Never empty.
    async fn statuses(&self, ports: Vec<Port>, names: &[String]) -> anyhow::Result<Vec<(Port, Status)>> {
        let replies = client::get_all(ports.clone(), "/status", TIMEOUT).await;
        let mut found = Vec::new();
        for (port, reply) in ports.into_iter().zip(replies) {
            let mut status: Status = match reply {
                Reply::Response(_, body) => read_status(&port, &body)?,
                Reply::Error(error) => bail!(error),
                Reply::Gone => bail!("the autoscaler is not running"),
            };
            status.revisions.retain(|report| {
                let revision = &report.status;
                let in_scope = self.scope().is_none_or(|scope| revision.revision.split('/').next() == Some(scope));
                in_scope && (names.is_empty() || names.iter().any(|name| crate::status::is_named(revision, name)))
            });
            if !status.revisions.is_empty() {
                found.push((port, status));
            }
        }
        if found.is_empty() {
            let named = if names.is_empty() { String::new() } else { format!(" named `{}`", names.join("` or `")) };
            ensure!(self.kube, "the autoscaler has no revision{named}");
            let place = self.scope().map_or("the cluster".to_owned(), |scope| format!("namespace {scope}"));
            bail!(
                "{place} has no valid ScaledService or KPA-class revision{named}; \
                 see `kubectl get scaledservices -A` or `kubectl get podautoscalers -A`"
            );
        }
        Ok(found)
    }
}

fn read_status(port: &Port, body: &[u8]) -> anyhow::Result<Status> {
    serde_json::from_slice(body).or_else(|error| {
        if serde_json::from_slice::<activator::traffic::Status>(body).is_ok() {
            bail!("{port} is an activator's port, and not an autoscaler's; `zeroscale ui --admin {port}` can show it");
        }
        Err(error).context("cannot read the autoscaler's status")
    })
}

#[cfg(feature = "kube")]
pub(crate) use kube_api::forward::{activators, connect, connect_to, replicas};
#[cfg(feature = "kube")]
pub(crate) use kube_api::wake::wake;

#[cfg(not(feature = "kube"))]
pub(crate) const NO_KUBE: &str = "this build lacks the feature `kube`";

#[cfg(not(feature = "kube"))]
async fn replicas(_: Option<&str>) -> Result<Vec<(String, String)>, String> {
    Err(NO_KUBE.to_owned())
}

#[cfg(not(feature = "kube"))]
pub(crate) async fn connect(_: &str, _: &str) -> Result<tokio::net::TcpStream, String> {
    Err(NO_KUBE.to_owned())
}

#[cfg(not(feature = "kube"))]
pub(crate) async fn connect_to(_: &str, _: &str, _: u16) -> Result<tokio::net::TcpStream, String> {
    Err(NO_KUBE.to_owned())
}

#[cfg(not(feature = "kube"))]
pub(crate) async fn wake(_: Option<&str>, _: &str, _: Duration) -> Result<String, String> {
    Err(NO_KUBE.to_owned())
}

#[cfg(not(feature = "kube"))]
pub(crate) async fn activators(_: &str) -> Result<Vec<String>, String> {
    Err(NO_KUBE.to_owned())
}
