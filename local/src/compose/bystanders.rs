//! Starts a [`Bystander`] that has never run, as `docker compose up` would. From then on, it is up to its restart
//! policy and its owner.

use super::container::{Bystander, Condition, Container, Phase, Restart};
use super::lifecycle::Shared;
use super::listing::{Listed, Listing};
use crate::instance::actions::Actions;
use std::collections::BTreeSet;
use std::sync::Arc;
use tracing::{info, warn};

pub(super) struct Starter {
    /// The IDs of the containers that had not run when we started. Compose may be about to start a later one itself,
    /// and so it may in a project that starts us. A one-shot would then run twice.
    found: BTreeSet<String>,
    /// The IDs of those that we have asked the engine to start.
    tried: BTreeSet<String>,
}

impl Starter {
    pub(super) fn new(first: &Listing) -> Starter {
        let containers = || first.all.iter().map(|listed| &listed.container);
        let ours = BTreeSet::from_iter(
            containers().filter(|container| container.is_zeroscale).map(|container| &container.project),
        );
        let found =
            containers().filter(|container| container.found == Phase::Created && !ours.contains(&container.project));
        Starter { found: found.map(|container| container.id.clone()).collect(), tried: BTreeSet::new() }
    }

    /// The containers that are to be started, once their dependencies are ready.
    pub(super) fn due<'a>(&mut self, listing: &'a Listing, bystanders: &[Bystander]) -> Vec<&'a Listed> {
        self.tried.retain(|id| listing.find(id).is_some());
        let is_due = |Listed { container, state }: &Listed| {
            let Container { id, project, service, .. } = &**container;
            // While Compose replaces a container, the old one is there too.
            let is_replacement = listing
                .all
                .iter()
                .any(|listed| listed.container.is_of(project, service) && listed.state.phase != Phase::Created);
            state.phase == Phase::Created
                && (self.found.contains(id) || container.restart == Restart::Always && !is_replacement)
                && !self.tried.contains(id)
                && bystanders
                    .iter()
                    .any(|bystander| bystander.may_start && container.is_of(&bystander.project, &bystander.service))
        };
        listing.all.iter().filter(|listed| is_due(listed)).collect()
    }

    pub(super) fn start_if_ready(
        &mut self,
        listed: &Listed,
        listing: &Listing,
        shared: &Arc<Shared>,
        actions: &Actions,
    ) {
        let container = listed.container.clone();
        let is_ready = |service: &String| {
            if let Some(app) = actions.container_app(&container.project, service) {
                return actions.view(&app.revision).is_ok_and(|view| view.ready_pods().next().is_some());
            }
            listing.current(&container.project, service).is_none_or(|other| match container.depends_on[service] {
                Condition::Started => other.state.phase != Phase::Created,
                Condition::Healthy => other.is_up() && !other.awaits_check(),
                Condition::Completed => other.state.has_succeeded(),
            })
        };
        if !listed.keeps(&shared.bystanders.borrow()).all(is_ready) {
            return;
        }
        self.tried.insert(container.id.clone());
        let shared = shared.clone();
        tokio::spawn(async move {
            match shared.engine.start(&container.id).await {
                Ok(()) => info!(service = container.service, "started its container, which had never run"),
                Err(error) => warn!(service = container.service, "cannot start its container: {error}"),
            }
        });
    }
}
