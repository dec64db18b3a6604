//! Starts or adopts a pod's container, once that gets in nobody's way.

use super::api::Error;
use super::claims::{Cause, Ending};
use super::container::{Condition, Container, Phase};
use super::endpoint;
use super::engine::RETRY_PAUSE;
use super::lifecycle::{Lifecycle, Origin, PATIENCE, Run, retry_time};
use super::lingering::LINGER_TIME;
use super::listing::{Listed, Listing};
use jiff::Timestamp;
use runtime::net::peer::listener;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::time::Duration;
use supervisor::container::existing::ContainerState;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// How long a project is left alone after somebody else has stopped one of its containers. They may be about to
/// stop, replace or start more.
const RESTART_PAUSE: Duration = Duration::from_secs(2);

pub(super) const PAUSED: &str = "its container is paused, and requests are held until it is unpaused";
const STOPPED: &str = "its container was stopped, and not by zeroscale; the next request starts it again";

/// Why a container has not been started yet.
enum Obstacle {
    /// A sentence for users.
    Waits(String),
    Removed,
    /// Only Compose may start it, because of this key in its file.
    NeedsCompose(&'static str),
    Engine(Error),
}

impl From<Error> for Obstacle {
    fn from(error: Error) -> Obstacle {
        Obstacle::Engine(error)
    }
}

impl Lifecycle {
    /// `None` if the pod stops first. No call is abandoned, because the engine would carry it out all the same.
    pub(super) async fn start(&mut self, stop: &CancellationToken) -> Result<Option<Run>, String> {
        let mut last_seen = Instant::now();
        while !stop.is_cancelled() {
            match self.try_start().await {
                Ok(run) => {
                    self.shared.claims.set_ending(&self.named.project, &self.named.service, None);
                    self.set_obstacle(None);
                    return Ok(Some(run));
                }
                Err(Obstacle::Waits(text)) => {
                    last_seen = Instant::now();
                    self.report(ContainerState::Waiting);
                    self.set_obstacle(Some(&text));
                }
                Err(Obstacle::Removed) if last_seen.elapsed() < LINGER_TIME => {
                    self.set_obstacle(Some("its container has been removed, and requests are held for a new one"));
                }
                Err(Obstacle::Removed) => return Err("it has been removed; run `docker compose up -d`".to_owned()),
                Err(Obstacle::NeedsCompose(key)) => {
                    return Err(format!("only Compose carries out its `{key}`; run `docker compose up -d`"));
                }
                Err(Obstacle::Engine(error)) => {
                    if let Some(failure) = failure(&error, last_seen.elapsed()) {
                        return Err(failure);
                    }
                    self.set_obstacle(Some(&error.to_string()));
                }
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(None)
    }

    async fn try_start(&mut self) -> Result<Run, Obstacle> {
        let listing = self.shared.lister.list(self.engine(), &self.named.project).await?;
        let current = listing.current(&self.named.project, &self.named.service).ok_or(Obstacle::Removed)?;
        let container = current.container.clone();
        let origin = match current.state.phase {
            Phase::Paused => return Err(Obstacle::Waits(PAUSED.to_owned())),
            Phase::Restarting => {
                return Err(Obstacle::Waits("its container has exited, and the engine restarts it".into()));
            }
            Phase::Running => Origin::Adopted,
            _ if self.named.is_job && !self.must_run_job(&listing, current) => Origin::Skipped,
            Phase::Created => Origin::FirstStart,
            Phase::Exited | Phase::Gone => Origin::Woken,
        };
        let is_started_by_us = matches!(origin, Origin::FirstStart | Origin::Woken);
        if is_started_by_us {
            if let Some(key) = container.steps.before_start(current.state.phase) {
                return Err(Obstacle::NeedsCompose(key));
            }
            self.respect_stop(&container).await?;
            self.await_dependencies(&listing, current)?;
            self.check_host_port(&container).await?;
            self.report(ContainerState::Starting {
                step: "start".into(),
                deadline: Instant::now() + self.start_timeout,
            });
            self.engine().start(&container.id).await?;
        }
        let state = self.engine().state(&container.id).await?;
        if is_started_by_us {
            self.claim.0.own_run = Some(state.started_at);
        }
        let conditions = listing.all.iter().filter_map(|other| other.container.condition_on(&container)).collect();
        Ok(Run { container, state, conditions, origin })
    }

    /// An app that runs has had its migration. The migration of its next version must wait for its end.
    fn must_run_job(&self, listing: &Listing, job: &Listed) -> bool {
        if self.shared.claims.is_job_awaited(&self.named.project, &self.named.service) {
            return !job.state.has_succeeded();
        }
        let waits = |other: &&Listed| other.container.condition_on(&job.container) == Some(Condition::Completed);
        let mut dependants = listing.all.iter().filter(waits);
        // Somebody else's `up` may just have run the job, for a container that has not been started since.
        let is_fresh = job.state.has_succeeded()
            && self.claim.0.own_run != Some(job.state.started_at)
            && Timestamp::now().duration_since(job.state.finished_at).unsigned_abs() < PATIENCE;
        let is_next = |other: &Listed| other.container.created.max(other.state.started_at) < job.state.started_at;
        !dependants.any(|other| other.is_up() || is_fresh && is_next(other))
    }

    /// What somebody else has stopped stays stopped, unless a request or a command asks for it.
    async fn respect_stop(&self, container: &Container) -> Result<(), Obstacle> {
        let Container { project, service, id, .. } = container;
        let claims = &self.shared.claims;
        if claims.has_recent_stop(project, RESTART_PAUSE) {
            return Err(Obstacle::Waits("somebody else is stopping or replacing containers of its project".to_owned()));
        }
        let Some(ending) = claims.ending(project, service).filter(|ending| ending.id == *id) else { return Ok(()) };
        if self.actions.is_asked_for(&self.revision) {
            return Ok(());
        }
        if let Cause::Unclear(since) = ending.cause {
            if !self.engine().was_told_to_stop(id, since).await {
                return Ok(());
            }
            claims.set_ending(project, service, Some(Ending { cause: Cause::Stopped, ..ending }));
        }
        Err(Obstacle::Waits(STOPPED.to_owned()))
    }

    /// The platform orders only a revision's first pod, and knows nothing of a job that has been replaced since.
    fn await_dependencies(&self, listing: &Listing, own: &Listed) -> Result<(), Obstacle> {
        let container = &*own.container;
        let needs = self.actions.pods.app(&self.revision).map(|app| app.needs.clone()).unwrap_or_default();
        for (service, condition) in &container.depends_on {
            let app = self.actions.container_app(&container.project, service);
            let Some(app) = app.filter(|app| needs.iter().any(|need| need.revision == app.revision)) else { continue };
            let Ok(view) = self.actions.view(&app.revision) else { continue };
            let is_due = listing.current(&container.project, service).is_some_and(|dependency| {
                if app.container.as_ref().is_some_and(|container| container.is_job) {
                    return *condition == Condition::Completed && !dependency.state.has_succeeded();
                }
                // Compose starts such a worker again too. It may be a database that has only seemed to complete.
                app.worker && dependency.state.has_succeeded() && own.has_stopped_since_start_of(dependency)
            });
            if is_due {
                self.shared.claims.await_job(&container.project, service);
            }
            match &view.start_failure {
                Some(_) if container.optional.contains(service) => {}
                Some(failure) => {
                    let text = format!("it needs {}, which cannot start: {}", app.spec.service, failure.text);
                    return Err(Error::Refused(text).into());
                }
                None if is_due || view.ready_pods().next().is_none() => {
                    return Err(Obstacle::Waits(format!("its container waits for {}", app.spec.service)));
                }
                None => {}
            }
        }
        Ok(())
    }

    /// On the host's network, a program that has the app's port would get its requests.
    async fn check_host_port(&self, container: &Container) -> Result<(), Error> {
        if !container.is_on_host_network {
            return Ok(());
        }
        let Some(port) = self.named.port else { return Ok(()) };
        let addresses = [(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()];
        if addresses.into_iter().any(|address| listener(address).is_some())
            && endpoint::shares_host_network(self.engine()).await?
        {
            return Err(Error::Refused(format!("it is on the host's network, where another program has port {port}")));
        }
        Ok(())
    }
}

/// The message with which a start fails, or `None` if it is tried again.
fn failure(error: &Error, lasted: Duration) -> Option<String> {
    let text = error.to_string();
    // The engines give no code for the errors that are recognised by their text here.
    if text.contains("network") && text.contains("not found") {
        return Some(format!("{text}; if the network was pruned, run `docker compose up -d --force-recreate`"));
    }
    // Compose may be removing the container, or starting it too.
    let is_passing = ["marked for removal", "state improper"].iter().any(|part| text.contains(part));
    let is_final = matches!(error, Error::Refused(_)) && !is_passing;
    (is_final || lasted >= retry_time(error)).then_some(text)
}
