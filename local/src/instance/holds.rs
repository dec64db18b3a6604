//! Keeps services awake, or asleep, until a time, whatever their load. The holds of commands are saved.

use super::actions::Actions;
use super::state::{HOLDS, State};
use model::revision::RevisionId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// How often the holds are applied again, so that they follow a service to its next revision.
const APPLY_EVERY: Duration = Duration::from_millis(500);
/// The longest hold.
pub(crate) const HOLD_MAX: Duration = Duration::from_secs(365 * 86_400);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Holder {
    /// `zeroscale wake`.
    Wake,
    /// `zeroscale sleep --for` of this service: the held one, or a worker that it needs. It overrules the others.
    Sleep(Arc<str>),
    /// A step of a deploy.
    Deploy,
    /// A container that runs without a pod.
    Container,
}

/// Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Holds {
    /// The end of each hold, by service.
    ends: watch::Sender<BTreeMap<(Arc<str>, Holder), Instant>>,
    state: Arc<OnceLock<State>>,
}

/// A hold in the state's file.
#[derive(Serialize, Deserialize)]
struct Saved {
    service: Arc<str>,
    holder: Holder,
    until_unix_millis: i64,
}

impl Holds {
    /// The saved holds that have not ended yet, with the time that is left.
    pub(super) fn saved(state: &State) -> Vec<(Arc<str>, Holder, Duration)> {
        let now = jiff::Timestamp::now().as_millisecond();
        let left = |hold: Saved| {
            let millis = u64::try_from(hold.until_unix_millis.saturating_sub(now)).ok()?;
            Some((hold.service, hold.holder, Duration::from_millis(millis).min(HOLD_MAX)))
        };
        state.load::<Vec<Saved>>(HOLDS).into_iter().filter_map(left).collect()
    }

    pub(super) fn save_to(&self, state: State) {
        self.state.get_or_init(|| state);
    }

    pub(crate) async fn save(&self) {
        let now = jiff::Timestamp::now().as_millisecond();
        let mut saved = Vec::new();
        for ((service, holder), end) in &*self.ends.borrow() {
            if let Some(left) = end.checked_duration_since(Instant::now())
                && matches!(holder, Holder::Wake | Holder::Sleep(_))
            {
                let until_unix_millis = now.saturating_add_unsigned(left.as_millis() as u64);
                saved.push(Saved { service: service.clone(), holder: holder.clone(), until_unix_millis });
            }
        }
        if let Some(state) = self.state.get() {
            state.store(HOLDS, &saved).await;
        }
    }

    /// Replaces the holder's earlier hold, and returns whether there was none. Zero ends it.
    pub(crate) fn set(&self, service: &Arc<str>, holder: Holder, time: Duration) -> bool {
        let mut is_new = false;
        self.ends.send_modify(|all| is_new = all.insert((service.clone(), holder), Instant::now() + time).is_none());
        is_new
    }

    /// Ends this holder's holds of all services.
    pub(super) fn end_all(&self, holder: &Holder) {
        self.ends.send_modify(|all| all.retain(|(_, own), _| own != holder));
    }

    /// How long a command still keeps the service awake.
    pub(crate) fn awake_for(&self, service: &str) -> Option<Duration> {
        self.ends.borrow().get(&(service.into(), Holder::Wake))?.checked_duration_since(Instant::now())
    }

    /// How long a command still keeps the service asleep, and the service that the command has named.
    pub(crate) fn asleep_for(&self, service: &str) -> Option<(Duration, Arc<str>)> {
        let ends = self.ends.borrow();
        let own = ends.range((service.into(), Holder::Wake)..(service.into(), Holder::Deploy));
        let sleeps = own.filter_map(|((_, holder), end)| match holder {
            Holder::Sleep(named) => Some((end.checked_duration_since(Instant::now())?, named.clone())),
            _ => None,
        });
        sleeps.max()
    }

    /// The services that are held asleep if `is_asleep`, and otherwise those that are held awake.
    pub(super) fn services(&self, is_asleep: bool) -> BTreeSet<Arc<str>> {
        self.ends.send_if_modified(|all| {
            all.retain(|_, until| *until > Instant::now());
            false
        });
        let ends = self.ends.borrow();
        let chosen = ends.keys().filter(|(_, holder)| matches!(holder, Holder::Sleep(_)) == is_asleep);
        chosen.map(|(service, _)| service.clone()).collect()
    }
}

/// Sleeps while there is no hold.
pub(crate) async fn run(actions: Actions) {
    let mut changes = actions.holds.ends.subscribe();
    let mut kept: BTreeSet<RevisionId> = BTreeSet::new();
    loop {
        changes.mark_unchanged();
        actions.pods.suspend(actions.holds.services(true));
        let held =
            BTreeSet::from_iter(actions.holds.services(false).iter().flat_map(|service| actions.serving(service)));
        let first_end = changes.borrow().values().min().copied();
        for id in held.union(&kept) {
            // This fails only during the shutdown.
            let _ = actions.pods.keep(id, held.contains(id)).await;
        }
        kept = held;
        match first_end {
            Some(end) => drop(timeout_at(end.min(Instant::now() + APPLY_EVERY), changes.changed()).await),
            None => drop(changes.changed().await),
        }
    }
}
