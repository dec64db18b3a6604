//! `zeroscale rollout-status`: waits for the outcome of a deploy, on this machine or in a cluster. There it tells what
//! `kubectl rollout status` cannot of a workload at zero.

use crate::client::{self, Port, Reply};
use crate::daily;
use crate::instance::actions::Action;
use anyhow::{anyhow, bail};
use clap::Args;
use http::{Method, StatusCode};
use input::printable;
use std::io::Write;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How often an instance is asked again while a file is not saved.
const ASK_EVERY: Duration = Duration::from_millis(100);

#[derive(Debug, Args)]
pub(crate) struct RolloutFlags {
    /// Name of the local service, or else of the ScaledService
    #[arg(value_name = "NAME")]
    name: String,
    /// Use this admin socket [default: the local instance that has the service]
    #[arg(long, value_name = "PATH", conflicts_with_all = ["kube", "namespace"])]
    admin: Option<String>,
    /// Ask only the cluster of the current kubeconfig context
    #[arg(long)]
    kube: bool,
    /// The ScaledService's namespace; implies --kube [default: that of the context]
    #[arg(short, long)]
    namespace: Option<String>,
    /// How long to wait
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = crate::cli::duration)]
    timeout: Duration,
}

pub(crate) async fn wait(flags: &RolloutFlags) -> anyhow::Result<()> {
    let name = printable(&flags.name);
    let outcome = if flags.kube || flags.namespace.is_some() {
        in_cluster(flags).await.map_err(|cause| anyhow!("{name}: {cause}"))?
    } else {
        let limit = model::duration::text(flags.timeout);
        let local = timeout(flags.timeout, on_this_machine(flags)).await;
        match local.map_err(|_| anyhow!("{name}: no verdict within {limit}; the deploy goes on"))?? {
            Some(outcome) => outcome,
            None if flags.admin.is_some() => bail!("no service is named {name}; `zeroscale status` lists them"),
            None => in_cluster(flags)
                .await
                .map_err(|cause| anyhow!("{name}: no local instance has this service, and in the cluster: {cause}"))?,
        }
    };
    // The deploy is done, whether or not anybody reads this.
    let _ = writeln!(std::io::stdout(), "{outcome}");
    Ok(())
}

/// `None` if no instance has the service.
async fn on_this_machine(flags: &RolloutFlags) -> anyhow::Result<Option<String>> {
    let Ok(name) = daily::name(&flags.name) else { return Ok(None) };
    let mut ports = daily::ports(flags.admin.as_deref())?;
    if ports.len() > 1 {
        let replies = client::get_all(ports.clone(), &format!("/services/{name}"), daily::TIMEOUT).await;
        let knows = |(_, reply): &(&Port, Reply)| matches!(reply, Reply::Response(StatusCode::OK, _));
        let knowing = Vec::from_iter(ports.iter().zip(replies).filter(knows).map(|(port, _)| port.clone()));
        // A new service is known only once an instance has read its files.
        if !knowing.is_empty() {
            ports = vec![daily::only_one(knowing, &name)?];
        }
    }
    let mut errors = Vec::new();
    for port in &ports {
        let response = tokio::select! {
            response = ask(port, &name) => response?,
            never = daily::tell_what_it_waits_for(Action::Wake, port, &name) => never,
        };
        match response {
            Some((StatusCode::OK, text)) => return Ok(Some(text)),
            Some((StatusCode::CONFLICT, text)) => bail!("{name}: {text}"),
            Some((StatusCode::GONE, text)) if !text.is_empty() => errors.push(text),
            _ => {}
        }
    }
    if errors.is_empty() {
        return Ok(None);
    }
    // A cluster's service of the same name must not stand in for one whose file has a mistake.
    bail!(
        "no local service is named {name}, unless in a file with an error; for a cluster, add --kube\n{}",
        errors.join("\n")
    )
}

/// `None` for a stale socket.
async fn ask(port: &Port, name: &str) -> anyhow::Result<Option<(StatusCode, String)>> {
    let mut told = None;
    loop {
        let response = client::request(port, Method::POST, &format!("/services/{name}/rollout")).await;
        let response = response.map_err(|error| anyhow!("{name}: no verdict from {port}: {error:#}"))?;
        let Some((status, body)) = response else { return Ok(None) };
        let text = daily::lines(&body);
        if status != StatusCode::ACCEPTED {
            return Ok(Some((status, text)));
        }
        if told.as_ref() != Some(&text) {
            report!("{text}");
            told = Some(text);
        }
        sleep(ASK_EVERY).await;
    }
}

#[cfg(feature = "kube")]
async fn in_cluster(RolloutFlags { name, namespace, timeout, .. }: &RolloutFlags) -> Result<String, String> {
    use kube_api::workload::verdict::{Success, await_verdict};

    let tell = |awaited: &str| report!("waiting for {name}: {}", printable(awaited));
    match await_verdict(namespace.as_deref(), name, *timeout, tell).await {
        Ok(Success::Untried) => Ok(format!("{name} was adopted without replicas, and its template has not been tried")),
        Ok(_) => Ok(format!("{name} is ready with its current template")),
        Err(cause) => Err(printable(&cause)),
    }
}

#[cfg(not(feature = "kube"))]
async fn in_cluster(_: &RolloutFlags) -> Result<String, String> {
    Err(crate::cluster::NO_KUBE.to_owned())
}
