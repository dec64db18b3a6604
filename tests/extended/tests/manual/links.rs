//! Links, anchors and repository paths lead somewhere. External URLs are not fetched.

use crate::repository;
use regex::Regex;
use std::collections::HashSet;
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

/// Released programs, charts and examples name these addresses, beside those of the reason codes.
#[test]
fn the_addresses_that_releases_name_still_lead_to_a_page() {
    let addresses = "alerts.md alerts.md#zeroscaleactivatordisconnected alerts.md#zeroscaleapierrors
        alerts.md#zeroscaleatmaxscale alerts.md#zeroscalenoactivators alerts.md#zeroscalenoleader
        alerts.md#zeroscaleobjectsskipped alerts.md#zeroscalepodejected alerts.md#zeroscalepodsnotstarting
        alerts.md#zeroscalereplicasilent alerts.md#zeroscalerequestsabandoned
        alerts.md#zeroscalerequestsrejected alerts.md#zeroscaleservererrors alerts.md#zeroscalestartsfailing
        alerts.md#zeroscaletokensrejected alerts.md#zeroscaletriggerfailing cert-manager.md
        compatibility.md containers.md doze.md guards.md ingress.md ingress.md#static-responses
        kubernetes-security.md#ports kubernetes.md needs.md overload.md#abandoned-requests
        reference/activator.md reference/activator.md#memory reference/activator.md#service-meshes
        reference/autoscaler.md reference/file-platform.md reference/protocols.md#header-trust
        reference/queue-proxy.md reference/queue-proxy.md#an-injected-sidecar
        reference/queue-proxy.md#readiness reference/queue-proxy.md#several-app-addresses
        reference/queue-proxy.md#tls reference/telemetry.md#process-log reference/telemetry.md#settings
        scaledservice.md signals.md signals.md#permissions-for-triggers signals.md#workers simulator.md
        tasks/sizing.md timeouts.md#client-connections timeouts.md#pods-with-the-queue-proxy-program
        timeouts.md#request-timeout timeouts.md#shutdown-of-the-activator triggers.md
        tutorials/kubernetes.md up.md where-it-runs.md where-it-runs.md#an-api-server-that-cannot-reach-pods";
    for address in addresses.split_whitespace() {
        assert!(resolves(&repository().join("docs/README.md"), address), "{address}");
    }
}

/// A stub is only for the readers of a release.
#[test]
fn nothing_of_ours_names_a_page_that_has_moved() {
    let moved = crate::read("docs/moved.txt");
    let lines = moved.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let stubs = HashSet::<_>::from_iter(lines.map(|line| line.split([' ', '#']).next().unwrap()));
    let stubs = HashSet::<_>::from_iter(stubs.iter().map(|page| repository().join("docs").join(page)));
    let mention = Regex::new(r"(?-u)docs/[\w/-]+\.md").unwrap();
    for file in files(repository(), &["md", "rs", "toml", "txt", "yaml", "json"]) {
        let text = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
        let mut targets = Vec::from_iter(mention.find_iter(&text).map(|link| repository().join(link.as_str())));
        if file.extension() == Some("md".as_ref()) {
            let pages = Page::read(&file).links.into_iter().map(|link| link.split('#').next().unwrap().to_owned());
            targets.extend(pages.filter_map(|page| file.with_file_name(page).canonicalize().ok()));
        }
        let stub = targets.iter().find(|target| stubs.contains(*target));
        assert_eq!(stub, None, "{} names a stub", file.display());
    }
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
