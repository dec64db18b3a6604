//! The variable `NAME_URL`, in which every app finds each service, and its clashes with an app's own variables.

use super::manifest::Manifest;
use super::yaml;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The files that Laravel, Next.js, Vite, Rails, Flask and the dotenv libraries read by themselves. None of them
/// replaces a variable that is set.
const DOTENV_FILES: [&str; 7] = [
    ".env",
    ".env.local",
    ".env.development",
    ".env.development.local",
    ".env.production",
    ".env.production.local",
    ".flaskenv",
];

pub(super) fn variable(service: &str) -> String {
    format!("{}_URL", service.to_ascii_uppercase().replace('-', "_"))
}

/// A note for each value that one of our variables hides from an app. It quotes no value, which may be a secret.
pub(super) fn clashes(manifest: &Manifest) -> Vec<String> {
    let ours = BTreeMap::from_iter(manifest.servers().map(|(name, _)| (variable(name), name)));
    let mut notes = Vec::new();
    for (variable, owner) in ours.iter().filter(|(variable, _)| std::env::var_os(variable).is_some()) {
        notes.push(format!(
            "the apps get {variable} as the address of the service {owner}, not its value in zeroscale's environment"
        ));
    }
    // Many services may share a directory.
    let mut by_directory = BTreeMap::new();
    for (name, service) in &manifest.services {
        let Some((_, template)) = service.templates.last().filter(|(_, template)| !template.is_in_container()) else {
            continue;
        };
        let own = by_directory.entry(&template.directory).or_insert_with(|| own_urls(&template.directory));
        for (variable, file) in own.iter() {
            let Some(owner) = ours.get(variable) else { continue };
            if !template.env.iter().any(|(set, _)| set == variable) {
                notes.push(format!(
                    "{}: {name} gets {variable} as the address of the service {owner}, which hides the {variable} in \
                     its {file}; to keep that value, set it in the service's environment too, or rename {owner}",
                    service.place
                ));
            }
        }
    }
    notes
}

/// The `_URL` variables in a directory's dotenv files, each with its file. The libraries' dialects differ, so no line
/// is an error.
fn own_urls(directory: &Path) -> BTreeSet<(String, &'static str)> {
    let mut all = BTreeSet::new();
    for file in DOTENV_FILES {
        for line in yaml::text(&directory.join(file)).unwrap_or_default().split(['\n', '\r']) {
            let Some((left, _)) = line.split_once(['=', ':']) else { continue };
            let name = left.trim().trim_start_matches("export ").trim_start();
            if name.ends_with("_URL") {
                all.insert((name.to_owned(), file));
            }
        }
    }
    all
}
