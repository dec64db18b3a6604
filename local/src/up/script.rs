//! Reads a command for the shell, as far as is needed to see what its author meant.

/// Words that open a block, whose lines are indented without continuing the line before.
const BLOCKS: [&str; 6] = ["if", "for", "while", "until", "{", "("];

/// A line of a script. A quoted text may make it span several lines of the file.
#[derive(Default)]
struct Line {
    code: String,
    /// The same, with `_` for each quoted or escaped character.
    bare: String,
    comment: String,
}

impl Line {
    fn is_flag(&self) -> bool {
        self.bare.trim_start().starts_with('-')
    }

    fn is_indented(&self) -> bool {
        self.bare.starts_with([' ', '\t'])
    }

    /// Whether the shell expects another command after it.
    fn ends_with_operator(&self) -> bool {
        self.bare.trim_end().ends_with(['&', '|', ';'])
    }
}

/// The lines that have a command. `None` for a script whose lines may be something else: a here-document's text or the
/// patterns of `case`.
fn lines(script: &str) -> Option<Vec<Line>> {
    let mut all = Vec::new();
    let mut line = Line::default();
    let mut quote = None;
    let mut letters = script.chars().peekable();
    while let Some(letter) = letters.next() {
        let starts_word = line.bare.chars().next_back().is_none_or(char::is_whitespace);
        match (quote, letter) {
            (None, '\n') => all.push(std::mem::take(&mut line)),
            (None, '#') if starts_word => {
                line.comment.extend(std::iter::from_fn(|| letters.next_if(|letter| *letter != '\n')))
            }
            // The line goes on.
            (None, '\\') if letters.next_if_eq(&'\n').is_some() => {}
            // That was meant, where a space or a comment follows the backslash.
            (None, '\\') if letters.clone().take_while(|letter| !"\n#".contains(*letter)).all(char::is_whitespace) => {}
            (None | Some('"'), '\\') => {
                line.code.extend([letter].into_iter().chain(letters.next()));
                line.bare.push('_');
            }
            (None, '"' | '\'' | '`') | (Some(_), _) => {
                quote = if quote == Some(letter) { None } else { quote.or(Some(letter)) };
                line.code.push(letter);
                line.bare.push('_');
            }
            (None, _) => {
                line.code.push(letter);
                line.bare.push(letter);
            }
        }
    }
    all.push(line);
    all.retain(|line| !line.code.trim().is_empty());
    let is_opaque = |line: &Line| line.bare.contains("<<") || line.bare.split_whitespace().any(|word| word == "case");
    (!all.iter().any(is_opaque)).then_some(all)
}

fn has_blocks(lines: &[Line]) -> bool {
    lines.iter().flat_map(|line| line.bare.split_whitespace()).any(|word| BLOCKS.contains(&word) || word.ends_with('('))
}

/// Makes one line of a command and the flags below it. No program's name starts with `-`, so such a script could
/// only have run without those flags. Any other script stays as it is.
pub(super) fn with_flags_joined(script: &str) -> String {
    let Some(lines) = lines(script).filter(|lines| lines.iter().skip(1).any(Line::is_flag)) else {
        return script.to_owned();
    };
    let may_be_indented = !has_blocks(&lines);
    let mut joined = lines[0].code.trim_end().to_owned();
    for (before, line) in lines.iter().zip(&lines[1..]) {
        let continues = !before.ends_with_operator() && (line.is_flag() || may_be_indented && line.is_indented());
        joined.push(if continues { ' ' } else { '\n' });
        joined += line.code.trim();
    }
    joined
}

/// What in a script will probably not do what its author expects.
pub(super) fn doubt(script: &str) -> Option<&'static str> {
    let lines = lines(script)?;
    let is_argument = |line: &Line| line.is_flag() || line.is_indented() && !has_blocks(&lines);
    if lines.iter().zip(lines.iter().skip(1)).any(|(before, line)| !before.ends_with_operator() && is_argument(line)) {
        return Some("the shell runs each line as a command of its own; end a line that goes on with ` \\`");
    }
    if lines.iter().any(|line| line.bare.chars().any(|letter| letter.is_whitespace() && !letter.is_ascii())) {
        return Some("it has a space that the shell does not take for one, as from a web page; type it again");
    }
    // YAML's `>` puts the lines after a comment into it.
    let hides_flags = |line: &Line| line.comment.split_whitespace().filter(|word| word.starts_with("--")).count() > 1;
    lines.iter().any(hides_flags).then_some("the flags after `#` are a comment; delete the one that you do not want")
}

/// The first word of each simple command.
pub(super) fn first_words(script: &str) -> Vec<String> {
    let lines = lines(script).unwrap_or_default();
    let commands = lines.iter().flat_map(|line| line.bare.split([';', '&', '|']));
    commands.filter_map(|command| command.split_whitespace().next()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_below_their_command_are_joined_to_it() {
        for script in [
            "app\n--key 'a\n-b'\n--port 1",
            "app\n  --key\n    'a\n-b'\n\n  --port 1",
            "app \\\n  --key 'a\n-b' \\\n  # --old \\\n  --port 1",
            "app \\ \n  --key 'a\n-b' \\ # the key\n  --port 1 # it's ours",
        ] {
            let words = with_flags_joined(script);
            assert_eq!(
                Vec::from_iter(words.split(' ').filter(|word| !word.is_empty())),
                ["app", "--key", "'a\n-b'", "--port", "1"]
            );
            assert_eq!(doubt(&words), None, "{script}");
        }
        assert_eq!(with_flags_joined("cd x &&\n  app\n  -v\nother"), "cd x &&\napp -v\nother");
    }

    #[test]
    fn a_script_that_works_is_neither_changed_nor_doubted() {
        for script in [
            "app \\\n  --port 1 # a comment",
            "cd x\nexec app --port=1#2",
            "cat >list <<END\n- a\nEND\napp",
            "case $1 in\n-h) a;;\nesac",
            "python3 -c 'x = (1\n  -2)'",
            "if true; then\n  app\nfi",
            "a &&\n  b",
        ] {
            assert_eq!((&*with_flags_joined(script), doubt(script)), (script, None));
        }
        for script in ["app\n  serve", "app\n--key 1", "app --a # --old --key 1", "app\u{a0}--key"] {
            assert!(doubt(script).is_some(), "{script}");
        }
    }
}
