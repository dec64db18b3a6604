//! Carries out one step for one pod. Each write holds only if the pod is still as the plan saw it.

use super::annotations;
use super::plan::{self, Goal, Lowering, Step};
use http::Request;
use http_proxy::client::simple::{SimpleClient, read_body};
use http_proxy::warm_up::{Target, WarmUp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch};
use kube::{Api, ResourceExt};
use kube_api::cache::Key;
use kube_api::client::calls::{code, found, patch_params};
use kube_api::client::errors::message;
use kube_api::names::{DOZE_AGENT, DOZE_AGENT_PORT};
use kube_api::pod::Pod;
use kube_api::resource::spec::PortRef;
use kube_checks::context::Context;
use kube_checks::stranded;
use kube_watch::cluster::pod::PodInfo;
use kube_watch::cluster::scaled::Scaled;
use kube_watch::doze::{self, Dozing, Record, Report, Requests};
use policy::scaling::doze::reason;
use runtime::cgroup::problem;
use serde_json::json;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const AFTER_CONFLICT: Duration = Duration::from_millis(100);
const RETRY: Duration = Duration::from_secs(2);
const AGENT_POLL: Duration = Duration::from_millis(200);
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the node's agent may be silent before we go on without it. This is long enough for the agent to restart.
const AGENT_WAIT: Duration = Duration::from_secs(10);
const USAGE_POLL: Duration = Duration::from_secs(10);
const REPORT_BYTES_MAX: usize = 64 << 10;

/// Repeats the step forever. The caller cancels it once the step's effect shows in the cache.
pub(super) async fn repeat(context: Arc<Context>, pod: Arc<PodInfo>, step: Step, goal: Goal) {
    let steps = Steps { context: &context, pod: &pod };
    loop {
        match steps.run(&step, goal).await {
            Err(error) if code(&error) == Some(409) => sleep(AFTER_CONFLICT).await,
            Err(error) => {
                tracing::warn!(pod = %pod.name, error = message(&error), "a step of a doze failed; retrying");
                sleep(RETRY).await;
            }
            Ok(()) => sleep(RETRY).await,
        }
    }
}

struct Steps<'a> {
    context: &'a Context,
    pod: &'a PodInfo,
}

impl Steps<'_> {
    async fn run(&self, step: &Step, goal: Goal) -> kube::Result<()> {
        let record = self.pod.doze.as_ref().map(|dozing| &dozing.record);
        match (step, record) {
            (Step::Begin, old) => self.begin(old).await,
            (Step::Write(new), _) => self.write(new.as_deref()).await,
            (Step::MarkWoken, Some(old)) => {
                self.write(Some(&Record { woke: Some(MicroTime(Timestamp::now())), ..old.clone() })).await
            }
            (Step::Measure, Some(old)) => self.measure(old).await,
            (Step::Resize(requests), Some(old)) => self.resize_or_record_refusal(requests, old, goal).await,
            (Step::Watch, Some(old)) => self.watch(old).await,
            (_, None) => Ok(()),
        }
    }

    async fn begin(&self, old: Option<&Record>) -> kube::Result<()> {
        let Some(fresh) = self.unchanged().await? else { return Ok(()) };
        // A pod that has not finished waking may still have its lowered requests.
        let original = match old {
            Some(old) => old.original.clone(),
            None => fresh.spec.as_ref().map(doze::requests).unwrap_or_default(),
        };
        self.write_on(&fresh, Some(&Record::new(self.pod.uid.clone(), original, MicroTime(Timestamp::now())))).await
    }

    async fn resize_or_record_refusal(&self, requests: &Requests, old: &Record, goal: Goal) -> kube::Result<()> {
        match self.resize(requests).await {
            // A cluster without in-place resize responds with 404.
            Err(error) if matches!(code(&error), Some(400 | 403 | 404 | 422)) => {
                let new = plan::after_refusal(old, goal, &message(&error), Timestamp::now());
                // A record that stays the same would hide the refusal, so the caller gets the error to log.
                if new == *old { Err(error) } else { self.write(Some(&new)).await }
            }
            result => result,
        }
    }

    /// Polls the pod's memory usage once, and updates the record if the usage has outgrown its allowance.
    async fn watch(&self, old: &Record) -> kube::Result<()> {
        sleep(USAGE_POLL).await;
        let Some(report) = self.report().await else { return Ok(()) };
        let Some(new) = plan::after_usage(old, report.total(), Timestamp::now()) else { return Ok(()) };
        self.write(Some(&new)).await
    }

    fn api(&self) -> Api<Pod> {
        self.context.api(&self.pod.name)
    }

    /// The pod as the API server has it, unless its doze has changed since the plan.
    async fn unchanged(&self) -> kube::Result<Option<Pod>> {
        let Some(fresh) = found(self.api().get(&self.pod.name.name).await)? else { return Ok(None) };
        let dozing = match (&fresh.spec, &fresh.status) {
            (Some(spec), Some(status)) => Dozing::new(&fresh.metadata, spec, status),
            _ => None,
        };
        let is_same = fresh.uid().as_ref() == Some(&self.pod.uid) && dozing.as_ref() == self.pod.doze.as_deref();
        Ok(is_same.then_some(fresh))
    }

    /// Stores `record` in the pod's annotations. `None` removes the record.
    async fn write(&self, record: Option<&Record>) -> kube::Result<()> {
        let Some(fresh) = self.unchanged().await? else { return Ok(()) };
        self.write_on(&fresh, record).await
    }

    async fn write_on(&self, fresh: &Pod, record: Option<&Record>) -> kube::Result<()> {
        let annotations = annotations::patch(&fresh.metadata, record, self.context.config.doze.do_not_disrupt);
        let patch = json!({"metadata": {"resourceVersion": fresh.resource_version(), "annotations": annotations}});
        self.context.patch::<Pod>(&self.pod.name, patch).await
    }

    async fn resize(&self, requests: &Requests) -> kube::Result<()> {
        let Some(fresh) = self.unchanged().await? else { return Ok(()) };
        let containers = requests.iter().map(|(name, own)| json!({"name": name, "resources": {"requests": own}}));
        let metadata = json!({"resourceVersion": fresh.resource_version()});
        let containers = Vec::from_iter(containers);
        let patch = Patch::Strategic(json!({"metadata": metadata, "spec": {"containers": containers}}));
        self.api().patch_subresource("resize", &self.pod.name.name, &patch_params(), &patch).await.map(drop)
    }

    /// Fetches the pod's report from the agent on its node. No agent is asked about another node's pods.
    async fn report(&self) -> Option<Report> {
        let namespace = self.context.config.doze.agent_namespace.as_ref()?;
        let neighbours = self.context.cluster.pods.find(Key::node(self.pod.node.as_ref()?));
        let is_agent = |pod: &PodInfo| *pod.name.namespace == **namespace && pod.service_account == DOZE_AGENT;
        let agent = neighbours.iter().find(|pod| is_agent(pod) && !pod.terminating && !pod.finished)?;
        let exchange = async {
            let address = SocketAddr::new(*agent.ips.first()?, DOZE_AGENT_PORT).to_string();
            let mut client = SimpleClient::connect(&address).await.ok()?;
            let response = client.send(Request::get(format!("/pods/{}", self.pod.uid))).await.ok()?;
            serde_json::from_slice(&read_body(response, REPORT_BYTES_MAX).await.ok()?).ok()
        };
        timeout(AGENT_TIMEOUT, exchange).await.ok()?
    }

    /// Waits for the report of the reclaim that `record` asks for, for as long as the agent responds. The error is a
    /// message for users.
    async fn await_reclaim(&self, record: &Record) -> Result<Report, &'static str> {
        if self.context.config.doze.agent_namespace.is_none() {
            return Err("the chart value doze.agent.enabled is not set");
        }
        let mut heard = Instant::now();
        while heard.elapsed() < AGENT_WAIT {
            sleep(AGENT_POLL).await;
            match self.report().await {
                Some(report) if report.reclaimed == record.reclaim => return Ok(report),
                Some(_) => heard = Instant::now(),
                None => {}
            }
        }
        Err("no agent responds on the pod's node")
    }

    /// Waits for the reclaim, warms the app up, and records how far the pod's requests can be lowered. If the warm-up
    /// has undone the first reclaim, the record asks for a second one instead.
    async fn measure(&self, old: &Record) -> kube::Result<()> {
        let Some(scaled) = self.context.cluster.services_of(self.pod).next() else { return Ok(()) };
        let reclaimed = self.await_reclaim(old).await;
        let Some(fresh) = self.unchanged().await? else { return Ok(()) };
        let (report, problems) = match reclaimed {
            Err(cause) => (None, problem(reason::NO_AGENT, format!("no memory is given back, because {cause}"))),
            Ok(report) => {
                let mut problems = report.problems.clone();
                if let Some(warm_up) = self.warm_up(&scaled, &fresh)
                    && let Err(message) = warm_up.send(report.processes).await
                {
                    problems.insert(reason::WARM_UP_FAILED.to_owned(), message);
                }
                // The usage from before the warm-up would be too low to base a memory request on.
                let Some(warmed) = self.report().await else { return Ok(()) };
                (Some(Report { usage: warmed.usage, ..report }), problems)
            }
        };
        let report = report.as_ref();
        let node = self.pod.node.as_deref().unwrap_or_default();
        if let Some(second) = report.and_then(|report| plan::after_warm_up(old, report, Timestamp::now())) {
            return self.write(Some(&second)).await;
        }
        let lowering = Lowering {
            spec: &fresh.spec.clone().unwrap_or_default(),
            obstacle: self.obstacle(&scaled, &fresh).await,
            ranges: &self.context.caches.limit_ranges.find(Key::label(&self.pod.name.namespace, None)),
            report,
            cap: super::node_cap(self.context, node, report.map_or(0, |report| report.swap)),
        };
        self.write(Some(&lowering.apply(Record { problems, ..old.clone() }))).await
    }

    fn warm_up(&self, scaled: &Scaled, fresh: &Pod) -> Option<WarmUp> {
        let route = scaled.route()?;
        let app_port = self.pod.app_port(&route.port.target_port)?;
        let mut paths = scaled.settings.revision.doze_warm.clone();
        if paths.is_empty() {
            paths.push(self.readiness_path(fresh, app_port)?);
        }
        let host = format!("{}.{}.svc", route.service, scaled.name.namespace);
        let ip = *self.pod.ips.first()?;
        let mut target = Target::Address(SocketAddr::new(ip, app_port), None);
        // The warm-up goes through the sidecar only if that has a secret. A sidecar without one would count the
        // warm-up as traffic, and so wake the service.
        if let Some(sidecar) = self.pod.sidecar_for(&route.port.target_port)
            && let Some(Ok(secret)) = sidecar.secret.as_deref().map(str::parse)
        {
            target = Target::Address(SocketAddr::new(ip, sidecar.port), Some(secret));
        }
        Some(WarmUp { target, host, paths })
    }

    /// Returns the path of the HTTP readiness probe on the app's port.
    fn readiness_path(&self, fresh: &Pod, app_port: u16) -> Option<String> {
        let containers = fresh.spec.as_ref()?.containers.iter();
        let mut probes = containers.filter_map(|container| container.readiness_probe.clone()?.http_get);
        let probe = probes.find(|probe| self.pod.app_port(&PortRef::from(&probe.port)) == Some(app_port))?;
        Some(format!("/{}", probe.path.unwrap_or_default().trim_start_matches('/')))
    }

    /// Returns why the pod's resource requests must not be lowered. Most causes would keep the pod from being replaced
    /// if it woke on a full node.
    async fn obstacle(&self, scaled: &Scaled, fresh: &Pod) -> Option<String> {
        let target = &scaled.status.binding.as_ref()?.target;
        let cause = if fresh.status.as_ref()?.qos_class.as_deref() == Some("Guaranteed") {
            "the pod's QoS class is Guaranteed, and cannot change"
        } else if !stranded::is_replaceable(self.pod) {
            "only a ReplicaSet can replace a pod that wakes on a full node"
        } else if self.context.caches.workload(&scaled.name, target).is_some_and(|workload| !workload.may_surge) {
            "the Deployment's strategy allows no second pod to replace one that wakes on a full node"
        } else if scaled.runs_once() {
            "the app runs once, so no second pod may replace one that wakes on a full node"
        } else if self.pod.has_own_deletion_cost() {
            "the pod has a deletion cost of its own"
        } else {
            return self.vertical_autoscaler(scaled).await;
        };
        Some(cause.to_owned())
    }

    /// Returns an obstacle unless it is certain that no VerticalPodAutoscaler manages the workload's requests.
    async fn vertical_autoscaler(&self, scaled: &Scaled) -> Option<String> {
        let target = &scaled.status.binding.as_ref()?.target;
        let kind = GroupVersionKind::gvk("autoscaling.k8s.io", "v1", "VerticalPodAutoscaler");
        let client = self.context.cluster.client.clone();
        let resource = ApiResource::from_gvk(&kind);
        let api = Api::<DynamicObject>::namespaced_with(client, &scaled.name.namespace, &resource);
        let manages = |vpa: DynamicObject| {
            let spec = &vpa.data["spec"];
            let managed = &spec["targetRef"];
            managed["kind"] == *target.kind
                && managed["name"] == *target.name
                && spec["updatePolicy"]["updateMode"] != "Off"
        };
        match found(api.list(&Default::default()).await) {
            Ok(all) => all?.into_iter().any(manages).then(|| "a VerticalPodAutoscaler manages them".to_owned()),
            Err(error) => Some(format!("VerticalPodAutoscalers cannot be listed: {:.300}", message(&error))),
        }
    }
}
