//! An indexed cache of one kind of object, fed by a watcher.
//!
//! A reflector's store keeps whole objects and has no index. With every pod of
//! a cluster in it, that would cost kilobytes per pod and a scan per lookup.

use crate::name::Name;
use crate::watch::{Store, Watch};
use futures::future::BoxFuture;
use kube::{Client, Resource};
use parking_lot::RwLock;
use serde::de::DeserializeOwned;
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Arc, LazyLock};
use tokio_util::sync::CancellationToken;

/// An index key. The hash is keyed, so users cannot make two collide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(u64);

impl Key {
    pub fn new(value: impl Hash) -> Key {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        Key(HASHER.hash_one(value))
    }

    pub fn namespace(name: &str) -> Key {
        Key::new(("namespace", name))
    }

    /// The ScaledServices of the namespace that have needs.
    pub fn dependants(namespace: &str) -> Key {
        Key::new(("dependants", namespace))
    }

    /// The pods whose annotation names that ScaledService.
    pub fn needing(namespace: &str, name: &str) -> Key {
        Key::new(("needing", namespace, name))
    }

    pub fn node(name: &str) -> Key {
        Key::new(("node", name))
    }

    pub fn service(namespace: &str, name: &str) -> Key {
        Key::new(("service", namespace, name))
    }

    pub fn workload(namespace: &str, kind: &str, name: &str) -> Key {
        Key::new(("workload", namespace, kind, name))
    }

    /// One label, or with `None` any pod of the namespace.
    pub fn label(namespace: &str, label: Option<(&str, &str)>) -> Key {
        Key::new(("label", namespace, label))
    }
}

/// The part of an object that is cached.
pub trait Entry: PartialEq + Send + Sync + Sized {
    /// What is decoded. It should have only the fields that are read.
    type Object: DeserializeOwned;
    /// The resource's definition may be missing, which counts as an empty list.
    const OPTIONAL: bool = false;
    /// A field selector for the watch.
    const FIELDS: Option<&'static str> = None;
    /// A label selector for the watch.
    const LABELS: Option<&'static str> = None;

    fn new(name: Name, object: Self::Object, previous: Option<&Self>) -> Self;

    /// The object under whose name the entry is indexed, such as a slice's Service.
    fn part_of(&self) -> Option<&Name> {
        None
    }

    fn keys(&self) -> Vec<Key> {
        self.part_of().into_iter().map(Key::new).collect()
    }
}

pub struct Cache<T> {
    state: RwLock<State<T>>,
    synced: CancellationToken,
}

struct State<T> {
    entries: HashMap<Name, Arc<T>>,
    index: HashMap<Key, HashSet<Name>>,
}

impl<T> Default for Cache<T> {
    fn default() -> Cache<T> {
        let state = State { entries: HashMap::new(), index: HashMap::new() };
        Cache { state: RwLock::new(state), synced: CancellationToken::new() }
    }
}

impl<T: Entry> Cache<T> {
    pub fn get(&self, name: &Name) -> Option<Arc<T>> {
        self.state.read().entries.get(name).cloned()
    }

    /// The entries with that key, by name.
    pub fn find(&self, key: Key) -> Vec<Arc<T>> {
        let state = self.state.read();
        let mut names: Vec<&Name> = state.index.get(&key).into_iter().flatten().collect();
        names.sort_unstable();
        names.into_iter().filter_map(|name| state.entries.get(name).cloned()).collect()
    }

    pub fn names_with(&self, key: Key) -> Vec<Name> {
        self.state.read().index.get(&key).into_iter().flatten().cloned().collect()
    }

    /// Whether any entry has that key.
    pub fn has(&self, key: Key) -> bool {
        self.state.read().index.contains_key(&key)
    }

    pub fn names(&self) -> Vec<Name> {
        self.state.read().entries.keys().cloned().collect()
    }

    /// Resolves once the first list is complete.
    pub async fn synced(&self) {
        self.synced.cancelled().await;
    }

    pub fn is_synced(&self) -> bool {
        self.synced.is_cancelled()
    }

    /// Follows the API server. `changed` gets both the old and the new entry of each change. While the server is
    /// unreachable the entries stay.
    pub fn follow<'a>(&'a self, mut watch: Watch, changed: impl Fn(&Name, &T) + Send + Sync + 'a) -> BoxFuture<'a, ()> {
        watch.fields = watch.fields.or(T::FIELDS.map(str::to_owned));
        watch.labels = T::LABELS.map(str::to_owned);
        watch.is_optional = T::OPTIONAL;
        watch.run(Box::new(Followed { cache: self, changed: Box::new(changed) }))
    }

    /// [`Cache::follow`] for all objects of a built-in kind.
    pub fn watch<'a>(&'a self, client: Client, changed: impl Fn(&T) + Send + Sync + 'a) -> BoxFuture<'a, ()>
    where
        T::Object: Resource<DynamicType = ()>,
    {
        self.follow(Watch::of::<T::Object>(client), move |_, entry| changed(entry))
    }

    pub fn set(&self, name: &Name, entry: Option<T>, changed: impl Fn(&Name, &T)) {
        let new = entry.map(Arc::new);
        let mut state = self.state.write();
        if state.entries.get(name) == new.as_ref() {
            return;
        }
        let old = state.entries.remove(name);
        for key in old.iter().flat_map(|old| old.keys()) {
            if state.index.get_mut(&key).is_some_and(|names| names.remove(name) && names.is_empty()) {
                state.index.remove(&key);
            }
        }
        if let Some(new) = &new {
            state.entries.insert(name.clone(), new.clone());
            for key in new.keys() {
                state.index.entry(key).or_default().insert(name.clone());
            }
        }
        drop(state);
        old.iter().chain(&new).for_each(|entry| changed(name, entry));
    }
}

type Changed<'a, T> = Box<dyn Fn(&Name, &T) + Send + Sync + 'a>;

/// A cache as its watch sees it.
struct Followed<'a, T> {
    cache: &'a Cache<T>,
    changed: Changed<'a, T>,
}

impl<T: Entry> Store for Followed<'_, T> {
    fn names(&self) -> Vec<Name> {
        self.cache.names()
    }

    fn apply(&self, name: &Name, json: &str) -> bool {
        let Ok(object) = serde_json::from_str(json) else { return false };
        let entry = T::new(name.clone(), object, self.cache.get(name).as_deref());
        self.cache.set(name, Some(entry), &self.changed);
        true
    }

    fn remove(&self, name: &Name) {
        self.cache.set(name, None, &self.changed);
    }

    fn mark_synced(&self) {
        self.cache.synced.cancel();
    }
}
