//! Suggests names for a mistyped service or revision.

const SUGGESTIONS_MAX: usize = 5;
/// Longer names are not compared.
const LENGTH_MAX: usize = 128;

/// The names similar to `asked`, closest first.
pub(crate) fn near<'a>(asked: &str, names: impl Iterator<Item = &'a str>) -> Vec<String> {
    if asked.len() > LENGTH_MAX {
        return Vec::new();
    }
    let asked = asked.to_lowercase();
    let distance_max = (asked.chars().count() / 3).max(2);
    let distance = |name: &str| match asked.len() > 2 && (name.contains(&asked) || asked.contains(name)) {
        true => 1,
        false => strsim::levenshtein(&asked, name),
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
    fn names_with_a_slip_or_a_part_are_near() {
        let names = ["shop", "shop-00001", "blog", "checkout", "shop"];
        let of = |asked: &str| near(asked, names.into_iter());
        assert_eq!(of("shpo"), ["shop"]);
        assert_eq!(of("Shop-0001"), ["shop", "shop-00001"]);
        assert_eq!(of("check"), ["checkout"]);
        assert!(of("nothing-of-that-kind").is_empty() && of(&"x".repeat(500)).is_empty() && of("").is_empty());
    }
}
