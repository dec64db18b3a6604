//! Finds out whether an app's program can run, before any request needs it.

use crate::config::App;
use rustix::fs::{Access, access};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// Why `program` cannot run in `directory`, as the end of a sentence. `path` is the app's own `PATH`, if it has one.
pub fn obstacle(program: &OsStr, directory: &Path, path: Option<&OsStr>) -> Option<&'static str> {
    // A variable is expanded only when a pod starts.
    let has_variable = |text: &OsStr| text.as_bytes().contains(&b'$');
    let runs = |file: PathBuf| file.is_file() && access(&file, Access::EXEC_OK).is_ok();
    if has_variable(program) {
        return None;
    }
    if program.as_bytes().contains(&b'/') {
        return (!runs(directory.join(program))).then_some("is missing or not executable");
    }
    let path = path.map(OsStr::to_owned).or_else(|| std::env::var_os("PATH")).filter(|path| !has_variable(path))?;
    let is_found = std::env::split_paths(&path).any(|folder| runs(directory.join(folder).join(program)));
    (!is_found).then_some("is not in PATH")
}

/// A missing program is not fatal, because a build may still be producing the file.
pub(super) fn warn_if_missing(app: &App) {
    let Some(program) = app.command.first() else { return };
    let path = app.env.iter().rfind(|(name, _)| name == "PATH").map(|(_, path)| path.as_os_str());
    if let Some(problem) = obstacle(program, app.cwd.as_deref().unwrap_or(Path::new("")), path) {
        tracing::error!("the command `{}` {problem}; requests will fail until it can run", program.display());
    }
}
