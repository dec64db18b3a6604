//! Kubernetes in memory, around the controller's own caches, checks, webhook and plans.
//!
//! It has one Deployment and one Service, both named `web`. The app listens on every port. Each tick runs the
//! Deployment's and the EndpointSlices' controllers once, and one pass over each ScaledService.

use super::*;
use crate::controller::webhook::Webhook;
use crate::controller::{outside, scale, unbound};
use kube_api::cache::{Cache, Key};
use kube_api::client::Clients;
use kube_api::hash::hash;
use kube_api::names::{ADOPTED_LABEL, FINALIZER};
use kube_checks::config::Config;
use kube_checks::context::Context;
use kube_checks::resolution::Scale;
use kube_checks::{bind, read};
use kube_watch::cluster::Cluster;
use kube_watch::cluster::pod::DELETION_COST;
use kube_watch::signals::{Sink, Sources};
use model::service::PodState;
use policy::signal::{Reading, SignalSpec};
use std::collections::VecDeque;

/// Longer than the window and the grace period of [`scaled_service`].
const TICK: u64 = 7;
const ACTIVATOR_IP: &str = "10.0.1.1";

struct NoSignals;

impl Sink for NoSignals {
    fn set_signals(&self, _: &Name, _: Option<Arc<SignalSpec>>) {}

    fn observe(&self, _: &Name, _: &Reading) {}
}

pub(super) struct Simulation {
    webhook: Webhook,
    pub(super) deployment: Value,
    pub(super) service: Value,
    pub(super) objects: BTreeMap<String, Value>,
    pub(super) pods: BTreeMap<String, Value>,
    slices: BTreeMap<String, Value>,
    /// What the autoscaler orders.
    pub(super) order: (u32, Path),
    /// How many ticks a pod takes to stop.
    pub(super) stop_ticks: u64,
    /// How many ticks a write of the replicas takes: ours to the Deployment, and its controller's to the ReplicaSet.
    pub(super) write_ticks: usize,
    /// Our write that is under way. No pass runs meanwhile.
    slow_write: Option<SlowWrite>,
    /// The Deployment's replicas in the last ticks. The ReplicaSet has the first.
    past_replicas: VecDeque<usize>,
    began: Instant,
    second: u64,
    /// Counts the changes of objects.
    changes: u64,
}

struct SlowWrite {
    replicas: i64,
    /// The second in which it is applied.
    due: u64,
}

pub(super) fn scaled_service() -> Value {
    json!({"scaleTargetRef": {"name": "web"}, "service": {"name": "web"}, "scaling": {"window": "6s", "grace": "2s"}})
}

fn name(name: &str) -> Name {
    Name::new("shop", name)
}

fn store<T: Entry>(cache: &Cache<T>, name: Name, object: Option<&Value>) {
    let previous = cache.get(&name);
    let entry =
        object.map(|it| T::new(name.clone(), serde::Deserialize::deserialize(it).unwrap(), previous.as_deref()));
    cache.set(&name, entry, |_, _| {});
}

pub(super) fn selects(selector: &Value, labels: &Value) -> bool {
    selector.as_object().is_some_and(|all| !all.is_empty() && all.iter().all(|(key, value)| labels[key] == *value))
}

/// The number of a Service port's target in a pod or template.
pub(super) fn target(port: &Value, pod: &Value) -> Option<u64> {
    let containers = pod["spec"]["containers"].as_array().unwrap().iter();
    let mut declared = containers.flat_map(|container| container["ports"].as_array().unwrap());
    port["targetPort"]
        .as_u64()
        .or_else(|| declared.find(|it| it["name"] == port["targetPort"])?["containerPort"].as_u64())
}

fn is_live(pod: &Value) -> bool {
    pod["metadata"]["deletionTimestamp"].is_null()
}

fn is_serving(pod: &Value) -> bool {
    is_live(pod) && pod["status"]["conditions"][0]["status"] == "True"
}

impl Simulation {
    /// Without a ScaledService yet. It needs a Tokio runtime, for a client that is never called.
    pub(super) fn new(deployment: Value, service: Value) -> Simulation {
        let unreachable = tower::service_fn(async |_| Err::<http::Response<kube::client::Body>, _>("no API server"));
        let client = kube::Client::new(unreachable, "system");
        let clients = Clients { client: client.clone(), watch_client: client, namespace: "system".to_owned() };
        let cluster = Arc::new(Cluster::new(clients));
        cluster.activators.send_replace(activators(&[(1, json!({}))]));
        let signals = Arc::new(Sources::new(cluster.clone(), Arc::new(NoSignals)));
        let compat = model::compat::Compat::Better;
        let config = Config { compat, ..Config::default() };
        let context = Arc::new(Context::new(cluster, config, signals, "test".into()));
        let mut simulation = Simulation {
            webhook: Webhook { context },
            deployment,
            service: Value::Null,
            objects: BTreeMap::new(),
            pods: BTreeMap::new(),
            slices: BTreeMap::new(),
            order: (1, Activator),
            stop_ticks: 1,
            write_ticks: 0,
            slow_write: None,
            past_replicas: VecDeque::new(),
            began: Instant::now(),
            second: 0,
            changes: 0,
        };
        simulation.store_service(service);
        simulation.publish_deployment();
        simulation.settle();
        simulation
    }

    pub(super) fn context(&self) -> Arc<Context> {
        self.webhook.context.clone()
    }

    fn time(&self) -> Timestamp {
        Timestamp::from_second(self.second as i64).unwrap()
    }

    /// Passes an object through the webhook.
    fn admit(&self, kind: &str, object: Value, old: &Value) -> Value {
        self.webhook
            .mutate(kind, name("web"), &object, old, Some(self.time()))
            .unwrap()
            .map_or(object, |mutation| mutation.object)
    }

    pub(super) fn update_service(&mut self, new: Value) {
        let is_adopted = self.service["metadata"]["labels"][ADOPTED_LABEL] == "true";
        self.store_service(if is_adopted { self.admit("Service", new, &self.service) } else { new });
    }

    fn store_service(&mut self, new: Value) {
        self.changes += 1;
        self.service = new;
        self.service["metadata"]["resourceVersion"] = self.changes.to_string().into();
        let mut watched = self.service.clone();
        watched["metadata"]["managedFields"] = Value::Null;
        store(&self.context().caches.services, name("web"), Some(&watched));
    }

    pub(super) fn update_deployment(&mut self, new: Value) {
        self.store_deployment(self.admit("Deployment", new, &self.deployment));
    }

    /// Bypasses the webhook, as a namespace without the label does.
    pub(super) fn store_deployment(&mut self, new: Value) {
        self.deployment = new;
        self.publish_deployment();
    }

    pub(super) fn denial(&self, object: &Value, old: &Value) -> Option<String> {
        self.webhook.denial("deployments", &name("web"), object, old)
    }

    /// The new leader has followed the watches, but remembers nothing of earlier passes.
    pub(super) fn change_leader(&self) {
        self.context().progress.lock().clear();
    }

    pub(super) fn create(&mut self, object: &str, spec: Value) {
        let metadata = json!({"uid": object, "creationTimestamp": self.time(), "finalizers": []});
        self.store_object(object, json!({"metadata": metadata, "spec": spec}));
    }

    pub(super) fn patch(&mut self, object: &str, patch: &Value) {
        let mut new = self.objects[object].clone();
        json_patch::merge(&mut new, patch);
        self.store_object(object, new);
    }

    pub(super) fn delete(&mut self, object: &str) {
        self.patch(object, &json!({"metadata": {"deletionTimestamp": self.time()}}));
    }

    fn store_object(&mut self, object: &str, new: Value) {
        self.changes += 1;
        let context = self.context();
        self.objects.remove(object);
        if is_live(&new) || new["metadata"]["finalizers"][0] == FINALIZER {
            self.objects.insert(object.to_owned(), new);
        }
        store(&context.caches.objects, name(object), self.objects.get(object));
        store(&context.cluster.scaled, name(object), self.objects.get(object));
    }

    fn store_pod(&mut self, pod: &str, new: Option<Value>) {
        self.changes += 1;
        store(&self.context().cluster.pods, name(pod), new.as_ref());
        self.pods.remove(pod);
        self.pods.extend(new.map(|new| (pod.to_owned(), new)));
    }

    pub(super) fn patch_pod(&mut self, pod: &str, patch: &Value) {
        let mut new = self.pods[pod].clone();
        json_patch::merge(&mut new, patch);
        self.store_pod(pod, Some(new));
    }

    pub(super) fn delete_pod(&mut self, pod: &str) {
        self.patch_pod(pod, &json!({"metadata": {"deletionTimestamp": self.time()}}));
    }

    fn store_slice(&mut self, slice: &str, new: Option<Value>) {
        if self.slices.get(slice) != new.as_ref() {
            self.changes += 1;
            store(&self.context().caches.slices, name(slice), new.as_ref());
            self.slices.remove(slice);
            self.slices.extend(new.map(|new| (slice.to_owned(), new)));
        }
    }

    pub(super) fn serving(&self) -> Vec<String> {
        self.pods.iter().filter(|(_, pod)| is_serving(pod)).map(|(name, _)| name.clone()).collect()
    }

    fn publish_deployment(&mut self) {
        let revision = hash(&self.deployment["spec"]["template"]);
        let live = || self.pods.values().filter(|pod| is_live(pod));
        let updated = live().filter(|pod| pod["metadata"]["labels"]["pod-template-hash"] == *revision).count();
        self.deployment["status"] =
            json!({"replicas": live().count(), "updatedReplicas": updated, "availableReplicas": self.serving().len()});
        store(&self.context().caches.workloads[0].1, name("web"), Some(&self.deployment));
    }

    fn has_stopped(&self, pod: &str) -> bool {
        let deleted: Timestamp = from_value(self.pods[pod]["metadata"]["deletionTimestamp"].clone()).unwrap();
        self.second >= deleted.as_second() as u64 + self.stop_ticks * TICK
    }

    /// The replicas that have reached the ReplicaSet in this tick.
    fn advance_replicas(&mut self) -> usize {
        self.past_replicas.push_back(self.deployment["spec"]["replicas"].as_u64().unwrap() as usize);
        while self.past_replicas.len() > self.write_ticks + 1 {
            self.past_replicas.pop_front();
        }
        self.past_replicas[0]
    }

    /// A pod is ready one tick after its creation, unless it has the status of a container.
    fn run_deployment(&mut self) {
        let before = self.changes;
        let pods: Vec<_> = self.pods.iter().map(|(name, pod)| (name.clone(), is_live(pod), is_serving(pod))).collect();
        for (pod, is_live, is_serving) in &pods {
            if !is_live && self.has_stopped(pod) {
                self.store_pod(pod, None);
            } else if *is_live && !is_serving && self.pods[pod]["status"]["containerStatuses"].is_null() {
                let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": self.time()});
                self.patch_pod(pod, &json!({"status": {"conditions": [ready]}}));
            }
        }
        let revision = hash(&self.deployment["spec"]["template"]);
        let mut replicas = self.advance_replicas();
        let has_old_revision = self.pods.keys().any(|pod| !pod.contains(&revision));
        if has_old_revision && self.deployment["spec"]["strategy"]["type"] == "Recreate" {
            replicas = 0;
        }
        let live = self.pods.iter().filter(|(_, pod)| is_live(pod)).map(|(name, _)| name.clone());
        let (mut new, old): (Vec<_>, Vec<_>) = live.partition(|pod| pod.contains(&revision));
        // The lowest cost goes first, and then the newest.
        new.sort_by_key(|pod| (self.pods[pod]["metadata"]["annotations"][DELETION_COST].is_string(), pod.clone()));
        if new.len() >= replicas {
            new.iter().skip(replicas).chain(&old).for_each(|pod| self.delete_pod(pod));
        }
        for _ in new.len()..replicas {
            let pod = format!("web-{revision}-{:05}", self.changes);
            let owner = json!({"kind": "ReplicaSet", "name": format!("web-{revision}"), "controller": true});
            let metadata = json!({
                "uid": pod, "creationTimestamp": self.time(), "ownerReferences": [owner],
                "labels": {"pod-template-hash": revision},
            });
            let mut object = self.deployment["spec"]["template"].clone();
            json_patch::merge(&mut object, &json!({"metadata": metadata}));
            let mut object = self.admit("Pod", object, &Value::Null);
            // Decoding the rest of the sidecar would take much of a test's time.
            let first = object["spec"]["containers"][0].as_object_mut().unwrap();
            first.retain(|key, _| ["name", "ports", "env"].contains(&key.as_str()));
            if let Some(Value::Array(env)) = first.get_mut("env") {
                env.retain(|it| it["name"] == "USER_PORT" || it["name"] == "SERVING_REVISION");
            }
            object["status"] =
                json!({"podIPs": [{"ip": format!("10.2.{}.{}", self.changes / 256, self.changes % 256)}]});
            self.store_pod(&pod, Some(object));
        }
        if self.changes != before {
            self.publish_deployment();
        }
    }

    /// Without a selector, Kubernetes leaves its slices as they are.
    fn run_slices(&mut self) {
        let selector = &self.service["spec"]["selector"];
        if selector.as_object().is_none_or(|it| it.is_empty()) {
            return;
        }
        let labels = json!({SERVICE_LABEL: "web", MANAGER_LABEL: "endpointslice-controller.k8s.io"});
        let mut desired =
            BTreeMap::from([("theirs".to_owned(), json!({"metadata": {"labels": labels}, "endpoints": []}))]);
        for (pod_name, pod) in
            self.pods.iter().filter(|(_, it)| is_serving(it) && selects(selector, &it["metadata"]["labels"]))
        {
            for port in self.service["spec"]["ports"].as_array().unwrap() {
                let Some(number) = target(port, pod) else { continue };
                let endpoints =
                    json!([{"addresses": [pod["status"]["podIPs"][0]["ip"]], "conditions": {"ready": true}}]);
                let ports = json!([{"name": port["name"], "port": number}]);
                let slice = json!({"metadata": {"labels": labels}, "endpoints": endpoints, "ports": ports});
                desired.insert(format!("theirs-{pod_name}-{}", port["port"]), slice);
            }
        }
        let existing = self.slices.keys().filter(|name| name.starts_with("theirs"));
        for slice in existing.chain(desired.keys()).cloned().collect::<Vec<_>>() {
            self.store_slice(&slice, desired.get(&slice).cloned());
        }
    }

    pub(super) fn tick(&mut self) {
        self.second += TICK;
        if let Some(write) = self.slow_write.take_if(|write| write.due <= self.second) {
            self.store_replicas(write.replicas);
        }
        self.run_deployment();
        self.run_slices();
        for object in self.objects.keys().cloned().collect::<Vec<_>>() {
            if self.slow_write.is_none() {
                self.pass(&object);
            }
        }
    }

    /// Lets time pass in which nothing happens.
    pub(super) fn skip(&mut self, seconds: u64) {
        self.second += seconds;
    }

    /// Orders pods, and starts them ahead of the next pass where the controller would.
    pub(super) fn wake(&mut self, wanted: u32) {
        let context = &self.context();
        let was_idle = std::mem::replace(&mut self.order.0, wanted) == 0;
        for object in context.cluster.scaled.names() {
            let scaled = context.cluster.scaled.get(&object).unwrap();
            if was_idle && !scaled.deleting && self.slow_write.is_none() && scale::may_start(context, &scaled, wanted) {
                context.progress(&object, |progress| progress.settled_at = None);
                self.write(&object, Write::Replicas(wanted.into()));
            }
        }
    }

    pub(super) fn replicas(&self) -> i64 {
        self.deployment["spec"]["replicas"].as_i64().unwrap()
    }

    /// As a write of the scale subresource does, it bypasses the webhook.
    pub(super) fn store_replicas(&mut self, replicas: i64) {
        self.changes += 1;
        self.deployment["spec"]["replicas"] = replicas.into();
        self.deployment["metadata"]["managedFields"] = Value::Null;
        self.publish_deployment();
    }

    /// Runs until nothing changes and nothing waits.
    pub(super) fn settle(&mut self) {
        let mut quiet = 0;
        for _ in 0..100 {
            let before = self.changes;
            self.tick();
            let waits = self.objects.values().any(|object| !is_live(object));
            quiet = if self.changes == before && !waits { quiet + 1 } else { 0 };
            if quiet == 2 {
                return;
            }
        }
        panic!("the cluster never comes to rest");
    }

    fn latest(&self, object: &Name) -> Latest {
        Latest {
            now: self.began + Duration::from_secs(self.second),
            time: self.time(),
            ..self.context().latest(object)
        }
    }

    /// The plans in the order of `reconcile`.
    fn pass(&mut self, object: &str) {
        let context = &self.context();
        let scaled = &context.cluster.scaled.get(&name(object)).unwrap();
        let object = &context.caches.objects.get(&scaled.name).unwrap();
        let (wanted, path) = self.order;
        let order = Order { revision: scaled.name.clone(), wanted, path, ..super::order() };
        context.progress(&scaled.name, |progress| progress.order = Some(order));
        let current = self.replicas();
        let target = scaled.spec.scale_target_ref.clone();
        let scale = Scale { target, resource: "deployments".into(), replicas: current, selector: "app=web".into() };
        let resolution =
            &if scaled.deleting { Resolution::Deleting } else { bind::resolve_with(context, scaled, Ok(scale)) };
        let inputs = &read::inputs(context, object, scaled);
        let replicas = scaled.status.binding.as_ref().map(|_| current);
        if self.carry_out(inputs, |_| unbound::plan(inputs, resolution)) == unbound::Object::Changed {
            return;
        }
        let phase = match Phase::of(object, scaled, resolution) {
            Phase::Steady(phase) => phase,
            Phase::Changing(change) => {
                self.carry_out(inputs, |latest| Handover { inputs, latest, resolution, replicas }.plan(&change));
                return;
            }
        };
        if self.carry_out(inputs, |_| record::plan(inputs, resolution)) == Object::Changed {
            return;
        }
        let routing = self.carry_out(inputs, |latest| route::plan(inputs, latest, phase, true));
        self.carry_out(inputs, |latest| outside::plan(inputs, latest, replicas));
        let scaling = self.carry_out(inputs, |latest| replicas::plan(inputs, latest, replicas, true));
        let symptoms = &Symptoms::default();
        self.carry_out(inputs, |latest| fallback::plan(inputs, latest, symptoms));
        let observed = Observed { inputs, latest: &self.latest(&scaled.name), replicas, symptoms };
        let steps =
            Steps { unbound: Ok(()), routing: Ok(routing), scaling: Ok(scaling), fallback: Ok(()), nodes: Ok(()) };
        let plan = report::plan(observed, resolution, steps).unwrap();
        plan.writes.into_iter().for_each(|write| self.write(&scaled.name, write));
    }

    fn carry_out<T>(&mut self, inputs: &Inputs<'_>, planner: impl FnOnce(&Latest) -> Plan<T>) -> T {
        let plan = planner(&self.latest(&inputs.scaled.name));
        plan.writes.into_iter().for_each(|write| self.write(&inputs.scaled.name, write));
        plan.outcome
    }

    fn write(&mut self, object: &Name, write: Write) {
        match write {
            Write::Metadata(patch) => self.patch(&object.name, &patch),
            Write::Status(status) => {
                let mut new = self.objects[&*object.name].clone();
                new["status"] = json!(status);
                self.store_object(&object.name, new);
            }
            Write::Service(_, patch) => {
                let mut new = self.service.clone();
                merge(&mut new, &patch);
                self.store_service(new);
            }
            Write::Slice(slice) => self.store_slice(&slice.name_any(), Some(json!(slice))),
            Write::DeleteSlice(slice) => self.store_slice(&slice.name, None),
            Write::DeletionCost(pod, cost) => {
                self.patch_pod(&pod.name, &json!({"metadata": {"annotations": {DELETION_COST: cost}}}));
            }
            Write::DeletePod(pod, _) => self.delete_pod(&pod.name),
            Write::Replicas(replicas) if self.write_ticks == 0 => self.store_replicas(replicas),
            Write::Replicas(replicas) => {
                self.slow_write = Some(SlowWrite { replicas, due: self.second + self.write_ticks as u64 * TICK });
            }
            Write::Progress(update) => {
                let now = self.began + Duration::from_secs(self.second);
                self.context().progress(object, |progress| update(progress, now));
            }
            Write::Event(_) | Write::ShareReplicas(_) | Write::Endpoints(_) | Write::DeleteEndpoints(_) => {}
        }
    }

    /// The ready endpoints that a proxy has for a port of the Service.
    fn endpoints(&self, port: &Value) -> Vec<(&str, u64)> {
        let slices = self.slices.values().filter(|slice| slice["ports"][0]["name"] == port["name"]);
        let mut all = Vec::new();
        for slice in slices {
            let ready = slice["endpoints"].as_array().unwrap().iter().filter(|it| it["conditions"]["ready"] == true);
            all.extend(
                ready.map(|it| (it["addresses"][0].as_str().unwrap(), slice["ports"][0]["port"].as_u64().unwrap())),
            );
        }
        all
    }

    /// Whether a request to this port would reach an activator, which reports it.
    pub(super) fn wakes(&self, port: &Value) -> bool {
        let is_held = |number: u64| self.context().cluster.holders(Key::new(number as u16)).next().is_some();
        let endpoints = self.endpoints(port);
        !endpoints.is_empty() && endpoints.iter().all(|(ip, number)| *ip == ACTIVATOR_IP && is_held(*number))
    }

    /// The ports of the app at which requests to this port can arrive. `None` stands for one that is lost.
    pub(super) fn destinations(&self, port: &Value) -> Vec<Option<u64>> {
        let mut all = Vec::new();
        for (ip, number) in self.endpoints(port) {
            match ip {
                ACTIVATOR_IP => all.extend(self.behind_activator(number as u16)),
                _ => all.push(self.behind_pod(ip, number)),
            }
        }
        all
    }

    fn behind_activator(&self, port: u16) -> Vec<Option<u64>> {
        let cluster = &self.context().cluster;
        let Some(scaled) = &cluster.holders(Key::new(port)).next() else { return vec![None] };
        let mut pods = cluster.pods_of(scaled);
        pods.retain(|pod| scaled.routes_to(pod));
        let announced = &|_: &PodInfo| None;
        let inputs = view::Inputs {
            scaled,
            pods: &pods,
            activators: &[],
            announced,
            start_failure: None,
            paused: false,
            needs: Arc::default(),
            held_by: None,
            probes: true,
        };
        let mut ready = inputs.view(None, Default::default()).pods;
        ready.retain(|pod| pod.state == PodState::Ready);
        let reached = ready.iter().map(|pod| self.behind_pod(&pod.address.ip().to_string(), pod.address.port().into()));
        reached.chain(ready.is_empty().then_some(None)).collect()
    }

    fn behind_pod(&self, ip: &str, port: u64) -> Option<u64> {
        let pod = self.pods.values().find(|pod| is_serving(pod) && pod["status"]["podIPs"][0]["ip"] == ip)?;
        let first = &pod["spec"]["containers"][0];
        if first["name"] != "queue-proxy" || first["ports"][0]["containerPort"] != port {
            return Some(port);
        }
        first["env"].as_array()?.iter().find(|it| it["name"] == "USER_PORT")?["value"].as_str()?.parse().ok()
    }

    /// The message of a condition of the only ScaledService, after its reason.
    pub(super) fn condition(&self, kind: &str) -> String {
        let conditions = self.objects.values().flat_map(|object| object["status"]["conditions"].as_array()).flatten();
        let texts = conditions.filter(|it| it["type"] == kind).map(|it| format!("{} {}", it["reason"], it["message"]));
        texts.collect()
    }

    /// Adds an object of another kind that the controller watches.
    pub(super) fn add<T: Entry>(&self, cache: impl FnOnce(&Context) -> &Cache<T>, object: Option<Value>) {
        store(cache(&self.context()), name("web"), object.as_ref());
    }
}

pub(super) fn deployment(replicas: u32) -> Value {
    let container = json!({"name": "app", "ports": [{"name": "http", "containerPort": 8080}]});
    let template =
        json!({"metadata": {"labels": {"app": "web", "version": "v1"}}, "spec": {"containers": [container]}});
    json!({"metadata": {}, "spec": {"replicas": replicas, "template": template}})
}

/// Makes the app write to the claim `data`.
pub(super) fn with_claim(mut deployment: Value) -> Value {
    let pod = &mut deployment["spec"]["template"]["spec"];
    pod["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    pod["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
    deployment
}

pub(super) fn service() -> Value {
    let ports = json!([{"name": "", "port": 80, "protocol": "TCP", "targetPort": 8080}]);
    let selector = json!({"app": "web", "version": "v1"});
    json!({"metadata": {}, "spec": {"clusterIP": "10.1.0.1", "ipFamilies": ["IPv4"], "ports": ports, "selector": selector}})
}
