//! Finds the settings that a program was given but does not act on, and the names that were probably meant.

use std::collections::{BTreeMap, BTreeSet};

const PREFIX: &str = "ZEROSCALE_";
/// `zeroscale` gives these to its apps.
const FOR_APPS: [&str; 2] = ["ZEROSCALE_POD", "ZEROSCALE_LEASE_PORT"];
/// The beginnings of the names that the repository's scripts and tests read.
const FOR_SCRIPTS: [&str; 2] = ["ZEROSCALE_BIN_DIR", "ZEROSCALE_TEST_"];
/// The beginnings of Knative's names for telemetry, which only some of our programs read.
const FOR_TELEMETRY: [&str; 3] = ["OBSERVABILITY_", "METRICS_PROMETHEUS_", "SERVING_LOGGING_"];

/// What a program has done with its variables.
#[derive(Debug, Default)]
pub(super) struct Record {
    /// The names that it has asked for, whether they were set or not.
    pub(super) read: BTreeSet<String>,
    /// The variables that do not apply, each with the reason.
    pub(super) idle: BTreeMap<String, String>,
    /// Whether a person has chosen the variables. A controller sets Knative's whether they apply or not.
    pub(super) is_by_hand: bool,
}

impl Record {
    /// Returns what to tell the user about a variable that is set, if it is meant for us and has no effect. `documented`
    /// has the program's flags and variables.
    pub(super) fn complaint(&self, name: &str, value: &str, documented: &[&str]) -> Option<String> {
        let is_ours = has_our_prefix(name);
        if value.is_empty() || !(is_ours || self.is_by_hand) {
            return None;
        }
        if let Some(reason) = self.idle.get(name) {
            return Some(format!("has no effect {reason}"));
        }
        if self.read.contains(name) || is_for_others(name, value) {
            return None;
        }
        if documented.contains(&name) {
            return Some("has no effect with these settings; see --help".to_owned());
        }
        let is_meant_for_us = is_ours
            || FOR_TELEMETRY.iter().any(|start| name.starts_with(start))
            || documented.iter().any(|known| is_slip(name, known))
            || self.read.iter().any(|known| known.starts_with("OTEL_") && is_slip(name, known));
        let known = documented.iter().copied().chain(self.read.iter().map(String::as_str));
        is_meant_for_us.then(|| format!("has no effect in this program; {}", advice(name, known)))
    }
}

fn has_our_prefix(name: &str) -> bool {
    let Some(first_word) = name.split_inclusive('_').next() else { return false };
    first_word.ends_with('_') && is_slip(first_word, PREFIX)
}

/// Whether `name` differs from `known` by at most its case and one keystroke.
fn is_slip(name: &str, known: &str) -> bool {
    // One keystroke spares the first or the last letter, which rules out most names cheaply.
    let shares_an_end = name.bytes().next().map(|letter| letter.to_ascii_uppercase()) == known.bytes().next()
        || name.bytes().last() == known.bytes().last();
    shares_an_end
        && name.len().abs_diff(known.len()) <= 1
        && strsim::osa_distance(&name.to_ascii_uppercase(), known) <= 1
}

fn is_for_others(name: &str, value: &str) -> bool {
    FOR_APPS.contains(&name) || FOR_SCRIPTS.iter().any(|start| name.starts_with(start)) || is_service_link(name, value)
}

/// Whether the variable has the form of those that the kubelet sets for each Service of a pod's namespace.
fn is_service_link(name: &str, value: &str) -> bool {
    let is_port_url =
        name.ends_with("_PORT") && ["tcp://", "udp://", "sctp://"].iter().any(|url| value.starts_with(url));
    let is_about_one_port = name.split("_PORT_").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT") || is_port_url || is_about_one_port
}

/// Returns the flags and the variables that a help text mentions.
pub fn names_in(help: &str) -> Vec<&str> {
    let words = help.split(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '-');
    words.filter(|word| word.starts_with("--") || word.trim_end_matches('_').contains('_')).collect()
}

/// Returns "did you mean NAME?" with the nearest of `known`, or else a pointer to the help.
pub fn advice<'k>(name: &str, known: impl IntoIterator<Item = &'k str>) -> String {
    match nearest(name, &Vec::from_iter(known)) {
        Some(known) => format!("did you mean {known}?"),
        None => "see --help".to_owned(),
    }
}

/// Returns the name that was probably meant. That may be a flag for a variable, or the reverse.
pub fn nearest<'k>(name: &str, known: &[&'k str]) -> Option<&'k str> {
    const NAME_MAX: usize = 100;
    if name.len() > NAME_MAX {
        return None;
    }
    let given = stem(name);
    let mut candidates = Vec::new();
    for &candidate in known {
        let other = stem(candidate);
        let edits = strsim::osa_distance(&given, &other);
        let is_part = given.len() >= 4 && other.contains(&given);
        if edits <= given.len().div_ceil(4).min(3) || is_part {
            // Of a flag and its variable, the one that looks like `name` wins.
            candidates.push((edits, strsim::osa_distance(name, candidate), candidate));
        }
    }
    candidates.into_iter().min().map(|(_, _, candidate)| candidate)
}

/// Returns the letters that a flag and its variable have in common.
fn stem(name: &str) -> String {
    let words = name.split('_').skip(usize::from(has_our_prefix(name)));
    words.flat_map(str::chars).filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELP: &str =
        "--app-port PORT, --queue-depth N [env: ZEROSCALE_QUEUE_DEPTH], USER_PORT, --container-concurrency";

    #[test]
    fn a_wrong_name_leads_to_the_nearest_flag_or_variable() {
        for (wrong, right) in [
            ("ZEROSCALE_QUEUE_DEPHT", Some("ZEROSCALE_QUEUE_DEPTH")),
            ("ZEROSCLAE_QUEUE_DEPTH", Some("ZEROSCALE_QUEUE_DEPTH")),
            ("--queue_depth", Some("--queue-depth")),
            ("ZEROSCALE_APP_PORT", Some("--app-port")),
            ("--concurrency", Some("--container-concurrency")),
            ("--colour", None),
        ] {
            assert_eq!(nearest(wrong, &names_in(HELP)), right, "{wrong}");
        }
    }

    #[test]
    fn the_variables_of_shells_and_platforms_draw_no_complaint() {
        let record = Record { is_by_hand: true, ..Record::default() };
        for variable in [
            "PATH=/bin",
            "XDG_RUNTIME_DIR=/run",
            "ZEROSCALE_POD=web-1",
            "ZEROSCALE_TYPO=",
            "USERS_PORT=tcp://10.0.0.1:80",
            "ZEROSCALE_ACTIVATOR_PORT=tcp://10.0.0.1:80",
            "ZEROSCALE_ACTIVATOR_PORT_80_TCP_ADDR=10.0.0.1",
            "ZEROSCALE_ACTIVATOR_SERVICE_HOST=10.0.0.1",
            "ZEROSCALE_ACTIVATOR_SERVICE_PORT_HTTP=80",
        ] {
            let (name, value) = variable.split_once('=').unwrap();
            assert_eq!(record.complaint(name, value, &names_in(HELP)), None, "{name}");
        }
        assert!(record.complaint("ZEROSCALE_ACTIVATOR_PORT", "80", &[]).is_some());
    }
}
