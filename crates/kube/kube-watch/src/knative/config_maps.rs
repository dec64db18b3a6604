//! The config maps of Knative's system namespace, reloaded while the program runs.

use k8s_openapi::api::core::v1::ConfigMap;
pub use knative::config::Data;
use kube_api::cache::{Cache, Entry};
use kube_api::client::Clients;
use kube_api::name::Name;
use kube_api::watch::Watch;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

#[derive(PartialEq)]
struct Cached(Data);

impl Entry for Cached {
    type Object = ConfigMap;

    fn new(_: Name, map: ConfigMap, _: Option<&Cached>) -> Cached {
        let mut data = map.data.unwrap_or_default();
        // Knative ships each map's documentation under this key.
        data.remove("_example");
        Cached(data)
    }
}

type Follower = Box<dyn Fn(&Data) + Send>;

pub struct ConfigMaps {
    namespace: String,
    cache: Cache<Cached>,
    followers: Mutex<Vec<(Name, Follower)>>,
}

impl ConfigMaps {
    fn new(namespace: String) -> ConfigMaps {
        ConfigMaps { namespace, cache: Cache::default(), followers: Mutex::default() }
    }

    /// Starts the watch, and resolves once the first list is complete.
    pub(crate) async fn start(clients: &Clients, tasks: &mut JoinSet<()>) -> Arc<ConfigMaps> {
        let maps = Arc::new(ConfigMaps::new(clients.namespace.clone()));
        let watched = maps.clone();
        let watch = Watch::of::<ConfigMap>(clients.watch_client.clone()).in_namespace(&clients.namespace);
        tasks.spawn(async move { watched.cache.follow(watch, |name, _| watched.changed(name)).await });
        maps.cache.synced().await;
        maps
    }

    /// Parses a map once. A missing map is an empty one.
    ///
    /// # Errors
    /// What `parse` says, after the map's name.
    pub fn read<T>(&self, name: &str, parse: impl FnOnce(&Data) -> Result<T, String>) -> Result<T, String> {
        let cached = self.cache.get(&self.name(name));
        parse(cached.as_ref().map_or(&Data::new(), |cached| &cached.0))
            .map_err(|error| format!("config map {}/{name}: {error}", self.namespace))
    }

    /// The last good value of a map, which is `fallback` until there has been one. An invalid
    /// version is logged and changes nothing; neither does deleting the map.
    pub fn follow<T: PartialEq + Send + Sync + 'static>(
        &self,
        name: &str,
        fallback: T,
        parse: impl Fn(&Data) -> Result<T, String> + Send + 'static,
    ) -> watch::Receiver<T> {
        let (sender, mut receiver) = watch::channel(fallback);
        let config_map = name.to_owned();
        let follower = move |data: &Data| match parse(data) {
            Ok(new) if *sender.borrow() == new => {}
            Ok(new) => {
                tracing::info!(config_map, "applying the config map");
                sender.send_replace(new);
            }
            Err(error) => tracing::error!(config_map, error, "invalid config map; keeping the last good values"),
        };
        let name = self.name(name);
        // Locked before the read, so that a change in between is not missed.
        let mut followers = self.followers.lock();
        if let Some(cached) = self.cache.get(&name) {
            follower(&cached.0);
        }
        followers.push((name, Box::new(follower)));
        receiver.mark_unchanged();
        receiver
    }

    fn name(&self, name: &str) -> Name {
        Name::new(self.namespace.clone(), name.to_owned())
    }

    fn changed(&self, name: &Name) {
        let followers = self.followers.lock();
        if let Some(cached) = self.cache.get(name) {
            followers.iter().filter(|(followed, _)| followed == name).for_each(|(_, follower)| follower(&cached.0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_or_deleted_map_keeps_the_last_good_value() {
        let maps = ConfigMaps::new("system".to_owned());
        let set = |name: &str, value: Option<&str>| {
            let cached = value.map(|value| Cached([("n".to_owned(), value.to_owned())].into()));
            maps.cache.set(&maps.name(name), cached, |name, _| maps.changed(name));
        };
        let parse = |data: &Data| data["n"].parse::<u8>().map_err(|_| "n: not a number".to_owned());
        set("a", Some("x"));
        assert_eq!(maps.read("a", parse), Err("config map system/a: n: not a number".to_owned()));
        let value = maps.follow("a", 1, parse);
        assert_eq!(*value.borrow(), 1);
        for (name, text, expected) in [("a", Some("2"), 2), ("a", Some("x"), 2), ("b", Some("3"), 2), ("a", None, 2)] {
            set(name, text);
            assert_eq!(*value.borrow(), expected, "{name}: {text:?}");
        }
        set("a", Some("4"));
        assert_eq!(*value.borrow(), 4);
    }
}
