//! Decodes the API server's objects one by one, so that one that fails leaves the others usable.
//!
//! If such an object decoded before, a running replica keeps its last good version until its deletion begins. A
//! replica that starts later does not see it.

use super::appliers;
use crate::cache::Key;
use crate::name::{Name, name_of};
use kube::Resource;
use kube::api::{ApiResource, ObjectMeta};
use kube::core::DynamicResourceScope;
use parking_lot::Mutex;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::time::{Duration, Instant};

/// How often an object was skipped because it could not be decoded, by `kind`.
pub(crate) const UNDECODABLE: &str = "zeroscale_kubernetes_undecodable_objects_total";
/// The log names at most this many undecodable objects in each [`LOG_PERIOD`].
const LOG_LINES_MAX: usize = 10;
const LOG_PERIOD: Duration = Duration::from_secs(60);

/// An object of any kind, of which only the identity is decoded. Decoding it never fails. The watcher needs that
/// identity even of an object that the cache rejects, so the cache parses the text a second time.
#[derive(Clone, Debug)]
pub struct Raw {
    /// It has only the name, namespace, UID and resource version.
    meta: ObjectMeta,
    pub(crate) is_deleting: bool,
    /// Unlike a `Value`, raw text has no limit on nesting or on the size of numbers.
    pub(crate) json: Box<RawValue>,
}

impl Raw {
    pub(crate) fn decode<K: DeserializeOwned>(&self) -> Option<K> {
        serde_json::from_str(self.json.get()).ok()
    }

    /// Decodes the object, or counts and logs it as undecodable.
    pub fn decode_or_note<K: DeserializeOwned>(&self, kind: &str) -> Option<K> {
        let object = self.decode();
        if object.is_none() {
            note_undecodable(kind, &name_of(self));
        }
        object
    }
}

pub(crate) fn note_undecodable(kind: &str, object: &Name) {
    static LOGGED: Mutex<Logged> = Mutex::new(Logged(Vec::new()));
    metrics::counter!(UNDECODABLE, "kind" => kind.to_owned()).increment(1);
    if LOGGED.lock().admit(Key::new((kind, object)), Instant::now()) {
        tracing::warn!(kind, %object, "skipped an object that does not decode");
    }
}

/// The objects that the log has named within the last period.
struct Logged(Vec<(Key, Instant)>);

impl Logged {
    /// Returns whether the log may name the object now, and notes it if so.
    fn admit(&mut self, object: Key, now: Instant) -> bool {
        self.0.retain(|(_, at)| now - *at < LOG_PERIOD);
        let admitted = self.0.len() < LOG_LINES_MAX && self.0.iter().all(|(logged, _)| *logged != object);
        if admitted {
            self.0.push((object, now));
        }
        admitted
    }
}

impl<'de> Deserialize<'de> for Raw {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Raw, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        let object = serde_json::from_str::<Object<Identity>>(json.get()).ok();
        let Identity { name, namespace, uid, resource_version, deletion_timestamp } =
            object.and_then(|object| object.metadata).unwrap_or_default();
        let meta = ObjectMeta { name, namespace, uid, resource_version, ..ObjectMeta::default() };
        Ok(Raw { meta, is_deleting: deletion_timestamp.is_some(), json })
    }
}

impl Resource for Raw {
    type DynamicType = ApiResource;
    type Scope = DynamicResourceScope;

    fn kind(resource: &ApiResource) -> Cow<'_, str> {
        resource.kind.as_str().into()
    }

    fn group(resource: &ApiResource) -> Cow<'_, str> {
        resource.group.as_str().into()
    }

    fn version(resource: &ApiResource) -> Cow<'_, str> {
        resource.version.as_str().into()
    }

    fn plural(resource: &ApiResource) -> Cow<'_, str> {
        resource.plural.as_str().into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.meta
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.meta
    }
}

#[derive(Deserialize)]
struct Object<M> {
    metadata: Option<M>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Identity {
    name: Option<String>,
    namespace: Option<String>,
    uid: Option<String>,
    resource_version: Option<String>,
    deletion_timestamp: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Managed<'a> {
    #[serde(borrow)]
    managed_fields: Option<&'a RawValue>,
}

/// An object, a list or an AdmissionReview.
#[derive(Deserialize)]
struct Document<M> {
    metadata: Option<M>,
    items: Option<Vec<Object<M>>>,
    request: Option<Admission<M>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Admission<M> {
    object: Option<Object<M>>,
    old_object: Option<Object<M>>,
}

impl<M> Document<M> {
    /// Returns the metadata of the document and of each object in it.
    fn all_metadata(self) -> impl Iterator<Item = M> {
        let mut objects = self.items.unwrap_or_default();
        if let Some(request) = self.request {
            objects.extend(request.object);
            objects.extend(request.old_object);
        }
        objects.into_iter().filter_map(|object| object.metadata).chain(self.metadata)
    }
}

/// Reduces the `managedFields` of each object in a JSON document to their `appliers::summary`, which is mostly null.
/// Any user can put in what our types reject: late dates, deep nesting and invalid UTF-8.
/// A write without them leaves the stored ones as they are.
pub fn without_managed_fields(json: &[u8]) -> String {
    let json = String::from_utf8_lossy(json);
    let Ok(document) = serde_json::from_str::<Document<Managed<'_>>>(&json) else { return json.into_owned() };
    // Each of these is a slice of `json`, so its address gives its position.
    let mut fields: Vec<&str> =
        document.all_metadata().filter_map(|metadata| metadata.managed_fields).map(RawValue::get).collect();
    fields.sort_unstable_by_key(|field| field.as_ptr());

    let mut reduced = String::with_capacity(json.len());
    let mut copied_until = 0;
    for field in fields {
        let start = field.as_ptr().addr() - json.as_ptr().addr();
        reduced.push_str(&json[copied_until..start]);
        reduced.push_str(&appliers::summary(field));
        copied_until = start + field.len();
    }
    reduced + &json[copied_until..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn managed_fields_go_from_objects_lists_and_reviews_and_nothing_else_changes() {
        let object = r#"{"spec": {"managedFields": 1}, "metadata": {"managedFields": FIELDS, "name": "é"}}"#;
        let list = format!(r#"{{"items": [{object}, {{}}, {object}], "metadata": {{"continue": "x"}}}}"#);
        let review = format!(r#"{{"request": {{"oldObject": {object}, "object": {object}}}}}"#);
        for document in [object, &list, &review, "not JSON", ""] {
            let given = document.replace("FIELDS", r#"[{"time": "9999-12-31T23:59:59Z"}]"#);
            assert_eq!(without_managed_fields(given.as_bytes()), document.replace("FIELDS", "null"));
        }
    }

    #[test]
    fn the_log_names_each_object_once_a_period_and_only_a_few() {
        let mut logged = Logged(Vec::new());
        let now = Instant::now();
        assert_eq!((0..100).filter(|_| logged.admit(Key::new(0), now)).count(), 1);
        assert_eq!((0..100).filter(|object| logged.admit(Key::new(object), now)).count(), LOG_LINES_MAX - 1);
        assert!(logged.admit(Key::new(0), now + LOG_PERIOD));
    }
}
