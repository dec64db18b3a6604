//! The table of deciders, and which of them are due.
//!
//! Each decider has a stable index, so a round can pause and resume while revisions are added and
//! removed.

use crate::scaler::decider::{Decider, Effect};
use crate::scaler::history::History;
use crate::scaler::history::budget::Budget;
use model::moment::Moment;
use model::revision::RevisionId;
use model::service::Order;
use policy::scaling::forecast::Beat;
use policy::scaling::needs::{Edge, Graph, Need, State};
use policy::signal::Signals;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

pub(crate) struct Deciders {
    /// Bounds all histories, including `earlier`.
    budget: Budget,
    /// Restored histories of revisions that no snapshot has listed yet.
    pub(crate) earlier: BTreeMap<RevisionId, History>,
    /// Signals of revisions without a decider, which may not be listed yet or be another replica's.
    pub(crate) unclaimed: BTreeMap<RevisionId, Box<Signals>>,
    indexes: HashMap<RevisionId, usize>,
    all: Vec<Option<Decider>>,
    free: Vec<usize>,
    /// Indexes of the deciders that await evaluation, in order.
    due: VecDeque<usize>,
    round: Round,
    /// Decisions made by removed deciders.
    past: u64,
    /// The last serial number assigned.
    serials: u64,
    /// The needs between the deciders, by their indexes; `None` while there are none.
    graph: Option<Graph>,
    /// Whether the deciders may lack a change of what their dependants ask.
    are_needs_stale: bool,
}

#[derive(Clone, Copy, Debug, Default)]
struct Round {
    /// Whether the round has begun without an evaluation so far.
    begun: bool,
    /// The time of the round's first evaluation.
    at: Option<Moment>,
}

/// A cached decider index, valid while the serial number matches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CachedIndex {
    index: usize,
    serial: u64,
}

impl Deciders {
    pub(crate) fn new(history_bytes_max: usize) -> Deciders {
        Deciders {
            budget: Budget::new(history_bytes_max),
            earlier: BTreeMap::new(),
            unclaimed: BTreeMap::new(),
            indexes: HashMap::new(),
            all: Vec::new(),
            free: Vec::new(),
            due: VecDeque::new(),
            round: Round::default(),
            past: 0,
            serials: 0,
            graph: None,
            are_needs_stale: false,
        }
    }

    /// Records `now` as the start of the round, if this is its first evaluation.
    pub(crate) fn note_evaluation(&mut self, now: Moment) {
        if std::mem::take(&mut self.round.begun) {
            self.round.at = Some(now);
        }
    }

    /// When the next round will begin.
    pub(crate) fn beat(&self, every: Duration, now: Moment) -> Beat {
        let every = every.max(Duration::from_millis(1));
        let mut next = self.round.at.unwrap_or(now) + every;
        if next <= now {
            let rounds = now.since(next).as_nanos() / every.as_nanos() + 1;
            next = next + Duration::from_nanos_u128(every.as_nanos() * rounds);
        }
        Beat { next, every }
    }

    pub(crate) fn get(&self, id: &RevisionId) -> Option<&Decider> {
        self.all.get(*self.indexes.get(id)?)?.as_ref()
    }

    /// Also that of a revision which no snapshot has listed yet.
    pub(crate) fn history(&self, id: &RevisionId) -> Option<&History> {
        self.get(id).map(|decider| &decider.history).or_else(|| self.earlier.get(id))
    }

    /// Accounts for the history's growth, and returns the evaluation's order, if any.
    pub(crate) fn order(&mut self, effect: Effect) -> Option<Order> {
        let Effect::Decided(evaluated) = effect else { return None };
        self.are_needs_stale |= evaluated.concerns_dependencies;
        let (before, after) = evaluated.history;
        if self.budget.changed(before, after) {
            self.trim_histories();
        }
        evaluated.order
    }

    /// Reads the needs from the views. Call it after deciders were added or removed, or a view's needs changed.
    pub(crate) fn link(&mut self) {
        let edges_of = |decider: &Option<Decider>| -> Vec<Edge> {
            let needs = decider.iter().flat_map(|decider| decider.view.needs.iter());
            let known = needs.filter_map(|need| Some((self.indexes.get(&need.revision)?, need.is_awaited)));
            known.map(|(&to, is_awaited)| Edge { to, is_awaited }).collect()
        };
        let edges: Vec<_> = self.all.iter().map(edges_of).collect();
        self.are_needs_stale |= self.graph.is_some();
        self.graph = edges.iter().any(|edges| !edges.is_empty()).then(|| Graph::new(edges));
    }

    /// Notes that a revision may ask something else of its dependencies, other than by an evaluation.
    pub(crate) fn expire_needs(&mut self) {
        self.are_needs_stale |= self.graph.is_some();
    }

    /// Notes that a view's `held_by` has changed.
    pub(crate) fn expire_holds(&mut self) {
        self.are_needs_stale = true;
    }

    /// The revisions whose need differs from the one that they were last given, with the new one.
    pub(crate) fn changed_needs(&mut self) -> Vec<(RevisionId, Need)> {
        if !std::mem::take(&mut self.are_needs_stale) {
            return Vec::new();
        }
        let states: Vec<_> = self.all.iter().map(|it| it.as_ref().map_or(State::Asleep, Decider::state)).collect();
        let keepers = self.graph.as_ref().map(|graph| graph.keepers(&states)).unwrap_or_default();
        let need_of = |index: usize, own: &Decider| match keepers.get(index).copied().flatten() {
            _ if let Some(holder) = &own.view.held_by => Need::By { service: holder.clone(), state: State::Active },
            Some(keeper) if let Some(decider) = &self.all[keeper.node] => {
                Need::By { service: decider.view.spec.service.clone(), state: keeper.state }
            }
            _ if self.graph.as_ref().is_some_and(|graph| graph.is_dependency(index)) => Need::Idle,
            _ => Need::None,
        };
        let all = self.all.iter().enumerate().filter_map(|(index, it)| it.as_ref().map(|it| (it, need_of(index, it))));
        all.filter(|(decider, need)| decider.needs.need != *need).map(|(decider, need)| (decider.id(), need)).collect()
    }

    /// Trims the histories to the budget.
    pub(crate) fn trim_histories(&mut self) {
        let there = self.all.iter_mut().flatten().map(|decider| &mut decider.history);
        self.budget.trim(there.chain(self.earlier.values_mut()));
    }

    pub(crate) fn get_mut(&mut self, id: &RevisionId) -> Option<&mut Decider> {
        let index = *self.indexes.get(id)?;
        self.all.get_mut(index)?.as_mut()
    }

    /// Like [`Deciders::get_mut`], but tries the cached index before hashing.
    pub(crate) fn find(&mut self, id: &RevisionId, found: &mut CachedIndex) -> Option<&mut Decider> {
        let is_there = self.all.get(found.index).and_then(Option::as_ref).is_some_and(|of| of.serial == found.serial);
        if !is_there {
            let index = *self.indexes.get(id)?;
            *found = CachedIndex { index, serial: self.all.get(index)?.as_ref()?.serial };
        }
        self.all.get_mut(found.index)?.as_mut()
    }

    /// Reads several deciders in a tight loop, so that their cache misses overlap.
    pub(crate) fn prefetch(
        &self,
        found: impl Iterator<Item = CachedIndex> + Clone,
        read: impl Fn(usize, &Decider) -> u64,
    ) {
        let of = |found: CachedIndex| self.all.get(found.index).and_then(Option::as_ref);
        let first = found.clone().filter_map(of).fold(0, |sum, decider| sum ^ decider.serial);
        let rest =
            found.enumerate().filter_map(|(n, found)| Some(read(n, of(found)?))).fold(first, |sum, one| sum ^ one);
        std::hint::black_box(rest);
    }

    /// Prefetches the next `count` deciders that are due.
    pub(crate) fn prefetch_due(&self, count: usize, read: impl Fn(&Decider) -> u64) {
        let found = self.due.iter().take(count).map(|&index| CachedIndex { index, serial: 0 });
        self.prefetch(found, |_, decider| read(decider));
    }

    /// Adds a new revision, which is due before all others.
    pub(crate) fn insert(&mut self, id: RevisionId, mut decider: Decider) {
        // Serial numbers start at 1, so a default `CachedIndex` matches no decider.
        self.serials += 1;
        decider.serial = self.serials;
        let index = self.free.pop().unwrap_or_else(|| {
            self.all.push(None);
            self.all.len() - 1
        });
        self.all[index] = Some(decider);
        self.indexes.insert(id, index);
        self.due.push_front(index);
    }

    pub(crate) fn retain(&mut self, stays: impl Fn(&RevisionId) -> bool) {
        let Deciders { indexes, all, free, past, unclaimed, .. } = self;
        indexes.retain(|id, index| {
            let stays = stays(id);
            if !stays {
                if let Some(mut decider) = all[*index].take() {
                    *past += decider.decisions;
                    unclaimed.extend(decider.release_signals().map(|signals| (id.clone(), signals)));
                }
                free.push(*index);
            }
            stays
        });
    }

    pub(crate) fn decisions(&self) -> u64 {
        self.past + self.iter().map(|decider| decider.decisions).sum::<u64>()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Decider> {
        self.all.iter().flatten()
    }

    pub(crate) fn sorted(&self) -> Vec<(&RevisionId, &Decider)> {
        let found = |(id, index): (_, &usize)| Some((id, self.all.get(*index)?.as_ref()?));
        let mut all: Vec<_> = self.indexes.iter().filter_map(found).collect();
        all.sort_unstable_by_key(|(id, _)| *id);
        all
    }

    /// Marks all deciders as due. Returns false, and does nothing, while the previous round is running.
    pub(crate) fn begin(&mut self) -> bool {
        let over = self.due.is_empty();
        if over {
            self.due.extend((0..self.all.len()).filter(|index| self.all[*index].is_some()));
            self.round.begun = true;
        }
        over
    }

    /// Makes a revision due before all others.
    pub(crate) fn again(&mut self, id: &RevisionId) {
        if let Some(index) = self.indexes.get(id) {
            self.due.push_front(*index);
        }
    }

    pub(crate) fn are_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Dequeues the next decider that is due.
    pub(crate) fn next(&mut self) -> Option<&mut Decider> {
        loop {
            let index = self.due.pop_front()?;
            if self.all.get(index).is_some_and(Option::is_some) {
                return self.all[index].as_mut();
            }
        }
    }
}
