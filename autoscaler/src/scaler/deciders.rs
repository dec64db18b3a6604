//! The table of all deciders, with the queue of those that are due and the graph of the needs between them.
//!
//! A round evaluates every decider once. Each decider has a stable index, so a round can pause and resume while
//! revisions are added and removed.
//!
//! A revision's *need* is what its dependants ask of it. The needs are recomputed lazily: a change only marks them as
//! stale, and [`Deciders::recompute_stale_needs`] does the work.

use crate::scaler::decider::{Decider, Effect};
use crate::scaler::history::History;
use crate::scaler::history::budget::Budget;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Order;
use policy::scaling::forecast::Beat;
use policy::scaling::needs::{Edge, Graph, Keeper, Need, State};
use policy::signal::Signals;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

pub(crate) struct Deciders {
    /// The memory budget of all histories, including the unclaimed ones.
    history_budget: Budget,
    /// The restored histories of revisions that no snapshot has listed yet.
    pub(crate) unclaimed_histories: BTreeMap<RevisionId, History>,
    /// The signals of revisions without a decider. Such a revision is not listed yet, or belongs to another replica.
    pub(crate) unclaimed_signals: BTreeMap<RevisionId, Box<Signals>>,
    /// Each revision's index in `entries`.
    indexes: HashMap<RevisionId, usize>,
    /// The deciders. A removed decider leaves `None`, until its index is reused.
    entries: Vec<Option<Decider>>,
    /// The indexes of the empty entries.
    free: Vec<usize>,
    /// The indexes of the deciders that await evaluation, in order.
    due: VecDeque<usize>,
    round: Round,
    /// The number of decisions that removed deciders have made.
    decisions_of_removed: u64,
    last_serial: u64,
    /// The needs between the deciders, by their indexes; `None` while there are none.
    graph: Option<Graph>,
    /// Whether what the dependants need of a revision may have changed since the needs were last computed.
    are_needs_stale: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Round {
    /// Whether a round has begun, but has evaluated no decider yet.
    awaits_first_evaluation: bool,
    /// The time of the round's first evaluation.
    started_at: Option<Moment>,
}

/// A decider's index, cached to save a hash lookup. It is valid while the decider at that index has this serial number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CachedIndex {
    index: usize,
    serial: u64,
}

// The table.
impl Deciders {
    pub(crate) fn new(history_bytes_max: usize) -> Deciders {
        Deciders {
            history_budget: Budget::new(history_bytes_max),
            unclaimed_histories: BTreeMap::new(),
            unclaimed_signals: BTreeMap::new(),
            indexes: HashMap::new(),
            entries: Vec::new(),
            free: Vec::new(),
            due: VecDeque::new(),
            round: Round::default(),
            decisions_of_removed: 0,
            last_serial: 0,
            graph: None,
            are_needs_stale: false,
        }
    }

    fn at(&self, index: usize) -> Option<&Decider> {
        self.entries.get(index)?.as_ref()
    }

    fn at_mut(&mut self, index: usize) -> Option<&mut Decider> {
        self.entries.get_mut(index)?.as_mut()
    }

    pub(crate) fn get(&self, id: &RevisionId) -> Option<&Decider> {
        self.at(*self.indexes.get(id)?)
    }

    pub(crate) fn get_mut(&mut self, id: &RevisionId) -> Option<&mut Decider> {
        self.at_mut(*self.indexes.get(id)?)
    }

    /// Returns the revision's decider, without hashing if `cached` is still valid. Otherwise `cached` is renewed.
    pub(crate) fn get_cached(&mut self, id: &RevisionId, cached: &mut CachedIndex) -> Option<&mut Decider> {
        let is_valid = self.at(cached.index).is_some_and(|decider| decider.serial == cached.serial);
        if !is_valid {
            let index = *self.indexes.get(id)?;
            *cached = CachedIndex { index, serial: self.at(index)?.serial };
        }
        self.at_mut(cached.index)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Decider> {
        self.entries.iter().flatten()
    }

    /// Returns all deciders in the order of their revisions' names.
    pub(crate) fn sorted(&self) -> Vec<(&RevisionId, &Decider)> {
        let mut sorted: Vec<_> = self.indexes.iter().filter_map(|(id, &index)| Some((id, self.at(index)?))).collect();
        sorted.sort_unstable_by_key(|(id, _)| *id);
        sorted
    }

    /// Adds the decider of a new revision, and makes it due before all others.
    pub(crate) fn insert(&mut self, id: RevisionId, mut decider: Decider) {
        // Serial numbers start at 1, so a default `CachedIndex` matches no decider.
        self.last_serial += 1;
        decider.serial = self.last_serial;
        let index = match self.free.pop() {
            Some(index) => index,
            None => {
                self.entries.push(None);
                self.entries.len() - 1
            }
        };
        self.entries[index] = Some(decider);
        self.indexes.insert(id, index);
        self.due.push_front(index);
    }

    /// Removes the deciders for which `stays` returns false. Their signals are kept, in case the revision returns.
    pub(crate) fn retain(&mut self, stays: impl Fn(&RevisionId) -> bool) {
        for (id, index) in self.indexes.extract_if(|id, _| !stays(id)) {
            if let Some(mut decider) = self.entries[index].take() {
                self.decisions_of_removed += decider.decisions;
                if let Some(signals) = decider.release_signals() {
                    self.unclaimed_signals.insert(id, signals);
                }
            }
            self.free.push(index);
        }
    }

    /// Returns the number of decisions so far, including those of removed deciders.
    pub(crate) fn decisions(&self) -> u64 {
        self.decisions_of_removed + self.iter().map(|decider| decider.decisions).sum::<u64>()
    }

    /// Returns a revision's history, even if no snapshot has listed the revision yet.
    pub(crate) fn history(&self, id: &RevisionId) -> Option<&History> {
        self.get(id).map(|decider| &decider.history).or_else(|| self.unclaimed_histories.get(id))
    }

    /// Trims the histories to the budget.
    pub(crate) fn trim_histories(&mut self) {
        let claimed = self.entries.iter_mut().flatten().map(|decider| &mut decider.history);
        self.history_budget.trim(claimed.chain(self.unclaimed_histories.values_mut()));
    }

    /// Accounts for what an input has changed beyond its decider: the needs, and the memory of the histories. Returns
    /// the order that the input caused, if any.
    pub(crate) fn settle(&mut self, effect: Effect) -> Option<Order> {
        let Effect::Decided(evaluated) = effect else { return None };
        self.are_needs_stale |= evaluated.concerns_dependencies;
        let must_trim =
            self.history_budget.record_change(evaluated.history_bytes_before, evaluated.history_bytes_after);
        if must_trim {
            self.trim_histories();
        }
        evaluated.order
    }
}

// Rounds, and the deciders that are due.
impl Deciders {
    /// Makes all deciders due. Returns false, and does nothing, while the previous round is running.
    pub(crate) fn begin_round(&mut self) -> bool {
        if self.are_due() {
            return false;
        }
        self.due.extend((0..self.entries.len()).filter(|&index| self.entries[index].is_some()));
        self.round.awaits_first_evaluation = true;
        true
    }

    /// Records `now` as the start of the round, if this is the round's first evaluation.
    pub(crate) fn note_evaluation(&mut self, now: Moment) {
        if self.round.awaits_first_evaluation {
            self.round.awaits_first_evaluation = false;
            self.round.started_at = Some(now);
        }
    }

    /// Predicts when the next round will begin, given that rounds begin at intervals of `every`.
    pub(crate) fn beat(&self, every: Duration, now: Moment) -> Beat {
        // The interval is a divisor below, and must not be zero.
        let every = every.max(Duration::from_millis(1));
        let mut next = self.round.started_at.unwrap_or(now) + every;
        if next <= now {
            let missed_rounds = now.since(next).as_nanos() / every.as_nanos() + 1;
            next = next + Duration::from_nanos_u128(every.as_nanos() * missed_rounds);
        }
        Beat { next, every }
    }

    /// Makes a revision due before all others.
    pub(crate) fn make_due(&mut self, id: &RevisionId) {
        if let Some(index) = self.indexes.get(id) {
            self.due.push_front(*index);
        }
    }

    /// Whether any decider awaits evaluation.
    pub(crate) fn are_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Dequeues the next decider that is due.
    pub(crate) fn next_due(&mut self) -> Option<&mut Decider> {
        loop {
            let index = self.due.pop_front()?;
            if self.at(index).is_some() {
                return self.at_mut(index);
            }
        }
    }
}

// The needs between the revisions.
impl Deciders {
    /// Builds the graph from the views. Call it after deciders were added or removed, or a view's needs changed.
    pub(crate) fn rebuild_graph(&mut self) {
        let edges: Vec<_> = (0..self.entries.len()).map(|index| self.edges_from(index)).collect();
        // The needs of the old graph must be withdrawn even if there is no new graph.
        self.expire_needs();
        let has_edges = edges.iter().any(|edges| !edges.is_empty());
        self.graph = if has_edges { Some(Graph::new(edges)) } else { None };
    }

    /// Returns the edges from the decider at `index` to those of its dependencies that have a decider.
    fn edges_from(&self, index: usize) -> Vec<Edge> {
        let Some(decider) = self.at(index) else { return Vec::new() };
        let mut edges = Vec::new();
        for dependency in decider.view.needs.iter() {
            if let Some(&to) = self.indexes.get(&dependency.revision) {
                edges.push(Edge { to, is_awaited: dependency.is_awaited });
            }
        }
        edges
    }

    /// Marks the needs as stale, because a dependant's state may have changed outside an evaluation.
    pub(crate) fn expire_needs(&mut self) {
        self.are_needs_stale |= self.graph.is_some();
    }

    /// Marks the needs as stale, because a view's `held_by` has changed. That field names a dependant without a
    /// decider, so it matters even without a graph.
    pub(crate) fn expire_holds(&mut self) {
        self.are_needs_stale = true;
    }

    /// Recomputes the needs if they are stale. Returns the revisions whose need has changed, each with its new need.
    pub(crate) fn recompute_stale_needs(&mut self) -> Vec<(RevisionId, Need)> {
        if !self.are_needs_stale {
            return Vec::new();
        }
        self.are_needs_stale = false;
        let states = self.entries.iter().map(|entry| entry.as_ref().map_or(State::Asleep, Decider::state_as_dependant));
        let states: Vec<_> = states.collect();
        let keepers = self.graph.as_ref().map(|graph| graph.keepers(&states)).unwrap_or_default();
        let mut changed = Vec::new();
        for (index, entry) in self.entries.iter().enumerate() {
            let Some(decider) = entry else { continue };
            let keeper = keepers.get(index).copied().flatten();
            let need = self.need_for(decider, index, keeper);
            if need != decider.needs.need {
                changed.push((decider.id(), need));
            }
        }
        changed
    }

    /// Returns what the dependants need of the decider at `index`. `keeper` is the dependant in the graph that keeps
    /// the revision from zero, if there is one.
    fn need_for(&self, decider: &Decider, index: usize, keeper: Option<Keeper>) -> Need {
        if let Some(holder) = &decider.view.held_by {
            return Need::By { service: holder.clone(), state: State::Active };
        }
        if let Some(keeper) = keeper
            && let Some(dependant) = &self.entries[keeper.node]
        {
            return Need::By { service: dependant.view.spec.service.clone(), state: keeper.state };
        }
        let has_dependants = self.graph.as_ref().is_some_and(|graph| graph.is_dependency(index));
        if has_dependants { Need::Idle } else { Need::None }
    }
}
