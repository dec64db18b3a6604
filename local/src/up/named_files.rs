//! Reads the environment and password files that services name. Many services may share one, so each is read once.

use super::{env_file, template, yaml};
use routes::guards::users::Users;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct NamedFiles {
    environments: BTreeMap<PathBuf, Result<Environment, String>>,
    passwords: BTreeMap<PathBuf, Result<Arc<Users>, String>>,
}

#[derive(Default)]
pub(super) struct Environment {
    /// Their values are escaped, so that the platform expands nothing in them.
    pub(super) variables: Vec<(String, String)>,
    /// The lines that are left out, or may not mean what they seem to.
    pub(super) notes: BTreeSet<String>,
}

impl NamedFiles {
    /// An error starts with the path.
    pub(super) fn environment(&mut self, path: &Path) -> Result<&Environment, &String> {
        let read = || read_environment(path).map_err(|problem| format!("{}: {problem}", path.display()));
        self.environments.entry(path.to_owned()).or_insert_with(read).as_ref()
    }

    /// An error starts with the path.
    pub(super) fn users(&mut self, path: &Path) -> Result<Arc<Users>, String> {
        let read = || read_users(path).map_err(|problem| format!("{}: {problem}", path.display()));
        self.passwords.entry(path.to_owned()).or_insert_with(read).clone()
    }

    pub(super) fn environment_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.environments.keys()
    }

    pub(super) fn password_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.passwords.keys()
    }
}

fn read_environment(path: &Path) -> Result<Environment, String> {
    let mut environment = Environment::default();
    for (name, value) in env_file::parse(&yaml::text(path)?)? {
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

fn read_users(path: &Path) -> Result<Arc<Users>, String> {
    Users::parse(&yaml::text(path)?).map(Arc::new)
}
