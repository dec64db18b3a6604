//! Reads Secrets and TriggerAuthentications, and looks up what a trigger refers to.

use super::scaled_object::as_written;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use input::field::Field;
use input::mapping;
use input::shape::{FromField, Others};
use std::collections::BTreeMap;
use triggers::{Authentication, Credentials, Lookup};

/// The file's Secrets, and the environment of `zeroscale`, which the pods inherit.
#[derive(Clone, Default, PartialEq)]
pub(crate) struct LocalCredentials {
    /// The container's own variables, as they are written and in their order.
    pub(crate) variables: Vec<(String, String)>,
    secrets: BTreeMap<String, BTreeMap<String, String>>,
    authentications: BTreeMap<String, Authentication>,
}

mapping! {
    struct Object<'a> {
        "kind" => kind: Option<&'a str>,
        "metadata" => metadata: Field<'a>,
        "spec" => spec: Field<'a>,
        _ => Others::Accepted,
    }

    struct Metadata<'a> {
        "name" => name: Option<&'a str>,
        _ => Others::Accepted,
    }

    struct Secret<'a> {
        "data" => data: Base64Values,
        "stringData" => string_data: PlainValues,
        _ => Others::Accepted,
    }
}

/// The decoded values, by key.
struct Base64Values(BTreeMap<String, String>);

struct PlainValues(BTreeMap<String, String>);

impl LocalCredentials {
    /// Takes a Secret or a TriggerAuthentication, and ignores other kinds.
    pub(crate) fn add(&mut self, document: &Field<'_>) {
        let Object { kind, metadata, spec, field } = Object::from_field(document.clone());
        let name = || Metadata::from_field(metadata).name.unwrap_or_default().to_owned();
        match kind {
            Some("Secret") => {
                self.secrets.insert(name(), Secret::from_field(field).into_values());
            }
            Some("TriggerAuthentication") => {
                if let Some(authentication) = spec.required().typed(as_written) {
                    self.authentications.insert(name(), authentication);
                }
            }
            _ => {}
        }
    }
}

impl Secret<'_> {
    /// As in Kubernetes, `stringData` overrides `data`.
    fn into_values(self) -> BTreeMap<String, String> {
        self.data.0.into_iter().chain(self.string_data.0).collect()
    }
}

impl FromField<'_> for Base64Values {
    fn from_field(field: Field<'_>) -> Self {
        Base64Values(field.entries().filter_map(|(key, value)| Some((key.to_owned(), decoded(&value)?))).collect())
    }
}

impl FromField<'_> for PlainValues {
    fn from_field(field: Field<'_>) -> Self {
        PlainValues(field.entries().map(|(key, value)| (key.to_owned(), text(&value))).collect())
    }
}

fn text(field: &Field<'_>) -> String {
    field.typed(as_written).unwrap_or_default()
}

fn decoded(field: &Field<'_>) -> Option<String> {
    let encoded: String = text(field).split_whitespace().collect();
    let decoded = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    decoded.or_else(|| field.invalid("is not base64; plain text goes in stringData"))
}

impl Credentials for LocalCredentials {
    fn secret<'a>(&'a self, name: &'a str) -> Lookup<'a, BTreeMap<String, String>> {
        Box::pin(async move { Ok(self.secrets.get(name).cloned()) })
    }

    fn variable<'a>(&'a self, name: &'a str) -> Lookup<'a, String> {
        let mut own = BTreeMap::<&str, String>::new();
        for (name, text) in &self.variables {
            let value =
                input::expand::variable(text, |name| own.get(name).cloned().or_else(|| std::env::var(name).ok()));
            // A variable that only passes on an unset one is reported as unset, and is not sent as a password.
            let is_unset = value == *text && text.starts_with("$(") && text.ends_with(')');
            if !is_unset {
                own.insert(name, value);
            }
        }
        let value = own.remove(name).map(Ok).or_else(|| std::env::var_os(name).map(|value| value.into_string()));
        Box::pin(async move { value.transpose().map_err(|_| "the variable is not UTF-8 text".to_owned()) })
    }

    fn authentication<'a>(&'a self, name: &'a str) -> Lookup<'a, Authentication> {
        Box::pin(async move { Ok(self.authentications.get(name).cloned()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_variable_has_the_value_that_the_app_gets() {
        let variables =
            [("HOST", "redis"), ("ADDRESS", "$(HOST):6379"), ("PASSWORD", "a$$b"), ("KEY", "$(NO_SUCH_KEY)")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
        let credentials = LocalCredentials { variables, ..LocalCredentials::default() };
        for (name, value) in [("ADDRESS", Some("redis:6379")), ("PASSWORD", Some("a$b")), ("KEY", None)] {
            assert_eq!(credentials.variable(name).await.unwrap().as_deref(), value);
        }
    }
}
