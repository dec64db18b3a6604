//! Splits a snippet into directives, by nginx's rules for quotes, escapes and comments.

use std::iter::Peekable;
use std::str::Chars;

/// Returns the words of each directive. A block is an error, because nothing in one is supported.
pub(super) fn split(snippet: &str) -> Result<Vec<Vec<String>>, String> {
    let mut directives = Vec::new();
    let mut words = Vec::new();
    let mut letters = snippet.chars().peekable();
    while let Some(&letter) = letters.peek() {
        match letter {
            ' ' | '\t' | '\r' | '\n' => {
                letters.next();
            }
            '#' => {
                letters.find(|letter| *letter == '\n');
            }
            ';' => {
                letters.next();
                directives.push(std::mem::take(&mut words));
            }
            '{' | '}' => {
                let name = words.first().map_or("{", String::as_str);
                return Err(format!("the directive {name:?} is not supported"));
            }
            '"' | '\'' => {
                letters.next();
                words.push(read_until(&mut letters, &[letter]));
                letters.next().ok_or("a quote is not closed")?;
            }
            _ => words.push(read_until(&mut letters, &[' ', '\t', '\r', '\n', ';', '{'])),
        }
    }
    directives.push(words);
    directives.retain(|words| !words.is_empty());
    Ok(directives)
}

/// Reads a word up to the first of `ends` that is not escaped, and leaves that letter unread.
fn read_until(letters: &mut Peekable<Chars<'_>>, ends: &[char]) -> String {
    let mut word = String::new();
    while let Some(letter) = letters.next_if(|letter| !ends.contains(letter)) {
        if letter != '\\' {
            word.push(letter);
            continue;
        }
        match letters.next() {
            Some(escaped @ ('"' | '\'' | '\\')) => word.push(escaped),
            Some('t') => word.push('\t'),
            Some('r') => word.push('\r'),
            Some('n') => word.push('\n'),
            Some(other) => word.extend(['\\', other]),
            None => word.push('\\'),
        }
    }
    word
}
