//! The decision loop and its per-revision state.
//!
//! [`run`] feeds snapshots, stats and ticks to one decider per revision and sends the resulting
//! orders to the platform. The arithmetic is in `policy`; this module adds the clock and channels.

#[doc(hidden)]
pub mod archive;
mod config;
pub(crate) mod decider;
pub(crate) mod deciders;
pub(crate) mod demand;
pub(crate) mod durations;
pub(crate) mod early;
pub(crate) mod history;
#[doc(hidden)]
pub mod journal;
pub(crate) mod kept;
mod needs;
mod pace;
pub(crate) mod profiles;
pub(crate) mod recording;
pub mod schedule;
mod signals;
pub mod state;
#[doc(hidden)]
pub mod task;
#[cfg(test)]
mod tests;
pub(crate) mod wakes;

pub use crate::released::{Links, run};

use crate::stats::forward::Owners;
use crate::stats::grpc::rows::Row;
pub use config::{AFTER_ANSWERS, Config};
use decider::{Decider, Effect, Input, Target};
use deciders::Deciders;
use history::file::Written;
use journal::Extent;
use model::compat::Compat;
use model::moment::Moment;
use model::profile::Profile;
use model::revision::RevisionId;
use model::service::{Order, Snapshot};
use model::stat::StatBatch;
use model::world::Path;
use pace::Pace;
pub use pace::Tick;
use parking_lot::Mutex;
use policy::load::scrape::Outcome;
use policy::released::convert::Converter;
use policy::scaling::active::{Active, Activity, Idle};
use policy::scaling::capacity::{self, Responses};
use policy::scaling::reconciler::{Reconciler, Takeover};
use policy::scaling::saved::{self, Saved};
use recording::tap::Tap;
use runtime::clock;
use runtime::telemetry::stats::Report;
use std::collections::BTreeMap;
use std::io::{self, BufRead, Read, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, mpsc, watch};

/// Revisions copied per lock acquisition.
const COPY_BATCH: usize = 16;
/// Revisions prefetched at a time.
const PREFETCH_BATCH: usize = 16;

/// An autoscaler. Clones share it.
#[derive(Clone)]
pub struct Autoscaler {
    pub(crate) config: Config,
    pub(crate) deciders: Arc<Mutex<Deciders>>,
    pace: Arc<Mutex<Pace>>,
    /// Selects the revisions that this replica scales; `None` selects all.
    owners: Option<watch::Receiver<Arc<Owners>>>,
    reconciler: Option<Arc<dyn Reconciler>>,
    /// Restored state of revisions that no snapshot has listed yet.
    saved: Arc<Mutex<BTreeMap<RevisionId, Saved>>>,
    /// Why the state file is not saved.
    pub(crate) state_trouble: Arc<Mutex<Option<String>>>,
    /// Locked after `deciders`.
    pub(crate) profiles: Arc<Mutex<profiles::Profiles>>,
    pub(crate) tap: Arc<Tap>,
    /// Serializes `why` queries.
    pub(crate) why_lock: Arc<Mutex<()>>,
    work_due: Arc<Notify>,
    /// Converts the snapshots that callers of the released API pass.
    pub(crate) converter: Arc<Mutex<Converter>>,
}

impl Autoscaler {
    /// Creates an autoscaler without revisions. [`run`] drives it.
    pub fn new(config: Config) -> Autoscaler {
        let deciders = Arc::new(Mutex::new(Deciders::new(config.history_bytes_max)));
        Autoscaler {
            config,
            deciders,
            pace: Arc::default(),
            owners: None,
            reconciler: None,
            saved: Arc::default(),
            state_trouble: Arc::default(),
            profiles: Arc::default(),
            tap: Arc::default(),
            why_lock: Arc::default(),
            work_due: Arc::default(),
            converter: Arc::default(),
        }
    }

    /// Makes this one of several replicas, which scales only the revisions in its own buckets.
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
        let mut all = self.saved.lock().clone();
        all.retain(|_, saved| now.since(saved.at) <= saved::AGE_MAX);
        let ids: Vec<RevisionId> = self.deciders.lock().iter().map(Decider::id).collect();
        for few in ids.chunks(COPY_BATCH) {
            let mut deciders = self.deciders.lock();
            let saved = few.iter().filter_map(|id| Some((id.clone(), deciders.get_mut(id)?.save(now))));
            all.extend(saved);
        }
        all
    }

    /// Writes the histories of all revisions, a few at a time.
    ///
    /// # Errors
    /// If writing fails.
    pub fn write_history(&self, to: &mut impl Write) -> io::Result<()> {
        self.write_histories(Extent::Whole, &mut Written::new(), to)
    }

    /// Writes the histories of a few revisions at a time. A record that only lasts longer is no change.
    fn write_histories(&self, extent: Extent, written: &mut Written, to: &mut dyn Write) -> io::Result<()> {
        if extent == Extent::Whole {
            written.clear();
            history::file::write_head(to)?;
        }
        let (ids, removed) = {
            let deciders = self.deciders.lock();
            let ids = Vec::from_iter(deciders.iter().map(Decider::id).chain(deciders.earlier.keys().cloned()));
            (ids, Vec::from_iter(written.extract_if(.., |id, _| deciders.history(id).is_none())))
        };
        for (id, _) in removed {
            history::file::write_line(to, &id, &[])?;
        }
        for few in ids.chunks(COPY_BATCH) {
            let changed: Vec<_> = {
                let deciders = self.deciders.lock();
                few.iter()
                    .filter_map(|id| Some((id, deciders.history(id)?.changed_since(written.get(id).copied()))))
                    .collect()
            };
            for (id, records) in changed {
                let Some(newest) = records.last() else { continue };
                written.insert(id.clone(), newest.at);
                history::file::write_line(to, id, &records)?;
            }
        }
        Ok(())
    }

    /// Loads saved histories, which do not affect decisions, and returns their number.
    ///
    /// # Errors
    /// If the input cannot be read or is not a history.
    pub fn read_history(&self, from: impl BufRead, now: Moment) -> io::Result<usize> {
        let read = history::file::read(from, now, self.config.history_bytes_max)?;
        let mut deciders = self.deciders.lock();
        let count = read.len();
        deciders.earlier = read;
        deciders.trim_histories();
        Ok(count)
    }

    /// What has been learned of a revision.
    #[doc(hidden)]
    pub fn profile(&self, revision: &RevisionId) -> Profile {
        self.deciders.lock().get(revision).map(|decider| decider.backlog.profile()).unwrap_or_default()
    }

    #[doc(hidden)]
    pub fn write_profiles(&self, to: &mut impl Write) -> io::Result<()> {
        self.current_profiles().write(to)
    }

    fn current_profiles(&self) -> profiles::Profiles {
        let deciders = self.deciders.lock();
        let mut profiles = self.profiles.lock();
        profiles.update(&deciders);
        profiles.clone()
    }

    /// Reads what [`Autoscaler::write_profiles`] wrote. Call it before the first snapshot.
    #[doc(hidden)]
    pub fn read_profiles(&self, from: impl Read) -> io::Result<()> {
        *self.profiles.lock() = profiles::Profiles::read(from)?;
        Ok(())
    }

    /// Why [`state::keep`] cannot save at present.
    #[doc(hidden)]
    pub fn state_trouble(&self) -> Option<String> {
        self.state_trouble.lock().clone()
    }

    /// Ends all recordings after their buffered lines, and rejects new ones.
    pub fn end_recordings(&self) {
        self.tap.end(clock::now());
    }

    /// Decisions made so far.
    pub fn decisions(&self) -> u64 {
        self.deciders.lock().decisions()
    }

    /// The last round of decisions over all revisions.
    pub fn last_tick(&self) -> Tick {
        self.pace.lock().last()
    }

    /// Memory used by the histories, and by the other state except platform views.
    pub fn bytes(&self) -> (usize, usize) {
        let sum = |(history, rest), decider: &Decider| (history + decider.history.bytes(), rest + decider.bytes());
        self.deciders.lock().iter().fold((0, 0), sum)
    }

    pub(crate) fn pod_count(&self) -> usize {
        self.deciders.lock().iter().map(|decider| decider.view.pods.len()).sum()
    }

    pub(crate) fn targets(&self, now: Moment) -> Vec<Target> {
        self.deciders.lock().iter().filter_map(|decider| decider.target(now)).collect()
    }

    /// Applies a scrape round. `conclude` gets a predicate for pods that push their own stats.
    /// Returns `None` if the revision was deleted.
    pub fn scraped(
        &self,
        revision: &RevisionId,
        now: Moment,
        took: Duration,
        conclude: impl FnOnce(&dyn Fn(&str) -> bool) -> Outcome,
    ) -> Option<Outcome> {
        let mut deciders = self.deciders.lock();
        let decider = deciders.get_mut(revision)?;
        let outcome = conclude(&|pod| decider.is_pushed_by(pod, now));
        self.tap.pass(decider, &Input::Scraped { outcome: &outcome, took }, now);
        if let Some(reconciler) = &self.reconciler {
            reconciler.scraped(revision, outcome.stat.as_ref().err().copied());
        }
        Some(outcome)
    }

    /// Adds and removes deciders to match a snapshot. New ones are due immediately.
    ///
    /// [`run`] calls this method and the following ones; a simulation calls them with its own
    /// clock.
    #[doc(hidden)]
    pub fn apply(&self, snapshot: &Snapshot, now: Moment) {
        let owners = self.owners.as_ref().map(|owners| owners.borrow().clone());
        let is_here = |id: &RevisionId| owners.as_ref().is_none_or(|owners| owners.are_here(id));
        let mut deciders = self.deciders.lock();
        let mut profiles = self.profiles.lock();
        let listed = || snapshot.revisions.keys().filter(|id| is_here(id));
        let mut must_link =
            listed().count() != deciders.iter().count() || listed().any(|id| deciders.get(id).is_none());
        if must_link {
            profiles.update(&deciders);
        }
        deciders.retain(|id| {
            let stays = snapshot.revisions.contains_key(id) && is_here(id);
            if !stays {
                self.tap.gone(id, now);
            }
            stays
        });
        let mut holds_differ = false;
        for (id, view) in snapshot.revisions.iter().filter(|(id, _)| is_here(id)) {
            if let Some(decider) = deciders.get_mut(id) {
                if !Arc::ptr_eq(view, &decider.view) {
                    must_link |= view.needs != decider.view.needs;
                    holds_differ |= view.held_by != decider.view.held_by;
                    self.tap.pass(decider, &Input::View(view), now);
                }
                continue;
            }
            let mut decider = Decider::new(id.clone(), view.clone(), &self.config, now);
            if let Some(conflict) = capacity::conflict(&view.spec, false, self.config.compat) {
                tracing::warn!(revision = %id, "learn-capacity has no effect: {conflict}");
            }
            holds_differ |= view.held_by.is_some();
            decider.signals = deciders.unclaimed.remove(id);
            let profile = profiles.get(&decider).or(view.profile);
            decider.backlog.assume(profile);
            let takeover = self.reconciler.as_ref().and_then(|reconciler| reconciler.takeover(id));
            match (takeover, self.saved.lock().remove(id)) {
                (Some(takeover), _) => decider.take_over(&takeover, now),
                (None, Some(saved)) => decider.restore(&saved, now),
                // A recording gets these with the checkpoint before the first input.
                (None, None) if decider.signals.is_some() || profile != Default::default() => {}
                (None, None) => self.tap.begun(&decider, now),
            }
            if let Some(earlier) = deciders.earlier.remove(id) {
                decider.history = earlier;
            }
            deciders.insert(id.clone(), decider);
        }
        if must_link {
            deciders.link();
        }
        if holds_differ {
            deciders.expire_holds();
        }
        deciders.expire_needs();
        self.schedule_dependencies(&mut deciders, now);
        deciders.trim_histories();
    }

    /// Forgets the load of a revision whose pods were stopped by hand, and leaves it idle. Its
    /// history and its signals stay, so an active trigger wakes it again.
    pub fn reset(&self, revision: &RevisionId, now: Moment) {
        let mut deciders = self.deciders.lock();
        let Some(old) = deciders.get_mut(revision) else { return };
        // A recording sees this as a removal, followed by the new decider's state.
        self.tap.gone(revision, now);
        let mut new = Decider::new(revision.clone(), old.view.clone(), &self.config, now);
        let bounds = &old.view.spec.bounds;
        let kept = bounds.retention.saturating_add(old.view.spec.doze).max(bounds.grace);
        let activity = Activity::restore(Active::No(Idle::NoTraffic), now - kept, true);
        new.take_over(&Takeover { activity, path: Path::Activator, replicas: 0 }, now);
        new.serial = old.serial;
        new.decisions = old.decisions;
        new.history = std::mem::take(&mut old.history);
        new.backlog.assume(old.backlog.profile());
        new.signals = old.release_signals();
        new.evaluations = old.evaluations.take();
        new.needs.need = old.needs.need.clone();
        new.last_used = old.last_used;
        std::mem::swap(&mut new.wakes, &mut old.wakes);
        new.wakes.reset();
        *old = new;
        deciders.again(revision);
        deciders.expire_needs();
        self.schedule_dependencies(&mut deciders, now);
        self.work_due.notify_one();
    }

    /// Records stats, and returns the orders that pokes among them caused.
    #[doc(hidden)]
    pub fn record_stats(&self, batch: &StatBatch, now: Moment) -> Vec<Order> {
        let mut deciders = self.deciders.lock();
        let mut orders = Vec::new();
        for (id, stat) in &batch.stats {
            let Some(decider) = deciders.get_mut(id) else { continue };
            let mut effect = self.pass(decider, &Input::Stat { at: batch.at, stat, urgent: batch.poke }, now);
            // Knative's stat link cannot mark a burst as urgent, so it is recognized by its size.
            if self.reconciler.is_some() && effect.decided().is_none() && decider.is_outgrown_by(stat) {
                effect = self.pass(decider, &Input::Due, now);
            }
            orders.extend(deciders.order(effect));
        }
        self.evaluate_dependencies(&mut deciders, &mut orders, now);
        orders
    }

    /// [`Autoscaler::record_stats`], with a sidecar's count of responses.
    pub(crate) fn record_report(&self, report: &Report, now: Moment) -> Vec<Order> {
        if let (Some(responses), [(revision, _)]) = (report.responses, &report.batch.stats[..]) {
            self.record_responses(revision, responses, now);
        }
        self.record_stats(&report.batch, now)
    }

    /// Records one pod's count of responses.
    #[doc(hidden)]
    pub fn record_responses(&self, revision: &RevisionId, responses: Responses, now: Moment) {
        if let Some(decider) = self.deciders.lock().get_mut(revision).filter(|it| it.has_use_for(&responses)) {
            self.tap.pass(decider, &Input::Responses(responses), now);
        }
    }

    /// Applies an input. A reconciler gets the resulting decision in place of the order.
    fn pass(&self, decider: &mut Decider, input: &Input<'_>, now: Moment) -> Effect {
        let mut effect = self.tap.pass(decider, input, now);
        if let (Some(reconciler), Effect::Decided(evaluated)) = (&self.reconciler, &mut effect) {
            evaluated.order = None;
            reconciler.decided(&decider.id, decider.status);
        }
        effect
    }

    /// Like [`Autoscaler::record_stats`], for rows that cache their decider's position.
    pub(crate) fn ingest_rows(&self, at: Moment, rows: &mut [Row], now: Moment) -> Vec<Order> {
        let mut deciders = self.deciders.lock();
        let mut orders = Vec::new();
        for rows in rows.chunks_mut(PREFETCH_BATCH) {
            let read = |index: usize, decider: &Decider| decider.prefetch(at, rows[index].reporter);
            deciders.prefetch(rows.iter().map(|row| row.found), read);
            for row in rows {
                let Some(decider) = deciders.find(&row.revision, &mut row.found) else { continue };
                let effect = if self.tap.is_on() || self.reconciler.is_some() {
                    self.pass(decider, &Input::Stat { at, stat: &row.stat, urgent: false }, now)
                } else {
                    decider.apply_row(at, &mut row.stat, &mut row.reporter, now)
                };
                orders.extend(deciders.order(effect));
            }
        }
        self.evaluate_dependencies(&mut deciders, &mut orders, now);
        orders
    }

    /// Marks all revisions as due, unless the previous round is still running.
    pub fn tick(&self) {
        if self.deciders.lock().begin() {
            self.pace.lock().begin();
        }
    }

    fn are_due(&self) -> bool {
        self.deciders.lock().are_due()
    }

    /// Sends urgent orders. If the channel is full, the revision is evaluated again later.
    pub(crate) fn give(&self, orders: Vec<Order>, to: &mpsc::Sender<impl From<Order>>) {
        for order in orders {
            if let Ok(permit) = to.try_reserve() {
                permit.send(order.into());
            } else {
                self.deciders.lock().again(&order.revision);
                self.work_due.notify_one();
            }
        }
    }

    /// Evaluates every revision that is due, and returns the orders.
    #[doc(hidden)]
    pub fn evaluate_all_due(&self, now: Moment) -> Vec<Order> {
        let mut orders = Vec::new();
        self.evaluate_due(usize::MAX, now, |order| orders.push(order));
        orders
    }

    /// Evaluates up to `most` due revisions.
    pub(crate) fn evaluate_due(&self, most: usize, now: Moment, mut give: impl FnMut(Order)) {
        let began = Instant::now();
        let mut deciders = self.deciders.lock();
        deciders.note_evaluation(now);
        let mut revisions = 0;
        while revisions < most {
            if revisions % PREFETCH_BATCH == 0 {
                deciders.prefetch_due(PREFETCH_BATCH.min(most - revisions), |decider| decider.prefetch_evaluation(now));
            }
            // Spreading walks the whole graph, so it happens once for many evaluations.
            if !deciders.are_due() {
                self.schedule_dependencies(&mut deciders, now);
            }
            let Some(decider) = deciders.next() else { break };
            revisions += 1;
            let effect = self.pass(decider, &Input::Due, now);
            if let Some(order) = deciders.order(effect) {
                give(order);
            }
        }
        self.schedule_dependencies(&mut deciders, now);
        let over = !deciders.are_due();
        drop(deciders);
        let mut pace = self.pace.lock();
        pace.slice(revisions, began.elapsed());
        if over {
            pace.end();
        }
    }
}
