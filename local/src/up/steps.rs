//! Carries out the steps of a deploy: the release command, and the trial of new revisions.

use crate::instance::actions::{Action, Actions};
use crate::instance::holds::Holder;
use model::revision::RevisionId;
use model::service::ServiceView;
use runtime::clock;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use supervisor::Release;
use supervisor::config::App;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

const CHECK_EVERY: Duration = Duration::from_millis(50);
/// How long a step's hold outlasts it, so that the autoscaler has ordered the pod by then, if the pod is needed.
const HOLD_LASTS: Duration = Duration::from_secs(4);
/// How long a release command waits for a dependency that its app does not wait for.
const OPTIONAL_WAIT: Duration = Duration::from_secs(30);
/// How long a worker without a probe must stay up. It counts as ready as soon as its process has started.
const WORKER_TRIAL: Duration = Duration::from_secs(2);
/// How often it may crash meanwhile, as while its queue is starting.
const WORKER_CRASHES_MAX: u32 = 3;

/// The work of one step.
pub(super) enum Work {
    Release {
        revision: RevisionId,
        release: Release,
        /// Each service that it needs, and whether its app waits for that.
        needs: Vec<(String, bool)>,
        /// Limits the commands that run at a time.
        turns: Arc<Semaphore>,
    },
    /// Starts new revisions. With `deferral`, it waits until that is cancelled, or a pod of the service is called for.
    Start {
        revisions: Vec<RevisionId>,
        deferral: Option<CancellationToken>,
    },
    Restart,
}

impl Work {
    pub(super) async fn run(self, actions: Actions, service: String) -> Result<(), String> {
        match self {
            Work::Release { revision, release, needs, turns } => {
                while actions.holds.asleep_for(&service).is_some() {
                    sleep(CHECK_EVERY).await;
                }
                let needed = Vec::from_iter(needs.iter().map(|(name, _)| name.as_str()));
                let work = async {
                    for (name, is_awaited) in &needs {
                        if *is_awaited {
                            until_ready(&actions, name).await?;
                        } else {
                            let _ = timeout(OPTIONAL_WAIT, until_ready(&actions, name)).await;
                        }
                    }
                    let _turn = until_turn(&actions, &service, &turns).await;
                    actions.pods.release(&revision, release).await
                };
                holding(&actions, &needed, work).await
            }
            Work::Start { revisions, deferral } => {
                let mut cause = "an edit";
                if let Some(deferral) = deferral {
                    let own = actions.named(&service);
                    let is_called_for = |all: &BTreeSet<RevisionId>| own.iter().any(|id| all.contains(id));
                    deferral.run_until_cancelled(actions.pods.called_for().wait_for(is_called_for)).await;
                    cause = "the first use after an edit";
                }
                let names = Vec::from_iter(revisions.iter().map(|id| &*id.name)).join(" or ");
                let tried = trial(&actions, &service, revisions, cause).await;
                tried.map_err(|why| format!("{names} did not become ready: {why}"))
            }
            Work::Restart => actions.perform(Action::Restart, &service).await,
        }
    }
}

/// A [`trial`] of revisions that have traffic. Their earlier failures do not count, because the cause may be gone.
pub(super) async fn try_again(actions: &Actions, service: &str, revisions: Vec<RevisionId>) -> Result<(), String> {
    let is_failing = |view: Arc<ServiceView>| view.start_failure.is_some() && !view.pods.is_empty();
    let failing = revisions.iter().filter(|id| actions.view(id).is_ok_and(is_failing));
    actions.each(Action::Restart, failing.cloned().collect()).await?;
    trial(actions, service, revisions, "`zeroscale rollout-status`").await
}

/// Wakes these revisions of a service, and waits until each has shown that it runs.
async fn trial(actions: &Actions, service: &str, revisions: Vec<RevisionId>, cause: &str) -> Result<(), String> {
    revisions.iter().for_each(|id| actions.autoscaler.name_waker(id, cause.to_owned()));
    let apps = Vec::from_iter(revisions.iter().filter_map(|id| actions.pods.app(id)));
    let work = async {
        actions.each(Action::Wake, revisions).await?;
        for app in apps.iter().filter(|app| app.worker && app.worker_probe.is_none() && app.container.is_none()) {
            until_it_stays_up(actions, app).await?;
        }
        Ok(())
    };
    // A worker has no load, and gets its pod from a hold.
    let held = Vec::from_iter(apps.iter().any(|app| app.worker).then_some(service));
    holding(actions, &held, work).await
}

/// Keeps these services awake during `work`.
async fn holding<T>(actions: &Actions, services: &[&str], work: impl Future<Output = T>) -> T {
    let renew = async {
        loop {
            services.iter().for_each(|service| _ = actions.holds.set(&(*service).into(), Holder::Deploy, HOLD_LASTS));
            sleep(HOLD_LASTS / 4).await;
        }
    };
    tokio::select! {
        biased;
        never = renew => never,
        done = work => done,
    }
}

/// Waits for a dependency, whichever of its revisions comes to serve.
async fn until_ready(actions: &Actions, service: &str) -> Result<(), String> {
    loop {
        let is_deploying = match actions.overview.borrow().services.get(service) {
            Some(route) => !route.waiting_for.is_empty(),
            None => return Ok(()),
        };
        let views = Vec::from_iter(actions.serving(service).iter().flat_map(|id| actions.view(id)));
        if views.iter().any(|view| view.ready_pods().next().is_some()) {
            return Ok(());
        }
        if !is_deploying && let Some(failure) = views.iter().find_map(|view| view.start_failure.as_ref()) {
            return Err(format!("the release command needs {service}, which cannot start: {}", failure.text));
        }
        sleep(CHECK_EVERY).await;
    }
}

/// Waits until a release command may begin. An earlier one of its service is left to finish, because a migration that
/// is cut short may leave the data in neither form. A backup must not see one either.
async fn until_turn<'a>(actions: &Actions, service: &str, turns: &'a Semaphore) -> impl Sized + use<'a> {
    loop {
        let turn = turns.acquire().await;
        if !actions.is_releasing(service) && actions.holds.asleep_for(service).is_none() {
            return turn;
        }
        drop(turn);
        sleep(CHECK_EVERY).await;
    }
}

async fn until_it_stays_up(actions: &Actions, worker: &App) -> Result<(), String> {
    let id = &worker.revision;
    let crashes_before = actions.pods.history(id).restarts;
    let has_stayed = |view: &ServiceView| view.ready_pods().any(|pod| clock::now().since(pod.since) >= WORKER_TRIAL);
    loop {
        let view = actions.view(id)?;
        let history = actions.pods.history(id);
        let crashes = history.restarts.saturating_sub(crashes_before);
        if has_stayed(&view) || crashes > 0 && history.has_completed {
            return Ok(());
        }
        if let Some(failure) = &view.start_failure {
            return Err(failure.text.to_string());
        }
        if crashes >= WORKER_CRASHES_MAX {
            return Err(history.last_exit.map(|(_, text)| text).unwrap_or_default());
        }
        sleep(CHECK_EVERY).await;
    }
}
