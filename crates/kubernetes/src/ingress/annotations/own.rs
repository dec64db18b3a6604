//! `zeroscale.dev/guards`, on an Ingress or a Gateway API route.

use crate::ingress::Problem;
use input::internal::{Errors, Field};
use input::yaml::{Node, Value};
use routes::internal::{Guards, GuardsSpec, UserSource};
use std::collections::BTreeMap;
use std::path::Path;

const GUARDS: &str = "zeroscale.dev/guards";

/// The default without the annotation.
pub(in crate::ingress) fn guards(annotations: &BTreeMap<String, String>, namespace: &str) -> Result<Guards, Problem> {
    let is_misspelled = |key: &&String| {
        *key != GUARDS
            && key.strip_prefix("zeroscale.dev/").is_some_and(|name| input::closest(name, ["guards"]).is_some())
    };
    if let Some(key) = annotations.keys().find(is_misspelled) {
        return Err(Problem::closing(key, format_args!("unknown annotation; did you mean {GUARDS}?")));
    }
    let Some(text) = annotations.get(GUARDS) else { return Ok(Guards::default()) };
    read(text).and_then(|guards| in_namespace(guards, namespace)).map_err(|error| Problem::closing(GUARDS, error))
}

fn read(text: &str) -> Result<Guards, String> {
    let (node, errors) = (Node { line: 1, value: Value::Text(text.into()) }, Errors::default());
    let value = Field::root(&node, Path::new(""), &errors).embedded(|field| field.typed(|_, _| None));
    let value = errors.or(value).map_err(|_| "it is not valid YAML or JSON")?;
    GuardsSpec::read(value.unwrap_or_default())
}

fn in_namespace(mut guards: Guards, namespace: &str) -> Result<Guards, String> {
    match guards.basic_auth.as_mut().map(|auth| &mut auth.source) {
        Some(UserSource::File(_)) => return Err("basicAuth.file: there are no files on Kubernetes; set secret".into()),
        Some(UserSource::Secret(name) | UserSource::SecretMap(name)) => {
            *name = secret_name(name, namespace).map_err(|error| format!("basicAuth.secret: {error}"))?;
        }
        None => {}
    }
    guards.external_auth.iter_mut().for_each(|auth| auth.namespace = namespace.into());
    Ok(guards)
}

/// Accepts `NAME`, and `NAMESPACE/NAME` for the route's own namespace.
pub(super) fn secret_name(text: &str, namespace: &str) -> Result<String, String> {
    let name = text.strip_prefix(namespace).and_then(|rest| rest.strip_prefix('/')).unwrap_or(text);
    let is_legal = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    match (1..=253).contains(&name.len()) && name.bytes().all(is_legal) {
        true => Ok(name.to_owned()),
        false => Err(format!("{text:?} is not the name of a Secret in the route's own namespace")),
    }
}
