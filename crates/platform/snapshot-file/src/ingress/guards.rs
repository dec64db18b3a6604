//! The guards of routes and rules, and their htpasswd files.

use routes::guards::spec::GuardsSpec;
use routes::guards::users::Users;
use routes::guards::{Guards, UserSource};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const USERS_MIB_MAX: u64 = 4;

/// A route's guards, which its rules share.
pub(super) struct Inherited {
    fields: Map<String, Value>,
    guards: Option<Arc<Guards>>,
}

impl Inherited {
    pub(super) fn new(value: Option<Value>) -> Result<Inherited, String> {
        let fields = value.as_ref().and_then(Value::as_object).cloned().unwrap_or_default();
        let guards = value.map(|value| read(mapping(value)?)).transpose()?;
        Ok(Inherited { guards: guards.and_then(unless_empty), fields })
    }

    /// The guards of the rule at `position`. Each field of its `own` replaces the route's.
    pub(super) fn with(&self, own: Option<Value>, position: usize) -> Result<Option<Arc<Guards>>, String> {
        let Some(own) = own.map(mapping).transpose()? else { return Ok(self.guards.clone()) };
        let owner = |field| own.get(field).is_some_and(|value| *value != false).then_some(position);
        let rate_owner = owner("rateLimit");
        let connections_owner = owner("maxConnections");
        let guards = read(self.fields.clone().into_iter().chain(own).collect())?;
        Ok(unless_empty(Guards { rate_owner, connections_owner, ..guards }))
    }
}

fn mapping(value: Value) -> Result<Map<String, Value>, String> {
    match value {
        Value::Object(fields) => Ok(fields),
        _ => Err("guards: must be a mapping, such as {allow: [10.0.0.0/8]}".into()),
    }
}

/// `false` removes a field, except where it is a value of its own.
fn read(mut fields: Map<String, Value>) -> Result<Guards, String> {
    fields.retain(|name, value| *value != false || name == "httpsRedirect");
    let guards = GuardsSpec::read(Value::Object(fields)).map_err(|error| format!("guards.{error}"))?;
    if guards.basic_auth.as_ref().is_some_and(|auth| !matches!(auth.source, UserSource::File(_))) {
        return Err("guards.basicAuth.secret: there are Secrets only on Kubernetes; set file".into());
    }
    Ok(guards)
}

fn unless_empty(guards: Guards) -> Option<Arc<Guards>> {
    (guards != Guards::default()).then(|| Arc::new(guards))
}

/// The htpasswd files as they were last read.
#[derive(Default)]
pub(super) struct UserFiles(BTreeMap<PathBuf, Result<Arc<Users>, String>>);

impl UserFiles {
    /// Reads these files, relative to `folder`, and returns whether any has changed.
    pub(super) async fn read(&mut self, folder: &Path, paths: BTreeSet<PathBuf>) -> bool {
        let mut new = BTreeMap::new();
        for path in paths {
            let whole = folder.join(&path);
            let read = move || Users::parse(&input::read_text(&whole, USERS_MIB_MAX)?);
            let users = tokio::task::spawn_blocking(read).await.unwrap_or_else(|error| Err(error.to_string()));
            let users = users.map(Arc::new);
            if let Err(error) = &users
                && self.0.get(&path) != Some(&users)
            {
                tracing::error!(file = %path.display(), error, "invalid htpasswd file; its routes are closed");
            }
            new.insert(path, users);
        }
        let has_changed = self.0 != new;
        if has_changed {
            self.0 = new;
        }
        has_changed
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn get(&self, source: &UserSource) -> Option<Arc<Users>> {
        let UserSource::File(path) = source else { return None };
        self.0.get(path)?.clone().ok()
    }
}
