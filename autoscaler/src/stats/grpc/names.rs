//! Interns revision and pod names, so that a stat with known names needs no allocation.

use model::revision::RevisionId;
use model::stat::Stat;
use parking_lot::{Mutex, MutexGuard};
use proto::borrowed::Entry;
use std::collections::HashSet;
use std::sync::Arc;

/// Unused names are evicted when the interner holds this many names, plus twice as many as the last eviction kept.
const UNUSED_MAX: usize = 8192;

/// The interner that all connections share.
#[derive(Clone, Default)]
pub(crate) struct Names(Arc<Mutex<Interner>>);

pub(crate) struct Interner {
    known: HashSet<Arc<str>>,
    /// The size at which unused names are evicted.
    evict_at: usize,
}

impl Default for Interner {
    fn default() -> Interner {
        Interner { known: HashSet::new(), evict_at: UNUSED_MAX }
    }
}

impl Names {
    /// Locks the interner. Callers hold the lock for a whole batch, instead of taking it for each name.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Interner> {
        self.0.lock()
    }
}

impl Interner {
    /// Converts a borrowed entry into a revision and a stat with interned names. Returns `None` if the entry
    /// carries no stat.
    pub(crate) fn convert(&mut self, entry: &Entry<'_>) -> Option<(RevisionId, Stat)> {
        let numbers = entry.stat?;
        let revision = RevisionId { namespace: self.intern(entry.namespace), name: self.intern(entry.name) };
        let stat = Stat {
            pod_name: self.intern(entry.pod_name),
            average_concurrency: numbers.average_concurrency,
            average_proxied_concurrency: numbers.average_proxied_concurrency,
            request_count: numbers.request_count,
            proxied_request_count: numbers.proxied_request_count,
        };
        Some((revision, stat))
    }

    fn intern(&mut self, bytes: &[u8]) -> Arc<str> {
        let text = String::from_utf8_lossy(bytes);
        if let Some(known) = self.known.get(&*text) {
            return known.clone();
        }
        if self.known.len() >= self.evict_at {
            self.evict_unused();
        }
        let name: Arc<str> = text.into();
        self.known.insert(name.clone());
        name
    }

    /// Removes the names that only the interner still holds.
    fn evict_unused(&mut self) {
        self.known.retain(|name| Arc::strong_count(name) > 1);
        self.known.shrink_to(2 * self.known.len());
        self.evict_at = 2 * self.known.len() + UNUSED_MAX;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_interned_and_unused_ones_are_evicted() {
        let mut interner = Interner::default();
        let used = interner.intern(b"used");
        for n in 0..10 * UNUSED_MAX {
            interner.intern(format!("unused-{n}").as_bytes());
            assert!(interner.known.len() <= UNUSED_MAX + 2);
        }
        assert!(Arc::ptr_eq(&used, &interner.intern(b"used")));
        assert_eq!(&*interner.intern(b"\xff"), "\u{fffd}");
    }
}
