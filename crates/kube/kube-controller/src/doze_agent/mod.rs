//! The node agent: pages out the pods of its node whose annotation asks for it, and reports their memory.
//!
//! It takes no commands and writes nothing to the API. Its port only serves `GET /pods/UID`.

mod cgroups;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use http_proxy::server::side;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube_api::cache::{Cache, Entry, Key};
use kube_api::client::Clients;
use kube_api::name::Name;
use kube_api::names;
use kube_api::pod::Pod;
use kube_api::watch::Watch;
use kube_watch::doze::{Record, Report};
use parking_lot::Mutex;
use policy::scaling::doze::reason;
use runtime::cgroup::{Cgroup, problem, swap_bytes};
use runtime::config::env::Env;
use runtime::net::listen::listen;
use runtime::shutdown::Shutdown;
use std::collections::{BTreeMap, HashMap};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;

/// How many *reclaims*, each of which pages out one pod, run at a time. More would only share the disk.
const RECLAIMS_MAX: usize = 2;

#[derive(Clone, Debug)]
pub struct Options {
    node: String,
    /// Where the node's cgroup tree is mounted.
    root: PathBuf,
    /// Whether a reclaim lifts a swap limit of 0, which the kubelet's `NoSwap` sets, while it runs.
    overrides_no_swap: bool,
}

impl Options {
    /// From the environment; errors are collected in `env`.
    pub fn read(env: &mut Env) -> Options {
        let node = env.required("NODE_NAME");
        let root = env.required("ZEROSCALE_DOZE_CGROUP_ROOT").into();
        Options { node, root, overrides_no_swap: env.flag("ZEROSCALE_DOZE_OVERRIDE_NO_SWAP") }
    }
}

/// What is kept of each of the node's pods: nothing, unless it dozes.
#[derive(PartialEq)]
struct NodePod(Option<DozingPod>);

#[derive(Clone, PartialEq)]
struct DozingPod {
    uid: String,
    /// When the controller asked to page the pod out. With `None`, the agent only reports the pod's memory.
    reclaim: Option<MicroTime>,
    /// The IDs of the containers, by name. Our sidecar is left out, since every request needs it.
    containers: BTreeMap<String, String>,
}

impl Entry for NodePod {
    type Object = Pod;

    fn new(_: Name, pod: Pod, _: Option<&NodePod>) -> NodePod {
        let Some(record) = Record::read(&pod.metadata) else { return NodePod(None) };
        if record.woke.is_some() || pod.metadata.deletion_timestamp.is_some() {
            return NodePod(None);
        }
        let mut containers = BTreeMap::new();
        for container in pod.status.and_then(|status| status.container_statuses).unwrap_or_default() {
            if container.name != names::SIDECAR
                && let Some(id) = container.container_id
            {
                containers.insert(container.name, id);
            }
        }
        NodePod(Some(DozingPod { uid: record.uid, reclaim: record.reclaim, containers }))
    }

    fn keys(&self) -> Vec<Key> {
        if self.0.is_some() { vec![dozing_key()] } else { Vec::new() }
    }
}

/// The key under which the cache indexes all dozing pods.
fn dozing_key() -> Key {
    Key::new(())
}

/// The work on one pod. Dropping it stops a reclaim.
struct Work {
    pod: DozingPod,
    cgroups: BTreeMap<String, Cgroup>,
    /// The result of the last reclaim.
    result: Arc<Mutex<Report>>,
    _reclaim: JoinSet<()>,
}

struct Agent {
    options: Options,
    pods: Cache<NodePod>,
    /// By the pod's UID.
    work: Mutex<HashMap<String, Work>>,
    /// A reclaim holds one permit while it runs.
    turns: Arc<Semaphore>,
}

/// Runs the agent. It has no orderly end, because its next start repairs what a sudden one leaves.
///
/// # Errors
/// If it has no port, service account or cgroup tree.
pub fn run(options: Options) -> BoxFuture<'static, Result<(), String>> {
    Box::pin(async move {
        let port = names::DOZE_AGENT_PORT;
        let listener =
            listen((Ipv6Addr::UNSPECIFIED, port).into()).or_else(|_| listen((Ipv4Addr::UNSPECIFIED, port).into()));
        let listener = listener.map_err(|error| format!("cannot listen on port {port}: {error}"))?;
        let pods = Watch::of::<Pod>(Clients::in_cluster("--doze-agent")?.watch_client);
        let found: Vec<_> = cgroups::all(&options.root).into_iter().flat_map(Cgroup::open).collect();
        if found.is_empty() {
            return Err(format!("ZEROSCALE_DOZE_CGROUP_ROOT: {} has no memory cgroups", options.root.display()));
        }
        // An earlier agent may have died during a reclaim, with a swap limit still raised.
        found.iter().for_each(Cgroup::restore_swap_limit);
        let selector = format!("spec.nodeName={}", options.node);
        let changed = Notify::new();
        let turns = Arc::new(Semaphore::new(RECLAIMS_MAX));
        let agent = Arc::new(Agent { options, pods: Cache::default(), work: Mutex::default(), turns });
        let serving = agent.clone();
        let respond = move |request: Request<_>| std::future::ready(serving.respond(request.uri().path()));
        let follow = async {
            loop {
                changed.notified().await;
                agent.update_work();
            }
        };
        tokio::select! {
            () = agent.pods.follow(pods.with_fields(selector), |_, _| changed.notify_one()) => {}
            () = side::serve(listener, Shutdown::new(), respond) => {}
            () = follow => {}
        }
        Err("the agent's watch or port has ended".to_owned())
    })
}

impl Agent {
    /// Drops the work on pods that have woken or changed, and starts it on those that have none.
    fn update_work(&self) {
        let mut pods: Vec<_> = self.pods.find(dozing_key()).iter().filter_map(|pod| pod.0.clone()).collect();
        let mut work = self.work.lock();
        work.retain(|_, work| pods.contains(&work.pod));
        pods.retain(|pod| !work.contains_key(&pod.uid));
        if pods.is_empty() {
            return;
        }
        let tree = cgroups::all(&self.options.root);
        for pod in pods {
            work.insert(pod.uid.clone(), self.start_work(pod, &tree));
        }
    }

    fn start_work(&self, pod: DozingPod, tree: &[PathBuf]) -> Work {
        let mut cgroups = BTreeMap::new();
        for (container, id) in &pod.containers {
            if let Some(cgroup) = cgroups::find(tree, &pod.uid, id) {
                cgroups.insert(container.clone(), cgroup);
            }
        }
        let result = Arc::<Mutex<Report>>::default();
        let mut task = JoinSet::new();
        if let Some(requested_at) = pod.reclaim.clone() {
            let reclaiming = reclaim(cgroups.values().cloned().collect(), self.options.overrides_no_swap);
            let turns = self.turns.clone();
            let result = result.clone();
            task.spawn(async move {
                let _turn = turns.acquire().await;
                let report = reclaiming.await;
                *result.lock() = Report { reclaimed: Some(requested_at), ..report };
            });
        }
        Work { pod, cgroups, result, _reclaim: task }
    }

    fn report(&self, uid: &str) -> Option<Report> {
        let work = self.work.lock();
        let Work { cgroups, result, .. } = work.get(uid)?;
        Some(Report {
            usage: cgroups.iter().filter_map(|(name, cgroup)| Some((name.clone(), cgroup.usage().ok()?))).collect(),
            processes: cgroups.values().map(Cgroup::processes).max().unwrap_or(0),
            swap: swap_bytes(),
            has_swap_share: cgroups.values().any(Cgroup::has_swap_share),
            ..result.lock().clone()
        })
    }

    fn respond(&self, path: &str) -> Response<Full<Bytes>> {
        let (status, body) = match path.strip_prefix("/pods/").and_then(|uid| self.report(uid)) {
            Some(report) => (StatusCode::OK, serde_json::to_vec(&report).unwrap_or_default()),
            None if path != "/healthz" => (StatusCode::NOT_FOUND, Vec::new()),
            None if self.pods.is_synced() => (StatusCode::OK, Vec::new()),
            None => (StatusCode::SERVICE_UNAVAILABLE, Vec::new()),
        };
        let mut response = Response::new(Full::from(body));
        *response.status_mut() = status;
        response
    }
}

async fn reclaim(cgroups: Vec<Cgroup>, overrides_no_swap: bool) -> Report {
    if cgroups.is_empty() {
        let message = "the agent finds no cgroup of the pod; check the chart value doze.agent.cgroupPath".to_owned();
        return Report { problems: problem(reason::NO_CGROUP, message), ..Report::default() };
    }
    let mut report = Report { is_paged_out: true, ..Report::default() };
    for cgroup in cgroups {
        let reclaimed = cgroup.reclaim(overrides_no_swap).await;
        let path = cgroup.path().display();
        let after = cgroup.usage().unwrap_or(0);
        tracing::info!(cgroup = %path, before = reclaimed.before, after, "reclaimed");
        report.before += reclaimed.before;
        report.is_paged_out &= reclaimed.is_paged_out;
        report.problems.extend(reclaimed.problems);
    }
    report
}
