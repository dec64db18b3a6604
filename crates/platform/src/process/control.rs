//! Changes and inspects a running process platform.

use super::config::App;
use super::inspect::Tree;
use parking_lot::Mutex;
use policy::revision::RevisionId;
use policy::world::PodName;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// A handle to a process platform. Clones share it.
#[derive(Clone, Debug)]
pub struct Control {
    pub(super) commands: mpsc::Sender<Command>,
    pub(super) registry: Arc<Mutex<Registry>>,
}

/// The processes of a pod that has become ready.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PodProcess {
    pub pod: PodName,
    /// The command's process, which leads the pod's process group.
    pub pid: u32,
}

impl PodProcess {
    /// The process and its descendants, at most 256. It reads /proc.
    pub fn tree(&self) -> Vec<u32> {
        Tree::of(Some(self.pid)).pids
    }
}

/// What can be read without waiting for the reconciler.
#[derive(Debug, Default)]
pub(super) struct Registry {
    pub(super) apps: BTreeMap<RevisionId, Arc<App>>,
    pub(super) pids: BTreeMap<PodName, (RevisionId, u32)>,
    pub(super) environment: Vec<(OsString, OsString)>,
}

/// Receives a command's outcome, after the snapshot that shows it.
pub(super) type Reply = oneshot::Sender<Result<(), String>>;

#[derive(Debug)]
pub(super) enum Command {
    Update(Vec<App>, Vec<RevisionId>, Reply),
    Pause(RevisionId, bool, Reply),
    Restart(RevisionId, Reply),
}

impl Control {
    /// How a revision's pods are started.
    pub fn app(&self, revision: &RevisionId) -> Option<Arc<App>> {
        self.registry.lock().apps.get(revision).cloned()
    }

    /// The processes of a revision's pods, from their first readiness until they exit.
    pub fn processes(&self, revision: &RevisionId) -> Vec<PodProcess> {
        let registry = self.registry.lock();
        let own = registry.pids.iter().filter(|(_, (owner, _))| owner == revision);
        own.map(|(pod, (_, pid))| PodProcess { pod: pod.clone(), pid: *pid }).collect()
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

    /// Replaces a revision's pods. An old pod drains once a new one is ready, or first if the pod
    /// limits do not allow both.
    ///
    /// # Errors
    /// Why a new pod did not start. The remaining old pods then stay.
    pub async fn restart(&self, revision: &RevisionId) -> Result<(), String> {
        self.send(|reply| Command::Restart(revision.clone(), reply)).await
    }

    async fn send(&self, command: impl FnOnce(Reply) -> Command) -> Result<(), String> {
        let (reply, outcome) = oneshot::channel();
        // A command that cannot be sent drops its reply.
        let _ = self.commands.send(command(reply)).await;
        outcome.await.unwrap_or_else(|_| Err("zeroscale is shutting down".into()))
    }
}
