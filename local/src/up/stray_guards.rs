//! Finds access checks that are written where they have no effect: misspelled, misplaced, or for another program.
//!
//! Such a *stray* check closes its service, because the owner believes that the service is protected. Among our own keys, a
//! suspicious name is enough. Anywhere else, the value must also have the shape of a check.

use super::annotations::{GUARDS, Own, PREFIX};
use super::yaml::{Errors, Field};
use super::{apps, flat};
use routes::guards::Ranges;
use routes::guards::names::{is_controllers_access_check, names_access_check};
use routes::text::List;
use std::path::Path;

/// What a server or a tool has added to an exported object.
const GENERATED: [&str; 2] = ["managedFields", "status"];
/// Annotations by which Knative and Cloud Run keep a service from the public, with their values that do not.
const VISIBILITY: [(&str, &str); 4] = [
    ("networking.knative.dev/visibility", ""),
    ("serving.knative.dev/visibility", ""),
    ("run.googleapis.com/ingress", "all"),
    ("run.googleapis.com/iap-enabled", "false"),
];

/// Words that keep nobody out, although they contain the name of an access check.
const LOOKALIKES: [&str; 12] = [
    "access-log",
    "accesslog",
    "log-access",
    "accessib",
    "accessor",
    "author",
    "shallow",
    "swallow",
    "blocking",
    "blockchain",
    "block-size",
    "wireguard",
];

/// The access checks in a part of a file that are not in force.
#[derive(Default)]
pub(super) struct Strays {
    /// Whether one of them is meant for Zeroscale. It has been reported as an error.
    pub(super) has_ours: bool,
    pub(super) foreign: Vec<Foreign>,
}

/// Another program's access check. It matters once the service is published.
#[derive(Clone)]
pub(super) struct Foreign {
    pub(super) place: String,
    /// It says only that the service is not for everybody, so any access check of ours stands in for it.
    pub(super) is_visibility: bool,
}

/// Where a key stands, which decides how much its name alone says.
#[derive(Clone, Copy, PartialEq)]
enum Level {
    /// Among the keys of an app.
    App,
    /// Among labels or annotations.
    Metadata,
    Other,
}

/// Searches all that is written for a service, apart from the places of its guards.
pub(super) fn of_service(written: &Field<'_>, own: &Own<'_>) -> Strays {
    let level = match own {
        Own::Keys(_) => Level::App,
        Own::Labels(_) => Level::Metadata,
        Own::Annotations { .. } => Level::Other,
    };
    let in_force = Vec::from_iter(own.guard_fields().iter().filter(|field| field.exists()).map(Field::place));
    let mut strays = Strays::default();
    strays.search(written, level, &in_force);
    strays
}

/// Searches an entry of a mapping in which no guards belong.
pub(super) fn of_entry(key: &str, value: &Field<'_>) -> Strays {
    let mut strays = Strays::default();
    strays.search_entry(key, value, Level::Other, &[]);
    strays
}

impl Strays {
    fn search(&mut self, field: &Field<'_>, level: Level, in_force: &[String]) {
        if field.is_list() {
            field.items().iter().for_each(|item| self.search(item, Level::Other, in_force));
        } else if field.is_mapping() {
            field.entries().for_each(|(key, value)| self.search_entry(key, &value, level, in_force));
        }
    }

    fn search_entry(&mut self, key: &str, value: &Field<'_>, level: Level, in_force: &[String]) {
        if is_ours(key, value, level) {
            if !in_force.contains(&value.place()) {
                self.has_ours = true;
                report(value);
            }
        } else if let Some(foreign) = foreign(key, value) {
            self.foreign.push(foreign);
        } else if ["annotations", "labels"].contains(&key) {
            self.search(value, Level::Metadata, in_force);
        } else if !GENERATED.contains(&key) {
            self.search(value, Level::Other, in_force);
        }
    }
}

fn report(field: &Field<'_>) {
    if !field.has_error() {
        field.error(format_args!(
            "this access check would have no effect here; put it in an app's `guards`, or in {GUARDS} as a Knative \
             Service's annotation or a container's label"
        ));
    }
}

/// True for our guards or one of their access checks, in any spelling.
pub(super) fn is_check(key: &str, value: &Field<'_>) -> bool {
    let is_guards = key == "guards" && value.is_mapping();
    let resembles_guards = input::closest(last_part(key), ["guards"]).is_some() && holds_check(value);
    is_guards || resembles_guards || has_shape_of_check(key, value)
}

/// Whether the entry is meant as an access check for Zeroscale.
fn is_ours(key: &str, value: &Field<'_>, level: Level) -> bool {
    // Such a key is usually an environment variable.
    let is_upper_case = !key.contains(char::is_lowercase);
    if is_upper_case && level == Level::Other {
        return false;
    }
    if level == Level::App && filters_addresses(key, value) {
        return true;
    }
    // A variable that is indented too little stands among an app's keys.
    if is_upper_case && level == Level::App && key.contains('_') && letters(key) != "basicauth" {
        return is_check(key, value);
    }
    let is_among_our_keys = level == Level::App || has_our_prefix(key);
    let has_suspicious_name = is_among_our_keys && suggests_check(last_part(key));
    let is_in_other_annotation = level == Level::Metadata && holds_check(value);
    let is_in_command = key == "command" && has_swallowed_guards(value);
    has_suspicious_name || is_check(key, value) || is_in_other_annotation || is_in_command
}

/// True for an entry such as `IP_WHITELIST: 10.0.0.0/8`. `ALLOWED_HOSTS` names the app's own addresses instead.
fn filters_addresses(key: &str, value: &Field<'_>) -> bool {
    let letters = letters(key);
    let has_word = letters.contains("access") || letters.contains("allow") || names_access_check(key);
    has_word && !letters.contains("host") && is_list_of_ranges(value)
}

/// Returns a key without its prefix, such as `guards` of `zeroscale.dev/guards` or `dev.zeroscale.guards`.
fn last_part(key: &str) -> &str {
    let separator = if key.contains('/') { '/' } else { '.' };
    key.rsplit(separator).next().unwrap_or(key)
}

/// In lower case, without separators.
fn letters(text: &str) -> String {
    text.chars().filter(char::is_ascii_alphanumeric).map(|letter| letter.to_ascii_lowercase()).collect()
}

/// True for [`PREFIX`] and its near misses, such as `zeroscale.io/`, `zerosclae.dev/` and `dev.zeroscale.`.
fn has_our_prefix(key: &str) -> bool {
    let prefix = letters(&key[..key.len() - last_part(key).len()]);
    letters(key).starts_with("zeroscale")
        || input::closest(&prefix, [&*letters(PREFIX), "zeroscale", "devzeroscale"]).is_some()
}

/// Judges a name among our own keys, where an unknown one is a mistake in any case.
fn suggests_check(name: &str) -> bool {
    let is_other_key = flat::keys().chain(apps::KEYS).any(|known| known == name && known != "guards");
    let name = without_harmless_words(name);
    let letters = letters(&name);
    let has_word = ["access", "allow", "guard", "passw"].iter().any(|word| letters.contains(word));
    let is_near = input::closest(&letters, ["guards", "basicauth", "responses"]).is_some();
    !is_other_key && (has_word || is_near || names_access_check(&name))
}

/// Removes the words that only look like an access check. Any other unknown word still counts, because a site that is
/// closed by mistake is better than one that stays open.
fn without_harmless_words(name: &str) -> String {
    let mut name = name.to_ascii_lowercase().replace('_', "-");
    if name.contains("authori") {
        return name;
    }
    for word in LOOKALIKES {
        name = name.replace(word, "");
    }
    name
}

/// Judges a key that may be anybody's, so its value must fit too.
fn has_shape_of_check(key: &str, value: &Field<'_>) -> bool {
    match letters(key).as_str() {
        "allow" | "deny" => is_list_of_ranges(value),
        "basicauth" | "externalauth" => has_entry(value, |key, _| ["file", "secret", "url"].contains(&key)),
        "responses" => {
            value.is_list() && value.items().iter().any(|item| has_entry(item, |key, _| key == "pathPrefix"))
        }
        _ => false,
    }
}

fn holds_check(value: &Field<'_>) -> bool {
    has_entry(value, has_shape_of_check)
}

/// Tests the entries of a mapping, which may be written as text.
fn has_entry(value: &Field<'_>, test: fn(&str, &Field<'_>) -> bool) -> bool {
    let has = |field: &Field<'_>| field.is_mapping() && field.entries().any(|(key, value)| test(key, &value));
    let Some(text) = scalar(value).filter(|text| text.contains(':')) else { return has(value) };
    let documents = input::yaml::parse(text).unwrap_or_default();
    let unreported = Errors::default();
    documents.iter().any(|document| has(&Field::root(document, Path::new(""), &unreported)))
}

fn is_list_of_ranges(value: &Field<'_>) -> bool {
    let first = if value.is_list() { value.items().into_iter().next() } else { Some(value.clone()) };
    first.as_ref().and_then(scalar).is_some_and(|text| Ranges::new(&List::of(text)).is_ok())
}

/// Guards that are indented too far become part of a command that spans several lines.
fn has_swallowed_guards(command: &Field<'_>) -> bool {
    let rest = scalar(command).and_then(|text| text.split_once("guards:")).map_or("", |(_, rest)| rest);
    ["allow:", "deny:", "basicAuth:", "externalAuth:", "responses:"].iter().any(|check| rest.contains(check))
}

fn foreign(key: &str, value: &Field<'_>) -> Option<Foreign> {
    let visibility = VISIBILITY.iter().find(|(name, _)| *name == key);
    if visibility.is_none() && !is_controllers_access_check(key) {
        return None;
    }
    let text = scalar(value)?.trim();
    let is_off = match visibility {
        Some((_, public_value)) => text == *public_value,
        None => ["", "false", "none"].contains(&text),
    };
    (!is_off).then(|| Foreign { place: value.place(), is_visibility: visibility.is_some() })
}

/// [`Field::text`] without its error for other values.
fn scalar<'a>(field: &Field<'a>) -> Option<&'a str> {
    if field.is_list() || field.is_mapping() { None } else { field.text() }
}

/// The values anywhere in `field`, among which a document names the services that it is about.
pub(super) fn values<'a>(field: &Field<'a>) -> Vec<&'a str> {
    if field.is_list() {
        return field.items().iter().flat_map(values).collect();
    }
    if field.is_mapping() {
        return field.entries().flat_map(|(_, value)| values(&value)).collect();
    }
    Vec::from_iter(scalar(field))
}
