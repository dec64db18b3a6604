//! Reads a file of apps that has a syntax error, without the app that has it. One app's typo then does not hold
//! back the others.

use input::dialect::Dialect;
use input::yaml::Node;
use std::ops::Range;

/// An unclosed quote or bracket is noticed only later in the file, so this many earlier apps are tried too.
const ATTEMPTS_MAX: usize = 8;

/// The name of the app whose lines are in the way, and the documents without them. `line` is the error's.
pub(super) fn without_one_app(text: &str, line: u64) -> Option<(String, Vec<Node>)> {
    let lines = Vec::from_iter(text.lines());
    let apps = apps(&lines);
    // Without its only app, the file would seem to lack `apps`.
    if apps.len() < 2 {
        return None;
    }
    let candidates = apps.into_iter().rev().filter(|(_, range)| (range.start as u64) < line);
    candidates.take(ATTEMPTS_MAX).find_map(|(name, range)| {
        // The other lines keep their numbers.
        let kept = lines.iter().enumerate().map(|(index, line)| if range.contains(&index) { "" } else { line });
        Some((name.to_owned(), Dialect::Bounded.trees(&Vec::from_iter(kept).join("\n")).ok()?))
    })
}

/// The entries of `apps` that have a command, with the indices of their lines. Any other entry may be the guards
/// of the app before it, and must not be dropped.
fn apps<'a>(lines: &[&'a str]) -> Vec<(&'a str, Range<usize>)> {
    let mut entries: Vec<(&str, Range<usize>)> = Vec::new();
    let mut is_in_apps = false;
    let mut depth_of_names = None;
    for (index, line) in lines.iter().enumerate() {
        let content = line.trim_start_matches(' ');
        let depth = line.len() - content.len();
        if content.trim().is_empty() || content.trim_start().starts_with('#') {
            continue;
        }
        if depth == 0 && !content.starts_with('\t') {
            is_in_apps = content.split('#').next().is_some_and(|key| key.trim_end() == "apps:");
            depth_of_names = None;
        } else if is_in_apps && *depth_of_names.get_or_insert(depth) == depth {
            entries.push((content.split([':', ' ']).next().unwrap_or_default(), index..index + 1));
        } else if is_in_apps && let Some((_, range)) = entries.last_mut() {
            range.end = index + 1;
        }
    }
    entries.retain(|(_, range)| lines[range.clone()].iter().any(|line| line.contains("command")));
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    fn blamed(second: &str) -> Option<String> {
        let text = format!("apps:\n  a:\n    command: a\n{second}\n\n  c: {{command: c}}\ningress: {{}}\n");
        let line = Dialect::Bounded.trees(&text).unwrap_err().line.unwrap();
        without_one_app(&text, line).map(|(name, _)| name)
    }

    #[test]
    fn only_a_whole_app_is_left_out() {
        for typo in
            ["    command: \"b", "    command: [b", "    command: b\n     port: 1", "\tcommand: b", "    command: a: b"]
        {
            assert_eq!(blamed(&format!("  b:\n{typo}")).as_deref(), Some("b"), "{typo}");
        }
        assert_eq!(blamed("  guards: {allow: [10.0.0.0/8"), None);
        assert_eq!(blamed("guards: {allow: [10.0.0.0/8"), None);
    }
}
