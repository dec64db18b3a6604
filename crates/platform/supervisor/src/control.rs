//! Changes and inspects a running process platform.

use crate::config::{App, Check};
use crate::container::existing::ContainerRequest;
use crate::container::{ContainerCgroup, Located};
use crate::describe;
use crate::drain::Urgency;
use crate::history::History;
use crate::inspect::Tree;
use crate::release::Release;
use model::revision::RevisionId;
use model::service::PodName;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fmt;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot, watch};

/// A handle to a process platform. Clones share it.
#[derive(Clone, Debug)]
pub struct Control {
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) registry: Arc<Mutex<Registry>>,
    pub(super) limits: watch::Sender<BTreeMap<RevisionId, Limit>>,
    pub(super) called_for: watch::Sender<BTreeSet<RevisionId>>,
    pub(super) suspended: watch::Sender<BTreeSet<Arc<str>>>,
}

/// What keeps a desired pod from starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    MaxPods,
    /// Terminating pods still count.
    MaxScale,
    /// The app listens on this port instead of `PORT`, so it can have only one pod.
    ContainerPort(u16),
    /// A revision that cannot run beside it still has a pod.
    Predecessor,
    /// The app may be unable to run twice, and its last pod has not stopped yet.
    PreviousPod,
    /// The app has exited with 0, and no request has asked for it since.
    Exited,
    /// A service that it waits for is not ready.
    Needs,
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limit::MaxPods => f.write_str("--max-pods"),
            Limit::MaxScale => f.write_str("max-scale"),
            Limit::ContainerPort(port) => write!(f, "containerPort {port}"),
            Limit::Predecessor => f.write_str("the previous revision"),
            Limit::PreviousPod => f.write_str("the previous pod"),
            Limit::Exited => f.write_str("the app's own exit"),
            Limit::Needs => f.write_str("its needs"),
        }
    }
}

/// The processes of a pod that has become ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodProcess {
    pub pod: PodName,
    /// The command's process, which leads the pod's process group; 0 if the pod has no command.
    pub pid: u32,
    /// Set if the app runs in a container: its cgroup, or why that cannot be read.
    pub container: Option<Result<ContainerCgroup, String>>,
}

impl PodProcess {
    /// The process and its descendants, at most 256. It reads /proc.
    pub fn tree(&self) -> Vec<u32> {
        Tree::of(Some(self.pid)).pids
    }

    /// Why the pod's CPU and memory cannot be read, if it runs in a container whose cgroup is out of reach.
    pub fn why_unmeasurable(&self) -> Option<String> {
        self.container.as_ref()?.as_ref().err().cloned()
    }
}

/// What can be read without waiting for the reconciler.
#[derive(Debug, Default)]
pub(super) struct Registry {
    pub(super) apps: BTreeMap<RevisionId, Arc<App>>,
    pub(super) started: BTreeMap<PodName, StartedPod>,
    /// The revisions whose app has listened on its container's port.
    pub(super) pinned: BTreeSet<RevisionId>,
    pub(super) histories: BTreeMap<RevisionId, History>,
    /// What keeps each pod from being ready, and the pod's revision.
    pub(super) obstacles: BTreeMap<PodName, (RevisionId, String)>,
    /// The revisions whose release command runs.
    pub(super) releasing: BTreeSet<RevisionId>,
    pub(super) environment: Vec<(OsString, OsString)>,
    /// Starts the existing containers.
    pub(super) engine: Option<mpsc::Sender<ContainerRequest>>,
}

/// A pod that has become ready.
#[derive(Debug)]
pub(super) struct StartedPod {
    pub(super) revision: RevisionId,
    /// `None` for an existing container.
    pub(super) pid: Option<u32>,
    pub(super) container: Located,
}

/// Pending container requests; further pod starts wait.
const CONTAINER_REQUESTS_MAX: usize = 64;

/// Receives a command's outcome, after the snapshot that shows it.
pub(super) type Reply = oneshot::Sender<Result<(), String>>;

#[derive(Debug)]
pub(super) enum Command {
    Update(Vec<App>, Vec<RevisionId>, Reply),
    Pause(RevisionId, bool, Reply),
    Refuse(RevisionId, bool, Reply),
    Keep(RevisionId, bool, Reply),
    Restart(RevisionId, Reply),
    Resume(RevisionId, Reply),
    Shed(RevisionId, PodName, Reply),
    Hurry(RevisionId, Urgency, Reply),
    Abort(RevisionId, Reply),
    Release(Arc<App>, Release, Reply),
}

impl Control {
    /// How a revision's pods are started.
    pub fn app(&self, revision: &RevisionId) -> Option<Arc<App>> {
        self.registry.lock().apps.get(revision).cloned()
    }

    /// The processes of a revision's pods, from their first readiness until they exit.
    pub fn processes(&self, revision: &RevisionId) -> Vec<PodProcess> {
        let registry = self.registry.lock();
        let own = registry.started.iter().filter(|(_, started)| started.revision == *revision);
        let process = |(pod, started): (&PodName, &StartedPod)| PodProcess {
            pod: pod.clone(),
            pid: started.pid.unwrap_or(0),
            container: started.container.get().cloned(),
        };
        own.map(process).collect()
    }

    pub fn history(&self, revision: &RevisionId) -> History {
        self.registry.lock().histories.get(revision).cloned().unwrap_or_default()
    }

    /// Of the revisions that have one.
    pub fn histories(&self) -> BTreeMap<RevisionId, History> {
        self.registry.lock().histories.clone()
    }

    /// Why each revision's last start failed, or that of a service that it waits for. Unlike a snapshot's start failure
    /// it refuses no request, so it can stay until a start succeeds.
    pub fn failed_starts(&self) -> BTreeMap<RevisionId, String> {
        crate::needs::failed_starts(&self.registry.lock())
    }

    /// What a pod of each revision waits for, as a clause. Its container's obstacle comes before a probe.
    pub fn obstacles(&self) -> BTreeMap<RevisionId, String> {
        let registry = self.registry.lock();
        let of_pods = registry.obstacles.values().cloned();
        let of_containers =
            registry.histories.iter().filter_map(|(id, history)| Some((id.clone(), history.obstacle.clone()?)));
        let of_releases = registry.releasing.iter().map(|id| (id.clone(), "its release command runs".to_owned()));
        of_pods.chain(of_containers).chain(of_releases).collect()
    }

    /// Notes that an app has responded 503 to a request that woke it. If nothing but its port is probed, the log gets
    /// one hint.
    pub fn woke_unavailable(&self, revision: &RevisionId) {
        let mut registry = self.registry.lock();
        let Some(app) = registry.apps.get(revision).cloned() else { return };
        let mut checks = app.startup.iter().map(|startup| &startup.check).chain([&app.readiness]);
        if checks.any(|check| *check != Check::Tcp) {
            return;
        }
        let history = registry.histories.entry(revision.clone()).or_default();
        if !std::mem::replace(&mut history.has_readiness_hint, true) {
            tracing::warn!(%revision, "{}", describe::readiness_hint(&app));
        }
    }

    /// Sets what a revision's container waits for, and returns whether it has changed.
    pub fn set_obstacle(&self, revision: &RevisionId, obstacle: Option<String>) -> bool {
        let mut registry = self.registry.lock();
        let history = registry.histories.entry(revision.clone()).or_default();
        std::mem::replace(&mut history.obstacle, obstacle) != history.obstacle
    }

    /// Returns the requests of the apps that name a container. Call it before adding such an app.
    pub fn container_requests(&self) -> mpsc::Receiver<ContainerRequest> {
        let (sender, requests) = mpsc::channel(CONTAINER_REQUESTS_MAX);
        self.registry.lock().engine = Some(sender);
        requests
    }

    /// Whether two revisions of its service could not run together, as far as is known.
    pub fn is_exclusive(&self, revision: &RevisionId) -> bool {
        let registry = self.registry.lock();
        registry.pinned.contains(revision) || registry.apps.get(revision).is_some_and(|app| app.is_exclusive())
    }

    /// The revisions that lack a desired pod, each with the limit that binds.
    pub fn limits(&self) -> watch::Receiver<BTreeMap<RevisionId, Limit>> {
        self.limits.subscribe()
    }

    /// The revisions for which a pod is ordered, also those that are on standby.
    pub fn called_for(&self) -> watch::Receiver<BTreeSet<RevisionId>> {
        self.called_for.subscribe()
    }

    /// Sets variables for every pod that starts from now on. A service's own take precedence.
    pub fn set_environment(&self, environment: Vec<(OsString, OsString)>) {
        self.registry.lock().environment = environment;
    }

    /// Adds or replaces the revisions in `put`; running pods keep their old command. Those in
    /// `remove` drain, and then leave the snapshot.
    pub async fn update(&self, put: Vec<App>, remove: Vec<RevisionId>) -> Result<(), String> {
        self.send(|reply| Command::Update(put, remove, reply)).await
    }

    /// While paused, a revision's pods drain and none start, whatever is ordered.
    ///
    /// # Errors
    /// If the revision is unknown or the platform has stopped.
    pub async fn pause(&self, revision: &RevisionId, paused: bool) -> Result<(), String> {
        self.send(|reply| Command::Pause(revision.clone(), paused, reply)).await
    }

    /// Pauses all revisions of these services, also those that are added later, and no others. No pod of them starts
    /// after this call.
    pub fn suspend(&self, services: BTreeSet<Arc<str>>) {
        self.suspended.send_if_modified(|current| std::mem::replace(current, services) != *current);
    }

    /// Runs a command for a revision. It goes on if the future is dropped.
    ///
    /// # Errors
    /// Why the command has not exited with 0.
    pub async fn release(&self, revision: &RevisionId, release: Release) -> Result<(), String> {
        let app = self.app(revision).ok_or_else(|| format!("the revision {} was removed", revision.name))?;
        self.registry.lock().releasing.insert(revision.clone());
        let this = self.clone();
        let ran = tokio::spawn(async move {
            let outcome = this.send(|reply| Command::Release(app.clone(), release, reply)).await;
            this.registry.lock().releasing.remove(&app.revision);
            outcome
        });
        ran.await.unwrap_or_else(|error| Err(error.to_string()))
    }

    /// Whether a command of [`Control::release`] runs for this revision.
    pub fn is_releasing(&self, revision: &RevisionId) -> bool {
        self.registry.lock().releasing.contains(revision)
    }

    /// While set, the snapshots show a revision as paused, so that the activator refuses its requests, held ones too.
    pub async fn refuse(&self, revision: &RevisionId, refuses: bool) -> Result<(), String> {
        self.send(|reply| Command::Refuse(revision.clone(), refuses, reply)).await
    }

    /// While kept, a revision has at least one pod, whatever is ordered.
    pub async fn keep(&self, revision: &RevisionId, is_kept: bool) -> Result<(), String> {
        self.send(|reply| Command::Keep(revision.clone(), is_kept, reply)).await
    }

    /// Replaces a revision's pods. An old pod drains once a new one is ready, or first if the pod
    /// limits do not allow both.
    ///
    /// # Errors
    /// Why a new pod did not start. The remaining old pods then stay.
    pub async fn restart(&self, revision: &RevisionId) -> Result<(), String> {
        self.send(|reply| Command::Restart(revision.clone(), reply)).await
    }

    /// Ends [`Limit::Exited`].
    pub async fn resume(&self, revision: &RevisionId) -> Result<(), String> {
        self.send(|reply| Command::Resume(revision.clone(), reply)).await
    }

    /// Drains one pod. Its revision's next order asks for another, after others have had their turn.
    pub async fn shed(&self, revision: &RevisionId, pod: &PodName) -> Result<(), String> {
        self.send(|reply| Command::Shed(revision.clone(), pod.clone(), reply)).await
    }

    /// Shortens the drain of a revision's terminating pods.
    pub async fn hurry(&self, revision: &RevisionId, urgency: Urgency) -> Result<(), String> {
        self.send(|reply| Command::Hurry(revision.clone(), urgency, reply)).await
    }

    /// Aborts the requests of the terminating pods that keep this revision from starting one.
    pub async fn abort_blockers(&self, revision: &RevisionId) -> Result<(), String> {
        self.send(|reply| Command::Abort(revision.clone(), reply)).await
    }

    async fn send(&self, command: impl FnOnce(Reply) -> Command) -> Result<(), String> {
        let (reply, outcome) = oneshot::channel();
        // A command that cannot be sent drops its reply.
        let _ = self.commands.send(command(reply)).await;
        outcome.await.unwrap_or_else(|_| Err("zeroscale is shutting down".into()))
    }
}
