//! `--kube`: diagnostics of the autoscaler in a cluster.

use crate::client::{self, Port, Reply};
use anyhow::{Context, bail};
use autoscaler::diagnostics::status::RevisionStatus;
use clap::Args;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Includes a credential plugin's login and the port forward.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
pub(crate) struct KubeFlags {
    /// Query the cluster of the current kubeconfig context
    #[arg(long)]
    kube: bool,
    /// Only the ScaledServices of this namespace [default: all]
    #[arg(short, long, requires = "kube")]
    namespace: Option<String>,
    /// Namespace that Zeroscale is installed in [default: zeroscale-system, else discovered]
    #[arg(long, value_name = "NAMESPACE", requires = "kube")]
    system_namespace: Option<String>,
}

/// What the autoscaler reports.
#[derive(Serialize, Deserialize)]
pub(crate) struct Status {
    version: String,
    pub(crate) revisions: Vec<RevisionStatus>,
}

impl KubeFlags {
    /// `None` without `--kube`.
    pub(crate) fn port(&self) -> Option<Port> {
        self.kube.then(|| Port::Cluster(self.system_namespace.clone()))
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
    pub(crate) async fn status(&self, port: &Port, names: &[String]) -> anyhow::Result<Status> {
        let mut status: Status = match client::get(port, "/status", TIMEOUT).await {
            Reply::Response(_, body) => serde_json::from_slice(&body).context("cannot read the autoscaler's status")?,
            Reply::Error(error) => bail!(error),
            Reply::Gone => bail!("the autoscaler is not running"),
        };
        status.revisions.retain(|revision| {
            let in_scope = self.scope().is_none_or(|scope| revision.revision.split('/').next() == Some(scope));
            in_scope && (names.is_empty() || names.iter().any(|name| crate::status::is_named(revision, name)))
        });
        if status.revisions.is_empty() {
            let named = if names.is_empty() { String::new() } else { format!(" named `{}`", names.join("` or `")) };
            let place = self.scope().map_or("the cluster".to_owned(), |scope| format!("namespace {scope}"));
            bail!("{place} has no valid ScaledService{named}; see `kubectl get scaledservices -A`");
        }
        Ok(status)
    }
}

#[cfg(feature = "kube")]
pub(crate) use kubernetes::forward::connect;

#[cfg(not(feature = "kube"))]
pub(crate) async fn connect(_: Option<&str>) -> Result<tokio::net::TcpStream, String> {
    Err("this build lacks the feature `kube`".to_owned())
}
