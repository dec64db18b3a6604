//! Tables from what the programs print for `--help`.

use super::{code, table};
use regex::Regex;
use std::process::Command;
use tests::support::binaries;

/// A flag, an argument, a variable or a subcommand.
#[derive(Clone)]
struct Item {
    heading: String,
    name: String,
    text: String,
}

/// An item begins within the first columns, and its text follows on the same line or further to the right.
fn parse(help: &str) -> Vec<Item> {
    let mut items = Vec::<Item>::new();
    let mut heading = None;
    for line in help.lines().filter(|line| !line.trim().is_empty()) {
        let text = line.trim();
        match (line.len() - line.trim_start().len(), heading) {
            // A sentence that ends in a colon introduces an example.
            (0, _) => {
                heading = text.strip_suffix(':').filter(|it| it.split(' ').count() <= 4 && !it.starts_with("Example"))
            }
            (_, None) => {}
            (1..=6, Some(heading)) => {
                let (name, text) = text.split_once("  ").unwrap_or((text, ""));
                items.push(Item { heading: heading.to_owned(), name: name.to_owned(), text: text.trim().to_owned() });
            }
            _ => items.last_mut().unwrap().text += &format!(" {text}"),
        }
    }
    items.retain(|item| !item.name.ends_with("help") && !item.name.ends_with("--version"));
    items
}

fn help(program: &str, command: &[&str]) -> Vec<Item> {
    let program = binaries::zeroscale().unwrap().with_file_name(program);
    let output = Command::new(program).args(command).arg("--help").env_clear().output().unwrap();
    assert!(output.status.success(), "{output:?}");
    parse(&String::from_utf8(output.stdout).unwrap())
}

impl Item {
    /// The name with its variable, the default, and the meaning.
    fn row(&self) -> [String; 3] {
        let mut name = self.name.split(", ").map(code).collect::<Vec<_>>().join(", ");
        let mut text = self.text.clone();
        if let Some(variable) = take(&mut text, "env") {
            name += &format!(", `{}`", variable.trim_end_matches('='));
        }
        let default = take(&mut text, "default").unwrap_or_default();
        let choices = Regex::new(r" - ([a-z0-9-]+): +").unwrap();
        let text = choices.replace_all(&text.replace(" Possible values:", ""), ". `$1`: ").replace("..", ".");
        [name, default, text.trim().replace('<', "&lt;").replace('*', r"\*")]
    }
}

/// Removes a note such as `[default: 1]`, and returns its value.
fn take(text: &mut String, label: &str) -> Option<String> {
    let note = Regex::new(&format!(r" \[{label}: ((?:\[::\]|[^\]])*)\]")).unwrap();
    let value = note.captures(text)?[1].to_owned();
    *text = note.replace(text, "").into_owned();
    Some(value)
}

fn tables(items: &[Item], first_column: &str) -> String {
    let groups = Vec::from_iter(items.chunk_by(|one, other| one.heading == other.heading));
    let mut text = String::new();
    for group in &groups {
        if groups.len() > 1 && !matches!(&*group[0].heading, "Arguments" | "Options") {
            text += &format!("**{}**\n\n", group[0].heading);
        }
        text += &table([first_column, "Default", "Meaning"], group.iter().map(Item::row));
    }
    text
}

/// `up` and `check` share most flags with the command before them, so only their own have rows.
pub(super) fn of_commands() -> String {
    let mut text = String::new();
    let mut previous = (String::new(), Vec::new());
    for command in help("zeroscale", &[]) {
        let all = help("zeroscale", &[&command.name]);
        text += &format!("## `{}`\n\n{}.\n\n", command.name, command.text.trim());
        let mut own = all.clone();
        if matches!(&*command.name, "up" | "check") {
            let (name, earlier): &(String, Vec<Item>) = &previous;
            let earlier_rows = Vec::from_iter(earlier.iter().map(Item::row));
            own.retain(|item| !earlier_rows.contains(&item.row()));
            let lacking = earlier.iter().filter(|item| all.iter().all(|it| it.name != item.name));
            let flags = lacking.filter_map(|item| item.name.split(' ').find(|word| word.starts_with("--")));
            let except = Vec::from_iter(flags.map(code)).join(", ");
            let except = if except.is_empty() { except } else { format!(", except {except}") };
            text += &format!("It takes the flags of [`{name}`](#{name}){except}.\n\n");
        }
        own.iter_mut().filter(|item| item.heading == "Arguments").for_each(|item| item.heading = "Options".to_owned());
        text += &tables(&own, "Flag");
        previous = (command.name, all);
    }
    text
}

pub(super) fn of_server(program: &str) -> String {
    format!("## `{program}`\n\n{}", tables(&help(program, &[]), "Name"))
}
