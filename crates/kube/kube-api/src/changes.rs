//! A set of changed objects that a task waits on.

use crate::name::Name;
use parking_lot::Mutex;
use std::collections::HashSet;
use std::hash::Hash;
use tokio::sync::Notify;

/// Objects to look at again. Each is in it once, which coalesces events.
pub struct Changes<T = Name> {
    names: Mutex<HashSet<T>>,
    added: Notify,
}

impl<T> Default for Changes<T> {
    fn default() -> Changes<T> {
        Changes { names: Mutex::default(), added: Notify::new() }
    }
}

impl<T: Clone + Eq + Hash> Changes<T> {
    pub fn add(&self, name: &T) {
        self.names.lock().insert(name.clone());
        self.added.notify_one();
    }

    pub async fn wait(&self) {
        self.added.notified().await;
    }

    pub fn take(&self) -> HashSet<T> {
        std::mem::take(&mut self.names.lock())
    }
}
