//! Why a container keeps running although its pod ends.

use super::api::Error;
use super::container::Phase;
use super::inspect::State;
use super::lifecycle::{Lifecycle, Origin, PATIENCE, Run, UPGRADE_TIME};
use super::listing::Listed;
use std::fmt;
use std::time::Duration;
use supervisor::container::existing::ContainerState;

/// How long a dependency stays after somebody else has stopped its dependant, who may be replacing that.
const REPLACEMENT_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, PartialEq)]
pub(super) enum Reason {
    Paused,
    Restarted,
    Superseded,
    MayBeUpgrading,
    RunsCommand,
    /// Only Compose runs this hook.
    Hook(&'static str),
    /// The container of this service depends on it.
    Dependant(String),
}

/// What is known of a container and its pod before the engine is asked who uses it.
#[derive(Clone, Copy)]
struct Facts {
    phase: Phase,
    origin: Origin,
    /// The time since its last start.
    age: Duration,
    /// Its current run is not the one that the pod knows.
    is_restarted: bool,
    is_superseded: bool,
    has_failed: bool,
    has_been_ready: bool,
    is_unhealthy: bool,
}

/// Where a container stands by its [`Facts`].
#[derive(Debug, PartialEq)]
enum Standing {
    NotRunning,
    /// It stays whether or not anybody uses it.
    Protected(Reason),
    /// It runs, but has failed, has never been ready, or is no longer ready.
    Broken,
    /// It runs and works.
    Idle,
}

impl Facts {
    fn standing(self) -> Standing {
        let is_young = self.origin != Origin::Woken && self.age < UPGRADE_TIME;
        let may_be_upgrading = is_young && !self.has_been_ready && !self.has_failed;
        let is_broken = self.has_failed || !self.has_been_ready || self.is_unhealthy;
        match self.phase {
            Phase::Created | Phase::Restarting | Phase::Exited | Phase::Gone => Standing::NotRunning,
            Phase::Paused => Standing::Protected(Reason::Paused),
            Phase::Running if self.is_restarted => Standing::Protected(Reason::Restarted),
            Phase::Running if self.is_superseded => Standing::Protected(Reason::Superseded),
            Phase::Running if may_be_upgrading => Standing::Protected(Reason::MayBeUpgrading),
            Phase::Running if is_broken => Standing::Broken,
            Phase::Running => Standing::Idle,
        }
    }
}

impl Lifecycle {
    /// Returns `None` if the container is to be stopped.
    pub(super) async fn reason_to_stay(&self, run: &Run) -> Result<Option<Reason>, Error> {
        let state = match self.engine().state(&run.container.id).await {
            Ok(state) => state,
            Err(error) if error.is_outage() => return Err(error),
            Err(_) => return Ok(None),
        };
        if let Some(hook) = run.container.steps.hooks.first().filter(|_| state.phase == Phase::Running) {
            return Ok(Some(Reason::Hook(hook)));
        }
        if self.actions.is_told_to_stop(&self.revision) {
            return Ok(None);
        }
        match self.facts(run, &state).standing() {
            Standing::NotRunning => Ok(None),
            Standing::Protected(reason) => Ok(Some(reason)),
            Standing::Broken | Standing::Idle if self.runs_command(run, &state).await => Ok(Some(Reason::RunsCommand)),
            // Only a broken container is restarted under its dependants. An idle one may become needed while it stops.
            Standing::Broken if self.is_needed() => Ok(None),
            Standing::Broken | Standing::Idle => self.dependant_in_use(run).await,
        }
    }

    fn facts(&self, run: &Run, state: &State) -> Facts {
        let has_failed = matches!(*self.state.borrow(), ContainerState::Failed(_));
        Facts {
            phase: state.phase,
            origin: run.origin,
            age: state.age(),
            is_restarted: state.started_at != run.state.started_at,
            is_superseded: self.actions.is_superseded(&self.revision),
            has_failed,
            has_been_ready: self.ready.is_cancelled(),
            is_unhealthy: self.unhealthy.is_cancelled(),
        }
    }

    /// Whether a command other than its health check runs in it.
    async fn runs_command(&self, run: &Run, state: &State) -> bool {
        let check = run.container.health.as_ref().map(|check| &check.command[..]).unwrap_or_default();
        self.engine().runs_command(&state.execs, check).await
    }

    fn is_needed(&self) -> bool {
        self.actions.autoscaler.needed_by(&self.revision).is_some() && !self.actions.shutdown.is_cancelled()
    }

    async fn dependant_in_use(&self, run: &Run) -> Result<Option<Reason>, Error> {
        let container = &*run.container;
        let listing = self.shared.lister.list(self.engine(), &container.project).await?;
        let dependants = listing.dependants(container, &self.shared.bystanders.borrow());
        // On a busy machine, `docker compose up` takes seconds from one start to the next.
        let is_coming_up =
            run.origin == Origin::Adopted && run.state.age() < PATIENCE && !self.actions.shutdown.is_cancelled();
        let is_next = |dependant: &Listed| is_coming_up && dependant.state.started_at < run.state.started_at;
        let user = dependants
            .into_iter()
            .find(|dependant| dependant.is_up() || is_next(dependant) || self.is_being_replaced(dependant));
        Ok(user.map(|user| Reason::Dependant(user.container.service.clone())))
    }

    fn is_being_replaced(&self, Listed { container, .. }: &Listed) -> bool {
        let ending = self.shared.claims.ending(&container.project, &container.service);
        ending.is_some_and(|ending| ending.at.elapsed() < REPLACEMENT_TIME) && !self.actions.shutdown.is_cancelled()
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Paused => f.write_str("it is paused"),
            Reason::Restarted => f.write_str("somebody else has restarted it"),
            Reason::Superseded => f.write_str("this revision no longer wakes it"),
            Reason::MayBeUpgrading => f.write_str("it has not been ready yet, and may be upgrading"),
            Reason::Hook(hook) => write!(f, "only Compose runs its `{hook}`"),
            Reason::RunsCommand => f.write_str("a command runs in it"),
            Reason::Dependant(service) => write!(f, "{service} depends on it"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Standing::{Broken, Idle, NotRunning, Protected};
    use super::*;

    const WORKING: Facts = Facts {
        phase: Phase::Running,
        origin: Origin::FirstStart,
        age: Duration::ZERO,
        is_restarted: false,
        is_superseded: false,
        has_failed: false,
        has_been_ready: true,
        is_unhealthy: false,
    };

    #[test]
    fn a_container_that_is_no_longer_the_pods_is_protected_even_if_it_has_failed() {
        let superseded = Facts { is_superseded: true, has_failed: true, ..WORKING };
        let restarted = Facts { is_restarted: true, ..superseded };
        assert_eq!(superseded.standing(), Protected(Reason::Superseded));
        assert_eq!(restarted.standing(), Protected(Reason::Restarted));
        assert_eq!(Facts { phase: Phase::Paused, ..restarted }.standing(), Protected(Reason::Paused));
        for phase in [Phase::Created, Phase::Restarting, Phase::Exited, Phase::Gone] {
            assert_eq!(Facts { phase, ..restarted }.standing(), NotRunning, "{phase:?}");
        }
    }

    #[test]
    fn a_container_that_was_never_ready_is_broken_unless_it_may_be_upgrading() {
        let starting = Facts { has_been_ready: false, ..WORKING };
        assert_eq!(starting.standing(), Protected(Reason::MayBeUpgrading));
        assert_eq!(Facts { origin: Origin::Adopted, ..starting }.standing(), Protected(Reason::MayBeUpgrading));
        assert_eq!(Facts { origin: Origin::Woken, ..starting }.standing(), Broken);
        assert_eq!(Facts { age: UPGRADE_TIME, ..starting }.standing(), Broken);
        assert_eq!(Facts { has_failed: true, ..starting }.standing(), Broken);
    }

    #[test]
    fn a_container_that_has_been_ready_is_idle_until_it_fails_or_stays_unready() {
        assert_eq!(WORKING.standing(), Idle);
        assert_eq!(Facts { has_failed: true, ..WORKING }.standing(), Broken);
        assert_eq!(Facts { is_unhealthy: true, ..WORKING }.standing(), Broken);
    }
}
