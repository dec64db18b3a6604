//! `zeroscale rollout-status`: what `kubectl rollout status` cannot tell of a workload at zero.

use clap::Args;
use input::printable;
use kube_api::workload::verdict::{Success as RolloutSuccess, await_verdict};
use std::io::Write;
use std::time::Duration;

#[derive(Debug, Args)]
pub(crate) struct RolloutFlags {
    /// Name of the ScaledService
    #[arg(value_name = "NAME")]
    name: String,
    /// Its namespace [default: that of the current kubeconfig context]
    #[arg(short, long)]
    namespace: Option<String>,
    /// How long to wait
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = crate::cli::duration)]
    timeout: Duration,
    // This command always asks the cluster, but its neighbours need the flag.
    #[arg(long = "kube", hide = true)]
    _kube: bool,
}

pub(crate) async fn wait(RolloutFlags { name, namespace, timeout, .. }: &RolloutFlags) -> anyhow::Result<()> {
    let tell = |awaited: &str| report!("waiting for {name}: {}", printable(awaited));
    let outcome = match await_verdict(namespace.as_deref(), name, *timeout, tell).await {
        Ok(RolloutSuccess::Untried) => "was adopted without replicas, and its template has not been tried",
        Ok(_) => "is ready with its current template",
        Err(cause) => anyhow::bail!("{name}: {}", printable(&cause)),
    };
    Ok(writeln!(std::io::stdout(), "{name} {outcome}")?)
}
