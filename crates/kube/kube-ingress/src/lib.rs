//! Translates Ingress, Gateway API and KIngress objects into routes.
//!
//! Activators and the controller run the same translation, so a status always
//! describes what is served.
//!
//! | step | module |
//! | --- | --- |
//! | watch objects and parse each once | `sources`, `id`, `objects`, `users`, `backend_ref` |
//! | read an Ingress's annotations | `annotations` |
//! | resolve one object's references, without I/O | `networking`, `canary`, `gateway`, `knative`, `template`, `backend` |
//! | redo only what a change affects | `table` |
//! | decide between objects | `hosts`, `defaults`, `conflicts` |
//! | judge manifests without a cluster | `check` |
//!
//! `kube_watch::routing` hands the result to the activator. Another kind of route needs a cache in `sources`
//! and a function that returns a `Translation`.

pub mod annotations;
pub mod backend;
mod backend_ref;
mod canary;
pub mod check;
mod conflicts;
mod defaults;
pub mod gateway;
mod hosts;
pub mod id;
pub mod knative;
mod networking;
pub mod objects;
pub mod options;
mod problem;
pub mod sources;
pub mod table;
mod template;
mod users;

use backend_ref::BackendRef;
use gateway::api::Reference;
use k8s_openapi::jiff::Timestamp;
use kube::api::ObjectMeta;
use kube_api::cache::Key;
use kube_api::name::Name;
pub use options::Options;
pub use problem::{Problem, Reason};
use routes::rule::Route;
use routes::{Certificate, Host};
use std::sync::Arc;

/// The version of an object that was parsed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Origin {
    pub uid: Arc<str>,
    pub generation: i64,
    created: Option<Timestamp>,
    /// The [`fingerprint`] of our part of the object's status. The whole status would take more memory than the rules.
    pub status: Option<Key>,
}

impl Origin {
    fn new(meta: &ObjectMeta, status: serde_json::Value) -> Origin {
        Origin {
            uid: meta.uid.as_deref().unwrap_or_default().into(),
            generation: meta.generation.unwrap_or_default(),
            created: meta.creation_timestamp.as_ref().map(|time| time.0),
            status: Some(fingerprint(status)),
        }
    }
}

/// Equal for statuses that differ only in transition times and empty lists.
pub fn fingerprint(mut status: serde_json::Value) -> Key {
    fn strip(value: &mut serde_json::Value) {
        if let Some(fields) = value.as_object_mut() {
            fields.retain(|name, value| name != "lastTransitionTime" && !value.as_array().is_some_and(Vec::is_empty));
            fields.values_mut().for_each(strip);
        }
        value.as_array_mut().into_iter().flatten().for_each(strip);
    }
    strip(&mut status);
    Key::new(status)
}

/// The result for one route object of any kind.
#[derive(Debug, Default)]
pub struct Translation {
    pub origin: Origin,
    /// The object is another controller's, so a status that we wrote earlier is removed.
    pub foreign: bool,
    pub served: Served,
    /// `served` is still the previous version's, because DNS has not responded.
    pub awaits_dns: bool,
    /// For each of our Gateways that the object names, whether that Gateway accepts it.
    pub parents: Vec<(Arc<Reference>, Result<(), Problem>)>,
    /// Problems with the rules themselves.
    pub invalid: Vec<Problem>,
    /// References that lead nowhere.
    pub unresolved: Vec<Problem>,
    /// What is served, but not as its author may expect. They become Events, and no condition.
    pub warnings: Vec<Problem>,
    /// Set for an Ingress that takes part in a canary.
    canaries: Option<Box<canary::Usage>>,
}

/// What a route object adds to the activator's configuration.
#[derive(Debug, Default, PartialEq)]
pub struct Served {
    placements: Vec<Placement>,
    /// For the shared HTTPS port.
    certificates: Vec<(Host, Arc<Certificate>)>,
    /// The hosts under an Ingress's `tls`.
    tls_hosts: Vec<TlsHost>,
    pub upstreams: Vec<Arc<BackendRef>>,
    /// It is an Ingress with only a default backend.
    is_catch_all: bool,
}

#[derive(Debug, PartialEq)]
struct TlsHost {
    host: Host,
    has_secret: bool,
}

/// A route on one listener, for one host.
#[derive(Debug, PartialEq)]
pub(crate) struct Placement {
    listener: ListenerId,
    host: Host,
    route: Arc<Route>,
}

/// Where a route is served. The first three are on the two ports that all Ingresses share.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ListenerId {
    /// An Ingress's paths, which are tried first.
    Ingress,
    /// An Ingress's default backend, for the requests that match no path.
    DefaultBackend,
    /// Takes the place of a missing default backend, so that a host's unmatched requests pass its guards and do not go
    /// to a wildcard host. Without any default backend for the host, they get 404.
    Unmatched,
    /// A Gateway's listener, by its index in the spec.
    Gateway(Name, usize),
    /// A port of the KIngresses.
    Knative(u16),
}
