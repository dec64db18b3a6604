//! Runs the step that each service's [`Record`] is at, and answers the commands that wait for its outcome.
//!
//! A service's traffic moves once every revision that gains a share has had a ready pod. Where two revisions cannot
//! run together, the old one is on standby meanwhile: its pods drain and its requests are held. They then move to the
//! new revision, or if that fails, the old one starts again for them. A sleeping service is treated so too, and its
//! new revision starts at its next wake-up, or when a command waits for it.

use super::ledger::Ledger;
use super::record::{Event, Record, Stage, Step, with_traffic};
use super::revision;
use super::service::Service;
use super::steps::{self, Work};
use crate::instance::actions::Actions;
use crate::instance::deploy::{Kind, Outcome, Request};
use model::service::StartFailureKind;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use supervisor::Release;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, Id, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};

/// Release commands that run at a time, as when `up` first finds many apps.
const RELEASES_MAX: usize = 16;

/// The maps are by service.
pub(super) struct Deploys {
    actions: Actions,
    jobs: BTreeMap<String, Job>,
    tasks: JoinSet<Result<(), String>>,
    release_turns: Arc<Semaphore>,
    waiting: BTreeMap<String, Vec<Request>>,
    /// The services whose release command has failed while no command waited.
    untold: BTreeSet<String>,
}

/// A step in progress. Dropping it ends the step, but not a release command that has begun.
struct Job {
    /// The revisions that it replaces are on standby.
    stops_first: bool,
    /// Cancelled when a command waits for it.
    is_awaited: CancellationToken,
    /// Until the platform has the revisions.
    work: Option<Work>,
    task: Option<AbortHandle>,
}

impl Drop for Job {
    fn drop(&mut self) {
        self.task.iter().for_each(AbortHandle::abort);
    }
}

/// What [`Deploys::plan`] must know beside the record.
pub(super) struct Facts<'a> {
    pub(super) described: &'a Service,
    pub(super) release: Option<Release>,
    /// The old and the new revisions cannot run together.
    pub(super) is_exclusive: bool,
}

impl Deploys {
    pub(super) fn new(actions: Actions) -> Deploys {
        Deploys {
            actions,
            jobs: BTreeMap::new(),
            tasks: JoinSet::new(),
            release_turns: Arc::new(Semaphore::new(RELEASES_MAX)),
            waiting: BTreeMap::new(),
            untold: BTreeSet::new(),
        }
    }

    pub(super) fn has_job(&self, service: &str) -> bool {
        self.jobs.contains_key(service)
    }

    pub(super) fn stops_first(&self, service: &str) -> bool {
        self.jobs.get(service).is_some_and(|job| job.stops_first)
    }

    /// Ends the service's step, because its record has changed.
    pub(super) fn cancel(&mut self, service: &str) {
        self.jobs.remove(service);
        self.untold.remove(service);
    }

    /// Prepares the job for a record's step, which [`Deploys::begin`] then runs.
    pub(super) fn plan(&mut self, service: &str, record: &Record, step: Step, facts: Facts<'_>) {
        let is_awaited = CancellationToken::new();
        let gaining = record.gaining();
        let revisions = Vec::from_iter(gaining.iter().map(|name| revision::id(name)));
        let mut stops_first = false;
        let work = match facts.release {
            Some(release) if step == Step::Release => Work::Release {
                revision: revision::id(&record.wanted[0].revision),
                release,
                needs: facts.described.needs.iter().map(|entry| (entry.service.clone(), entry.is_awaited)).collect(),
                turns: self.release_turns.clone(),
            },
            _ if gaining.is_empty() => Work::Restart,
            _ if self.is_asleep(service) => {
                if !self.waiting.contains_key(service) {
                    info!(service, revisions = gaining.join(", "), "the edit takes effect at the next wake-up");
                }
                stops_first = true;
                Work::Start { revisions, deferral: Some(is_awaited.clone()) }
            }
            _ => {
                stops_first = facts.is_exclusive || step == Step::StartAlone;
                let meanwhile = if stops_first { "; the old pods stop first, and requests are held" } else { "" };
                info!(service, revisions = gaining.join(", "), "traffic will move once these are ready{meanwhile}");
                Work::Start { revisions, deferral: None }
            }
        };
        self.jobs.insert(service.to_owned(), Job { stops_first, is_awaited, work: Some(work), task: None });
    }

    fn is_asleep(&self, service: &str) -> bool {
        let called_for = self.actions.pods.called_for().borrow().clone();
        let has_pods = |id| self.actions.view(id).is_ok_and(|view| !view.pods.is_empty());
        !self.actions.named(service).iter().any(|id| called_for.contains(id) || has_pods(id))
    }

    /// Call it once the platform has the revisions of the planned jobs.
    pub(super) fn begin(&mut self) {
        for (service, job) in &mut self.jobs {
            if self.waiting.contains_key(service) {
                job.is_awaited.cancel();
            }
            if let Some(work) = job.work.take() {
                job.task = Some(self.tasks.spawn(work.run(self.actions.clone(), service.clone())));
            }
        }
    }

    /// Waits until steps have ended, and returns their services and results.
    pub(super) async fn ended(&mut self) -> Vec<(String, Result<(), String>)> {
        let mut all = Vec::new();
        while all.is_empty() {
            let Some(first) = self.tasks.join_next_with_id().await else { return std::future::pending().await };
            let ended =
                Vec::from_iter([first].into_iter().chain(std::iter::from_fn(|| self.tasks.try_join_next_with_id())));
            for (task, result) in ended.into_iter().flatten() {
                // The shutdown fails every step, which the next instance then takes up again.
                if result.is_ok() || !self.actions.shutdown.is_cancelled() {
                    all.extend(self.service_of(task).map(|service| (service, result)));
                }
            }
        }
        all
    }

    /// `None` if the task's job has been cancelled.
    fn service_of(&self, task: Id) -> Option<String> {
        let mut jobs = self.jobs.iter();
        jobs.find(|(_, job)| job.task.as_ref().is_some_and(|own| own.id() == task)).map(|(service, _)| service.clone())
    }

    /// The event for a step that has failed.
    pub(super) fn failure(&self, service: &str, record: &Record, error: &str) -> Event {
        let view = |name: &String| self.actions.view(&revision::id(name)).ok();
        let old_pods: usize = with_traffic(&record.serving).iter().filter_map(view).map(|old| old.pods.len()).sum();
        let mut failures = record.gaining().into_iter().filter_map(|name| view(&name)?.start_failure.clone());
        let has_exited = failures.any(|failure| failure.kind == StartFailureKind::StartFailed);
        // Several old pods show that the app runs beside itself. A start that hangs would hold the requests for long.
        let may_be_crowded = !self.stops_first(service) && old_pods == 1 && has_exited;
        let error = input::printable(error);
        let outcome = match record.stage {
            Stage::Doing(Step::Start) if may_be_crowded => "trying it once without the old pod",
            _ if self.stops_first(service) => "the old revision comes back",
            _ => "the traffic stays where it is",
        };
        error!(service, "{error}; {outcome}");
        Event::Failed { error, may_be_crowded }
    }

    /// Returns the commands that have waited for a deploy whose failure is final, each with its answer.
    pub(super) fn fail(&mut self, service: &str, before: &Record, error: &str) -> Vec<(Request, Outcome)> {
        let requests = self.waiting.remove(service).unwrap_or_default();
        if before.stage == Stage::Doing(Step::Release) && requests.iter().all(Request::is_abandoned) {
            self.untold.insert(service.to_owned());
        }
        requests.into_iter().map(|request| (request, failed(before, error))).collect()
    }

    /// Tells the waiting commands that their deploy will not happen.
    pub(super) fn abandon(&mut self, service: &str, why: &str) {
        for request in self.waiting.remove(service).unwrap_or_default() {
            request.answer(Outcome::Failed { error: why.to_owned(), revisions: Vec::new() });
        }
    }

    /// Takes a command, and returns the event that it stands for. The first command that asks after a release command
    /// has failed only learns of that, because a script that asks late must not run its migration twice.
    pub(super) fn take(&mut self, request: Request, record: &Record) -> Option<Event> {
        if request.kind == Kind::Status
            && self.untold.remove(&request.service)
            && let Some(error) = record.error()
        {
            request.answer(failed(record, error));
            return None;
        }
        let event = if request.kind == Kind::Restart { Event::Restart } else { Event::Retry };
        let waiting = self.waiting.entry(request.service.clone()).or_default();
        waiting.retain(|request| !request.is_abandoned());
        waiting.push(request);
        Some(event)
    }

    pub(super) fn is_awaited(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Answers the commands whose deploys are done. Call it once the routes are in force.
    pub(super) fn answer(&mut self, ledger: &Ledger) {
        let done = |service: &str| ledger.record(service).filter(|record| record.stage == Stage::Done);
        for (service, requests) in self.waiting.extract_if(.., |service, _| done(service).is_some()) {
            let Some(record) = done(&service) else { continue };
            for request in requests {
                tokio::spawn(confirm(self.actions.clone(), request, record.clone()));
            }
        }
    }
}

/// A first revision has not been tried yet, and any other may have stopped working.
async fn confirm(actions: Actions, mut request: Request, record: Record) {
    let serving = Vec::from_iter(with_traffic(&record.serving));
    let mut tried = Ok(());
    if request.kind == Kind::Status {
        let service = request.service.clone();
        let ids = serving.iter().map(|name| revision::id(name)).collect();
        tried = tokio::select! {
            tried = steps::try_again(&actions, &service, ids) => tried,
            () = request.abandoned() => return,
        };
    }
    request.answer(match tried {
        Ok(()) => Outcome::Serving(serving),
        Err(why) => failed(&record, &format!("{} did not become ready: {why}", serving.join(" or "))),
    });
}

fn failed(record: &Record, error: &str) -> Outcome {
    Outcome::Failed { error: input::printable(error), revisions: with_traffic(&record.wanted).into_iter().collect() }
}
