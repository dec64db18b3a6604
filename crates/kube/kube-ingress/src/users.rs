//! The Secrets with the users of basic auth. They have no type of their own, so each is watched by
//! name, and no other Secret's contents reach us.

use crate::Problem;
use crate::id::{Id, Kind};
use crate::sources::Lookup;
use k8s_openapi::api::core::v1::Secret;
use kube::Client;
use kube_api::cache::{Cache, Entry};
use kube_api::changes::Changes;
use kube_api::name::Name;
use kube_api::watch::Watch;
use parking_lot::Mutex;
use routes::guards::UserSource;
use routes::guards::users::Users;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use tokio_util::task::AbortOnDropHandle;

/// Each watch is a connection to the API server.
const WATCHES_MAX: usize = 1000;

#[derive(Default)]
pub struct UserSecrets {
    /// `None` without a cluster.
    client: Option<Client>,
    watched: Mutex<HashMap<Name, Weak<UserSecret>>>,
    /// Without a cluster, the Secrets that were given.
    pub(super) given: Arc<Cache<SecretUsers>>,
}

/// One Secret, which is watched until this is dropped.
pub(super) struct UserSecret {
    name: Name,
    cache: Arc<Cache<SecretUsers>>,
    _watch: Option<AbortOnDropHandle<()>>,
}

/// A Secret read in both of ingress-nginx's layouts.
#[derive(PartialEq)]
pub(super) struct SecretUsers {
    /// The key `auth` holds an htpasswd file.
    file: Result<Arc<Users>, String>,
    /// Each key is a user, and its value the hash.
    map: Result<Arc<Users>, String>,
}

impl Entry for SecretUsers {
    type Object = Secret;

    fn new(_: Name, secret: Secret, _: Option<&SecretUsers>) -> SecretUsers {
        let decoded =
            secret.data.into_iter().flatten().map(|(key, value)| (key, String::from_utf8_lossy(&value.0).into()));
        let data: std::collections::BTreeMap<String, String> =
            decoded.chain(secret.string_data.into_iter().flatten()).collect();
        let file =
            data.get("auth").ok_or_else(|| "it has no key `auth`".to_owned()).and_then(|text| Users::parse(text));
        let lines: Vec<_> = data.iter().map(|(user, hash)| format!("{user}:{}", hash.trim())).collect();
        SecretUsers { file: file.map(Arc::new), map: Users::parse(&lines.join("\n")).map(Arc::new) }
    }
}

impl UserSecrets {
    pub(super) fn new(client: Client) -> UserSecrets {
        UserSecrets { client: Some(client), ..UserSecrets::default() }
    }

    pub(super) fn watch(&self, name: &Name, changes: &Arc<Changes<Id>>) -> Result<Arc<UserSecret>, String> {
        let Some(client) = &self.client else {
            return Ok(Arc::new(UserSecret { name: name.clone(), cache: self.given.clone(), _watch: None }));
        };
        let mut watched = self.watched.lock();
        if let Some(secret) = watched.get(name).and_then(Weak::upgrade) {
            return Ok(secret);
        }
        watched.retain(|_, secret| secret.strong_count() > 0);
        if watched.len() >= WATCHES_MAX {
            return Err(format!("routes already use {WATCHES_MAX} Secrets for basic auth, which is the limit"));
        }
        let cache = Arc::new(Cache::default());
        let following = follow(cache.clone(), client.clone(), name.clone(), changes.clone());
        let watch = Some(AbortOnDropHandle::new(tokio::spawn(following)));
        let secret = Arc::new(UserSecret { name: name.clone(), cache, _watch: watch });
        watched.insert(name.clone(), Arc::downgrade(&secret));
        Ok(secret)
    }
}

async fn follow(cache: Arc<Cache<SecretUsers>>, client: Client, name: Name, changes: Arc<Changes<Id>>) {
    let fields = format!("metadata.name={}", name.name);
    let secret = Watch::of::<Secret>(client).in_namespace(&name.namespace).with_fields(fields);
    let changed = || changes.add(&Kind::Secret.id(&name));
    tokio::join!(cache.follow(secret, |_, _| changed()), async {
        // A missing Secret causes no change in the cache, but the routes must learn of that too.
        cache.synced().await;
        changed();
    });
}

impl UserSecret {
    fn users(&self, source: &UserSource) -> Result<Arc<Users>, String> {
        let layouts = self.cache.get(&self.name).ok_or("it does not exist")?;
        if matches!(source, UserSource::Secret(_)) { layouts.file.clone() } else { layouts.map.clone() }
    }

    /// Whether the Secret has been read, or is known not to exist.
    pub(super) fn is_known(&self) -> bool {
        self.cache.is_synced() || self.cache.get(&self.name).is_some()
    }
}

/// Returns the users of a route's basic auth. With `None`, the route refuses every request.
pub(super) fn read(
    source: &UserSource,
    route: &Id,
    lookup: &mut Lookup<'_>,
    problems: &mut Vec<Problem>,
) -> Option<Arc<Users>> {
    let (UserSource::Secret(name) | UserSource::SecretMap(name)) = source else { return None };
    let name = Name::new(route.name.namespace.clone(), name.as_str());
    let users = match lookup.user_secret(&name) {
        Ok(Some(secret)) => secret.users(source),
        // A Secret that has not been read yet is no problem to report.
        Ok(None) => return None,
        Err(error) => Err(error),
    };
    if let Err(error) = &users {
        problems.push(Problem::closing(&format!("Secret {name} for basic auth"), error));
    }
    users.ok()
}
