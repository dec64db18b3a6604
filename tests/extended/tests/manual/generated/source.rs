//! Tables from the names in the source, and the comments or help texts beside them.

use super::comment::Comment;
use super::{code, table};
use crate::links::files;
use crate::{read, repository};
use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};

/// The first heading whose prefix matches gets a metric.
const GROUPS: [(&str, &str); 7] = [
    ("zeroscale_service_", "Metrics of each service"),
    ("zeroscale_activator_", "Activator"),
    ("zeroscale_autoscaler_", "Autoscaler"),
    ("zeroscale_kubernetes_", "Kubernetes"),
    ("zeroscale_file_", "File platform"),
    ("zeroscale_", "Pods, tokens and dropped output"),
    ("kn_", "Knative's names"),
];
/// These look like metrics, but are labels.
const LABELS: [&str; 3] = ["kn_configuration_name", "kn_revision_name", "kn_service_name"];

/// The code below these folders, without tests.
fn code_of(folders: &[&str]) -> String {
    let mut paths = Vec::from_iter(folders.iter().flat_map(|folder| files(&repository().join(folder), &["rs"])));
    paths.retain(|path| {
        let mut parts = path.strip_prefix(repository()).unwrap().iter();
        !parts.any(|part| ["tests", "tests.rs"].iter().any(|name| part == *name))
    });
    paths.sort();
    let texts = paths.iter().map(|path| std::fs::read_to_string(path).unwrap());
    texts.map(|text| text.split("#[cfg(test)]\nmod tests {").next().unwrap().to_owned()).collect()
}

fn sentence(comment: &str) -> String {
    Vec::from_iter(comment.lines().map(|line| line.trim().trim_start_matches("/// "))).join(" ")
}

pub(super) fn variables(folders: &[&str]) -> BTreeSet<String> {
    let name = Regex::new(r#""(ZEROSCALE_[A-Z0-9_]+)""#).unwrap();
    name.captures_iter(&code_of(folders)).map(|found| found[1].to_owned()).collect()
}

/// A metric's row is the comment of its constant, or else the help text that follows its name.
pub(super) fn metrics() -> String {
    const NAME: &str = r#""((?:zeroscale|kn)_[a-z_]+)""#;
    let source = code_of(&["activator/src", "autoscaler/src", "local/src", "crates"]);
    let mut all = BTreeMap::new();
    for found in Regex::new(NAME).unwrap().captures_iter(&source).filter(|found| !LABELS.contains(&&found[1])) {
        all.insert(found[1].to_owned(), String::new());
    }
    let with_help = Regex::new(&format!(r#"{NAME}(?:,|;[^"]*header\([^"]*)\s*(?:help: )?"([A-Z0-9][^"]+)""#)).unwrap();
    for found in with_help.captures_iter(&source) {
        all.insert(found[1].to_owned(), format!("{}.", found[2].trim_end_matches('.')));
    }
    let with_comment = Regex::new(&format!(r"((?:/// .*\n)+)[a-z() ]*const [A-Z_]+: &str = {NAME}")).unwrap();
    for found in with_comment.captures_iter(&source) {
        all.insert(found[2].to_owned(), sentence(&found[1]));
    }
    let mut text = String::new();
    for (prefix, heading) in GROUPS {
        let rows = all.extract_if(.., |name, _| name.starts_with(prefix)).map(|(name, text)| [code(&name), text]);
        text += &format!("## {heading}\n\n{}", table(["Metric", "Meaning"], rows));
    }
    text
}

/// The variants of the file's `Reason`, under the comments that group them. `level` is that of the groups' headings.
pub(super) fn reasons(file: &str, level: &str) -> String {
    let source = read(file);
    let (_, rest) = source.split_once("pub enum Reason {").unwrap();
    let variants = rest.split("\n}").next().unwrap().split("#[serde(untagged)]").next().unwrap();
    let variant = Regex::new(r"(?m)((?:^ +///.*\n)*)^ +([A-Za-z]+),$").unwrap();
    let mut text = String::new();
    for group in variants.split("\n    // ").skip(1) {
        let rows = variant.captures_iter(group).map(|found| {
            let comment = Comment::parse(&found[1]);
            let remedy = comment.labelled("Remedy").map(|remedy| format!(" **Remedy:** {remedy}"));
            [code(&found[2]), comment.text().join(" ") + &remedy.unwrap_or_default()]
        });
        text += &format!("{level} {}\n\n{}", group.lines().next().unwrap(), table(["Reason", "Meaning"], rows));
    }
    text
}
