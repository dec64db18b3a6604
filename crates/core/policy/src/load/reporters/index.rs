//! Finds, inserts and removes reporters, and keeps the map of their names in step with the list.
//!
//! A short list is searched linearly, and has no map.

use super::Reporters;
use super::reporter::Reporter;
use model::service::PodName;

/// The number of reporters above which the map is built. The map is dropped only at half this number, so that
/// a list near the threshold does not rebuild it again and again.
const INDEX_THRESHOLD: usize = 16;

impl Reporters {
    /// Returns the index of the reporter called `name`, trying the index `hint` first.
    #[inline]
    pub(super) fn index_with_hint(&self, name: &PodName, hint: Option<u32>) -> Option<usize> {
        if let Some(hint) = hint
            && let Some(reporter) = self.list.get(hint as usize)
            && PodName::ptr_eq(&reporter.name, name)
        {
            return Some(hint as usize);
        }
        self.index_of(name)
    }

    /// Returns the index of the reporter called `name`.
    pub(super) fn index_of(&self, name: &str) -> Option<usize> {
        if let Some(by_name) = &self.by_name {
            return by_name.get(name).copied();
        }
        // Names are interned, so comparing pointers usually suffices.
        let by_pointer = self.list.iter().position(|reporter| std::ptr::eq(&*reporter.name, name));
        by_pointer.or_else(|| self.list.iter().position(|reporter| *reporter.name == *name))
    }

    /// Appends a reporter and returns its index.
    pub(super) fn insert(&mut self, reporter: Reporter) -> usize {
        let index = self.list.len();
        if let Some(by_name) = &mut self.by_name {
            by_name.insert(reporter.name.clone(), index);
        }
        self.list.push(reporter);
        if self.by_name.is_none() && self.list.len() > INDEX_THRESHOLD {
            let names = self.list.iter().map(|reporter| reporter.name.clone());
            self.by_name = Some(names.zip(0..).collect());
        }
        index
    }

    /// Removes the reporter at `index`, and moves the last reporter into its place.
    pub(super) fn remove(&mut self, index: usize) -> Reporter {
        let removed = self.list.swap_remove(index);
        if self.list.len() <= INDEX_THRESHOLD / 2 {
            self.by_name = None;
        }
        if let Some(by_name) = &mut self.by_name {
            by_name.remove(&removed.name);
            if let Some(moved) = self.list.get(index) {
                by_name.insert(moved.name.clone(), index);
            }
        }
        removed
    }

    /// Frees the list's spare capacity if the list is empty, or is large and less than a quarter full.
    pub(super) fn shrink_list(&mut self) {
        if self.list.is_empty() {
            self.list = Vec::new();
        } else if self.list.capacity() > 4 * self.list.len().max(INDEX_THRESHOLD) {
            self.list.shrink_to(2 * self.list.len());
        }
    }
}
