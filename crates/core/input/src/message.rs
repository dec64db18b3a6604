//! Parts of messages about a user's input.

/// Escapes control characters, so that an app's or a file's text cannot send commands to a terminal.
pub fn printable(text: &str) -> String {
    text.chars().fold(String::new(), |mut shown, character| {
        if is_unprintable(character) {
            shown.extend(character.escape_default());
        } else {
            shown.push(character);
        }
        shown
    })
}

/// True for a control character other than a tab, and for one that breaks a line or reorders the text after it.
pub fn is_unprintable(character: char) -> bool {
    character.is_control() && character != '\t'
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The known name that `name` is probably a misspelling of.
pub fn closest<'k>(name: &str, known: impl IntoIterator<Item = &'k str>) -> Option<&'k str> {
    let edits_max = 3.min(name.len() / 2);
    let name = name.to_lowercase();
    // The length check keeps a huge name from costing quadratic time.
    let candidates = known.into_iter().filter(|known| known.len().abs_diff(name.len()) <= edits_max);
    let (edits, closest) = candidates.map(|known| (strsim::osa_distance(&name, &known.to_lowercase()), known)).min()?;
    (edits <= edits_max).then_some(closest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_and_wrong_case_get_a_suggestion_and_other_words_do_not() {
        let suggest = |name| closest(name, ["args", "command", "listLength"]);
        assert_eq!(["arg", "ocmmand", "LISTLENGTH"].map(suggest), ["args", "command", "listLength"].map(Some));
        assert_eq!(["", "as", "image"].map(suggest), [None; 3]);
    }

    #[test]
    fn only_control_characters_are_escaped() {
        assert_eq!(printable("süß\t\x1b[2J\n"), "süß\t\\u{1b}[2J\\n");
        assert_eq!(printable("\u{9b}שלום\u{202e}"), "\\u{9b}שלום\\u{202e}");
    }
}
