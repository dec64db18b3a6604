//! Tables from what the programs print for `--help`.

use super::{code, table};
use regex::Regex;
use std::process::Command;
use tests::support::binaries;

/// A flag, an argument, a variable or a subcommand.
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

/// Removes the items that `earlier` has too, and returns them.
fn take_repeated(items: &mut Vec<Item>, earlier: &[Item]) -> Vec<Item> {
    let earlier_rows = Vec::from_iter(earlier.iter().map(Item::row));
    items.extract_if(.., |item| earlier_rows.contains(&item.row())).collect()
}

/// The flags or variables of the items, as a list for a sentence.
fn names<'a>(items: impl IntoIterator<Item = &'a Item>) -> String {
    let is_name = |word: &&str| word.starts_with("--") || word.starts_with(char::is_uppercase);
    let names = items.into_iter().filter_map(|item| item.name.split([' ', '[']).find(is_name));
    Vec::from_iter(names.map(code)).join(", ")
}

/// Replaces the rows that the section `other` has too by a sentence that names them.
fn refer_to(other: &str, earlier: &[Item], items: &mut Vec<Item>) -> String {
    let repeated = take_repeated(items, earlier);
    format!("It shares these with [`{other}`](#{other}): {}.\n\n", names(&repeated))
}

/// Replaces the rows that the command `other` has too by a sentence that names the missing ones.
fn inherit_from(other: &str, items: &mut Vec<Item>) -> String {
    let earlier = help("zeroscale", &[other]);
    let lacking = names(earlier.iter().filter(|item| items.iter().all(|it| it.name != item.name)));
    let except = if lacking.is_empty() { lacking } else { format!(", except {lacking}") };
    take_repeated(items, &earlier);
    format!("It takes the flags of [`{other}`](#{other}){except}.\n\n")
}

/// Replaces the rows that the table of settings has too by a sentence that names them.
fn refer_to_settings(items: &mut Vec<Item>) -> String {
    let is_setting = |item: &mut Item| model::settings::ALL.iter().any(|setting| setting.help == item.row()[2]);
    let settings = Vec::from_iter(items.extract_if(.., is_setting));
    format!("These flags are [settings](settings.md): {}.\n\n", names(&settings))
}

pub(super) fn of_commands() -> String {
    let mut text = String::new();
    for command in help("zeroscale", &[]) {
        let mut items = help("zeroscale", &[&command.name]);
        text += &format!("## `{}`\n\n{}.\n\n", command.name, command.text.trim());
        text += &match &*command.name {
            "run" => refer_to_settings(&mut items),
            "up" => inherit_from("run", &mut items) + &refer_to_settings(&mut items),
            "restart" => inherit_from("sleep", &mut items),
            "check" => inherit_from("up", &mut items),
            "why" | "record" | "ui" => refer_to("status", &help("zeroscale", &["status"]), &mut items),
            _ => String::new(),
        };
        let arguments = items.iter_mut().filter(|item| item.heading == "Arguments");
        arguments.for_each(|item| item.heading = "Options".to_owned());
        text += &tables(&items, "Flag");
    }
    text
}

/// A program's items, with each variable that only stands for a flag in the row of that flag, as clap has them.
fn server_help(program: &str) -> Vec<Item> {
    let mut items = help(program, &[]);
    let aliases = Vec::from_iter(items.extract_if(.., |item| item.text.contains("The same as --")));
    for alias in aliases {
        let flag = alias.text.split(' ').find(|word| word.starts_with("--"));
        let item = items.iter_mut().find(|item| item.name.split(' ').next() == flag).unwrap();
        item.text += &format!(" [env: {}]", alias.name);
    }
    items
}

pub(super) fn of_server(program: &str) -> String {
    let mut items = server_help(program);
    let mut text = format!("## `{program}`\n\n");
    if program == "queue-proxy" {
        text += &refer_to("activator", &server_help("activator"), &mut items);
    }
    text + &tables(&items, "Name")
}
