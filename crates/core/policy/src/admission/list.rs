//! Arena-backed linked lists with constant-time push, pop and removal, and no allocation once the
//! arena has grown.
//!
//! Cancelled requests and timers must leave the middle of a queue immediately; a `VecDeque` would
//! keep tombstones.

/// The handle of an entry in an [`Arena`]. It becomes stale when the entry is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    index: u32,
    generation: u32,
}

impl Key {
    /// The entry's index, which is reused after removal.
    pub(crate) fn index(self) -> usize {
        self.index as usize
    }
}

/// The index that stands for "no node".
const NONE: u32 = u32::MAX;
/// An arena that has grown beyond this many nodes frees them once it is empty.
const RETAINED_NODES_MAX: usize = 1024;

#[derive(Debug)]
struct Node<T> {
    /// A counter that grows with each removal, which makes the keys of earlier entries stale.
    generation: u32,
    /// The previous node in the list.
    prev: u32,
    /// The next node in the list. In a free node, it is the next free node.
    next: u32,
    linked: bool,
    value: Option<T>,
}

/// The table of entries. An entry is in at most one list.
#[derive(Debug)]
pub struct Arena<T> {
    nodes: Vec<Node<T>>,
    /// The first free node.
    free: u32,
    len: usize,
    /// The generation of new nodes. It exceeds the generations of all freed nodes, so that old keys stay stale.
    first_generation: u32,
}

impl<T> Default for Arena<T> {
    fn default() -> Self {
        Arena { nodes: Vec::new(), free: NONE, len: 0, first_generation: 0 }
    }
}

impl<T> Arena<T> {
    /// Adds an unlinked entry.
    ///
    /// # Panics
    /// If the arena would exceed 2^32 - 1 entries. Every caller has a far lower bound.
    pub fn insert(&mut self, value: T) -> Key {
        self.len += 1;
        if self.free == NONE {
            let index = u32::try_from(self.nodes.len()).expect("an arena holds fewer than 2^32 entries");
            let generation = self.first_generation;
            self.nodes.push(Node { generation, prev: NONE, next: NONE, linked: false, value: Some(value) });
            return Key { index, generation };
        }
        let index = self.free;
        let node = &mut self.nodes[index as usize];
        self.free = node.next;
        *node = Node { generation: node.generation, prev: NONE, next: NONE, linked: false, value: Some(value) };
        Key { index, generation: node.generation }
    }

    /// Removes an unlinked entry.
    pub fn remove(&mut self, key: Key) -> Option<T> {
        let free = self.free;
        let node = self.node_mut(key)?;
        debug_assert!(!node.linked, "unlink an entry before it is removed");
        let value = node.value.take();
        node.generation = node.generation.wrapping_add(1);
        node.next = free;
        self.free = key.index;
        self.len -= 1;
        // A burst may have grown the table, which should not keep that memory for ever.
        if self.len == 0 && self.nodes.len() > RETAINED_NODES_MAX {
            let newest = self.nodes.iter().map(|node| node.generation).max().unwrap_or(0);
            self.first_generation = newest.wrapping_add(1);
            self.nodes = Vec::new();
            self.free = NONE;
        }
        value
    }

    /// Returns the entry, unless it was removed.
    pub fn get(&self, key: Key) -> Option<&T> {
        let node = self.nodes.get(key.index as usize)?;
        if node.generation == key.generation { node.value.as_ref() } else { None }
    }

    /// Returns the entry, unless it was removed.
    pub fn get_mut(&mut self, key: Key) -> Option<&mut T> {
        self.node_mut(key)?.value.as_mut()
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn node_mut(&mut self, key: Key) -> Option<&mut Node<T>> {
        let node = self.nodes.get_mut(key.index as usize)?;
        if node.generation == key.generation && node.value.is_some() { Some(node) } else { None }
    }

    fn key_at(&self, index: u32) -> Option<Key> {
        let node = self.nodes.get(index as usize)?;
        Some(Key { index, generation: node.generation })
    }
}

/// One list over the entries of an [`Arena`].
#[derive(Clone, Debug)]
pub struct List {
    head: u32,
    tail: u32,
    len: usize,
}

impl Default for List {
    fn default() -> Self {
        List { head: NONE, tail: NONE, len: 0 }
    }
}

impl List {
    /// Returns whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn front<T>(&self, arena: &Arena<T>) -> Option<Key> {
        arena.key_at(self.head)
    }

    pub(crate) fn after<T>(&self, arena: &Arena<T>, key: Key) -> Option<Key> {
        arena.nodes.get(key.index as usize).and_then(|node| arena.key_at(node.next))
    }

    pub(crate) fn back<T>(&self, arena: &Arena<T>) -> Option<Key> {
        arena.key_at(self.tail)
    }

    pub(crate) fn before<T>(&self, arena: &Arena<T>, key: Key) -> Option<Key> {
        arena.nodes.get(key.index as usize).and_then(|node| arena.key_at(node.prev))
    }

    /// Puts an entry at the end.
    pub fn push_back<T>(&mut self, arena: &mut Arena<T>, key: Key) {
        self.link(arena, key, self.tail, NONE);
    }

    /// Puts an entry before `other`, or at the end if `other` is `None`.
    pub(crate) fn insert_before<T>(&mut self, arena: &mut Arena<T>, key: Key, other: Option<Key>) {
        match other {
            Some(other) => {
                let prev = arena.nodes[other.index as usize].prev;
                self.link(arena, key, prev, other.index);
            }
            None => self.push_back(arena, key),
        }
    }

    /// Takes the first entry out of the list; it stays in the arena.
    pub fn pop_front<T>(&mut self, arena: &mut Arena<T>) -> Option<Key> {
        let key = self.front(arena)?;
        self.unlink(arena, key);
        Some(key)
    }

    /// Takes an entry out of the list; it stays in the arena.
    pub fn unlink<T>(&mut self, arena: &mut Arena<T>, key: Key) {
        let Some(node) = arena.node_mut(key) else { return };
        debug_assert!(node.linked, "an entry is unlinked once");
        let prev = node.prev;
        let next = node.next;
        node.prev = NONE;
        node.next = NONE;
        node.linked = false;
        match prev {
            NONE => self.head = next,
            at => arena.nodes[at as usize].next = next,
        }
        match next {
            NONE => self.tail = prev,
            at => arena.nodes[at as usize].prev = prev,
        }
        self.len -= 1;
    }

    fn link<T>(&mut self, arena: &mut Arena<T>, key: Key, prev: u32, next: u32) {
        let Some(node) = arena.node_mut(key) else { return };
        debug_assert!(!node.linked, "an entry is in one list at most");
        node.prev = prev;
        node.next = next;
        node.linked = true;
        match prev {
            NONE => self.head = key.index,
            at => arena.nodes[at as usize].next = key.index,
        }
        match next {
            NONE => self.tail = key.index,
            at => arena.nodes[at as usize].prev = key.index,
        }
        self.len += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drain(list: &mut List, arena: &mut Arena<u32>) -> Vec<u32> {
        std::iter::from_fn(|| list.pop_front(arena).and_then(|key| arena.remove(key))).collect()
    }

    #[test]
    fn entries_leave_in_the_order_in_which_they_came() {
        let mut arena = Arena::default();
        let mut list = List::default();
        for n in 0..5 {
            let key = arena.insert(n);
            list.push_back(&mut arena, key);
        }
        assert_eq!(drain(&mut list, &mut arena), [0, 1, 2, 3, 4]);
        assert!(list.is_empty() && arena.is_empty());
    }

    #[test]
    fn an_entry_can_leave_from_any_place_and_its_key_goes_stale() {
        let mut arena = Arena::default();
        let mut list = List::default();
        let keys: Vec<Key> = (0..5)
            .map(|n| {
                let key = arena.insert(n);
                list.push_back(&mut arena, key);
                key
            })
            .collect();
        for key in [keys[2], keys[0], keys[4]] {
            list.unlink(&mut arena, key);
            assert!(arena.remove(key).is_some());
            assert!(arena.remove(key).is_none());
            assert!(arena.get(key).is_none());
        }
        let again = arena.insert(9);
        list.insert_before(&mut arena, again, Some(keys[1]));
        assert_eq!(drain(&mut list, &mut arena), [9, 1, 3]);
    }

    #[test]
    fn a_table_that_a_burst_grew_is_given_back_and_old_keys_stay_stale() {
        let mut arena = Arena::default();
        let keys: Vec<Key> = (0..5000).map(|n| arena.insert(n)).collect();
        for key in &keys {
            arena.remove(*key);
        }
        assert!(arena.nodes.len() < 10);
        let fresh: Vec<Key> = (0..5000).map(|n| arena.insert(n)).collect();
        assert!(keys.iter().all(|key| arena.get(*key).is_none()));
        assert!(keys.iter().zip(&fresh).all(|(old, new)| old != new));
    }
}
