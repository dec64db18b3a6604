//! Finds the admin endpoints to show, and keeps one polling task for each.

use super::poll::{self, Endpoint};
use crate::admin::folder;
use crate::client::Port;
use crate::cluster::KubeFlags;
use dashboard::Dashboard;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinHandle;

const LOCAL_INTERVAL: Duration = Duration::from_millis(500);
/// Longer, because a look-up takes several requests to the API server.
const CLUSTER_INTERVAL: Duration = Duration::from_secs(10);
/// The source under which the page shows a failed look-up.
const DISCOVERY: &str = "discovery";

/// What the dashboard shows.
pub(crate) enum Sources {
    /// The user's running instances.
    Local,
    Given(Vec<Port>),
    /// The deciding autoscalers and all activators.
    Cluster(KubeFlags),
}

/// The result of one look-up.
pub(super) struct Found {
    endpoints: Vec<Endpoint>,
    /// Why the activators are missing from `endpoints`, if they are.
    error: Option<String>,
}

impl Sources {
    /// The only namespace to show, if there is one.
    pub(super) fn namespace(&self) -> Option<&str> {
        match self {
            Sources::Cluster(flags) => flags.scope(),
            Sources::Local | Sources::Given(_) => None,
        }
    }

    pub(super) async fn find(&self) -> anyhow::Result<Found> {
        let ports = match self {
            Sources::Local => folder::sockets()?.into_iter().map(Port::Socket).collect(),
            Sources::Given(ports) => ports.clone(),
            Sources::Cluster(flags) => flags.ports().await?,
        };
        let activators = match ports.first() {
            Some(Port::Cluster(namespace, _)) => Endpoint::activators(namespace).await,
            _ => Ok(Vec::new()),
        };
        let error = activators.as_ref().err().cloned();
        let endpoints = ports.into_iter().map(Endpoint::Admin).chain(activators.unwrap_or_default()).collect();
        Ok(Found { endpoints, error })
    }

    /// Polls what was found, and repeats the look-up. A failed one leaves the polls running.
    pub(super) async fn follow(&self, first: Found, dashboard: &Dashboard) -> ! {
        let mut polls = BTreeMap::<String, JoinHandle<()>>::new();
        let mut found = Ok(first);
        loop {
            let error = match found {
                Ok(Found { endpoints, error }) => {
                    replace(&mut polls, endpoints, dashboard);
                    error
                }
                Err(error) => Some(format!("{error:#}")),
            };
            match error {
                Some(error) => dashboard.report(DISCOVERY, Err(error)),
                None => dashboard.remove(DISCOVERY),
            }
            let is_cluster = matches!(self, Sources::Cluster(_));
            tokio::time::sleep(if is_cluster { CLUSTER_INTERVAL } else { LOCAL_INTERVAL }).await;
            found = self.find().await;
        }
    }
}

fn replace(polls: &mut BTreeMap<String, JoinHandle<()>>, endpoints: Vec<Endpoint>, dashboard: &Dashboard) {
    let endpoints: BTreeMap<_, _> = endpoints.into_iter().map(|endpoint| (endpoint.to_string(), endpoint)).collect();
    for (name, poll) in polls.extract_if(.., |name, _| !endpoints.contains_key(name)) {
        poll.abort();
        dashboard.remove(&name);
    }
    for (name, endpoint) in endpoints {
        polls.entry(name).or_insert_with(|| tokio::spawn(poll::run(endpoint, dashboard.clone())));
    }
}
