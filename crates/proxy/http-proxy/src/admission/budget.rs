//! A shared limit on bytes or requests, divided among parts.

use super::memory::PROCESS;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// Counts what its [`Charge`]s hold.
#[derive(Debug)]
pub struct Budget {
    used: AtomicUsize,
    max: AtomicUsize,
    parent: Parent,
    reserve: Reserve,
}

/// The budget that a budget's usage also counts against.
#[derive(Debug)]
enum Parent {
    None,
    Process,
    Other(Arc<Budget>),
}

/// What each part of a budget may hold although the other parts have used it up.
///
/// Reserves together exceed the budget by at most a quarter, plus `min` for each part. They shrink
/// as that quarter fills, so that a few parts cannot take all of it.
#[derive(Clone, Copy, Debug)]
pub struct Reserve {
    /// Always granted.
    pub min: usize,
    /// Granted while few parts draw on their reserves.
    pub max: usize,
    /// A part may hold what is left of the quarter, divided by this.
    pub divisor: usize,
}

impl Reserve {
    pub const NONE: Reserve = Reserve { min: 0, max: 0, divisor: 1 };
}

impl Budget {
    /// Without reserves.
    pub(crate) const fn new(max: usize) -> Budget {
        Budget::with_reserve(max, Reserve::NONE)
    }

    /// With a reserve for each of its parts.
    pub const fn with_reserve(max: usize, reserve: Reserve) -> Budget {
        Budget { used: AtomicUsize::new(0), max: AtomicUsize::new(max), parent: Parent::None, reserve }
    }

    /// A budget of bytes that draws on the process's memory limit.
    pub const fn of_memory(max: usize, reserve: Reserve) -> Budget {
        Budget { used: AtomicUsize::new(0), max: AtomicUsize::new(max), parent: Parent::Process, reserve }
    }

    /// A budget whose usage also counts against this one.
    pub fn part(self: &Arc<Self>, max: usize) -> Arc<Budget> {
        Arc::new(Budget { parent: Parent::Other(self.clone()), ..Budget::new(max) })
    }

    /// What its charges hold.
    pub fn used(&self) -> usize {
        self.used.load(Relaxed)
    }

    pub(super) fn max(&self) -> usize {
        self.max.load(Relaxed)
    }

    pub(super) fn set_max(&self, max: usize) {
        self.max.store(max, Relaxed);
    }

    pub(crate) fn take(&self, amount: usize) -> bool {
        self.take_for(amount, usize::MAX)
    }

    fn parent(&self) -> Option<&Budget> {
        match &self.parent {
            Parent::None => None,
            Parent::Process => Some(&PROCESS),
            Parent::Other(parent) => Some(parent),
        }
    }

    /// `of_part` is what the innermost part would then hold, which decides about its reserve at every level.
    fn take_for(&self, amount: usize, of_part: usize) -> bool {
        let used = self.used.fetch_add(amount, Relaxed).saturating_add(amount);
        let max = self.max();
        let fits = used <= max || of_part <= self.reserve.at(used - max, max);
        if fits && self.parent().is_none_or(|parent| parent.take_for(amount, of_part.min(used))) {
            return true;
        }
        self.used.fetch_sub(amount, Relaxed);
        false
    }

    fn overdraw(&self, amount: usize) {
        self.used.fetch_add(amount, Relaxed);
        if let Some(parent) = self.parent() {
            parent.overdraw(amount);
        }
    }

    pub(crate) fn give(&self, amount: usize) {
        self.used.fetch_sub(amount, Relaxed);
        if let Some(parent) = self.parent() {
            parent.give(amount);
        }
    }

    /// What it and its parents have left, without reserves.
    pub(super) fn available(&self) -> usize {
        let own = self.max().saturating_sub(self.used());
        self.parent().map_or(own, |parent| own.min(parent.available()))
    }
}

impl Reserve {
    /// The reserve while a budget of `max` is exceeded by `excess`.
    fn at(self, excess: usize, max: usize) -> usize {
        ((max / 4).saturating_sub(excess) / self.divisor).clamp(self.min, self.max).min(max)
    }
}

/// An amount held of a budget, returned on drop.
#[derive(Debug)]
pub struct Charge<B: Deref<Target = Budget> = Arc<Budget>> {
    budget: B,
    amount: usize,
}

impl<B: Deref<Target = Budget>> Charge<B> {
    /// Holds nothing yet.
    pub fn new(budget: B) -> Charge<B> {
        Charge { budget, amount: 0 }
    }

    /// Holds `amount` instead. False, without a change, if that does not fit.
    #[inline]
    pub fn resize(&mut self, amount: usize) -> bool {
        if amount < self.amount {
            self.budget.give(self.amount - amount);
        } else if amount > self.amount && !self.budget.take(amount - self.amount) {
            return false;
        }
        self.amount = amount;
        true
    }

    /// Holds `amount` more, even if that does not fit: the memory is in use already.
    pub fn overdraw(&mut self, amount: usize) {
        self.budget.overdraw(amount);
        self.amount += amount;
    }

    pub(super) fn amount(&self) -> usize {
        self.amount
    }
}

impl<B: Deref<Target = Budget>> Drop for Charge<B> {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes all that a new part can get.
    fn exhaust(whole: &Arc<Budget>) -> Charge {
        let mut charge = Charge::new(whole.part(usize::MAX));
        while charge.resize(charge.amount() + 1) {}
        charge
    }

    #[test]
    fn a_part_counts_in_the_whole_and_neither_exceeds_its_limit() {
        let whole = Arc::new(Budget::new(10));
        let [mut a, mut b] = [6, 6].map(|max| Charge::new(whole.part(max)));
        assert!(a.resize(6) && !a.resize(7), "the part is used up");
        assert!(!b.resize(5) && b.resize(4), "so is the whole");
        assert!(a.resize(2) && whole.used() == 6);
        drop((a, b));
        assert_eq!(whole.used(), 0);
    }

    #[test]
    fn every_part_gets_a_reserve_and_their_sum_is_bounded() {
        let whole = Arc::new(Budget::with_reserve(20_000, Reserve { min: 1, max: 64, divisor: 4 }));
        let charges: Vec<_> = (0..1000).map(|_| exhaust(&whole)).collect();
        let amounts: Vec<_> = charges.iter().map(Charge::amount).collect();
        assert_eq!(amounts[0], 20_000);
        assert!(amounts[1..70].iter().all(|amount| *amount == 64), "{amounts:?}");
        assert!(amounts.iter().all(|amount| *amount >= 1) && whole.used() <= 25_000 + 1000, "{amounts:?}");
    }

    #[test]
    fn an_empty_budget_has_no_reserve() {
        let reserve = Reserve { min: 1, max: 64, divisor: 4 };
        assert_eq!(exhaust(&Arc::new(Budget::with_reserve(0, reserve))).amount(), 0);
    }

    #[test]
    fn a_part_gets_its_reserve_at_every_level_whatever_its_siblings_hold() {
        let whole = Arc::new(Budget::with_reserve(1000, Reserve { min: 0, max: 10, divisor: 4 }));
        let group = whole.part(usize::MAX);
        let first = exhaust(&group);
        let second = exhaust(&group);
        assert_eq!((first.amount(), second.amount()), (1000, 10));
    }
}
