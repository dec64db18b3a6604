//! The decision loop and its per-revision state.
//!
//! [`task::run`] feeds snapshots, stats and ticks to the [`Autoscaler`], which has one decider per revision, and sends
//! the resulting orders to the platform. The arithmetic is in `policy`; this module adds the clock and the channels.
//!
//! Each tick begins a *round*, which makes every revision *due* for an evaluation. A *poke* is a stat that causes an
//! evaluation at once, because it shows load at zero or a burst.
//!
//! This file has the rounds of evaluations. The autoscaler's other inputs each have a module: `revisions` for
//! snapshots, `reports` for stats and scrapes, `signals` for readings, and `needs` for what dependants need.

pub mod archive;
mod balance;
mod config;
pub(crate) mod decider;
pub(crate) mod deciders;
pub(crate) mod demand;
pub(crate) mod durations;
pub(crate) mod early;
pub(crate) mod history;
pub mod journal;
pub(crate) mod kept;
mod needs;
mod pace;
pub(crate) mod profiles;
pub(crate) mod recording;
mod reports;
mod revisions;
pub mod schedule;
mod signals;
#[cfg(test)]
mod silence_tests;
pub mod state;
pub(crate) mod task;
#[cfg(test)]
mod tests;
mod unlisted;
pub(crate) mod wakes;

use crate::stats::forward::Owners;
pub use config::{AFTER_ANSWERS, Config};
use decider::{Decider, Effect, Input};
use deciders::Deciders;
use model::compat::Compat;
use model::moment::Moment;
use model::profile::Profile;
use model::revision::RevisionId;
use model::service::Order;
use pace::Pace;
pub use pace::Tick;
use parking_lot::Mutex;
use policy::scaling::reconciler::Reconciler;
use policy::scaling::saved::{self, Saved};
use recording::tap::Tap;
use runtime::clock;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{Notify, mpsc, watch};

/// The number of revisions whose state is copied at a time, so that a save holds the deciders' lock only briefly.
const COPY_BATCH: usize = 16;

/// A handle to an autoscaler. Clones share the same state.
#[derive(Clone)]
pub struct Autoscaler {
    pub(crate) config: Config,
    pub(crate) deciders: Arc<Mutex<Deciders>>,
    pace: Arc<Mutex<Pace>>,
    /// Selects the revisions that this replica scales; `None` selects all.
    owners: Option<watch::Receiver<Arc<Owners>>>,
    /// Receives the decisions in place of orders, under Knative.
    reconciler: Option<Arc<dyn Reconciler>>,
    /// The restored state of revisions that no snapshot has listed yet.
    saved: Arc<Mutex<BTreeMap<RevisionId, Saved>>>,
    /// The error message of the last save of the state file, if that save failed.
    pub(crate) state_error: Arc<Mutex<Option<String>>>,
    /// What has been learned about each service. Code that also locks `deciders` must lock `deciders` first.
    pub(crate) profiles: Arc<Mutex<profiles::Profiles>>,
    unlisted: Arc<Mutex<unlisted::Unlisted>>,
    /// Copies the deciders' inputs to the recordings.
    pub(crate) tap: Arc<Tap>,
    /// Lets only one `why` query run at a time.
    pub(crate) why_lock: Arc<Mutex<()>>,
    /// Wakes the decision loop when a revision becomes due between ticks.
    work_due: Arc<Notify>,
}

impl Autoscaler {
    /// Creates an autoscaler without revisions. [`crate::run`] drives it.
    pub fn new(config: Config) -> Autoscaler {
        let deciders = Arc::new(Mutex::new(Deciders::new(config.history_bytes_max)));
        Autoscaler {
            config,
            deciders,
            pace: Arc::default(),
            owners: None,
            reconciler: None,
            saved: Arc::default(),
            state_error: Arc::default(),
            profiles: Arc::default(),
            unlisted: Arc::default(),
            tap: Arc::default(),
            why_lock: Arc::default(),
            work_due: Arc::default(),
        }
    }

    /// Makes this autoscaler one of several replicas. It then scales only the revisions that `owners` assigns to it.
    pub fn among(mut self, owners: watch::Receiver<Arc<Owners>>) -> Autoscaler {
        self.owners = Some(owners);
        self
    }

    /// Gives the decisions to `reconciler` and sends no orders. Bounds and scale-to-zero are still
    /// evaluated here, but only for diagnostics.
    pub fn with_reconciler(mut self, reconciler: Arc<dyn Reconciler>) -> Autoscaler {
        self.reconciler = Some(reconciler);
        self
    }

    /// Restores the result of [`Autoscaler::save`]. Strict mode ignores it, as Knative keeps no
    /// state.
    pub fn restore(&self, saved: BTreeMap<RevisionId, Saved>) {
        if self.config.compat == Compat::Better {
            *self.saved.lock() = saved;
        }
    }

    /// Exports the state for a restart, including restored state that is still unused.
    pub fn save(&self, now: Moment) -> BTreeMap<RevisionId, Saved> {
        let mut states = self.saved.lock().clone();
        states.retain(|_, saved| now.since(saved.at) <= saved::AGE_MAX);
        let ids: Vec<RevisionId> = self.deciders.lock().iter().map(Decider::id).collect();
        for batch in ids.chunks(COPY_BATCH) {
            let mut deciders = self.deciders.lock();
            for id in batch {
                if let Some(decider) = deciders.get_mut(id) {
                    states.insert(id.clone(), decider.save(now));
                }
            }
        }
        states
    }

    /// Returns why [`state::keep`] cannot save at present, if it cannot.
    pub fn state_error(&self) -> Option<String> {
        self.state_error.lock().clone()
    }

    /// Returns what has been learned about a revision's requests and starts.
    pub fn profile(&self, revision: &RevisionId) -> Profile {
        self.deciders.lock().get(revision).map(|decider| decider.backlog.profile()).unwrap_or_default()
    }

    /// Ends all recordings after their buffered lines, and rejects new ones.
    pub fn end_recordings(&self) {
        self.tap.end(clock::now());
    }

    /// Returns the number of decisions made so far.
    pub fn decisions(&self) -> u64 {
        self.deciders.lock().decisions()
    }

    /// Returns the timing of the last round of decisions over all revisions.
    pub fn last_tick(&self) -> Tick {
        self.pace.lock().last()
    }

    /// Returns the bytes that the histories use, and the bytes of all other state except the platform's views.
    pub fn bytes(&self) -> (usize, usize) {
        let mut history_bytes = 0;
        let mut other_bytes = 0;
        for decider in self.deciders.lock().iter() {
            history_bytes += decider.history.bytes();
            other_bytes += decider.bytes();
        }
        (history_bytes, other_bytes)
    }

    pub(crate) fn pod_count(&self) -> usize {
        self.deciders.lock().iter().map(|decider| decider.view.pods.len()).sum()
    }

    /// Begins a round, in which all revisions are due, unless the previous round is still running.
    pub fn tick(&self) {
        if self.deciders.lock().begin_round() {
            self.pace.lock().begin_round();
        }
    }

    fn has_due_revisions(&self) -> bool {
        self.deciders.lock().are_due()
    }

    /// Evaluates every revision that is due, and returns the orders.
    pub fn evaluate_all_due(&self, now: Moment) -> Vec<Order> {
        let mut orders = Vec::new();
        self.evaluate_due(usize::MAX, now, |order| orders.push(order));
        orders
    }

    /// Evaluates up to `limit` revisions that are due, and passes their orders to `send`.
    pub fn evaluate_due(&self, limit: usize, now: Moment, mut send: impl FnMut(Order)) {
        let began = Instant::now();
        let mut deciders = self.deciders.lock();
        deciders.note_evaluation(now);
        let mut evaluated_count = 0;
        while evaluated_count < limit {
            // Finding the changed needs walks the whole graph, so it waits until no other revision is due.
            if !deciders.are_due() {
                self.schedule_dependencies(&mut deciders, now);
            }
            let Some(decider) = deciders.next_due() else { break };
            evaluated_count += 1;
            let effect = self.apply_input(decider, &Input::Due, now);
            if let Some(order) = deciders.settle(effect) {
                send(order);
            }
        }
        self.schedule_dependencies(&mut deciders, now);
        let is_round_over = !deciders.are_due();
        drop(deciders);

        let mut pace = self.pace.lock();
        pace.add_slice(evaluated_count, began.elapsed());
        if is_round_over {
            pace.end_round();
        }
    }

    /// Applies and records an input that may cause a decision. Under Knative the reconciler gets the decision, and the
    /// effect has no order.
    fn apply_input(&self, decider: &mut Decider, input: &Input<'_>, now: Moment) -> Effect {
        let mut effect = self.tap.apply(decider, input, now);
        if let Some(reconciler) = &self.reconciler
            && let Effect::Decided(evaluated) = &mut effect
        {
            evaluated.order = None;
            reconciler.decided(&decider.id, decider.status);
        }
        effect
    }

    /// Sends urgent orders without waiting. If the channel is full, the order is dropped and its revision is evaluated
    /// again as soon as there is room.
    pub(crate) fn give(&self, orders: Vec<Order>, to: &mpsc::Sender<Order>) {
        for order in orders {
            if let Ok(permit) = to.try_reserve() {
                permit.send(order);
            } else {
                self.deciders.lock().make_due(&order.revision);
                self.work_due.notify_one();
            }
        }
    }
}
