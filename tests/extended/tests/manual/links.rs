//! Links, anchors and repository paths lead somewhere. External URLs are not fetched.

use crate::repository;
use regex::Regex;
use std::fs;
use std::path::{Path, PathBuf};
use tests::support::page::Page;

/// A word in code that starts with one of these folders is taken for a repository path.
const FOLDERS: &str = r"\.cargo|\.ci|activator|autoscaler|bench|crates|deploy|docs|fuzz|local|proto|queue-proxy|tests";

/// Build output, and recordings that are pinned by checksum.
const NOT_CHECKED: [&str; 3] = [".git", "target", "vectors"];

#[test]
fn links_anchors_and_paths_in_the_manual_exist() {
    let pages = files(repository(), &["md"]);
    assert!(pages.contains(&repository().join("docs/internals/architecture.md")));
    let mut broken = Vec::new();
    for page in &pages {
        broken.extend(broken_references(page).iter().map(|target| format!("{}: {target}", page.display())));
    }
    assert!(broken.is_empty(), "broken references:\n{}", broken.join("\n"));
}

#[test]
fn pages_named_in_comments_and_messages_exist() {
    let mention = Regex::new(r"(?-u)docs/[\w/-]+\.md(#[\w-]+)?").unwrap();
    let (mut checked, mut broken) = (0, Vec::new());
    for file in files(repository(), &["rs", "toml", "txt", "yaml", "proto"]) {
        for link in mention.find_iter(&String::from_utf8_lossy(&fs::read(&file).unwrap())) {
            checked += 1;
            if !resolves(&repository().join("README.md"), link.as_str()) {
                broken.push(format!("{}: {}", file.display(), link.as_str()));
            }
        }
    }
    assert!(checked > 0);
    assert!(broken.is_empty(), "broken references:\n{}", broken.join("\n"));
}

#[test]
fn each_kind_of_broken_reference_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("page.md");
    let good = "# The `app`'s port\n# Twice\n# Twice\n[a](#the-apps-port) [b](page.md#twice-1) `tests/run --help`";
    let bad = "[c](gone.md) [d](#twice-2) ![e](gone.svg) `tests/gone.rs`\n```sh\nbash deploy/gone\n```";
    fs::write(&page, format!("{good}\n{bad}")).unwrap();
    assert_eq!(broken_references(&page), ["gone.md", "#twice-2", "gone.svg", "tests/gone.rs", "deploy/gone"]);
}

fn broken_references(file: &Path) -> Vec<String> {
    let page = Page::read(file);
    let path = Regex::new(&format!(r"(?-u)^({FOLDERS})/[\w./-]*$")).unwrap();
    let links = page.links.iter().map(String::as_str).filter(|link| !link.contains("://") && !resolves(file, link));
    let words = page.code.iter().flat_map(|code| code.split_whitespace());
    let paths = words.filter(|word| path.is_match(word) && !repository().join(word).exists());
    links.chain(paths).map(str::to_owned).collect()
}

fn resolves(from: &Path, link: &str) -> bool {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { from.to_owned() } else { from.with_file_name(path) };
    if anchor.is_empty() { target.exists() } else { target.is_file() && Page::read(&target).anchors.contains(anchor) }
}

pub(crate) fn files(folder: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        if entry.file_type().unwrap().is_dir() && !NOT_CHECKED.iter().any(|name| path.ends_with(name)) {
            found.extend(files(&path, extensions));
        } else if extensions.iter().any(|extension| path.extension() == Some(extension.as_ref())) {
            found.push(path);
        }
    }
    found
}
