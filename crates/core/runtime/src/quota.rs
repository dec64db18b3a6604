//! A limit per key, such as connections per peer address.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

type Counts<K> = Arc<Mutex<BTreeMap<K, usize>>>;

/// Hands out a limited number of permits for each key.
pub struct Quota<K> {
    limit: usize,
    counts: Counts<K>,
}

/// Returned to its quota when dropped.
pub struct Permit<K: Ord> {
    key: K,
    counts: Counts<K>,
}

impl<K: Ord + Copy> Quota<K> {
    /// With `limit` permits per key.
    pub fn new(limit: usize) -> Quota<K> {
        Quota { limit, counts: Arc::default() }
    }

    /// `None` when the key has used all of its permits.
    pub fn acquire(&self, key: K) -> Option<Permit<K>> {
        let count = *self.counts.lock().entry(key).and_modify(|count| *count += 1).or_insert(1);
        // Beyond the limit the permit is dropped, which takes the increment back.
        let permit = Permit { key, counts: self.counts.clone() };
        if count <= self.limit { Some(permit) } else { None }
    }
}

impl<K: Ord> Drop for Permit<K> {
    fn drop(&mut self) {
        let mut counts = self.counts.lock();
        match counts.get_mut(&self.key) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = counts.remove(&self.key),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_limited_separately_and_forgotten_when_idle() {
        let quota = Quota::new(2);
        let mut held = vec![quota.acquire('a').unwrap(), quota.acquire('a').unwrap()];
        assert!(quota.acquire('a').is_none());
        assert!(quota.acquire('b').is_some());
        held.pop();
        assert!(quota.acquire('a').is_some());
        held.clear();
        assert!(quota.counts.lock().is_empty());
    }
}
