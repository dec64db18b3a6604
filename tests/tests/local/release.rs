//! Everything that ships has one version, and only its tag is published.

use regex::Regex;
use std::process::Command;
use tests::support::{binaries, repository};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// What the pattern's group captures in a file, which must have a match.
fn captured(file: &str, pattern: &str) -> Vec<String> {
    let text = std::fs::read_to_string(repository().join(file)).unwrap();
    let found: Vec<_> = Regex::new(pattern).unwrap().captures_iter(&text).map(|found| found[1].to_owned()).collect();
    assert!(!found.is_empty(), "{file} has no {pattern}");
    found
}

#[test]
fn the_chart_and_the_manifests_have_the_version_of_the_crates() {
    let image = r"localhost/zeroscale/[a-z-]+:([\w.-]+)";
    for (file, pattern) in [
        ("deploy/helm/zeroscale/Chart.yaml", r"\nversion: (.+)"),
        ("deploy/helm/zeroscale/Chart.yaml", r"\nappVersion: (.+)"),
        ("deploy/kustomize/zeroscale.yaml", r"app\.kubernetes\.io/version: (.+)"),
        ("deploy/kustomize/zeroscale.yaml", image),
        ("deploy/knative/kustomization.yaml", image),
        ("deploy/knative/operator.yaml", image),
        ("deploy/Containerfile", image),
        ("deploy/examples/compose/caddy/compose.yaml", r"zeroscale/zeroscale:(.+)"),
        ("deploy/examples/compose/traefik/compose.yaml", r"zeroscale/zeroscale:(.+)"),
        ("deploy/Containerfile", r#"image\.version="(.+)""#),
        ("fuzz/Cargo.lock", r#"name = "(?:http-proxy|model|policy|runtime)"\nversion = "(.+)""#),
    ] {
        for version in captured(file, pattern) {
            assert_eq!(version, VERSION, "{file}: {pattern}");
        }
    }
}

/// Changes since then may be above it, under "Unreleased".
#[test]
fn the_newest_release_in_the_changelog_is_this_version_and_has_a_date() {
    let heading = captured("CHANGELOG.md", r"\n## (\d.*)").remove(0);
    let expected = Regex::new(&format!(r"^{} \W*\d{{4}}-\d\d-\d\d", regex::escape(VERSION))).unwrap();
    assert!(expected.is_match(&heading), "{heading}");
}

#[test]
fn every_program_prints_this_version() {
    for binary in [binaries::zeroscale(), binaries::queue_proxy(), binaries::activator(), binaries::autoscaler()] {
        let binary = binary.unwrap();
        let printed = String::from_utf8(Command::new(&binary).arg("--version").output().unwrap().stdout).unwrap();
        assert_eq!(printed, format!("{} {VERSION}\n", binary.file_name().unwrap().display()));
    }
}

#[test]
fn publishing_refuses_another_tag_and_a_repository_without_a_host() {
    let (empty, tag) = (tempfile::tempdir().unwrap(), format!("v{VERSION}"));
    for (tag, images, reason) in [
        ("v0.0.1", "localhost:1/zeroscale", "needs the tag"),
        (VERSION, "localhost:1/zeroscale", "needs the tag"),
        (tag.as_str(), "", "HOST/PATH"),
        (tag.as_str(), "team/zeroscale", "HOST/PATH"),
    ] {
        let mut publish = Command::new(repository().join("deploy/publish"));
        let output = publish.arg(tag).arg(empty.path()).env("ZEROSCALE_IMAGE_REPOSITORY", images).output().unwrap();
        assert!(!output.status.success() && String::from_utf8_lossy(&output.stderr).contains(reason), "{output:?}");
    }
}
