//! Reads an environment file: lines of `NAME=value`.
//!
//! The dotenv libraries substitute `$NAME` in values, which silently changes passwords and hashes. Here a value is
//! literal, as in systemd's `EnvironmentFile`.

/// A name and its value.
type Variable = (String, String);

/// # Errors
/// The line and the problem. It never quotes a value, which may be a secret.
pub(super) fn parse(text: &str) -> Result<Vec<Variable>, String> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut variables = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let (variable, after) = entry(rest).map_err(|problem| {
            let line = 1 + text[..text.len() - rest.len()].matches('\n').count();
            format!("line {line}: {problem}")
        })?;
        variables.extend(variable);
        rest = after.trim_start();
    }
    Ok(variables)
}

/// The variable at the start of `text`, unless that is a comment, and the text after it.
fn entry(text: &str) -> Result<(Option<Variable>, &str), &'static str> {
    let (line, next) = first_line(text);
    if line.starts_with('#') {
        return Ok((None, next));
    }
    let (left, _) = line.split_once('=').ok_or("must be NAME=value")?;
    let name = left.strip_prefix("export ").unwrap_or(left).trim();
    if name.is_empty() || !name.chars().all(|letter| letter.is_ascii_alphanumeric() || "_.-".contains(letter)) {
        return Err("must be NAME=value, with only letters, digits, `_`, `.` and `-` in the name");
    }
    let right = &text[left.len() + 1..];
    let (value, rest) = match right.trim_start_matches([' ', '\t']) {
        quoted if quoted.starts_with(['"', '\'']) => unquote(quoted)?,
        _ => (without_comment(first_line(right).0).trim().to_owned(), next),
    };
    if value.contains('\0') {
        return Err("the value has a NUL character");
    }
    Ok((Some((name.to_owned(), value)), rest))
}

fn first_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

/// A `#` starts a comment only after a space.
fn without_comment(line: &str) -> &str {
    let end = [" #", "\t#"].into_iter().filter_map(|start| line.find(start)).min();
    &line[..end.unwrap_or(line.len())]
}

/// A quoted value may span lines. In double quotes, a backslash escapes `"`, `\`, `$` and `n`.
fn unquote(text: &str) -> Result<(String, &str), &'static str> {
    let mut letters = text.chars();
    let quote = letters.next();
    let mut value = String::new();
    loop {
        match letters.next().ok_or("the value's closing quote is missing")? {
            letter if Some(letter) == quote => break,
            '\\' if quote == Some('"') => match letters.next() {
                Some('n') => value.push('\n'),
                Some(escaped @ ('"' | '\\' | '$')) => value.push(escaped),
                other => value.extend(['\\'].into_iter().chain(other)),
            },
            letter => value.push(letter),
        }
    }
    let (after, next) = first_line(letters.as_str());
    if without_comment(after).trim().is_empty() { Ok((value, next)) } else { Err("text follows the closing quote") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_people_write_them() {
        for (line, value) in [
            ("A=1", "1"),
            ("  export A = two words  ", "two words"),
            ("A=", ""),
            ("A= # nothing", ""),
            ("A=a=b#c # comment", "a=b#c"),
            ("A=$2y$10$abc", "$2y$10$abc"),
            ("A=it's", "it's"),
            (r"A='a\n # $B'", r"a\n # $B"),
            (r#"A="a\n\"b\" \$c C:\dir" # comment"#, "a\n\"b\" $c C:\\dir"),
            ("A=\"one\ntwo\"", "one\ntwo"),
        ] {
            for end in ["\n", "\r\n", "\r"] {
                let text = format!("# first\n\n{line}\nB=2").replace('\n', end);
                let expected = [("A", value), ("B", "2")].map(|(name, value)| (name.to_owned(), value.to_owned()));
                assert_eq!(parse(&text), Ok(expected.into()), "{text:?}");
            }
        }
    }

    #[test]
    fn an_error_names_the_line_and_no_value() {
        for line in ["secret", "A: secret", "=secret", "A B=secret", "A=\"secret", "A='secret' more", "A=se\0cret"] {
            let error = parse(&format!("B=1\n\n{line}\n")).unwrap_err();
            assert!(error.starts_with("line 3: ") && !error.contains("cret"), "{line}: {error}");
        }
    }
}
