//! Resolves `authenticationRef` and `…FromEnv` through the caller. This crate reads no variable and no
//! file that a trigger names, so a user's object cannot reach the autoscaler's own.

use crate::trigger::{AuthenticationRef, Invalid, Trigger};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;
use std::pin::Pin;

/// The suffix of a metadata key whose value names a variable.
pub(crate) const FROM_ENV: &str = "FromEnv";

/// The result of a lookup: `None` if there is no such thing. An error must not contain a credential.
pub type Lookup<'a, T> = Pin<Box<dyn Future<Output = Result<Option<T>, String>> + Send + 'a>>;

/// The credentials that one service's triggers may use.
pub trait Credentials: Send + Sync + 'static {
    /// The decoded data of a Secret in the service's namespace.
    fn secret<'a>(&'a self, name: &'a str) -> Lookup<'a, BTreeMap<String, String>>;

    /// A variable in the environment of the service's app.
    fn variable<'a>(&'a self, name: &'a str) -> Lookup<'a, String>;

    /// A TriggerAuthentication in the service's namespace.
    fn authentication<'a>(&'a self, _name: &'a str) -> Lookup<'a, Authentication> {
        Box::pin(async { Ok(None) })
    }
}

/// The `spec` of a TriggerAuthentication.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Authentication {
    secret_target_ref: Vec<SecretKey>,
    env: Vec<Variable>,
    #[serde(flatten)]
    unsupported: BTreeMap<String, IgnoredAny>,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct SecretKey {
    parameter: String,
    name: String,
    key: String,
}

#[derive(Clone, Debug, PartialEq, Deserialize)]
struct Variable {
    parameter: String,
    name: String,
}

/// The values that a trigger refers to.
#[derive(Default)]
pub(crate) struct Resolved {
    /// From `authenticationRef`.
    pub(crate) parameters: BTreeMap<String, String>,
    /// By metadata key, such as `passwordFromEnv`. Unset variables are left out.
    pub(crate) variables: BTreeMap<String, String>,
}

/// Whether [`resolve`] has anything to look up.
pub(crate) fn are_needed(trigger: &Trigger) -> bool {
    trigger.authentication_ref.is_some() || trigger.metadata.keys().any(|key| key.ends_with(FROM_ENV))
}

pub(crate) async fn resolve(trigger: &Trigger, credentials: &dyn Credentials) -> Result<Resolved, Invalid> {
    let mut resolved = Resolved::default();
    if let Some(reference) = &trigger.authentication_ref {
        resolved.parameters =
            parameters(reference, credentials).await.map_err(|problem| Invalid::new("authenticationRef", problem))?;
    }
    for (key, name) in trigger.metadata.iter().filter(|(key, name)| key.ends_with(FROM_ENV) && !name.is_empty()) {
        let value = credentials.variable(name).await.map_err(|error| Invalid::new(format!("metadata.{key}"), error))?;
        resolved.variables.extend(value.map(|value| (key.clone(), value)));
    }
    // `echo secret | base64` leaves a newline that is not part of the credential.
    for value in resolved.parameters.values_mut().chain(resolved.variables.values_mut()) {
        value.truncate(value.trim_end_matches(['\r', '\n']).len());
    }
    Ok(resolved)
}

async fn parameters(
    reference: &AuthenticationRef,
    credentials: &dyn Credentials,
) -> Result<BTreeMap<String, String>, String> {
    let name = &reference.name;
    let kind = reference.kind.as_deref();
    if kind != Some("Secret")
        && let Some(authentication) = credentials.authentication(name).await?
    {
        return authentication.parameters(credentials).await;
    }
    let secret = if kind == Some("TriggerAuthentication") { None } else { credentials.secret(name).await? };
    secret.ok_or_else(|| format!("there is no {} named `{name}`", kind.unwrap_or("Secret or TriggerAuthentication")))
}

impl Authentication {
    async fn parameters(self, credentials: &dyn Credentials) -> Result<BTreeMap<String, String>, String> {
        if let Some(provider) = self.unsupported.keys().next() {
            return Err(format!(
                "`{provider}` is not supported in a TriggerAuthentication; use secretTargetRef or env"
            ));
        }
        let mut parameters = BTreeMap::new();
        for Variable { parameter, name } in self.env {
            let value = credentials.variable(&name).await?;
            parameters.insert(parameter, value.ok_or_else(|| format!("the variable `{name}` is not set"))?);
        }
        for SecretKey { parameter, name, key } in self.secret_target_ref {
            let secret = credentials.secret(&name).await?;
            let value = secret.ok_or_else(|| format!("there is no Secret named `{name}`"))?.remove(&key);
            parameters.insert(parameter, value.ok_or_else(|| format!("the Secret `{name}` has no key `{key}`"))?);
        }
        Ok(parameters)
    }
}
