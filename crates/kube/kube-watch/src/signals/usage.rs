//! CPU and memory usage from the resource metrics API.

use crate::cluster::pod::PodInfo;
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use kube::api::{ListParams, ObjectMeta};
use kube::core::Request;
use kube_api::client::calls::code;
use kube_api::client::decode::Raw;
use kube_api::client::errors::message;
use kube_api::pod::{PodSpec, PodStatus};
use kube_api::resource::thousandths;
use kube_api::{names, pod};
use model::duration;
use model::moment::Moment;
use policy::hpa::{self, Container, ContainerKind, ContainerUsage, Phase, PodMetrics, Quantities, Readiness};
use policy::signal::Usage;
use runtime::clock;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// What the HPA algorithm needs of a pod, beside the rest of [`PodInfo`].
#[derive(Clone, Debug, PartialEq)]
pub struct Resources {
    phase: Phase,
    /// The status and the last transition of its `Ready` condition.
    ready: Option<(Option<bool>, Timestamp)>,
    containers: Box<[Container]>,
    requests: Quantities,
}

impl Resources {
    pub fn ready_since(&self) -> Option<Timestamp> {
        self.ready.filter(|(status, _)| *status == Some(true)).map(|(_, since)| since)
    }

    pub(crate) fn new(spec: &PodSpec, status: &PodStatus) -> Resources {
        let requests = |of: &Option<ResourceRequirements>| {
            of.as_ref().and_then(|of| of.requests.as_ref()).map(quantities).unwrap_or_default()
        };
        let container = |of: &pod::Container, kind| Container {
            name: of.name.as_str().into(),
            kind,
            requests: requests(&of.resources),
        };
        let apps = spec.containers.iter().map(|of| container(of, ContainerKind::App));
        let sidecars =
            spec.init_containers.iter().flatten().filter(|of| of.restart_policy.as_deref() == Some("Always"));
        let ready = status.conditions.iter().flatten().find(|condition| condition.type_ == "Ready");
        Resources {
            phase: match status.phase.as_deref() {
                None | Some("Pending") => Phase::Pending,
                Some("Running") => Phase::Running,
                Some("Succeeded" | "Failed") => Phase::Ended,
                Some(_) => Phase::Unknown,
            },
            ready: ready.map(|ready| {
                let since = ready.last_transition_time.as_ref().map_or(Timestamp::UNIX_EPOCH, |time| time.0);
                (ready.status.to_ascii_lowercase().parse().ok(), since)
            }),
            containers: apps.chain(sidecars.map(|of| container(of, ContainerKind::Sidecar))).collect(),
            requests: requests(&spec.resources),
        }
    }
}

#[derive(Deserialize)]
struct List {
    items: Option<Vec<Raw>>,
}

#[derive(Deserialize)]
struct Item {
    metadata: ObjectMeta,
    timestamp: Time,
    window: String,
    containers: Option<Vec<ItemContainer>>,
}

#[derive(Deserialize)]
struct ItemContainer {
    name: String,
    usage: BTreeMap<String, Quantity>,
}

/// The usage of `pods`, which all match `selector`.
pub(super) async fn read(client: &Client, selector: &str, pods: &[Arc<PodInfo>]) -> Result<Usage, String> {
    let Some(first) = pods.first() else { return Ok(Usage::default()) };
    let path = format!("/apis/metrics.k8s.io/v1beta1/namespaces/{}/pods", first.name.namespace);
    let request =
        Request::new(path).list(&ListParams::default().labels(selector)).map_err(|error| error.to_string())?;
    match client.request::<List>(request).await {
        Ok(list) => Ok(usage(pods, list)),
        Err(error) if code(&error) == Some(404) => Err("the cluster has no metrics API; install metrics-server".into()),
        Err(error) => Err(format!("cannot read the metrics API: {}", message(&error))),
    }
}

/// Leaves out our sidecar, so that a target means the same with and without injection.
fn usage(pods: &[Arc<PodInfo>], list: List) -> Usage {
    let counts = |pod: &PodInfo, container: &str| pod.sidecar.is_none() || container != names::SIDECAR;
    let by_name: HashMap<&str, &PodInfo> = pods.iter().map(|pod| (&*pod.name.name, &**pod)).collect();
    let metrics = list.items.into_iter().flatten().filter_map(|item| {
        let item: Item = item.decode_or_note("PodMetrics")?;
        let pod = by_name.get(item.metadata.name.as_deref()?)?;
        let containers = item.containers.into_iter().flatten().filter(|container| counts(pod, &container.name));
        Some(PodMetrics {
            name: pod.name.name.clone(),
            at: moment(item.timestamp.0),
            window: duration::parse(&item.window).ok()?,
            containers: containers
                .map(|of| ContainerUsage { usage: quantities(&of.usage), name: of.name.into() })
                .collect(),
        })
    });
    let pods = pods.iter().map(|pod| hpa::Pod {
        name: pod.name.name.clone(),
        phase: pod.resources.phase,
        deleting: pod.terminating,
        started: pod.started.map(moment),
        ready: pod.resources.ready.map(|(status, since)| Readiness { status, since: moment(since) }),
        containers: pod.resources.containers.iter().filter(|of| counts(pod, &of.name)).cloned().collect(),
        requests: pod.resources.requests,
    });
    Usage { pods: pods.collect(), metrics: metrics.collect() }
}

fn quantities(amounts: &BTreeMap<String, Quantity>) -> Quantities {
    let get = |resource: &str| thousandths(&amounts.get(resource)?.0);
    Quantities { cpu: get("cpu"), memory: get("memory") }
}

pub(crate) fn moment(time: Timestamp) -> Moment {
    clock::from_wall(Moment::from_unix_millis(time.as_millisecond()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube_api::cache::Entry;
    use kube_api::name::Name;
    use serde_json::{from_value, json};

    #[test]
    fn only_the_workloads_own_pods_and_containers_count() {
        let container = |name, cpu| json!({"name": name, "resources": {"requests": {"cpu": cpu}}});
        let pod = json!({
            "metadata": {"annotations": {"zeroscale.dev/sidecar": ""}},
            "spec": {
                "containers": [container("queue-proxy", "10m"), container("app", "0.5")],
                "initContainers": [container("migrate", "2")],
            },
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        });
        let pod = Arc::new(PodInfo::new(Name::new("shop", "web-1"), from_value(pod).unwrap(), None));
        let item = |name| {
            let used = |name| json!({"name": name, "usage": {"cpu": "249999001n", "memory": "2Ki"}});
            let containers = [used("app"), used("queue-proxy")];
            json!({"metadata": {"name": name}, "timestamp": "2026-01-01T00:00:00Z", "window": "15.012s", "containers": containers})
        };
        let Usage { pods, metrics } = usage(
            &[pod],
            from_value(json!({"items": [{"timestamp": "9999-12-31T23:59:59Z"}, item("web-1"), item("canary")]}))
                .unwrap(),
        );
        assert_eq!(pods[0].request(hpa::Resource::Cpu, None), Ok(500));
        assert_eq!((pods[0].phase, pods[0].ready.unwrap().status), (Phase::Running, Some(true)));
        let usage = Quantities { cpu: Some(250), memory: Some(2_048_000) };
        assert_eq!((metrics.len(), metrics[0].window.as_millis()), (1, 15_012));
        assert_eq!(metrics[0].containers, [ContainerUsage { name: "app".into(), usage }]);
    }
}
