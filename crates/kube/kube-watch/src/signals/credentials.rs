//! Triggers' credentials. All come from the ScaledService's own namespace.

use input::expand;
use k8s_openapi::api::core::v1::{ConfigMap, EnvVar, Secret};
use kube::Client;
use kube::api::GetParams;
use kube::core::Request;
use kube_api::client::calls::code;
use kube_api::client::errors::message;
use kube_api::names;
use kube_api::pod::{Container, PodSpec};
use kube_api::resource::status::Binding;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use triggers::{Authentication, Credentials, Lookup};

/// The most variables that one value may depend on, each of which can cost a call of the API server.
const REFERENCES_MAX: usize = 32;

type Values = BTreeMap<String, String>;

pub(super) struct InNamespace {
    pub(super) client: Client,
    pub(super) namespace: Arc<str>,
    /// Its workload has the variables. There may be no pod to read them from.
    pub(super) binding: Binding,
}

#[derive(Deserialize)]
struct Object<T> {
    spec: T,
}

#[derive(Deserialize)]
struct Workload {
    template: Option<Object<Option<PodSpec>>>,
}

enum Error {
    Forbidden(String),
    Other(String),
}

impl From<Error> for String {
    fn from(error: Error) -> String {
        let (Error::Forbidden(text) | Error::Other(text)) = error;
        text
    }
}

impl InNamespace {
    async fn get<T: DeserializeOwned>(&self, api: &str, resource: &str, name: &str) -> Result<Option<T>, Error> {
        // The name becomes part of a path, where `../` would lead to another namespace.
        let is_allowed = |char: char| char.is_ascii_lowercase() || char.is_ascii_digit() || matches!(char, '-' | '.');
        if name.len() > 253 || name.starts_with('.') || !name.chars().all(is_allowed) {
            return Err(Error::Other(format!("`{name:.64}` is not a valid name of {resource}")));
        }
        let failed = |error: &dyn std::fmt::Display| Error::Other(format!("cannot read {resource}/{name}: {error}"));
        let namespace = &self.namespace;
        let prefix = if api.contains('/') { "apis" } else { "api" };
        let request = Request::new(format!("/{prefix}/{api}/namespaces/{namespace}/{resource}"));
        let request = request.get(name, &GetParams::default()).map_err(|error| failed(&error))?;
        match self.client.request(request).await {
            Ok(object) => Ok(Some(object)),
            Err(error) if code(&error) == Some(404) => Ok(None),
            Err(error) if code(&error) == Some(403) => Err(Error::Forbidden(format!(
                "no permission to read {resource}/{name}; add {namespace} to the chart value triggers.credentials.namespaces"
            ))),
            Err(error) => Err(failed(&message(&error))),
        }
    }

    async fn secret_values(&self, name: &str) -> Result<Option<Values>, String> {
        let Some(secret) = self.get::<Secret>("v1", "secrets", name).await? else { return Ok(None) };
        let data = secret.data.into_iter().flatten();
        Ok(Some(data.filter_map(|(key, value)| Some((key, String::from_utf8(value.0).ok()?))).collect()))
    }

    async fn config_map_values(&self, name: &str) -> Result<Option<Values>, String> {
        Ok(self.get::<ConfigMap>("v1", "configmaps", name).await?.and_then(|map| map.data))
    }

    /// As the kubelet resolves it: `env` overrides `envFrom`, a later entry an earlier one, and `$(NAME)` refers
    /// to what precedes its entry.
    async fn variable_of(&self, container: &Container, name: &str) -> Result<Option<String>, String> {
        let mut missing = BTreeSet::from([name.to_owned()]);
        let mut entries = Vec::new();
        for entry in container.env.iter().flatten().rev() {
            if missing.remove(&entry.name) {
                missing.extend(expand::references(entry.value.as_deref().unwrap_or_default()));
                entries.push(entry);
            }
        }
        if missing.len() + entries.len() > REFERENCES_MAX {
            return Err(format!("variable {name} depends on more than {REFERENCES_MAX} others"));
        }
        let mut values = Values::new();
        for name in missing {
            values.extend(self.imported(container, &name).await?.map(|value| (name, value)));
        }
        for entry in entries.into_iter().rev() {
            let value = self.value_of(entry, &values).await?;
            values.extend(value.map(|value| (entry.name.clone(), value)));
        }
        Ok(values.remove(name))
    }

    /// Returns a variable of `envFrom`.
    async fn imported(&self, container: &Container, name: &str) -> Result<Option<String>, String> {
        for source in container.env_from.iter().flatten().rev() {
            let Some(key) = name.strip_prefix(source.prefix.as_deref().unwrap_or_default()) else { continue };
            let values = match (&source.secret_ref, &source.config_map_ref) {
                (Some(secret), _) => self.secret_values(&secret.name).await?,
                (None, Some(map)) => self.config_map_values(&map.name).await?,
                (None, None) => None,
            };
            if let Some(value) = values.and_then(|mut values| values.remove(key)) {
                return Ok(Some(value));
            }
        }
        Ok(None)
    }

    async fn value_of(&self, variable: &EnvVar, earlier: &Values) -> Result<Option<String>, String> {
        let Some(source) = &variable.value_from else {
            let text = variable.value.as_deref().unwrap_or_default();
            return Ok(Some(expand::variable(text, |name| earlier.get(name).cloned())));
        };
        if source.field_ref.as_ref().is_some_and(|field| field.field_path == "metadata.namespace") {
            return Ok(Some(self.namespace.to_string()));
        }
        let (values, key) = match (&source.secret_key_ref, &source.config_map_key_ref) {
            (Some(secret), _) => (self.secret_values(&secret.name).await?, &secret.key),
            (None, Some(map)) => (self.config_map_values(&map.name).await?, &map.key),
            (None, None) => return Err(format!("variable {} has a value only in a running pod", variable.name)),
        };
        Ok(values.and_then(|mut values| values.remove(key)))
    }
}

impl Credentials for InNamespace {
    fn secret<'a>(&'a self, name: &'a str) -> Lookup<'a, Values> {
        Box::pin(self.secret_values(name))
    }

    /// From the first container of the workload that has the variable.
    fn variable<'a>(&'a self, name: &'a str) -> Lookup<'a, String> {
        Box::pin(async move {
            let Binding { target, resource, .. } = &self.binding;
            let workload = self.get::<Object<Workload>>(&target.api_version, resource, &target.name).await?;
            let pod = workload.and_then(|workload| workload.spec.template?.spec).unwrap_or_default();
            for container in pod.containers.iter().filter(|container| container.name != names::SIDECAR) {
                if let Some(value) = self.variable_of(container, name).await? {
                    return Ok(Some(value));
                }
            }
            Ok(None)
        })
    }

    fn authentication<'a>(&'a self, name: &'a str) -> Lookup<'a, Authentication> {
        Box::pin(async move {
            match self.get::<Object<Authentication>>("keda.sh/v1alpha1", "triggerauthentications", name).await {
                Ok(found) => Ok(found.map(|object| object.spec)),
                // A user's own Role may grant just the Secret of that name.
                Err(Error::Forbidden(_)) => Ok(None),
                Err(error) => Err(error.into()),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{from_value, json};

    #[tokio::test]
    async fn a_variable_refers_to_those_before_it() {
        let client = Client::try_from(kube::Config::new("http://127.0.0.1:9".parse().unwrap())).unwrap();
        let binding = from_value(
            json!({"target": {"name": "web"}, "resource": "deployments", "selector": "", "originalReplicas": 1}),
        )
        .unwrap();
        let credentials = InNamespace { client, namespace: "shop".into(), binding };
        let container = json!({"name": "app", "env": [
            {"name": "NAMESPACE", "valueFrom": {"fieldRef": {"fieldPath": "metadata.namespace"}}},
            {"name": "UNUSED", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "HOST", "value": "redis"},
            {"name": "HOST", "value": "$(HOST).$(NAMESPACE)"},
            {"name": "ADDRESS", "value": "$(HOST):$(PORT) $$(HOST)"},
            {"name": "PORT", "value": "6379"},
        ]});
        let value = credentials.variable_of(&from_value(container).unwrap(), "ADDRESS").await;
        assert_eq!(value.unwrap().unwrap(), "redis.shop:$(PORT) $(HOST)");
    }
}
