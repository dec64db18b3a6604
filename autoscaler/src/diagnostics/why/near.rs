//! Suggests names for a mistyped service or revision.

const SUGGESTIONS_MAX: usize = 5;
/// Longer names are not compared.
const LENGTH_MAX: usize = 128;

/// Returns the names that resemble `input`, closest first.
pub(crate) fn similar_names<'a>(input: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    if input.len() > LENGTH_MAX {
        return Vec::new();
    }
    let input = input.to_lowercase();
    // A third of the characters may differ, or two in a short name.
    let distance_max = (input.chars().count() / 3).max(2);
    let mut candidates = Vec::new();
    for name in names.filter(|name| !name.is_empty() && name.len() <= LENGTH_MAX) {
        let distance = distance(&input, name);
        if distance <= distance_max {
            candidates.push((distance, name));
        }
    }
    candidates.sort_unstable();
    candidates.dedup();
    candidates.into_iter().take(SUGGESTIONS_MAX).map(|(_, name)| name.to_owned()).collect()
}

/// Returns the edit distance. If the input has at least three bytes and one text contains the other, the distance
/// counts as 1, so that a part of a name finds the whole name.
fn distance(input: &str, name: &str) -> usize {
    let is_substring = name.contains(input) || input.contains(name);
    if input.len() > 2 && is_substring { 1 } else { strsim::levenshtein(input, name) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_and_substrings_get_suggestions() {
        let names = ["shop", "shop-00001", "blog", "checkout", "shop"];
        let of = |input: &str| similar_names(input, names.into_iter());
        assert_eq!(of("shpo"), ["shop"]);
        assert_eq!(of("Shop-0001"), ["shop", "shop-00001"]);
        assert_eq!(of("check"), ["checkout"]);
        assert!(of("nothing-of-that-kind").is_empty() && of(&"x".repeat(500)).is_empty() && of("").is_empty());
    }
}
