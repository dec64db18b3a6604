//! Finds what is valid in a template, but will most likely keep its app from starting on this machine.

use super::template::Template;
use super::yaml::Field;
use std::ffi::OsStr;
use std::path::Path;
use supervisor::program::obstacle as program_obstacle;

const SHELLS: [&str; 7] = ["sh", "bash", "dash", "ash", "ksh", "zsh", "fish"];
/// The first words of a script that are not programs.
const BUILTINS: [&str; 16] = [
    ".", "case", "cd", "eval", "exec", "export", "for", "if", "set", "source", "trap", "ulimit", "umask", "unset",
    "until", "while",
];

#[derive(Debug)]
pub(super) struct Mistake {
    pub(super) text: String,
    /// `check` fails. A Knative Service only gets a warning, because released versions have accepted it.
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

pub(super) fn find(template: &Template, places: &Places<'_>, is_error: bool) -> Vec<Mistake> {
    let mut all = Vec::new();
    let mut add = |field: &Field<'_>, problem: String, is_about_program| {
        all.push(Mistake { text: format!("{}: {problem}", field.place()), is_error, is_about_program });
    };
    if !template.directory.is_dir() {
        add(&places.directory, format!("there is no directory {}", template.directory.display()), false);
    } else if let Some(problem) = missing_program(template) {
        add(&places.command, problem, true);
    }
    let has_shell = template.command.iter().any(|word| is_shell(word));
    if let Some(problem) = template.command.iter().find_map(|word| unexpanded(word))
        && !has_shell
    {
        add(&places.command, problem, false);
    }
    for (name, value) in &template.env {
        if let Some(problem) = unexpanded(value) {
            add(&places.environment, format!("{name}: {problem}"), false);
        }
    }
    all
}

fn is_shell(word: &str) -> bool {
    Path::new(word).file_name().is_some_and(|name| SHELLS.iter().any(|shell| name == *shell))
}

fn missing_program(template: &Template) -> Option<String> {
    let program = match &template.command[..] {
        [shell, flag, script] if is_shell(shell) && flag == "-c" => first_program(script)?,
        [program, ..] if !program.is_empty() => program,
        _ => return None,
    };
    let path = template.env.iter().rfind(|(name, _)| name == "PATH").map(|(_, path)| OsStr::new(path));
    let problem = program_obstacle(program.as_ref(), &template.directory, path)?;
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
    let is_plain = word.chars().all(|letter| letter.is_alphanumeric() || "._-/".contains(letter));
    (is_plain && !is_builtin(word)).then_some(word)
}

pub(super) fn is_builtin(word: &str) -> bool {
    BUILTINS.contains(&word)
}

/// Advice on a variable of Zeroscale's that is written as in a shell.
fn unexpanded(text: &str) -> Option<String> {
    // `$$` is an escaped dollar sign.
    let references = text.split("$$").flat_map(|part| part.split('$').skip(1));
    let mut names = references.filter_map(|rest| {
        let rest = rest.strip_prefix('{').unwrap_or(rest);
        rest.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').next()
    });
    let name = names.find(|name| *name == "PORT" || name.ends_with("_URL"))?;
    Some(format!("no shell expands ${name} here; write $({name})"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_variables_in_a_shells_spelling_are_reported() {
        for text in ["$PORT", "--port=${PORT}", "127.0.0.1:$PORT/a", "$API_URL/v1"] {
            assert!(unexpanded(text).is_some_and(|advice| advice.contains("; write $(")), "{text}");
        }
        for text in ["$(PORT)", "{port}", "$$PORT", "$PORTAL", "pa$word", "$", "PORT"] {
            assert_eq!(unexpanded(text), None, "{text}");
        }
    }
}
