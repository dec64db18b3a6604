//! `status --kube`: the autoscalers' decisions, with what the activators have seen of each revision.

use crate::client::Port;
use crate::cluster::{self, KubeFlags};
use crate::ui::poll::Endpoint;
use activator::traffic::{self, Traffic};
use autoscaler::diagnostics::admin::Status;
use serde::Serialize;
use status::Revision;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Serialize)]
pub(super) struct Cluster {
    #[serde(flatten)]
    status: Status,
    /// The sum over the activators, sorted by revision.
    traffic: Vec<Traffic>,
}

impl Cluster {
    /// An activator that cannot be asked is reported, and the rest is still shown.
    pub(super) async fn ask(flags: &KubeFlags, ports: Vec<Port>, names: &[String]) -> anyhow::Result<Cluster> {
        let (status, all) = tokio::join!(flags.status(ports.clone(), names), ask_activators(&ports));
        let status = status?;
        if let Some(error) = &status.state_error {
            report!("{}", input::printable(error));
        }
        let shown = BTreeSet::from_iter(status.revisions.iter().map(|report| &report.status.revision));
        let mut sums = BTreeMap::<String, Traffic>::new();
        for traffic in all.into_iter().filter(|traffic| shown.contains(&traffic.revision)) {
            match sums.get_mut(&traffic.revision) {
                Some(sum) => sum.add(traffic),
                None => drop(sums.insert(traffic.revision.clone(), traffic)),
            }
        }
        Ok(Cluster { status, traffic: sums.into_values().collect() })
    }

    pub(super) fn revisions(&self) -> impl Iterator<Item = Revision> {
        self.status.revisions.iter().map(|report| {
            let found = self.traffic.binary_search_by(|traffic| traffic.revision.cmp(&report.status.revision));
            Revision::new(report.clone(), found.ok().map(|index| self.traffic[index].clone()))
        })
    }
}

async fn ask_activators(autoscalers: &[Port]) -> Vec<Traffic> {
    let Some(Port::Cluster(namespace, _)) = autoscalers.first() else { return Vec::new() };
    let found = Endpoint::activators(namespace).await;
    let found = found.inspect_err(|error| report!("requests are not shown: {error}")).unwrap_or_default();
    let mut asked = tokio::task::JoinSet::new();
    for activator in found {
        asked.spawn(async move {
            let traffic = ask_activator(&activator).await;
            traffic.inspect_err(|error| report!("the requests of {activator} are not shown: {error:#}"))
        });
    }
    asked.join_all().await.into_iter().flatten().flatten().collect()
}

async fn ask_activator(activator: &Endpoint) -> anyhow::Result<Vec<Traffic>> {
    let body = tokio::time::timeout(cluster::TIMEOUT, activator.get(&mut None, "/status")).await??;
    Ok(serde_json::from_slice::<traffic::Status>(&body)?.traffic)
}
