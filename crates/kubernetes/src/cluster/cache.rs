//! An indexed cache of one kind of object, fed by a watcher.
//!
//! A reflector's store keeps whole objects and has no index. With every pod of
//! a cluster in it, that would cost kilobytes per pod and a scan per lookup.

use super::{Name, name_of};
use futures::StreamExt;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, Resource};
use parking_lot::RwLock;
use serde::de::DeserializeOwned;
use std::collections::{HashMap, HashSet};
use std::fmt::Debug;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Pause after a failed list or watch. It does not grow: cold starts depend on
/// the watch, and there are only a few replicas to retry.
pub(crate) const RETRY: Duration = Duration::from_secs(2);
/// How often to look for a resource whose definition is not installed.
const DISCOVER: Duration = Duration::from_secs(5);
/// The API server ends a watch after this many seconds, so silence for much
/// longer means a dead connection.
pub(super) const WATCH_SECONDS: u32 = 60;
/// Objects per page of a list, which sets the peak of memory.
const PAGE: u32 = 200;

/// An index key. The hash is keyed, so users cannot make two collide.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Key(u64);

impl Key {
    pub(crate) fn new(value: impl Hash) -> Key {
        static HASHER: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        Key(HASHER.hash_one(value))
    }

    pub(crate) fn service(namespace: &str, name: &str) -> Key {
        Key::new(("service", namespace, name))
    }

    pub(crate) fn workload(namespace: &str, kind: &str, name: &str) -> Key {
        Key::new(("workload", namespace, kind, name))
    }

    /// One label, or with `None` any pod of the namespace.
    pub(crate) fn label(namespace: &str, label: Option<(&str, &str)>) -> Key {
        Key::new(("label", namespace, label))
    }
}

/// The part of an object that is cached.
pub(crate) trait Entry: PartialEq + Sized {
    type Object: Resource + Clone + DeserializeOwned + Debug + Send + 'static;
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

pub(crate) struct Cache<T> {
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

pub(crate) fn watcher_config() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS).page_size(PAGE)
}

impl<T: Entry> Cache<T> {
    pub(crate) fn get(&self, name: &Name) -> Option<Arc<T>> {
        self.state.read().entries.get(name).cloned()
    }

    /// The entries with that key, by name.
    pub(crate) fn find(&self, key: Key) -> Vec<Arc<T>> {
        let state = self.state.read();
        let mut names: Vec<&Name> = state.index.get(&key).into_iter().flatten().collect();
        names.sort_unstable();
        names.into_iter().filter_map(|name| state.entries.get(name).cloned()).collect()
    }

    pub(crate) fn names(&self) -> Vec<Name> {
        self.state.read().entries.keys().cloned().collect()
    }

    /// Resolves once the first list is complete.
    pub(crate) async fn synced(&self) {
        self.synced.cancelled().await;
    }

    /// Follows the API server. `changed` gets both the old and the new entry of
    /// each change. While the server is unreachable the entries stay.
    pub(crate) async fn watch(&self, client: Client, changed: impl Fn(&T))
    where
        T::Object: Resource<DynamicType = ()>,
    {
        self.follow(Api::all(client), &T::Object::kind(&()), |_, entry| changed(entry)).await;
    }

    /// Like [`Cache::watch`], also for a resource that is named at run time.
    pub(crate) async fn follow(&self, api: Api<T::Object>, kind: &str, changed: impl Fn(&Name, &T)) {
        let errors = metrics::counter!(super::WATCH_ERRORS, "kind" => kind.to_owned());
        let config = watcher::Config {
            field_selector: T::FIELDS.map(str::to_owned),
            label_selector: T::LABELS.map(str::to_owned),
            ..watcher_config()
        };
        let mut events = watcher::watcher(api.clone(), config.clone()).boxed();
        let mut unlisted = HashSet::new();
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => unlisted = self.names().into_iter().collect(),
                Ok(Event::InitApply(object) | Event::Apply(object)) => {
                    let name = name_of(&object);
                    unlisted.remove(&name);
                    let entry = T::new(name.clone(), object, self.get(&name).as_deref());
                    self.set(&name, Some(entry), &changed);
                }
                Ok(Event::Delete(object)) => self.set(&name_of(&object), None, &changed),
                Ok(Event::InitDone) => {
                    std::mem::take(&mut unlisted).iter().for_each(|name| self.set(name, None, &changed));
                    self.synced.cancel();
                }
                Err(error) if T::OPTIONAL && code(&error) == Some(404) => {
                    // After a failed watch this is empty, and the list that follows decides.
                    std::mem::take(&mut unlisted).iter().for_each(|name| self.set(name, None, &changed));
                    self.synced.cancel();
                    tokio::time::sleep(DISCOVER).await;
                    events = watcher::watcher(api.clone(), config.clone()).boxed();
                }
                Err(error) => {
                    errors.increment(1);
                    tracing::warn!(kind, %error, "watch failed; serving from the last known state");
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    pub(crate) fn set(&self, name: &Name, entry: Option<T>, changed: impl Fn(&Name, &T)) {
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

fn code(error: &watcher::Error) -> Option<u16> {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error) => crate::controller::code(error),
        WatchError(status) => Some(status.code),
        watcher::Error::NoResourceVersion => None,
    }
}
