//! The plans against a model of the cluster, with one pass a second.
//!
//! An expectation such as `"0: +selector, 1: -ours"` lists the writes in order, each after the second of its pass.
//! Endpoints that are neither ready nor terminating are left out, and so are slices that have no others.
//!
//! | entry | write |
//! | --- | --- |
//! | `+finalizer`, `-finalizer` | our finalizer is added to the ScaledService, or removed |
//! | `binding` | the status gets another binding, or none |
//! | `-selector`, `+selector` | the Service's selector is removed, or restored |
//! | `slice A (B)` | one of our slices lists A as ready and B as terminating; 10.0.0.x are pods, 10.0.1.x activators |
//! | `-ours`, `-theirs` | one of our slices is deleted, or Kubernetes' own |
//! | `-endpoints` | the Service's Endpoints object is deleted |
//! | `replicas N`, `share N` | the workload is scaled, or we become a second owner of its replicas |
//! | `cost POD N`, `-pod POD` | a pod gets a deletion cost, or is deleted |

mod adoption;
mod members;
mod needs;
mod nodes;
mod one_copy;
mod outages;
mod outside;
mod phases;
mod releases;
mod restores;
mod safety;
mod simulation;
mod sleep;
mod stateful;
mod stops;
mod twin;
mod twin_with_claim;
mod upgrades;
mod vendors;

use super::conditions::Observed;
use super::fallback::{self, Symptoms};
use super::handover::Handover;
use super::phase::Phase;
use super::plan::{Plan, Write};
use super::replicas::{self, Scaling};
use super::report::{self, Steps};
use super::route::{self, Routing};
use super::unbound::Object;
use super::{creation, endpoints, record};
use k8s_openapi::api::discovery::v1::Endpoint;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube_api::cache::Entry;
use kube_api::inject;
use kube_api::name::Name;
use kube_api::names::{MANAGER_LABEL, SERVICE_LABEL};
use kube_api::resource::Invalid;
use kube_api::resource::condition::Reason;
use kube_api::resource::spec::ScaledService;
use kube_api::resource::status::Binding;
use kube_api::vendors::Finding;
use kube_api::workload::WorkloadInfo;
use kube_checks::inputs::{
    BoundService, Cause, Inputs, ListedActivators, Network, Pods, Services, Stranded, Workload, selection,
};
use kube_checks::network::Access;
use kube_checks::objects::{EndpointsInfo, ServiceInfo, SliceInfo};
use kube_checks::progress::{Latest, Progress};
use kube_checks::resolution::{Refused, Resolution, Resolved};
use kube_watch::cluster::activators::Activators;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use kube_watch::startup::Startup;
use kube_watch::view;
use model::service::Order;
use model::service::Path::{self, Activator, Direct};
use serde_json::{Value, from_value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

const OURS: &str = "web-zeroscale-tcp80-ipv4-0";
const GRACE: u64 = 5;

#[derive(Clone)]
struct Model {
    object: Value,
    service: Value,
    slices: BTreeMap<String, Value>,
    replicas: i64,
    /// Follows `replicas` after two passes.
    pods: [i64; 2],
    /// `None` for an invalid spec.
    resolved: Option<Binding>,
    /// The reason why it is invalid.
    refusal: Reason,
    deployment: Value,
    endpoints: Option<Value>,
    /// A merge patch for each pod, by number; the last is also for all further ones.
    pod_changes: Vec<Value>,
    unreachable: Vec<Name>,
    /// What has happened to the node of each pod that is not ready.
    lost_node: Option<Cause>,
    /// The last byte of each activator's address, with a merge patch for its pod.
    activators: Vec<(u8, Value)>,
    access: Access,
    findings: Vec<Finding>,
    startup: Startup,
    events: Vec<String>,
    is_dependency: bool,
    has_hpa: bool,
    namespace_is_terminating: bool,
    activators_listen: bool,
    progress: Progress,
    awaits_status: bool,
    denies_record: bool,
    began: Instant,
    second: u64,
    /// The second since which the Service has led to the activators alone.
    proxied: Option<u64>,
    /// Successful writes with their second, without Events and status reports.
    log: Vec<(u64, String)>,
    calls: usize,
    /// The numbers of the calls that fail, and their status code. 403 for none denies every scale write.
    failing: (std::ops::Range<usize>, u16),
}

pub(super) fn entry<T: Entry>(name: &str, object: Value) -> Arc<T> {
    Arc::new(T::new(Name::new("shop", name), from_value(object).unwrap(), None))
}

pub(super) fn pod(name: &str, ip: &str, change: &Value) -> Arc<PodInfo> {
    let status = json!({"podIPs": [{"ip": ip}], "conditions": [{"type": "Ready", "status": "True"}]});
    let annotations = json!({"zeroscale.dev/sidecar": "", "zeroscale.dev/injected": "true"});
    let metadata = json!({
        "uid": name, "labels": {"app": "web"}, "annotations": annotations,
        "ownerReferences": [{"kind": "Deployment", "name": "web", "controller": true}],
    });
    let mut pod = json!({"metadata": metadata, "spec": {"containers": [{"name": "queue-proxy"}]}, "status": status});
    json_patch::merge(&mut pod, change);
    entry(name, pod)
}

fn activators(changes: &[(u8, Value)]) -> Activators {
    let pod = |(n, change): &(u8, Value)| pod(&format!("activator-{n}"), &format!("10.0.1.{n}"), change);
    Activators::of(&changes.iter().map(pod).collect::<Vec<_>>())
}

fn order() -> Order {
    let revision = Name::new("shop", "web");
    Order {
        revision,
        wanted: 0,
        for_needs: 0,
        path: Activator,
        reason: "test",
        go_first: Vec::new(),
        doze: false,
        is_used: false,
        profile: Default::default(),
        silent_pod: None,
    }
}

/// Those of a slice's endpoints that have this condition.
fn addresses<'a>(slice: &'a Value, condition: &'a str) -> impl Iterator<Item = &'a Value> {
    let endpoints = slice["endpoints"].as_array().unwrap().iter();
    endpoints.filter(move |it| it["conditions"][condition] == true).map(|it| &it["addresses"][0])
}

/// A merge patch, which must have the object's resource version.
fn merge(object: &mut Value, patch: &Value) {
    let version = object["metadata"]["resourceVersion"].as_str().unwrap().to_owned();
    assert_eq!(patch["metadata"]["resourceVersion"], version);
    json_patch::merge(object, patch);
    object["metadata"]["resourceVersion"] = json!(version + "1");
}

impl Model {
    /// A new ScaledService for two running pods.
    fn new() -> Model {
        let binding = json!({
            "target": {"name": "web"}, "resource": "deployments", "selector": "app=web", "originalReplicas": 2,
            "service": "web", "port": {"name": "", "targetPort": 80}, "activatorPort": 20000,
        });
        let scaling = json!({"grace": format!("{GRACE}s")});
        let spec = json!({"scaleTargetRef": {"name": "web"}, "service": {"name": "web"}, "scaling": scaling});
        let ports = json!([{"port": 80, "protocol": "TCP"}]);
        let service =
            json!({"clusterIP": "10.1.0.1", "ipFamilies": ["IPv4"], "ports": ports, "selector": {"app": "web"}});
        Model {
            object: json!({"metadata": {"resourceVersion": "1", "finalizers": ["other"]}, "spec": spec}),
            service: json!({"metadata": {"resourceVersion": "1"}, "spec": service}),
            slices: BTreeMap::new(),
            replicas: 2,
            pods: [2; 2],
            resolved: from_value(binding).unwrap(),
            refusal: Reason::InvalidSpec,
            deployment: json!({
                "metadata": {}, "spec": {"template": {"metadata": {"labels": {"app": "web"}}}},
                "status": {"replicas": 2, "updatedReplicas": 2, "availableReplicas": 2},
            }),
            endpoints: None,
            pod_changes: vec![json!({})],
            unreachable: Vec::new(),
            lost_node: None,
            activators: vec![(1, json!({}))],
            access: Access::default(),
            findings: Vec::new(),
            startup: Startup::default(),
            events: Vec::new(),
            is_dependency: false,
            has_hpa: false,
            namespace_is_terminating: false,
            activators_listen: true,
            progress: Progress::default(),
            awaits_status: false,
            denies_record: false,
            began: Instant::now(),
            second: 0,
            proxied: None,
            log: Vec::new(),
            calls: 0,
            failing: (0..0, 500),
        }
    }

    /// Adopted, and at rest on that order.
    fn at(wanted: u32, path: Path) -> Model {
        Model::new()
            .run(20)
            .order(wanted, path)
            .run(20)
            .with(|model| (model.log, model.events, model.calls) = Default::default())
    }

    fn with(mut self, change: impl FnOnce(&mut Model)) -> Model {
        change(&mut self);
        self
    }

    fn order(self, wanted: u32, path: Path) -> Model {
        let order = Order { wanted, path, go_first: vec!["web-0".into()], ..order() };
        self.with(|model| model.progress.order = Some(order))
    }

    fn deleted(self) -> Model {
        self.with(|model| model.object["metadata"]["deletionTimestamp"] = json!(model.time()))
    }

    fn keda(self) -> Model {
        self.with(|model| model.object["spec"]["scaledBy"] = json!("keda"))
    }

    fn run(mut self, seconds: u64) -> Model {
        for _ in 0..seconds {
            // Kubernetes keeps a slice of its own for a Service with a selector.
            if !self.service["spec"]["selector"].is_null() {
                let labels = json!({SERVICE_LABEL: "web", MANAGER_LABEL: "endpointslice-controller.k8s.io"});
                let endpoints = json!([{"addresses": [], "conditions": {"ready": self.pods[0] > 0}}]);
                self.slices.insert("theirs".into(), json!({"metadata": {"labels": labels}, "endpoints": endpoints}));
            }
            let _ = self.pass();
            // A status that allows a step to zero causes the next pass at once.
            if self.awaits_status {
                let _ = self.pass();
            }
            self.pods = [self.pods[1], self.replicas];
            self.second += 1;
        }
        self
    }

    fn inputs<'a>(&self, object: &'a ScaledService, scaled: &'a Scaled) -> Inputs<'a> {
        let mut deployment = self.deployment.clone();
        deployment["spec"]["replicas"] = self.replicas.into();
        let info = entry::<WorkloadInfo>("web", deployment);
        let change = |n: i64| &self.pod_changes[(n as usize).min(self.pod_changes.len() - 1)];
        let service = scaled.route().map(|_| BoundService {
            info: entry::<ServiceInfo>("web", self.service.clone()),
            slices: self.slices.iter().map(|(name, slice)| entry::<SliceInfo>(name, slice.clone())).collect(),
            endpoints: self.endpoints.clone().map(|endpoints| entry::<EndpointsInfo>("web", endpoints)),
            findings: self.findings.clone(),
        });

        let summary = scaled.route().map(|route| inject::summary("web", &scaled.settings, &route.port));
        let numbered = |n| {
            let mut pod = PodInfo::clone(&pod(&format!("web-{n}"), &format!("10.0.0.{n}"), change(n)));
            pod.sidecar.iter_mut().for_each(|sidecar| sidecar.summary = summary.clone().unwrap_or_default());
            Arc::new(pod)
        };
        let pods: Vec<_> = (0..self.pods[0]).map(numbered).collect();
        let stranded = |pod: &Arc<PodInfo>| Some(Stranded { pod: pod.clone(), cause: self.lost_node? });
        let pods = Pods {
            stranded: pods.iter().filter(|pod| !pod.ready).filter_map(stranded).collect(),
            unreachable: self.unreachable.clone(),
            stall: scaled.stall(&pods, self.time()),
            unbound: Vec::new(),
            all: pods,
        };
        let workload = Workload {
            injection_hash: info.template.clone(),
            info: Some(info),
            hpa_maximum: self.has_hpa.then_some(10),
            has_successor: false,
            namespace_is_terminating: self.namespace_is_terminating,
            sets_deletion_cost: true,
            pinning_budgets: Vec::new(),
        };
        let bound: Vec<_> = service.into_iter().collect();
        let selection = selection(scaled, &bound, &workload, &pods);
        Inputs {
            object,
            scaled,
            workload,
            pods,
            services: Services {
                bound,
                unbound: Vec::new(),
                selection,
                is_shared: false,
                warnings: Vec::new(),
                other_ways: None,
            },
            activators: ListedActivators::new(&activators(&self.activators), scaled),
            network: Network { access: self.access.clone(), copies_policies: Ok(true), gets_handshakes: false },
            startup: self.startup.clone(),
            is_dependency: self.is_dependency,
            needs: Some(Vec::new()),
            health: None,
        }
    }

    /// The plans in the order of `reconcile`.
    fn pass(&mut self) -> kube::Result<()> {
        let object: &ScaledService = &from_value(self.object.clone()).unwrap();
        let scaled = &*entry::<Scaled>("web", self.object.clone());
        let resolution = &match self.resolved.clone() {
            _ if scaled.deleting => Resolution::Deleting,
            Some(binding) => {
                Resolution::Valid(Resolved { binding, additional_routes: Vec::new(), replicas: self.replicas }.into())
            }
            None => {
                let causes = vec![Invalid::new(self.refusal.clone(), "spec", "is invalid")];
                Resolution::Refused(Refused { causes, scale: None })
            }
        };
        let inputs = &self.inputs(object, scaled);
        let replicas = scaled.status.binding.as_ref().map(|_| self.replicas);
        let phase = match Phase::of(object, scaled, resolution) {
            Phase::Steady(phase) => phase,
            Phase::Changing(change) => {
                let result = self.carry_out(|latest| Handover { inputs, latest, resolution, replicas }.plan(&change));
                if result.is_err() && self.failing.1 == 403 {
                    let latest = &self.latest();
                    let writes = Handover { inputs, latest, resolution, replicas }.after_failure("denied");
                    writes.into_iter().for_each(|write| _ = self.write(write, latest.now));
                }
                return Ok(());
            }
        };
        let recorded = self.carry_out(|_| record::plan(inputs, resolution));
        if matches!(recorded, Ok(Object::Changed)) {
            return self.pass();
        }
        let routing =
            self.run_with_probe(|latest, passed| route::plan(inputs, latest, phase, passed), Routing::AwaitsProbe);
        self.carry_out(|latest| super::outside::plan(inputs, latest, replicas))?;
        let scaling = self
            .run_with_probe(|latest, passed| replicas::plan(inputs, latest, replicas, passed), Scaling::AwaitsProbe);
        self.awaits_status = matches!(scaling, Ok(Scaling::AwaitsStatus));
        let replica_failure = inputs.workload.info.as_ref().unwrap().replica_failure.clone();
        self.carry_out(|latest| creation::plan(inputs, latest, replicas))?;
        let symptoms = &Symptoms { replica_failure, listening: None };
        let fallback = self.carry_out(|latest| fallback::plan(inputs, latest, symptoms));
        let nodes = self.carry_out(|latest| super::nodes::plan(inputs, latest));
        let latest = &self.latest();
        let observed = Observed { inputs, latest, replicas, symptoms };
        let steps = Steps { unbound: recorded.map(drop), routing, scaling, fallback, nodes };
        let writes = report::plan(observed, resolution, steps)?.writes;
        writes.into_iter().chain(endpoints::writes(inputs)).try_for_each(|write| self.write(write, latest.now))
    }

    fn time(&self) -> Timestamp {
        Timestamp::from_second(self.second as i64).unwrap()
    }

    fn latest(&self) -> Latest {
        Latest {
            progress: self.progress.clone(),
            now: self.began + Duration::from_secs(self.second),
            time: self.time(),
        }
    }

    fn carry_out<T>(&mut self, planner: impl FnOnce(&Latest) -> Plan<T>) -> kube::Result<T> {
        let latest = self.latest();
        let plan = planner(&latest);
        plan.writes.into_iter().try_for_each(|write| self.write(write, latest.now))?;
        Ok(plan.outcome)
    }

    fn run_with_probe<T: PartialEq>(
        &mut self,
        planner: impl Fn(&Latest, bool) -> Plan<T>,
        awaits_probe: T,
    ) -> kube::Result<T> {
        let probe_passed = planner(&self.latest(), false).outcome == awaits_probe && self.activators_listen;
        self.carry_out(|latest| planner(latest, probe_passed))
    }

    /// Applies one write, and checks the rules that hold after any of them.
    fn write(&mut self, write: Write, now: Instant) -> kube::Result<()> {
        if !matches!(write, Write::Progress(_) | Write::Event(_) | Write::DeletionCost(..)) {
            self.calls += 1;
            let is_forbidden = self.failing.0 == (0..0) && self.failing.1 == 403 && matches!(write, Write::Replicas(_));
            let is_denied = self.denies_record && matches!(write, Write::Metadata(_));
            if self.failing.0.contains(&self.calls) || is_forbidden || is_denied {
                let code = if is_denied { 403 } else { self.failing.1 };
                let status = json!({"status": "Failure", "code": code, "reason": "", "message": ""});
                return Err(kube::Error::Api(from_value(status).unwrap()));
            }
        }
        if !matches!(write, Write::Metadata(_) | Write::Status(_) | Write::Event(_) | Write::Progress(_)) {
            assert_eq!(self.object["metadata"]["finalizers"], json!(["other", "zeroscale.dev/restore"]));
            assert!(self.object["status"]["binding"].is_object(), "a write before the binding is stored");
        }
        let had_own_slices = self.has_own_slices();
        let text = match write {
            Write::Metadata(patch) => {
                merge(&mut self.object, &patch);
                let finalizers = patch["metadata"]["finalizers"].as_array();
                finalizers.map(|all| if all.len() == 1 { "-finalizer" } else { "+finalizer" }.into())
            }
            Write::Status(status) => {
                let old = std::mem::replace(&mut self.object["status"], json!(status));
                (old["binding"] != json!(status.binding)).then(|| "binding".into())
            }
            Write::Event(event) => {
                self.events.push(event.reason);
                None
            }
            Write::Service(_, patch) => {
                merge(&mut self.service, &patch);
                let selector = &self.service["spec"]["selector"];
                assert!(selector["app"].is_string() || (selector.is_null() && had_own_slices));
                Some(if selector.is_null() { "-selector" } else { "+selector" }.into())
            }
            Write::Endpoints(endpoints) => {
                self.endpoints = Some(json!(endpoints));
                None
            }
            Write::DeleteEndpoints(_) => {
                self.endpoints = None;
                Some("-endpoints".into())
            }
            Write::DeletePod(pod, _) => {
                let has_fallback = self.object["status"]["sidecarFallback"].is_object();
                let is_stateful = self.object["spec"]["scaleTargetRef"]["kind"] == "StatefulSet";
                assert!(has_fallback || is_stateful || self.lost_node.is_some(), "the replacement would get a sidecar");
                self.pod_changes = vec![json!({"spec": {"containers": []}})];
                Some(format!("-pod {}", pod.name))
            }
            Write::Slice(slice) => {
                let new = json!(slice);
                for old in self.slices.values().filter(|old| old["ports"] == new["ports"]) {
                    let returning =
                        addresses(old, "terminating").find(|it| addresses(&new, "ready").any(|own| own == *it));
                    assert_eq!(returning, None, "a terminating endpoint becomes ready");
                }
                self.slices.insert(slice.name_any(), new);
                // A terminating endpoint is in brackets.
                let text = |to: &Endpoint| match to.conditions.as_ref().unwrap() {
                    conditions if conditions.ready == Some(true) => Some(to.addresses[0].clone()),
                    conditions if conditions.terminating == Some(true) => Some(format!("({})", to.addresses[0])),
                    _ => None,
                };
                let listed: Vec<_> = slice.endpoints.iter().filter_map(text).collect();
                (!listed.is_empty()).then(|| format!("slice {}", listed.join(" ")))
            }
            Write::DeleteSlice(name) => {
                let old = self.slices.remove(&*name.name).unwrap();
                let was_used = addresses(&old, "ready").chain(addresses(&old, "terminating")).next().is_some();
                if name.name.contains("zeroscale") { was_used.then(|| "-ours".into()) } else { Some("-theirs".into()) }
            }
            Write::DeletionCost(pod, cost) => Some(format!("cost {} {}", pod.name, cost.unwrap())),
            Write::Replicas(replicas) => {
                let spec = &self.object["spec"];
                let grace = if spec["pausedReplicas"] == 0 || spec["paused"] == true { 2 } else { GRACE };
                let has_no_callers = spec["service"].is_null() || self.progress.releasing_since.is_some();
                let is_proxied = self.proxied.is_some_and(|since| self.second - since >= grace);
                assert!(
                    replicas > 0 || has_no_callers || (is_proxied && self.activators_listen),
                    "an early step to zero"
                );
                let policy = &self.deployment["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"];
                let is_accepted = spec["acknowledge"].to_string().contains("deletes-claims");
                assert!(replicas >= self.replicas || policy != "Delete" || is_accepted, "a claim is deleted");
                let is_handed_back = self.progress.releasing_since.is_some();
                let is_announced = self.object["status"]["keepsReplicas"].is_null();
                assert!(
                    replicas > 0 || is_handed_back || is_announced,
                    "the next leader would take our zero for a stop"
                );
                self.replicas = replicas;
                Some(format!("replicas {replicas}"))
            }
            Write::ShareReplicas(replicas) => Some(format!("share {replicas}")),
            Write::Progress(update) => {
                update(&mut self.progress, now);
                None
            }
        };
        let has_ready = |slice: &&Value| slice["endpoints"].to_string().contains(r#""ready":true"#);
        let is_proxied = self.slices.values().filter(has_ready).all(|slice| slice["ports"][0]["port"] == 20000);
        let is_ours = self.progress.releasing_since.is_none() && (had_own_slices || self.has_own_slices());
        assert!(!is_ours || self.slices.values().any(|it| has_ready(&it)), "no endpoint is ready");
        self.proxied = is_proxied.then(|| self.proxied.unwrap_or(self.second));
        self.log.extend(text.map(|text| (self.second, text)));
        Ok(())
    }

    fn has_own_slices(&self) -> bool {
        self.slices.keys().any(|name| name != "theirs")
    }

    /// The writes of the next 70 s, each after the seconds until then.
    fn timeline(self) -> String {
        let began = self.second;
        let writes: Vec<_> = self.run(70).log.iter().map(|(at, text)| format!("{}: {text}", at - began)).collect();
        writes.join(", ")
    }

    fn ready(&self) -> &Value {
        &self.object["status"]["conditions"][0]["reason"]
    }
}

/// Checks each case's writes. Then fails each of its calls in turn: the passes after that must
/// keep the rules of [`Model::write`], and end in the same state.
fn check<const N: usize>(cases: [(&str, Model, &str); N]) {
    for (case, model, expected) in cases {
        assert_eq!(model.clone().timeline(), expected, "{case}");
        let state = |end: Model| {
            let finalizers = &end.object["metadata"]["finalizers"];
            let status = &end.object["status"];
            // A slice's name depends on which others there were when it was created.
            let slices = end.slices.values().map(|slice| json!([slice["ports"], slice["endpoints"]]).to_string());
            let slices: BTreeSet<_> = slices.collect();
            json!([finalizers, status["binding"], status["path"], end.ready(), end.service, slices, end.replicas])
        };
        let end = model.clone().run(70);
        for call in 1..=end.calls {
            let resumed = model.clone().with(|model| model.failing.0 = call..call + 1).run(70);
            assert_eq!(state(resumed), state(end.clone()), "{case}, after call {call} failed");
        }
    }
}

#[test]
fn adoption_stores_the_finalizer_and_writes_slices_before_it_removes_the_selector() {
    let adopted = "0: +finalizer, 1: binding, 2: slice 10.0.1.1, 2: -selector, 3: -endpoints, 3: -theirs";
    let no_selector = Model::new().with(|model| model.service["spec"]["selector"] = Value::Null);
    check([
        ("a selector", Model::new(), adopted),
        ("no selector", no_selector, "0: +finalizer, 1: binding, 2: slice 10.0.1.1"),
        ("closed ports", Model::new().with(|model| model.activators_listen = false), "0: +finalizer, 1: binding"),
        ("never valid", Model::new().order(0, Activator).with(|model| model.resolved = None), ""),
    ]);
    // The Service has led to the activators alone since second 4.
    assert_eq!([6, 7].map(|seconds| Model::new().run(seconds).ready().clone()), ["Pending", "Managed"]);
}

#[test]
fn release_restores_the_replicas_then_the_selector_and_removes_our_slices_last() {
    let zero = || Model::at(0, Activator);
    let rebound = |change: fn(&mut Binding)| zero().with(|model| change(model.resolved.as_mut().unwrap()));
    let no_selector = Model::at(2, Direct).with(|model| model.service["metadata"]["annotations"] = json!({}));
    let has_hpa = Model::at(1, Direct).with(|model| model.has_hpa = true);
    check([
        ("at zero", zero().deleted(), "0: replicas 2, 2: +selector, 3: -ours, 5: -finalizer"),
        ("running", Model::at(2, Direct).deleted(), "0: +selector, 1: -ours, 1: -ours, 3: -finalizer"),
        ("an HPA", has_hpa.deleted(), "0: +selector, 1: -ours, 1: -ours, 3: -finalizer"),
        ("KEDA at zero", zero().keda().deleted(), "0: +selector, 1: -ours, 1: -finalizer"),
        ("no selector", no_selector.deleted(), "0: +selector, 1: -ours, 1: -ours, 3: -finalizer"),
        ("grown since", Model::at(5, Direct).deleted(), "0: +selector, 1: -ours, 1: -ours, 3: -finalizer"),
        ("never bound", Model::new().deleted(), ""),
        ("now a worker", rebound(|new| new.route = None), "0: replicas 2, 2: +selector, 3: -ours, 5: binding"),
        ("another target", rebound(|new| new.target.name = "b".into()), "0: replicas 2, 0: binding, 1: replicas 0"),
    ]);
    let without_pods =
        |seconds| (0..seconds).fold(zero().deleted(), |model, _| model.with(|model| model.pods = [0; 2]).run(1));
    assert_eq!([60, 61].map(|seconds| without_pods(seconds).log.pop().unwrap().1), ["replicas 2", "+selector"]);
}

#[test]
fn a_path_switch_adds_the_new_side_before_it_marks_the_old_one_as_terminating() {
    check([
        ("to the pods", Model::at(2, Activator).order(2, Direct), "0: slice 10.0.0.0 10.0.0.1, 0: slice (10.0.1.1)"),
        (
            "to the activators",
            Model::at(2, Direct).order(2, Activator),
            "0: -ours, 0: slice 10.0.1.1, 0: slice (10.0.0.0) (10.0.0.1)",
        ),
        (
            "back to the pods, one of which is new",
            Model::at(2, Direct).order(3, Activator).run(5).with(|model| model.log.clear()).order(3, Direct),
            "0: -ours, 0: slice 10.0.0.0 10.0.0.1 10.0.0.2, 0: slice (10.0.1.1)",
        ),
        (
            "no pod yet",
            Model::at(0, Activator).order(1, Direct),
            "0: replicas 1, 2: slice 10.0.0.0, 2: slice (10.0.1.1)",
        ),
        ("KEDA", Model::at(2, Direct).keda(), "0: -ours, 0: slice 10.0.1.1, 0: slice (10.0.0.0) (10.0.0.1)"),
        ("no order after a restart", Model::at(2, Direct).with(|model| model.progress = Progress::default()), ""),
    ]);
}

#[test]
fn the_last_pod_goes_only_after_the_activators_have_been_in_the_path_for_the_grace_period() {
    let idle = |path| Model::at(1, path).order(0, Activator);
    check([
        ("from the pods", idle(Direct), "0: -ours, 0: slice 10.0.1.1, 0: slice (10.0.0.0), 5: replicas 0, 7: -ours"),
        ("from the activators", idle(Activator), "0: replicas 0"),
        ("a new leader", idle(Activator).with(|model| model.progress.proxied_since = None), "5: replicas 0"),
        ("an invalid edit", idle(Activator).with(|model| model.resolved = None), "0: replicas 0"),
        ("closed ports", idle(Activator).with(|model| model.activators_listen = false), ""),
        ("KEDA", idle(Activator).keda(), ""),
        ("an HPA", idle(Activator).with(|model| model.has_hpa = true), ""),
        ("an HPA at zero", Model::at(0, Activator).with(|model| model.has_hpa = true), "0: replicas 1"),
        ("not the last pod", Model::at(2, Activator).order(1, Activator), "0: cost web-0 -1001, 0: replicas 1"),
    ]);
}

#[test]
fn a_step_to_zero_is_announced_until_the_pods_without_a_sidecar_stop_or_a_request_calls_it_off() {
    let bare = json!({"metadata": {"annotations": null}, "spec": {"containers": [{"name": "app"}]}});
    let is_announced = |model: &Model| model.object["status"]["sleepAnnounced"].is_string();
    let running = Model::at(1, Activator).with(|model| model.pod_changes = vec![bare]).run(1);
    assert!(!is_announced(&running));

    let announced = running.order(0, Activator).run(1);
    assert!(is_announced(&announced));
    check([("without a sidecar", announced.clone(), "3: replicas 0")]);
    let called_off = announced.clone().order(1, Activator).run(1);
    assert!(!is_announced(&called_off));
    assert_eq!(called_off.timeline(), "");

    let stopping = announced.run(4).order(1, Activator).with(|model| model.pods = [1; 2]);
    assert_eq!(stopping.replicas, 0);
    assert!(is_announced(&stopping.clone().run(1)));
    assert!(!is_announced(&stopping.run(5)));
    assert!(!is_announced(&Model::at(1, Activator).order(0, Activator).run(1)), "with a sidecar");
}

#[test]
fn a_failure_to_route_restarts_the_grace_period_but_does_not_delay_a_wake_up() {
    let denied = |model: Model| {
        model.with(|model| {
            model.slices = BTreeMap::new();
            model.failing = (1..2, 403);
        })
    };
    let waking = denied(Model::at(0, Activator).order(1, Activator));
    assert_eq!(waking.clone().run(1).ready(), "WriteDenied");
    assert_eq!(waking.timeline(), "0: replicas 1, 1: slice 10.0.1.1");
    assert_eq!(denied(Model::at(1, Activator).order(0, Activator)).timeline(), "0: slice 10.0.1.1, 5: replicas 0");
}
