//! Suggests names for a mistyped service or revision.

const SUGGESTIONS_MAX: usize = 5;
/// Longer names are not compared.
const LENGTH_MAX: usize = 128;

/// The names similar to `input`, closest first.
pub(crate) fn near<'a>(input: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    if input.len() > LENGTH_MAX {
        return Vec::new();
    }
    let input = input.to_lowercase();
    let distance_max = (input.chars().count() / 3).max(2);
    let distance = |name: &str| match input.len() > 2 && (name.contains(&input) || input.contains(name)) {
        true => 1,
        false => strsim::levenshtein(&input, name),
    };
    let mut found: Vec<(usize, &str)> =
        names.filter(|name| name.len() <= LENGTH_MAX).map(|name| (distance(name), name)).collect();
    found.retain(|(distance, name)| *distance <= distance_max && !name.is_empty());
    found.sort_unstable();
    found.dedup();
    found.into_iter().take(SUGGESTIONS_MAX).map(|(_, name)| name.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typos_and_substrings_get_suggestions() {
        let names = ["shop", "shop-00001", "blog", "checkout", "shop"];
        let of = |input: &str| near(input, names.into_iter());
        assert_eq!(of("shpo"), ["shop"]);
        assert_eq!(of("Shop-0001"), ["shop", "shop-00001"]);
        assert_eq!(of("check"), ["checkout"]);
        assert!(of("nothing-of-that-kind").is_empty() && of(&"x".repeat(500)).is_empty() && of("").is_empty());
    }
}
