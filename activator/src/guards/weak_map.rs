//! A map of values that exist while something else holds them.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

pub(super) struct WeakMap<K, T>(HashMap<K, Weak<T>>);

impl<K: Eq + Hash, T> WeakMap<K, T> {
    pub(super) fn get(&mut self, key: K, create: impl FnOnce() -> T) -> Arc<T> {
        let known = self.0.entry(key).or_default();
        known.upgrade().unwrap_or_else(|| {
            let new = Arc::new(create());
            *known = Arc::downgrade(&new);
            new
        })
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn forget_unused(&mut self) {
        self.0.retain(|_, value| value.strong_count() > 0);
    }
}

impl<K, T> Default for WeakMap<K, T> {
    fn default() -> Self {
        WeakMap(HashMap::new())
    }
}

impl<K: Clone, T> Clone for WeakMap<K, T> {
    fn clone(&self) -> Self {
        WeakMap(self.0.clone())
    }
}
