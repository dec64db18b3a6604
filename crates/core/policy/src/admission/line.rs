//! The requests that wait for the same pods, in the order of arrival. `queue.rs` decides whose turn it is.

use super::list::{Arena, Key, List};
use super::queue::Waiter;
use super::waste::Waste;
use model::moment::Moment;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Lane {
    #[default]
    Light,
    Heavy,
}

pub(super) const LANES: [Lane; 2] = [Lane::Light, Lane::Heavy];

/// The arrays have one element for each [`Lane`].
#[derive(Debug, Default)]
#[repr(C)]
pub(super) struct Line {
    pub(super) waste: Waste,
    lanes: [List; 2],
    /// Where each lane's last [`Line::seek_first_after`] ended. The next search ends nearby, however long the lane is.
    bookmarks: [Option<Key>; 2],
    pub(super) turns: Turns,
}

/// How the lanes have shared the slots.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Turns {
    /// The number of slots that each lane was granted and has not released.
    slots_in_use: [u32; 2],
    /// The number of slots granted to the heavy lane since the light lane last got a slot.
    pub(super) heavy_in_a_row: u32,
}

impl Turns {
    pub(super) fn grant(&mut self, lane: Lane) {
        self.slots_in_use[lane as usize] += 1;
        self.heavy_in_a_row = if lane == Lane::Heavy { self.heavy_in_a_row.saturating_add(1) } else { 0 };
    }

    pub(super) fn release(&mut self, lane: Lane) {
        self.slots_in_use[lane as usize] = self.slots_in_use[lane as usize].saturating_sub(1);
    }

    /// The lane that holds fewer slots has the turn, and on a tie the lanes alternate.
    pub(super) fn is_light_lanes(&self) -> bool {
        let [light_slots, heavy_slots] = self.slots_in_use;
        light_slots < heavy_slots || (light_slots == heavy_slots && self.heavy_in_a_row > 0)
    }
}

impl Line {
    pub(super) fn is_empty(&self) -> bool {
        self.lanes.iter().all(List::is_empty)
    }

    pub(super) fn lane(&self, lane: Lane) -> &List {
        &self.lanes[lane as usize]
    }

    /// Inserts a request into `lane`, at its place in the order of arrival.
    pub(super) fn enter(&mut self, entries: &mut Arena<Waiter>, key: Key, lane: Lane) {
        let list = &mut self.lanes[lane as usize];
        let successor = successor(entries, list, seq(entries, key));
        list.insert_before(entries, key, successor);
    }

    /// Takes a request out of `lane`. A bookmark at the request moves to a neighbour.
    pub(super) fn leave(&mut self, entries: &mut Arena<Waiter>, key: Key, lane: Lane) {
        let list = &mut self.lanes[lane as usize];
        let bookmark = &mut self.bookmarks[lane as usize];
        if *bookmark == Some(key) {
            *bookmark = list.after(entries, key).or_else(|| list.before(entries, key));
        }
        list.unlink(entries, key);
    }

    /// Returns the oldest request in `lane` that arrived after `time`. Moves the lane's bookmark there.
    pub(super) fn seek_first_after(&mut self, entries: &Arena<Waiter>, lane: Lane, time: Moment) -> Option<Key> {
        let arrived_after = |key| entries.get(key).is_some_and(|waiter: &Waiter| waiter.arrived > time);
        let list = &self.lanes[lane as usize];
        let mut key = self.bookmarks[lane as usize].or_else(|| list.back(entries))?;
        while let Some(earlier) = list.before(entries, key)
            && arrived_after(earlier)
        {
            key = earlier;
        }
        while !arrived_after(key)
            && let Some(later) = list.after(entries, key)
        {
            key = later;
        }
        self.bookmarks[lane as usize] = Some(key);
        arrived_after(key).then_some(key)
    }
}

pub(super) fn seq(entries: &Arena<Waiter>, key: Key) -> u64 {
    entries.get(key).map_or(0, |waiter| waiter.seq)
}

pub(super) fn oldest_first(entries: &Arena<Waiter>, list: &List) -> impl Iterator<Item = Key> {
    std::iter::successors(list.front(entries), |&key| list.after(entries, key))
}

/// Returns the first request in `list` whose number is above `number`.
///
/// The search starts at the end whose number is nearer. A new request belongs at the back, and a request that is handed
/// back belongs near the end that it was taken from.
fn successor(entries: &Arena<Waiter>, list: &List, number: u64) -> Option<Key> {
    let front = list.front(entries)?;
    let back = list.back(entries)?;
    let is_front_nearer = number.saturating_sub(seq(entries, front)) < seq(entries, back).saturating_sub(number);
    if is_front_nearer {
        return oldest_first(entries, list).find(|key| seq(entries, *key) > number);
    }
    let newest_first = std::iter::successors(Some(back), |&key| list.before(entries, key));
    newest_first.take_while(|key| seq(entries, *key) > number).last()
}
