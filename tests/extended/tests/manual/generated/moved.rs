//! A stub for each moved page that a release names, from `docs/moved.txt`.

use crate::read;
use std::collections::BTreeMap;

/// Each stub's text, by its path.
pub(super) fn stubs() -> BTreeMap<String, String> {
    let mut stubs = BTreeMap::new();
    for line in read("docs/moved.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (old, new) = line.split_once(' ').unwrap();
        let (page, anchor) = old.split_once('#').unwrap_or((old, ""));
        let start = "<!-- Generated from moved.txt. -->\n\n# This page has moved\n";
        let stub = stubs.entry(format!("docs/{page}")).or_insert_with(|| start.to_owned());
        if !anchor.is_empty() {
            *stub += &format!("\n## {}\n", anchor.replace('-', " "));
        }
        *stub += &format!("\nSee docs/{new}.\n");
    }
    stubs
}
