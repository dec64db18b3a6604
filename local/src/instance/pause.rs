//! `zeroscale sleep --for`: stops a service, and holds its requests until a time or until `wake`.

use super::actions::{Action, Actions, CHECK_EVERY, end_drain};
use super::holds::Holder;
use runtime::clock;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

impl Actions {
    /// Returns once the service has no process. It continues if the caller leaves.
    pub(crate) async fn pause(&self, service: Arc<str>, time: Duration, is_forced: bool) -> Result<(), String> {
        let this = self.clone();
        let paused = tokio::spawn(async move {
            let end = Instant::now() + time;
            let mut order = Vec::new();
            this.add_in_stop_order(&service, &mut BTreeSet::new(), &mut order);
            this.let_sleep(&service);
            for next in order {
                this.holds.set(&next, Holder::Sleep(service.clone()), end.saturating_duration_since(Instant::now()));
                this.pods.suspend(this.holds.services(true));
                this.holds.save().await;
                this.until_stopped(&next, is_forced).await?;
            }
            Ok(())
        });
        paused.await.unwrap_or_else(|error| Err(error.to_string()))
    }

    /// Ends the pause that a command has begun for this service.
    pub(crate) fn end_pause(&self, service: &Arc<str>) {
        self.holds.end_all(&Holder::Sleep(service.clone()));
        self.pods.suspend(self.holds.services(true));
    }

    /// Ends the holds that keep the service awake for a command or a deploy.
    pub(crate) fn let_sleep(&self, service: &Arc<str>) {
        for holder in [Holder::Wake, Holder::Deploy] {
            self.holds.set(service, holder, Duration::ZERO);
        }
    }

    /// Nothing holds the connections to a worker, such as a database. So its dependants stop before it, and their
    /// requests are held.
    fn add_in_stop_order(&self, service: &Arc<str>, seen: &mut BTreeSet<Arc<str>>, order: &mut Vec<Arc<str>>) {
        if !seen.insert(service.clone()) {
            return;
        }
        let workers = Vec::from_iter(self.named(service).into_iter().filter(|id| self.is_worker(id)));
        let snapshot = self.snapshots.borrow().clone();
        for app in snapshot.revisions.keys().filter_map(|id| self.pods.app(id)) {
            if app.needs.iter().any(|need| workers.contains(&need.revision)) {
                self.add_in_stop_order(&app.spec.service, seen, order);
            }
        }
        order.push(service.clone());
    }

    /// Waits until a paused service has neither a pod nor a release command.
    pub(crate) async fn until_stopped(&self, service: &str, is_forced: bool) -> Result<(), String> {
        let revisions = self.named(service);
        let _command = self.commands.begin(Action::Sleep, revisions.clone());
        // The reply comes after the snapshot in which the pods are terminating.
        self.pods.update(Vec::new(), Vec::new()).await?;
        if is_forced {
            revisions.iter().for_each(|id| drop(tokio::spawn(end_drain(self.pods.clone(), id.clone()))));
        }
        loop {
            if self.holds.asleep_for(service).is_none() {
                return Err(format!("the pause has ended before {service} had stopped"));
            }
            let has_pods = self.named(service).iter().flat_map(|id| self.view(id)).any(|view| !view.pods.is_empty());
            if !has_pods && !self.is_releasing(service) {
                break;
            }
            sleep(CHECK_EVERY).await;
        }
        // Its earlier load must not start it again after the pause.
        for load in self.activator.load().iter().filter(|load| load.held == 0 && revisions.contains(&load.revision)) {
            self.autoscaler.reset(&load.revision, clock::now());
        }
        Ok(())
    }
}
