//! The one watcher. It passes objects on as JSON, so that it is compiled once for all kinds.

use crate::client::calls::code;
use crate::client::decode::{Raw, UNDECODABLE, note_undecodable};
use crate::client::errors::message;
use crate::name::{Name, name_of};
use futures::StreamExt;
use futures::future::BoxFuture;
use kube::api::ApiResource;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, Resource};
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// Failed lists and watches of the API server.
pub(crate) const WATCH_ERRORS: &str = "zeroscale_kubernetes_watch_errors_total";
/// Pause after a failed list or watch. It does not grow: cold starts depend on
/// the watch, and there are only a few replicas to retry.
pub const RETRY: Duration = Duration::from_secs(2);
/// How often to look for a resource whose definition is not installed.
const DISCOVER: Duration = Duration::from_secs(5);
/// The API server ends a watch after this many seconds, so silence for much
/// longer means a dead connection.
pub(crate) const WATCH_SECONDS: u32 = 60;
/// Objects per page of a list, which sets the peak of memory.
const PAGE: u32 = 200;

/// The objects to watch.
pub struct Watch {
    client: Client,
    resource: ApiResource,
    /// The kind's name in logs and metrics.
    kind: String,
    namespace: Option<String>,
    pub(crate) fields: Option<String>,
    pub(crate) labels: Option<String>,
    /// The resource's definition may be missing, which counts as an empty list.
    pub(crate) is_optional: bool,
}

/// What a watch keeps up to date.
pub(crate) trait Store: Send + Sync {
    fn names(&self) -> Vec<Name>;

    /// Returns false, and changes nothing, if the object does not decode.
    fn apply(&self, name: &Name, json: &str) -> bool;

    fn remove(&self, name: &Name);

    /// A list is complete.
    fn mark_synced(&self);
}

impl Watch {
    /// All objects of the resource.
    pub fn all(client: Client, resource: ApiResource) -> Watch {
        let kind = resource.kind.clone();
        Watch { client, resource, kind, namespace: None, fields: None, labels: None, is_optional: false }
    }

    /// All objects of a built-in kind.
    pub fn of<K: Resource<DynamicType = ()>>(client: Client) -> Watch {
        Watch::all(client, ApiResource::erase::<K>(&()))
    }

    pub fn in_namespace(self, namespace: &str) -> Watch {
        Watch { namespace: Some(namespace.to_owned()), ..self }
    }

    /// Only the objects that a field selector matches.
    pub fn with_fields(self, selector: String) -> Watch {
        Watch { fields: Some(selector), ..self }
    }

    /// For a kind whose name another group has too.
    pub fn named(self, kind: &str) -> Watch {
        Watch { kind: kind.to_owned(), ..self }
    }

    /// Never ends. The box makes this crate compile the future, instead of each crate that polls it.
    pub(crate) fn run<'a>(self, store: Box<dyn Store + 'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move { self.follow(&*store).await })
    }

    async fn follow(self, store: &dyn Store) {
        let kind = &*self.kind;
        let errors = metrics::counter!(WATCH_ERRORS, "kind" => kind.to_owned());
        metrics::counter!(UNDECODABLE, "kind" => kind.to_owned()).increment(0);
        let api: Api<Raw> = match &self.namespace {
            Some(namespace) => Api::namespaced_with(self.client, namespace, &self.resource),
            None => Api::all_with(self.client, &self.resource),
        };
        let config = watcher::Config {
            field_selector: self.fields,
            label_selector: self.labels,
            ..watcher::Config::default().timeout(WATCH_SECONDS).page_size(PAGE)
        };
        let mut events = watcher::watcher(api.clone(), config.clone()).boxed();
        let mut known =
            Known { store, kind, unlisted: HashSet::new(), uids: HashMap::new(), hasher: RandomState::new() };
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => known.unlisted = store.names().into_iter().collect(),
                Ok(Event::InitApply(object) | Event::Apply(object)) => known.apply(&object),
                Ok(Event::Delete(object)) => known.remove(&name_of(&object)),
                Ok(Event::InitDone) => known.end_list(),
                Err(error) => match describe(&error) {
                    (Some(404), _) if self.is_optional => {
                        // After a failed watch nothing is unlisted, and the list that follows decides.
                        known.end_list();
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
}

/// A store, and what the watch remembers of its objects.
struct Known<'a> {
    store: &'a dyn Store,
    kind: &'a str,
    /// Those that the list in progress has not had yet.
    unlisted: HashSet<Name>,
    /// A hash of each UID. After a relist, a name may belong to another object.
    uids: HashMap<Name, u64>,
    hasher: RandomState,
}

impl Known<'_> {
    /// An object that no longer decodes keeps its entry, until its deletion begins.
    fn apply(&mut self, object: &Raw) {
        let name = name_of(object);
        let uid = self.hasher.hash_one(&object.meta().uid);
        self.unlisted.remove(&name);
        if self.store.apply(&name, object.json.get()) {
            self.uids.insert(name, uid);
            return;
        }
        note_undecodable(self.kind, &name);
        if object.is_deleting || self.uids.get(&name) != Some(&uid) {
            self.remove(&name);
        }
    }

    fn remove(&mut self, name: &Name) {
        self.uids.remove(name);
        self.store.remove(name);
    }

    fn end_list(&mut self) {
        for name in std::mem::take(&mut self.unlisted) {
            self.remove(&name);
        }
        self.store.mark_synced();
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
