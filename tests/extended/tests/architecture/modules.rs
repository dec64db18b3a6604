//! Which modules may import which.

use crate::sources::{Reference, Sources, within};
use std::collections::BTreeSet;

/// What `module` names outside its unit tests. Fails for an unknown module, so a rename cannot disable a rule.
fn references<'a>(sources: &'a Sources, module: &str) -> Vec<&'a Reference> {
    let all = sources.references.iter();
    let found: Vec<_> = all.filter(|it| within(&it.from, module) && !it.from.contains("::tests")).collect();
    assert!(!found.is_empty(), "there is no module {module}");
    found
}

fn assert_layered(sources: &Sources, package: &str, lower: &[&str], upper: &[&str]) {
    let used: Vec<_> = lower.iter().flat_map(|module| references(sources, &format!("{package}::{module}"))).collect();
    for module in upper.iter().map(|module| format!("{package}::{module}")) {
        references(sources, &module);
        let upward: Vec<_> = used.iter().filter(|it| within(&it.to, &module)).collect();
        assert!(upward.is_empty(), "{lower:?} must not import {module}: {upward:#?}");
    }
}

/// Checks the files directly in `module`. A folder counts as one file.
fn assert_no_cycle<'a>(sources: &'a Sources, module: &str) {
    let child = |path: &'a str| path.strip_prefix(module)?.strip_prefix("::")?.split("::").next();
    let references = references(sources, module);
    let files: BTreeSet<_> = references.iter().filter_map(|it| child(&it.from)).collect();
    let file = |path| child(path).filter(|name| files.contains(name)).unwrap_or("mod");
    let internal = references.iter().filter(|it| within(&it.to, module));
    let mut imports: BTreeSet<_> = internal.map(|it| (file(&it.from), file(&it.to))).filter(|(a, b)| a != b).collect();
    assert!(!imports.is_empty());
    // An import that no other one leads to, or follows, is not part of a cycle.
    for _ in 0..=files.len() {
        let (sources, targets): (BTreeSet<_>, BTreeSet<_>) = imports.iter().copied().unzip();
        imports.retain(|(from, to)| targets.contains(from) && sources.contains(to));
    }
    assert!(imports.is_empty(), "these imports in {module} form a cycle: {imports:?}");
}

#[test]
fn the_lower_layers_of_the_proxy_import_nothing_from_the_upper_ones() {
    let lower = ["scheduling", "config", "net", "admission", "message"];
    let sources = Sources::read("crates/proxy/http-proxy");
    assert_layered(&sources, "http_proxy", &lower, &["body", "protocol", "client", "server"]);
    assert_layered(&sources, "http_proxy", &["client"], &["server"]);
}

#[test]
fn revision_state_does_not_import_the_tasks_that_use_it() {
    let sources = Sources::read("activator");
    assert_layered(&sources, "activator", &["revision"], &["proxy", "probing", "stats"]);
}

#[test]
fn the_scaler_does_not_import_its_views() {
    let sources = Sources::read("autoscaler");
    assert_layered(&sources, "autoscaler", &["scaler"], &["diagnostics"]);
}

#[test]
fn the_decider_imports_neither_the_transports_nor_the_autoscaler() {
    let sources = Sources::read("autoscaler");
    assert_layered(&sources, "autoscaler", &["scaler::decider"], &["stats"]);
    let used = references(&sources, "autoscaler::scaler::decider");
    assert!(!used.iter().any(|it| it.to.split("::").any(|name| name == "Autoscaler")));
}

#[test]
fn the_files_of_the_activators_proxy_import_each_other_without_a_cycle() {
    assert_no_cycle(&Sources::read("activator"), "activator::proxy");
}

#[test]
fn the_files_of_the_scaler_and_its_diagnostics_import_each_other_without_a_cycle() {
    let sources = Sources::read("autoscaler");
    for module in ["scaler", "scaler::history", "scaler::recording", "diagnostics", "diagnostics::why"] {
        assert_no_cycle(&sources, &format!("autoscaler::{module}"));
    }
}
