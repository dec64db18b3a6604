//! The watched objects, and those among them that belong to one PodAutoscaler.

use super::parse::{Metric, Resource};
use k8s_openapi::api::apps::v1::Deployment;
use knative::annotations::{class, keys};
use knative::object::{Existing, Kind};
use knative::pa::PodAutoscaler;
use knative::sks::ServerlessService;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, NotUsed, Object};
use kube_api::cache::{Cache, Entry, Key};
use kube_api::changes::Changes;
use kube_api::client::Clients;
use kube_api::name::Name;
use kube_api::pod::Pod;
use kube_api::watch::Watch;
use kube_watch::cluster::pod::PodInfo;
use model::profile::Profile;
use model::service::Path;
use policy::scaling::active::Activity;
use policy::scaling::reconciler::Takeover;
use policy::scaling::zero::Target;
use runtime::clock;
use serde::Deserialize;
use std::sync::Arc;

pub(super) const SERVICE_LABEL: &str = "serving.knative.dev/service";
pub(super) const CONFIGURATION_LABEL: &str = "serving.knative.dev/configuration";
pub(super) const REVISION_LABEL: &str = "serving.knative.dev/revision";

/// One of Knative's objects. An invalid one is kept with its error, so that it is not taken for missing.
#[derive(PartialEq)]
pub(super) struct Stored<T> {
    pub(super) parsed: Result<T, String>,
    /// The UID of the object that controls it.
    controller: Option<String>,
    deleting: bool,
    /// The whole object, which an update sends back. Text is far smaller than a `Value`.
    pub(super) json: Box<str>,
}

impl<T: Resource> Entry for Stored<T> {
    type Object = DynamicObject;

    fn new(_: Name, object: DynamicObject, _: Option<&Self>) -> Self {
        let mut owners = object.metadata.owner_references.iter().flatten();
        Stored {
            parsed: T::parse(&object).map_err(|error| format!("invalid {}: {error}", T::KIND.name)),
            controller: owners.find(|owner| owner.controller == Some(true)).map(|owner| owner.uid.clone()),
            deleting: object.metadata.deletion_timestamp.is_some(),
            json: serde_json::to_string(&object).unwrap_or_default().into(),
        }
    }

    fn keys(&self) -> Vec<Key> {
        self.parsed.as_ref().map(T::keys).unwrap_or_default()
    }
}

/// What is read of a Deployment.
#[derive(PartialEq)]
pub(super) struct Workload {
    /// Tells a write that was undone from one that the cache has not seen yet.
    generation: Option<i64>,
    replicas: Option<i32>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct WorkloadSpec {
    replicas: Option<i32>,
}

impl Entry for Workload {
    type Object = Object<WorkloadSpec, NotUsed>;

    fn new(_: Name, object: Self::Object, _: Option<&Workload>) -> Workload {
        Workload { generation: object.metadata.generation, replicas: object.spec.replicas }
    }
}

#[derive(PartialEq)]
struct RevisionPod(Arc<PodInfo>);

impl Entry for RevisionPod {
    type Object = Pod;
    const LABELS: Option<&'static str> = Some("serving.knative.dev/revisionUID");

    fn new(name: Name, pod: Pod, previous: Option<&RevisionPod>) -> RevisionPod {
        let mut pod = PodInfo::new(name, pod, previous.map(|previous| &*previous.0));
        pod.labels.retain(|key, _| key == REVISION_LABEL);
        RevisionPod(Arc::new(pod))
    }

    fn keys(&self) -> Vec<Key> {
        self.0.labels.values().map(|revision| revision_key(&self.0.name.namespace, revision)).collect()
    }
}

/// Indexes pods and PodAutoscalers by their revision label.
pub(super) fn revision_key(namespace: &str, revision: &str) -> Key {
    Key::label(namespace, Some((REVISION_LABEL, revision)))
}

/// Indexes Metrics by their configuration label.
pub(super) fn configuration_key(namespace: &str, configuration: &str) -> Key {
    Key::label(namespace, Some((CONFIGURATION_LABEL, configuration)))
}

/// Indexes PodAutoscalers by their scale target.
pub(super) fn target_key(namespace: &str, deployment: &str) -> Key {
    Key::workload(namespace, "Deployment", deployment)
}

pub(super) fn api_resource(kind: Kind) -> ApiResource {
    let (group, version) = kind.api_version.split_once('/').unwrap_or(("", kind.api_version));
    ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind.name))
}

#[derive(Default)]
pub(super) struct Objects {
    pub(super) autoscalers: Cache<Stored<PodAutoscaler>>,
    services: Cache<Stored<ServerlessService>>,
    metrics: Cache<Stored<Metric>>,
    workloads: Cache<Workload>,
    pods: Cache<RevisionPod>,
}

impl Objects {
    /// Follows the API server, and adds the PodAutoscalers that a change concerns to `changes`.
    pub(super) async fn watch(&self, clients: &Clients, changes: &Changes) {
        let client = || clients.watch_client.clone();
        let add_autoscalers_with = |key| {
            for pa in self.autoscalers.find(key).iter().filter_map(|stored| stored.parsed.as_ref().ok()) {
                changes.add(&Name::new(&*pa.meta.namespace, &*pa.meta.name));
            }
        };
        let deployments = Watch::of::<Deployment>(client());
        tokio::select! {
            () = follow(&self.autoscalers, clients, changes) => {}
            () = follow(&self.services, clients, changes) => {}
            () = follow(&self.metrics, clients, changes) => {}
            () = self.workloads.follow(deployments, |name, _| {
                add_autoscalers_with(target_key(&name.namespace, &name.name));
            }) => {}
            () = self.pods.watch(client(), |pod| pod.keys().into_iter().for_each(&add_autoscalers_with)) => {}
        }
    }

    /// Resolves once the first lists are complete.
    pub(super) async fn synced(&self) {
        let Objects { autoscalers, services, metrics, workloads, pods } = self;
        tokio::join!(autoscalers.synced(), services.synced(), metrics.synced(), workloads.synced(), pods.synced());
    }

    /// The profile in a revision's Metric, else in that of another revision of its Configuration.
    pub(super) fn profile(&self, family: &Family) -> Profile {
        let meta = &family.pa().meta;
        let key = meta.labels.get(CONFIGURATION_LABEL).map(|name| configuration_key(&meta.namespace, name));
        let others = key.map(|key| self.metrics.find(key)).unwrap_or_default();
        let stored = family.metric.iter().chain(&others).filter_map(|metric| metric.parsed.as_ref().ok());
        stored.fold(Profile::default(), |known, metric| known.or(metric.profile))
    }

    /// `None` unless `name` is a valid PodAutoscaler of the KPA class that is not being deleted.
    pub(super) fn of(&self, name: &Name) -> Option<Family> {
        let stored = self.autoscalers.get(name).filter(|stored| !stored.deleting)?;
        let pa = stored.parsed.as_ref().ok()?;
        if pa.meta.annotations.get(keys::CLASS.name)? != class::KPA {
            return None;
        }
        let target = &pa.spec.target;
        let is_deployment = target.kind == "Deployment" && target.api_version == "apps/v1";
        let workload =
            if is_deployment { self.workloads.get(&Name::new(name.namespace.clone(), &*target.name)) } else { None };
        let revision = pa.meta.labels.get(REVISION_LABEL).map(|revision| revision_key(&name.namespace, revision));
        let pods = revision.map(|key| self.pods.find(key)).unwrap_or_default();
        let pods = pods.iter().map(|pod| pod.0.clone()).filter(|pod| !pod.finished).collect();
        Some(Family { sks: self.services.get(name), metric: self.metrics.get(name), workload, pods, stored })
    }
}

async fn follow<T: Resource>(cache: &Cache<Stored<T>>, clients: &Clients, changes: &Changes) {
    let watch = Watch::all(clients.watch_client.clone(), api_resource(T::KIND));
    cache.follow(watch, |name, _| changes.add(name)).await;
}

/// A PodAutoscaler and what belongs to it, as cached at one moment.
#[derive(Clone)]
pub(super) struct Family {
    pub(super) stored: Arc<Stored<PodAutoscaler>>,
    pub(super) sks: Option<Arc<Stored<ServerlessService>>>,
    pub(super) metric: Option<Arc<Stored<Metric>>>,
    pub(super) workload: Option<Arc<Workload>>,
    pub(super) pods: Vec<Arc<PodInfo>>,
}

impl Family {
    pub(super) fn pa(&self) -> &PodAutoscaler {
        self.stored.parsed.as_ref().expect("`Objects::of` returns only valid PodAutoscalers")
    }

    pub(super) fn sks(&self) -> Option<&ServerlessService> {
        self.sks.as_ref()?.parsed.as_ref().ok()
    }

    /// Returns a child object, and whether the PodAutoscaler controls it. A missing child is `Ok(None)`, and an invalid
    /// one is an error.
    pub(super) fn existing<T: Clone>(&self, child: Option<&Stored<T>>) -> Result<Option<Existing<T>>, String> {
        let Some(child) = child else { return Ok(None) };
        let owned = child.controller.as_ref() == Some(&self.pa().meta.uid);
        Ok(Some(Existing { is: child.parsed.clone()?, owned }))
    }

    pub(super) fn target(&self) -> Target {
        match &self.workload {
            Some(workload) => workload.replicas.map_or(Target::Unset, Target::Pods),
            None => Target::Missing,
        }
    }

    pub(super) fn ready(&self) -> u32 {
        self.pods.iter().filter(|pod| pod.is_serving()).count().try_into().unwrap_or(u32::MAX)
    }

    /// Returns the state that the previous autoscaler has left. `None` until an autoscaler has written the status, and
    /// while the Deployment is missing.
    pub(super) fn takeover(&self) -> Option<Takeover> {
        let status = &self.pa().status;
        status.desired_scale?;
        let activity = status.activity(clock::to_wall(clock::now()));
        Some(Takeover {
            activity: Activity::restore(activity.active(), clock::from_wall(activity.since()), activity.initialized()),
            path: self.sks().map_or(Path::Activator, |sks| sks.spec.path),
            replicas: self.workload.as_ref()?.replicas.unwrap_or(1).try_into().ok()?,
        })
    }
}
