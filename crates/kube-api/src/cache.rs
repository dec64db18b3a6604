//! An indexed cache of one kind of object, fed by a watcher.
//!
//! A reflector's store keeps whole objects and has no index. With every pod of
//! a cluster in it, that would cost kilobytes per pod and a scan per lookup.

use crate::client::calls::code;
use crate::client::decode::{Decoded, UNDECODABLE};
use crate::client::errors::message;
use crate::name::{Name, name_of};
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

pub(super) const WATCH_ERRORS: &str = "zeroscale_kubernetes_watch_errors_total";
/// Pause after a failed list or watch. It does not grow: cold starts depend on
/// the watch, and there are only a few replicas to retry.
pub const RETRY: Duration = Duration::from_secs(2);
/// How often to look for a resource whose definition is not installed.
const DISCOVER: Duration = Duration::from_secs(5);
/// The API server ends a watch after this many seconds, so silence for much
/// longer means a dead connection.
pub(super) const WATCH_SECONDS: u32 = 60;
/// Objects per page of a list, which sets the peak of memory.
const PAGE: u32 = 200;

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
pub trait Entry: PartialEq + Sized {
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

    /// Follows the API server. `changed` gets both the old and the new entry of
    /// each change. While the server is unreachable the entries stay. So does the
    /// entry of an object that no longer decodes, until its deletion begins.
    pub async fn watch(&self, client: Client, changed: impl Fn(&T))
    where
        T::Object: Resource<DynamicType = ()>,
    {
        self.follow(Api::all(client), &T::Object::kind(&()), |_, entry| changed(entry)).await;
    }

    /// Like [`Cache::watch`], also for a resource that is named at run time.
    pub async fn follow(&self, api: Api<Decoded<T::Object>>, kind: &str, changed: impl Fn(&Name, &T)) {
        self.follow_selected(api, kind, T::FIELDS, changed).await;
    }

    /// Like [`Cache::follow`], with a field selector that is chosen at run time.
    pub async fn follow_selected(
        &self,
        api: Api<Decoded<T::Object>>,
        kind: &str,
        fields: Option<&str>,
        changed: impl Fn(&Name, &T),
    ) {
        let errors = metrics::counter!(WATCH_ERRORS, "kind" => kind.to_owned());
        metrics::counter!(UNDECODABLE, "kind" => kind.to_owned()).increment(0);
        let config = watcher::Config {
            field_selector: fields.map(str::to_owned),
            label_selector: T::LABELS.map(str::to_owned),
            ..watcher::Config::default().timeout(WATCH_SECONDS).page_size(PAGE)
        };
        let mut events = watcher::watcher(api.clone(), config.clone()).boxed();
        let mut unlisted = HashSet::new();
        // The UID of each entry. After a relist, a name may belong to another object.
        let mut uids = HashMap::new();
        while let Some(event) = events.next().await {
            let mut remove = |name: &Name| {
                uids.remove(name);
                self.set(name, None, &changed);
            };
            match event {
                Ok(Event::Init) => unlisted = self.names().into_iter().collect(),
                Ok(Event::InitApply(decoded) | Event::Apply(decoded)) => {
                    let name = name_of(&decoded);
                    let uid = Key::new(&decoded.meta().uid);
                    let is_leaving = matches!(decoded, Decoded::Undecodable { deleting: true, .. });
                    unlisted.remove(&name);
                    if let Some(object) = decoded.or_skip(kind) {
                        let entry = T::new(name.clone(), object, self.get(&name).as_deref());
                        self.set(&name, Some(entry), &changed);
                        uids.insert(name, uid);
                    } else if is_leaving || uids.get(&name) != Some(&uid) {
                        uids.remove(&name);
                        self.set(&name, None, &changed);
                    }
                }
                Ok(Event::Delete(decoded)) => remove(&name_of(&decoded)),
                Ok(Event::InitDone) => {
                    std::mem::take(&mut unlisted).iter().for_each(remove);
                    self.synced.cancel();
                }
                Err(error) => match describe(&error) {
                    (Some(404), _) if T::OPTIONAL => {
                        // After a failed watch this is empty, and the list that follows decides.
                        std::mem::take(&mut unlisted).iter().for_each(remove);
                        self.synced.cancel();
                        tokio::time::sleep(DISCOVER).await;
                        events = watcher::watcher(api.clone(), config.clone()).boxed();
                    }
                    (_, error) => {
                        errors.increment(1);
                        tracing::warn!(kind, error, "watch failed; serving from the last known state");
                        tokio::time::sleep(RETRY).await;
                    }
                },
            }
        }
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

/// The status code, and a text for the log.
fn describe(error: &watcher::Error) -> (Option<u16>, String) {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error) => (code(error), message(error)),
        WatchError(status) => (Some(status.code), status.message.clone()),
        watcher::Error::NoResourceVersion => (None, error.to_string()),
    }
}
