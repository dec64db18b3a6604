//! Finds what is valid in a template, but will most likely keep its app from starting on this machine.

use super::template::Template;
use super::yaml::Field;
use super::{script, urls};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fmt::Display;
use std::path::Path;
use std::process::{Command, Stdio};
use supervisor::program::obstacle as program_obstacle;

const SHELLS: [&str; 7] = ["sh", "bash", "dash", "ash", "ksh", "zsh", "fish"];
/// The first words of a script that are not programs.
const BUILTINS: [&str; 16] = [
    ".", "case", "cd", "eval", "exec", "export", "for", "if", "set", "source", "trap", "ulimit", "umask", "unset",
    "until", "while",
];
/// Builtins and keywords of bash that people write out of habit.
const OF_BASH: [&str; 8] = ["source", "[[", "pushd", "popd", "declare", "shopt", "let", "function"];

#[derive(Debug)]
pub(super) struct Mistake {
    pub(super) text: String,
    /// `check` fails. A stored Knative Service must still load, so it only gets a warning.
    pub(super) is_error: bool,
    /// The platform logs it too, when it gets the revision.
    pub(super) is_about_program: bool,
}

/// Where the parts of a template are written.
pub(super) struct Places<'a> {
    pub(super) command: Field<'a>,
    pub(super) directory: Field<'a>,
    pub(super) environment: Field<'a>,
}

impl Mistake {
    /// Something that loads and may be meant, so `check` only warns.
    pub(super) fn doubt(field: &Field<'_>, problem: impl Display) -> Mistake {
        Mistake { text: format!("{}: {problem}", field.place()), is_error: false, is_about_program: false }
    }

    /// Something that loads, but cannot be meant.
    pub(super) fn error(field: &Field<'_>, problem: impl Display) -> Mistake {
        Mistake { is_error: true, ..Mistake::doubt(field, problem) }
    }
}

pub(super) fn find(template: &Template, places: &Places<'_>, is_error: bool) -> Vec<Mistake> {
    let mut all = Vec::new();
    let mistake = |field, problem: String| Mistake { is_error, ..Mistake::doubt(field, problem) };
    if !template.directory.is_dir() {
        all.push(mistake(&places.directory, format!("there is no directory {}", template.directory.display())));
    } else if let Some(problem) = unknown_to_shell(template) {
        all.push(mistake(&places.command, problem));
    } else if let Some(problem) = missing_program(template) {
        all.push(Mistake { is_about_program: true, ..mistake(&places.command, problem) });
    }
    if let Some(problem) = shell_script(template).and_then(|(_, script)| script::doubt(script)) {
        all.push(Mistake::doubt(&places.command, problem));
    }
    let has_shell = template.command.iter().any(|word| is_shell(word));
    let arguments = if has_shell { &[] } else { template.command.get(1..).unwrap_or_default() };
    let words = arguments.iter().map(|word| (&places.command, String::new(), word));
    let values = template.env.iter().map(|(name, value)| (&places.environment, format!("{name}: "), value));
    for (field, subject, text) in words.chain(values) {
        if let Some(problem) = unexpanded(text, |name| name == "PORT" || name.starts_with(urls::PREFIX)) {
            all.push(mistake(field, subject + &problem));
        } else if let Some(problem) = unexpanded(text, |name| is_set(name, template)).or_else(|| tilde(text)) {
            all.push(Mistake::doubt(field, subject + &problem));
        }
    }
    all.dedup_by(|a, b| a.text == b.text);
    all
}

/// Finds a `$$` in the variables of the short form, as in a password.
pub(super) fn of_dollars(variables: &[(String, String)], field: &Field<'_>) -> Vec<Mistake> {
    let is_escape = |rest: &str| rest.starts_with(|letter: char| letter.is_ascii_uppercase() || "({".contains(letter));
    let doubtful =
        variables.iter().filter(|(_, value)| !value.contains("$$$$") && !value.split("$$").skip(1).all(is_escape));
    doubtful
        .map(|(name, _)| Mistake::doubt(field, format!("{name}: `$$` stands for one `$`; write `$$$$` for two")))
        .collect()
}

/// Finds a `port` that is meant as `app-port`.
pub(super) fn of_own_port(template: &Template, field: &Field<'_>) -> Option<Mistake> {
    let port = field.text()?.trim();
    let is_named = |word: &String| word.split([' ', '=', ':', '\n']).any(|part| part == port);
    let is_named = template.command.iter().any(is_named) && !template.command.iter().any(|word| word.contains("PORT"));
    let problem = "zeroscale itself listens there, and the command names that port too; the app's own port is app-port";
    (is_named || template.fixed_port.is_some_and(|own| own.to_string() == port)).then(|| Mistake::doubt(field, problem))
}

/// The shell and its script, if that is what the command is.
fn shell_script(template: &Template) -> Option<(&str, &str)> {
    match &template.command[..] {
        [shell, flag, script] if is_shell(shell) && flag == "-c" => Some((shell, script)),
        _ => None,
    }
}

/// Finds a word of bash's in a script for an `sh` that lacks it, as Debian's does.
fn unknown_to_shell(template: &Template) -> Option<String> {
    let (_, script) = shell_script(template).filter(|(shell, _)| *shell == "sh")?;
    let word =
        script::first_words(script).into_iter().find(|word| OF_BASH.contains(&word.as_str()) && !sh_knows(word))?;
    let advice = if word == "source" { "write `.` instead, as in `. ./env.sh`" } else { "run it as [bash, -c, ...]" };
    Some(format!("this machine's `sh` has no `{word}`; {advice}"))
}

/// Whether it is a builtin or a keyword of this machine's `sh`. True if that cannot be asked.
fn sh_knows(word: &str) -> bool {
    static KNOWN: Mutex<BTreeMap<String, bool>> = Mutex::new(BTreeMap::new());
    let ask = || {
        let mut shell = Command::new("sh");
        shell.args(["-c", "PATH=/nonexistent; command -v -- \"$1\"", "sh", word]).stdin(Stdio::null());
        shell.output().map_or(true, |output| output.status.success())
    };
    *KNOWN.lock().entry(word.to_owned()).or_insert_with(ask)
}

fn is_shell(word: &str) -> bool {
    Path::new(word).file_name().is_some_and(|name| SHELLS.iter().any(|shell| name == *shell))
}

fn missing_program(template: &Template) -> Option<String> {
    let program = match shell_script(template) {
        Some((_, script)) => first_program(script)?,
        None => template.command.first().filter(|program| !program.is_empty())?,
    };
    let path = template.env.iter().rfind(|(name, _)| name == "PATH").map(|(_, path)| OsStr::new(path));
    let problem = program_obstacle(program.as_ref(), &template.directory, path)?;
    if shell_script(template).is_some() && sh_knows(program) {
        return None;
    }
    let advice = match program {
        _ if program.starts_with('~') => "; no shell expands `~` here, so write $(HOME)",
        _ if program.contains(' ') => "; each argument must be an item of its own in the list",
        _ => "",
    };
    Some(format!("`{program}` {problem}{advice}"))
}

/// The program that a shell script begins with, if that is plain to see.
fn first_program(script: &str) -> Option<&str> {
    let word = script.split_whitespace().next()?;
    let is_literal = word.chars().all(|letter| letter.is_alphanumeric() || "._-/".contains(letter));
    (is_literal && !is_builtin(word)).then_some(word)
}

pub(super) fn is_builtin(word: &str) -> bool {
    BUILTINS.contains(&word)
}

/// Whether an app gets a variable of this name.
fn is_set(name: &str, template: &Template) -> bool {
    name.starts_with(|first: char| first.is_ascii_uppercase())
        && (std::env::var_os(name).is_some() || template.env.iter().any(|(own, _)| own == name))
}

fn tilde(text: &str) -> Option<String> {
    let has_tilde = text.starts_with("~/") || text.contains("=~/");
    has_tilde.then(|| "no shell expands `~` here; write $(HOME), unless the app does it itself".to_owned())
}

/// Advice on a variable that is written as in a shell.
fn unexpanded(text: &str, is_variable: impl Fn(&str) -> bool) -> Option<String> {
    // `$$` is an escaped dollar sign.
    let references = text.split("$$").flat_map(|part| part.split('$').skip(1));
    let mut names = references.filter_map(|rest| {
        let rest = rest.strip_prefix('{').unwrap_or(rest);
        rest.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').next()
    });
    let name = names.find(|name| is_variable(name))?;
    Some(format!("no shell expands ${name} here; write $({name})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_variables_in_a_shells_spelling_are_reported() {
        let is_ours = |name: &str| ["PORT", "ZEROSCALE_URL_API"].contains(&name);
        for text in ["$PORT", "--port=${PORT}", "127.0.0.1:$PORT/a", "$ZEROSCALE_URL_API/v1"] {
            assert!(unexpanded(text, is_ours).is_some_and(|advice| advice.contains("; write $(")), "{text}");
        }
        for text in ["$(PORT)", "{port}", "$$PORT", "$PORTAL", "pa$word", "$", "PORT"] {
            assert_eq!(unexpanded(text, is_ours), None, "{text}");
        }
    }
}
