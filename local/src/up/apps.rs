//! Reads the short form: an entry of the `apps` mapping.

use super::annotations::{NEEDS, Own, PORT};
use super::mistakes::{self, Places};
use super::probe::Probe;
use super::service::{self, Context, Draft, Service};
use super::template::{self, Template};
use super::yaml::{self, Field};
use super::{flat, name, needs, script};
use crate::settings::NAME_MAX;
use std::path::{Path, PathBuf};

/// The keys that a container's labels do not have.
pub(super) const KEYS: [&str; 7] =
    ["command", "directory", "environment", "environment-file", "app-port", "readiness-command", "release-command"];
/// The names that other tools have for them.
const SYNONYMS: [(&str, &str); 11] = [
    ("containerPort", "app-port"),
    ("cmd", "command"),
    ("args", "command"),
    ("cwd", "directory"),
    ("dir", "directory"),
    ("working_dir", "directory"),
    ("workingDir", "directory"),
    ("env", "environment"),
    ("env_file", "environment-file"),
    ("env-file", "environment-file"),
    ("depends_on", "needs"),
];

/// `folder` is the file's.
pub(super) fn read(name: &str, app: &Field<'_>, folder: &Path, context: &mut Context<'_>) -> Option<(String, Service)> {
    if !app.is_mapping() {
        return app.invalid("must be a mapping with a `command`, whose keys are indented below the name");
    }
    check_keys(app);
    let own = Own::Keys(app.clone());
    let fixed_port = service::port(&app.get("app-port"));
    let one_pod = fixed_port.map(|_| "only one process can have the app-port");
    let places =
        Places { command: app.get("command"), directory: app.get("directory"), environment: app.get("environment") };
    let mut env = variables_in_files(&app.get("environment-file"), folder, context);
    let written = variables(&places.environment);
    context.mistakes.extend(mistakes::of_dollars(&written, &places.environment));
    env.extend(written);
    let mut template = Template {
        command: command(&places.command),
        directory: places.directory.text().map_or_else(|| folder.to_owned(), |text| path(text, folder)),
        release_command: command(&app.get("release-command")),
        env,
        fixed_port,
        ..flat::template(&own, context.defaults, one_pod)
    };
    read_probe(app, &mut template, context.dependencies.contains(name));
    if [&template.command, &template.release_command].iter().any(|line| template::is_too_large(line, &template.env)) {
        app.error("its command and environment are larger than 32 KiB");
    }
    context.mistakes.extend(mistakes::find(&template, &places, true));
    context.mistakes.extend(mistakes::of_own_port(&template, &own.get(PORT)));
    let draft = Draft {
        name: name::checked(name, app, NAME_MAX),
        needs: needs::read(&own.get(NEEDS)),
        memory_request: own.get(flat::MEMORY_REQUEST),
        written: app.clone(),
        own,
        template,
    };
    draft.finish(folder, context)
}

fn check_keys(app: &Field<'_>) {
    let known = || flat::keys().chain(KEYS);
    app.get("command").required();
    for (key, field) in app.entries() {
        if let Some((_, ours)) = SYNONYMS.iter().find(|(other, _)| *other == key) {
            field.error(format_args!("unknown field; use {ours}"));
        } else if key == "image" {
            field.error("an app is a command; docs/machine/containers.md shows how to run containers");
        } else if known().any(|known| known == key) {
            // A key without a value is often one whose lines have lost their indentation.
            field.required();
        } else {
            field.unknown(key, known());
        }
    }
}

/// A list is a program and its arguments. A text is a line for the shell.
fn command(field: &Field<'_>) -> Vec<String> {
    let words = if field.is_list() { yaml::texts(field) } else { field.text().map(words).unwrap_or_default() };
    if field.exists() && words.first().is_none_or(String::is_empty) {
        field.error("must start with a program");
    }
    words
}

/// A line that needs no shell runs without one, so that the pod's process is the app itself.
fn words(line: &str) -> Vec<String> {
    let line = &*script::with_flags_joined(line.trim());
    let with_port = Vec::from_iter(line.split(' ').filter(|word| !word.is_empty()).map(with_port));
    let is_literal = |word: &String| {
        let rest = word.replace("$(PORT)", "").replace("{port}", "");
        rest.chars().all(|letter| letter.is_alphanumeric() || "-_./:=,@%+".contains(letter))
    };
    let starts_with_program =
        with_port.first().is_none_or(|first| !first.contains('=') && !mistakes::is_builtin(first));
    if starts_with_program && with_port.iter().all(is_literal) {
        return with_port;
    }
    // The platform's own expansion turns `$$` into `$`.
    vec!["sh".to_owned(), "-c".to_owned(), line.replace("$$", "$$$$")]
}

/// Respells `$PORT` as the platform expands it.
fn with_port(word: &str) -> String {
    let word = word.replace("${PORT}", "$(PORT)");
    let continues = |rest: &str| rest.starts_with(|letter: char| letter.is_ascii_alphanumeric() || letter == '_');
    if word.split("$PORT").skip(1).any(continues) { word } else { word.replace("$PORT", "$(PORT)") }
}

fn path(text: &str, folder: &Path) -> PathBuf {
    let (first, rest) = text.split_once('/').unwrap_or((text, ""));
    let is_home = first == "~" || ["$HOME", "${HOME}", "$(HOME)"].contains(&first) && !folder.join(first).exists();
    match std::env::home_dir() {
        Some(home) if is_home => home.join(rest),
        _ => folder.join(text),
    }
}

/// A mapping, or a list of `NAME=value`.
fn variables(field: &Field<'_>) -> Vec<(String, String)> {
    let variable = |name: &str, value: &str, field: &Field<'_>| match template::variable_problem(name) {
        Some(problem) => field.invalid(problem),
        None => Some((name.to_owned(), value.to_owned())),
    };
    if field.is_list() {
        let item = |item: Field<'_>| {
            let (name, value) =
                item.clone().required().text()?.split_once('=').or_else(|| item.invalid("must be NAME=value"))?;
            variable(name, value, &item)
        };
        return field.items().into_iter().filter_map(item).collect();
    }
    let entry = |(name, field): (&str, Field<'_>)| {
        let value =
            if field.exists() { field.text()? } else { field.invalid("has no value; write \"\" for an empty one")? };
        variable(name, value, &field)
    };
    field.entries().filter_map(entry).collect()
}

/// The variables of one environment file, or of a list of them. Their values are literal.
fn variables_in_files(field: &Field<'_>, folder: &Path, context: &mut Context<'_>) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for field in if field.is_list() { field.items() } else { vec![field.clone()] } {
        let Some(path) = field.text().map(|text| path(text, folder)) else { continue };
        let Ok(file) = context.files.environment(&path).map_err(|error| field.error(error)) else { continue };
        let place = field.place();
        context.notes.extend(file.notes.iter().map(|note| format!("{place}: {note}")));
        all.extend_from_slice(&file.variables);
        if template::is_too_large(&[], &all) {
            break;
        }
    }
    all
}

/// Adds `readiness-command`, and makes a worker's probe use its `app-port`.
fn read_probe(app: &Field<'_>, template: &mut Template, is_dependency: bool) {
    let [path, exec, port] = ["readiness-path", "readiness-command", "app-port"].map(|key| app.get(key));
    if exec.exists() {
        template.probe = Probe::of_command(command(&exec));
    }
    if exec.exists() && path.exists() {
        exec.error("cannot be combined with readiness-path");
    }
    if !template.worker {
        return;
    }
    template.probe.port = template.fixed_port.take();
    if path.exists() && !port.exists() {
        path.error("a worker gets no port, so name the one to probe in app-port");
    }
    for field in [path, exec, port].iter().filter(|field| field.exists() && !is_dependency) {
        field.error("a worker is probed only if another service needs it");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_gets_a_shell_only_if_it_needs_one() {
        assert_eq!(
            words(" app  --port=$PORT -b :${PORT} {port}\n"),
            ["app", "--port=$(PORT)", "-b", ":$(PORT)", "{port}"]
        );
        for line in
            ["a 'b c'", "A=1 app", "cd x && app", "~/app", "app $PORTAL", "app *", "a\nb", "exec app", "app $HOME"]
        {
            assert_eq!(words(line), ["sh", "-c", line]);
        }
        assert_eq!(words("echo $$")[2], "echo $$$$");
        assert!(words(" ").is_empty());
    }
}
