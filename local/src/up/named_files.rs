//! Reads the environment and password files that services name. Many services may share one, so each is read once.

use super::disk::Disk;
use super::{env_file, template};
use routes::guards::users::Users;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(super) struct NamedFiles<'a> {
    pub(super) disk: &'a mut Disk,
    environments: BTreeMap<PathBuf, Result<Environment, String>>,
    passwords: BTreeMap<PathBuf, Result<Arc<Users>, String>>,
    /// See [`super::manifest::Manifest::filled_files`].
    pub(super) filled: BTreeSet<PathBuf>,
    /// Those of the service that is being read.
    pub(super) named: Vec<PathBuf>,
}

#[derive(Default)]
pub(super) struct Environment {
    /// Their values are escaped, so that the platform expands nothing in them.
    pub(super) variables: Vec<(String, String)>,
    /// The lines that are left out, or may not mean what they seem to.
    pub(super) notes: BTreeSet<String>,
}

impl<'a> NamedFiles<'a> {
    pub(super) fn new(disk: &'a mut Disk, filled: BTreeSet<PathBuf>) -> NamedFiles<'a> {
        NamedFiles { disk, environments: BTreeMap::new(), passwords: BTreeMap::new(), filled, named: Vec::new() }
    }

    /// An error starts with the path.
    pub(super) fn environment(&mut self, path: &Path) -> Result<&Environment, &String> {
        self.named.push(path.to_owned());
        let mut read = || {
            let text = self.disk.text(path)?;
            if !text.trim().is_empty() {
                self.filled.insert(path.to_owned());
            } else if self.filled.contains(path) {
                return Err("it has become empty, as when its generator fails; if you mean that, add a comment".into());
            }
            read_environment(&text)
        };
        let read = || read().map_err(|problem| format!("{}: {problem}", path.display()));
        self.environments.entry(path.to_owned()).or_insert_with(read).as_ref()
    }

    /// An error starts with the path.
    pub(super) fn users(&mut self, path: &Path) -> Result<Arc<Users>, String> {
        self.named.push(path.to_owned());
        let read = || {
            let users = self.disk.text(path).and_then(|text| Users::parse(&text));
            users.map(Arc::new).map_err(|problem| format!("{}: {problem}", path.display()))
        };
        self.passwords.entry(path.to_owned()).or_insert_with(read).clone()
    }

    pub(super) fn password_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.passwords.keys()
    }
}

fn read_environment(text: &str) -> Result<Environment, String> {
    let mut environment = Environment::default();
    for (name, value) in env_file::parse(text)? {
        if value.split_once("${").is_some_and(|(_, rest)| rest.contains('}')) {
            let advice = "to use another variable, set it under `environment` with $(NAME)";
            environment.notes.insert(format!("{name}: a value in this file is literal, also its ${{...}}; {advice}"));
        }
        match template::variable_problem(&name) {
            // The file is often shared with other ways of running the app.
            Some(problem) => _ = environment.notes.insert(format!("{problem}; that line is ignored")),
            None => environment.variables.push((name, value.replace('$', "$$"))),
        }
    }
    if template::is_too_large(&[], &environment.variables) {
        return Err("its variables are larger than 32 KiB".to_owned());
    }
    Ok(environment)
}
