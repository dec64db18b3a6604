//! A map that holds its values weakly: a value lives only as long as it is in use elsewhere.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

pub(super) struct WeakMap<K, T>(HashMap<K, Weak<T>>);

impl<K: Eq + Hash, T> WeakMap<K, T> {
    /// Returns the value for `key`, and creates it if there is none or it has been dropped.
    pub(super) fn get_or_create(&mut self, key: K, create: impl FnOnce() -> T) -> Arc<T> {
        let entry = self.0.entry(key).or_default();
        if let Some(value) = entry.upgrade() {
            return value;
        }
        let value = Arc::new(create());
        *entry = Arc::downgrade(&value);
        value
    }

    /// Returns the number of entries, including those whose values have been dropped.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Removes the entries whose values have been dropped.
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
