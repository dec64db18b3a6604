//! Writes the status of our KIngresses. Every ready replica may, and they would write the same, so
//! no Lease is needed. The one with the lowest address goes first, and the others find the work done.

use super::{Config, replicas};
use crate::routing::knative::{Progress, States};
use futures::StreamExt;
use futures::future::try_join_all;
use k8s_openapi::jiff::Timestamp;
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, Client};
use kube_api::client::Clients;
use kube_api::client::errors::message;
use kube_api::name::Name;
use kube_api::names;
use kube_ingress::id::Kind;
use kube_ingress::{Origin, fingerprint};
use runtime::backoff::Backoff;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Objects that are checked and written at a time.
const CONCURRENCY: usize = 16;
/// The pause before unfinished objects are tried again. It doubles while nothing changes.
const RETRY: Duration = Duration::from_millis(10);
const RETRY_MAX: Duration = Duration::from_secs(2);
/// How long objects may stay unfinished before that is logged, and how often it is then.
const WARN_AFTER: Duration = Duration::from_secs(5);
/// How much later than the one before it a replica looks at a change.
const STAGGER: Duration = Duration::from_secs(1);
/// Messages quote users' values.
const MESSAGE_CHARS_MAX: usize = 1024;

pub(super) struct Writer {
    client: Client,
    own: IpAddr,
    replica_port: u16,
    /// What follows a name in the system namespace's Service domains.
    suffix: String,
}

impl Writer {
    pub(super) fn new(clients: &Clients, config: &Config) -> Writer {
        let suffix = format!("{}.svc.{}", clients.namespace, config.domain);
        Writer { client: clients.client.clone(), own: config.address, replica_port: config.replica_port, suffix }
    }

    pub(super) async fn run(
        &self,
        mut states: watch::Receiver<Arc<States>>,
        mut replicas: watch::Receiver<Option<BTreeSet<IpAddr>>>,
    ) {
        let mut settled = States::new();
        let mut backoff = Backoff::doubling(RETRY, RETRY_MAX);
        let mut failing_since = None::<Instant>;
        loop {
            let rank = replicas.borrow().iter().flatten().position(|replica| *replica == self.own);
            if let Some(rank @ 1..) = rank {
                tokio::time::sleep(STAGGER.mul_f64(rank as f64)).await;
            }
            let all = states.borrow_and_update().clone();
            let ready = replicas.borrow_and_update().clone().unwrap_or_default();
            settled.retain(|name, state| all.get(name) == Some(state));
            let is_writer = ready.contains(&self.own);
            let due = all.iter().filter(|(name, _)| is_writer && !settled.contains_key(name));
            let due: Vec<_> = due.map(|(name, state)| self.settle(name, state, &ready)).collect();
            let results: Vec<_> = futures::stream::iter(due).buffer_unordered(CONCURRENCY).collect().await;
            let mut failure = None;
            for (name, result) in results {
                match result {
                    Ok(()) => _ = settled.insert(name.clone(), all[name].clone()),
                    Err(error) => failure = Some((name, error)),
                }
            }
            let unfinished = failure.is_some();
            failing_since = if unfinished { failing_since.or_else(|| Some(Instant::now())) } else { None };
            if let Some((name, error)) = failure
                && failing_since.take_if(|since| since.elapsed() >= WARN_AFTER).is_some()
            {
                tracing::warn!(ingress = %name, error, "cannot update a KIngress's status; retrying");
            }
            tokio::select! {
                Ok(()) = states.changed() => backoff.reset(),
                Ok(()) = replicas.changed() => backoff.reset(),
                () = tokio::time::sleep(backoff.after_failure()), if unfinished => {}
            }
        }
    }

    async fn settle<'n>(
        &self,
        name: &'n Name,
        (origin, progress): &(Origin, Progress),
        replicas: &BTreeSet<IpAddr>,
    ) -> (&'n Name, Result<(), String>) {
        let Some(status) = change(origin, progress, &self.suffix, Timestamp::now()) else { return (name, Ok(())) };
        let written = async {
            if *progress == Progress::Served {
                let ask = |ip: &IpAddr| replicas::serves((*ip, self.replica_port).into(), name, origin);
                try_join_all(replicas.iter().map(ask)).await?;
            }
            let resource = Kind::KnativeIngress.resource();
            let api = Api::<DynamicObject>::namespaced_with(self.client.clone(), &name.namespace, &resource);
            let patch = Patch::Merge(json!({"metadata": {"uid": origin.uid}, "status": status}));
            api.patch_status(&name.name, &PatchParams::default(), &patch)
                .await
                .map(drop)
                .map_err(|error| message(&error))
        };
        (name, written.await)
    }
}

/// The status to write, unless the object has it.
fn change(origin: &Origin, progress: &Progress, suffix: &str, now: Timestamp) -> Option<Value> {
    let status = |progress| status(origin.generation, progress, suffix, now);
    let has = |progress| origin.status == Some(fingerprint(status(progress)));
    // A backend that loses its endpoints later is not the ingress's failure.
    let stays_ready = matches!(progress, Progress::NoEndpoints(_)) && has(&Progress::Served);
    (!stays_ready && !has(progress)).then(|| status(progress))
}

fn status(generation: i64, progress: &Progress, suffix: &str, now: Timestamp) -> Value {
    let condition = |kind: &str, progress: &Progress| {
        let (status, problem) = match progress {
            Progress::Served => ("True", None),
            Progress::NoEndpoints(problem) | Progress::Unresolved(problem) => ("Unknown", Some(problem)),
            Progress::Rejected(problem) => ("False", Some(problem)),
        };
        let mut condition = json!({"type": kind, "status": status, "lastTransitionTime": format!("{now:.0}")});
        if let Some(problem) = problem {
            condition["reason"] = problem.reason.to_string().into();
            condition["message"] = String::from_iter(problem.message.chars().take(MESSAGE_CHARS_MAX)).into();
        }
        condition
    };
    let balancer = |service: &str| json!({"ingress": [{"domainInternal": format!("{service}.{suffix}")}]});
    json!({
        "observedGeneration": generation,
        "conditions": [
            condition("LoadBalancerReady", &Progress::Served),
            condition("NetworkConfigured", progress),
            condition("Ready", progress),
        ],
        "publicLoadBalancer": balancer(names::INGRESS),
        "privateLoadBalancer": balancer(names::PRIVATE_INGRESS),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_ingress::{Problem, Reason};

    #[test]
    fn a_ready_generation_is_written_once_and_survives_the_loss_of_endpoints() {
        let ready = |origin: &Origin, progress| {
            change(origin, progress, "system.svc.local", Timestamp::now())
                .map(|new| new["conditions"][2]["status"].clone())
        };
        let problem = || Problem::new(Reason::NoEndpoints, "text");
        let empty = Progress::NoEndpoints(problem());
        let rejected = Progress::Rejected(problem());
        let mut origin = Origin::default();
        assert_eq!(ready(&origin, &empty), Some(json!("Unknown")));
        origin.status = Some(fingerprint(status(0, &Progress::Served, "system.svc.local", Timestamp::UNIX_EPOCH)));
        assert_eq!([ready(&origin, &Progress::Served), ready(&origin, &empty)], [None, None]);
        assert_eq!(ready(&origin, &rejected), Some(json!("False")));
        origin.generation += 1;
        assert_eq!(ready(&origin, &Progress::Served), Some(json!("True")));
    }
}
