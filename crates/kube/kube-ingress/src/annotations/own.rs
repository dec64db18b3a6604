//! `zeroscale.dev/guards`, on an Ingress or a Gateway API route.

use super::reader::PREFIX;
use super::unsupported;
use crate::{Problem, Reason};
use input::error::Errors;
use input::field::Field;
use input::yaml::{Node, Value};
use kube_api::names::GUARDS_ANNOTATION as GUARDS;
use routes::guards::names::names_access_check;
use routes::guards::spec::GuardsSpec;
use routes::guards::{Guards, UserSource};
use std::collections::BTreeMap;
use std::path::Path;

/// An annotation `zeroscale.dev/NAME` with one of these names, or a similar one, may be meant to keep clients out.
const ACCESS_NAMES: [&str; 3] = ["allow", "guards", "responses"];

/// Reads the annotation. Without it, the guards are empty. A misspelled key is an error, so that the route closes.
pub(crate) fn guards(annotations: &BTreeMap<String, String>, namespace: &str) -> Result<Guards, Problem> {
    if let Some(key) = annotations.keys().find(|key| *key != GUARDS && may_control_access(key)) {
        return Err(Problem::closing(key, format_args!("unknown annotation; access checks go under {GUARDS}")));
    }
    let Some(text) = annotations.get(GUARDS) else { return Ok(Guards::default()) };
    let guards = parse(text).and_then(GuardsSpec::read);
    guards.and_then(|guards| in_namespace(guards, namespace)).map_err(|error| Problem::closing(GUARDS, error))
}

/// Whether the annotation sets `httpsRedirect`. In the parsed [`Guards`], `false` looks the same as a missing key.
pub(super) fn mentions_redirect(annotations: &BTreeMap<String, String>) -> bool {
    let written = annotations.get(GUARDS).and_then(|text| parse(text).ok());
    written.is_some_and(|guards| !guards["httpsRedirect"].is_null())
}

/// Whether `key` has our prefix and looks like a request for an access check. This includes [`GUARDS`] itself.
fn may_control_access(key: &str) -> bool {
    key.strip_prefix("zeroscale.dev/").is_some_and(|name| {
        ACCESS_NAMES.contains(&name) || input::closest(name, ACCESS_NAMES).is_some() || names_access_check(name)
    })
}

/// Returns a warning for the first annotation with our prefix that [`guards`] neither reads nor rejects.
pub(crate) fn unknown(annotations: &BTreeMap<String, String>) -> Option<Problem> {
    let key = annotations.keys().find(|key| key.starts_with("zeroscale.dev/") && !may_control_access(key))?;
    Some(Problem::new(Reason::AnnotationIgnored, format!("{key}: no effect; a route has only {GUARDS}")))
}

/// The first annotation that asks for guards, ours or ingress-nginx's, for an object that cannot have them.
pub(crate) fn misplaced(annotations: &BTreeMap<String, String>) -> Option<&str> {
    of_zeroscale(annotations).or_else(|| of_nginx(annotations))
}

/// The first annotation with our prefix that asks for guards.
pub fn of_zeroscale(annotations: &BTreeMap<String, String>) -> Option<&str> {
    annotations.keys().find(|key| may_control_access(key)).map(String::as_str)
}

/// The first of ingress-nginx's annotations that keeps clients out.
pub(crate) fn of_nginx(annotations: &BTreeMap<String, String>) -> Option<&str> {
    for (key, value) in annotations {
        if let Some(name) = key.strip_prefix(PREFIX)
            && names_access_check(name)
            && !unsupported::is_off(name, value)
        {
            return Some(key);
        }
    }
    None
}

/// The problem of the annotation `key` on an object that it is not read from, and which it therefore closes.
pub fn misplaced_on(object: impl std::fmt::Display, key: &str) -> Problem {
    let places = if key.starts_with(PREFIX) { "an Ingress" } else { "an Ingress, HTTPRoute or GRPCRoute" };
    Problem::new(Reason::RouteClosed, format!("{key} on {object} is read only on {places}, so no request is served"))
}

/// Parses YAML or JSON as `zeroscale up` does for this annotation. That parser expects a field of a file, so the text
/// is wrapped in one.
fn parse(text: &str) -> Result<serde_json::Value, String> {
    let node = Node { line: 1, value: Value::Text(text.into()) };
    let errors = Errors::default();
    let value = Field::root(&node, Path::new(""), &errors).embedded(|field| field.typed(|_, _| None));
    let value = errors.or(value).map_err(|_| "it is not valid YAML or JSON")?;
    Ok(value.unwrap_or_default())
}

/// Ties the Secret and the auth server to the route's namespace.
fn in_namespace(mut guards: Guards, namespace: &str) -> Result<Guards, String> {
    match guards.basic_auth.as_mut().map(|auth| &mut auth.source) {
        Some(UserSource::File(_)) => return Err("basicAuth.file: there are no files on Kubernetes; set secret".into()),
        Some(UserSource::Secret(name) | UserSource::SecretMap(name)) => {
            *name = secret_name(name, namespace).map_err(|error| format!("basicAuth.secret: {error}"))?;
        }
        None => {}
    }
    if let Some(auth) = &mut guards.external_auth {
        auth.namespace = namespace.into();
    }
    Ok(guards)
}

/// Accepts `NAME`, and `NAMESPACE/NAME` for the route's own namespace.
pub(super) fn secret_name(text: &str, namespace: &str) -> Result<String, String> {
    let name = text.strip_prefix(namespace).and_then(|rest| rest.strip_prefix('/')).unwrap_or(text);
    let is_legal = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-.".contains(&byte);
    if !(1..=253).contains(&name.len()) || !name.bytes().all(is_legal) {
        return Err(format!("{text:?} is not the name of a Secret in the route's own namespace"));
    }
    Ok(name.to_owned())
}
