//! Gives each service's container to one pod at a time, and keeps what the pods must know of each other.

use super::container::Container;
use jiff::Timestamp;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

type Slot = Arc<tokio::sync::Mutex<Previous>>;

type Key = (String, String);

/// All by project and service.
#[derive(Default)]
pub(super) struct Claims {
    slots: Mutex<BTreeMap<Key, Slot>>,
    endings: Mutex<BTreeMap<Key, Ending>>,
    /// When a dependant last found that it cannot start before a job, or a worker that has completed, has run.
    awaited_jobs: Mutex<BTreeMap<Key, Instant>>,
    /// The ID of a container that has not opened an exposed port, so that no later start waits for that.
    portless: Mutex<BTreeMap<Key, String>>,
}

fn key(project: &str, service: &str) -> Key {
    (project.to_owned(), service.to_owned())
}

/// What a service's last pod has left for its next one.
#[derive(Default)]
pub(super) struct Previous {
    released_at: Option<Instant>,
    /// The start time of the container's last run that we began.
    pub(super) own_run: Option<Timestamp>,
}

/// A container's end that we did not ask for.
#[derive(Clone)]
pub(super) struct Ending {
    pub(super) id: String,
    pub(super) at: Instant,
    pub(super) cause: Cause,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Cause {
    /// Its owner has stopped it, or its restart policy decides whether it runs again.
    Stopped,
    /// The exit code of the run that began then looks like a crash, but some apps exit so on SIGTERM.
    Unclear(Timestamp),
}

/// Released when it is dropped.
pub(super) struct Claim(pub(super) OwnedMutexGuard<Previous>);

impl Claims {
    fn slot(&self, project: &str, service: &str) -> Slot {
        self.slots.lock().entry(key(project, service)).or_default().clone()
    }

    pub(super) async fn take(&self, project: &str, service: &str) -> Claim {
        Claim(self.slot(project, service).lock_owned().await)
    }

    /// Whether no pod has had the container since then. A listing from before a pod's end may still show its
    /// container as running.
    pub(super) fn is_free_since(&self, project: &str, service: &str, since: Instant) -> bool {
        self.slot(project, service).try_lock().is_ok_and(|previous| previous.released_at.is_none_or(|at| at < since))
    }

    /// Whether we began this run of a container that no pod has now.
    pub(super) fn is_own_run(&self, project: &str, service: &str, started_at: Timestamp) -> bool {
        self.slot(project, service).try_lock().is_ok_and(|previous| previous.own_run == Some(started_at))
    }

    pub(super) fn ending(&self, project: &str, service: &str) -> Option<Ending> {
        self.endings.lock().get(&key(project, service)).cloned()
    }

    pub(super) fn set_ending(&self, project: &str, service: &str, ending: Option<Ending>) {
        let mut endings = self.endings.lock();
        endings.remove(&key(project, service));
        endings.extend(ending.map(|ending| (key(project, service), ending)));
    }

    /// Whether a container of the project has been stopped by somebody else within this time.
    pub(super) fn has_recent_stop(&self, project: &str, within: Duration) -> bool {
        let endings = self.endings.lock();
        let mut own = endings.iter().filter(|((own, _), _)| own == project).map(|(_, ending)| ending);
        own.any(|ending| ending.cause == Cause::Stopped && ending.at.elapsed() < within)
    }

    pub(super) fn note_portless(&self, container: &Container) {
        self.portless.lock().insert(key(&container.project, &container.service), container.id.clone());
    }

    pub(super) fn is_portless(&self, container: &Container) -> bool {
        self.portless.lock().get(&key(&container.project, &container.service)) == Some(&container.id)
    }

    pub(super) fn await_job(&self, project: &str, service: &str) {
        self.awaited_jobs.lock().insert(key(project, service), Instant::now());
    }

    /// A dependant that waits asks several times a second.
    pub(super) fn is_job_awaited(&self, project: &str, service: &str) -> bool {
        self.awaited_jobs.lock().get(&key(project, service)).is_some_and(|at| at.elapsed() < Duration::from_secs(2))
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.released_at = Some(Instant::now());
    }
}
