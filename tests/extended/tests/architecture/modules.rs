//! Which modules may import which.

use crate::sources::{Reference, Sources, WORKSPACE, is_test, within};
use std::collections::BTreeSet;

const FACADES: [&str; 3] = ["plumbing", "platform", "kubernetes"];

/// The live modules whose released types have a field or variant for the released API, and what each must name.
const HELD_FOR_RELEASES: [(&str, &str); 5] = [
    ("activator", "activator::released::Inputs"),
    ("autoscaler::scaler", "policy::released::convert::Converter"),
    ("http_proxy::body", "http_proxy::released::reason::Reason"),
    ("http_proxy::body::incoming", "http_proxy::released::http1::Requested"),
    ("http_proxy::body::meter", "http_proxy::released::reason::Reason"),
];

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
    let sources = Sources::read("crates/http-proxy");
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

/// Whether the module exists only for compatibility, or tests code that does.
fn is_released_code(module: &str) -> bool {
    let package = module.split([':', '/']).next().unwrap();
    module.contains("released") || FACADES.contains(&package)
}

/// The paths that lead to a frozen item: the re-exports from a `released` module, and the re-exports of those.
fn frozen_paths() -> BTreeSet<&'static str> {
    let re_exports = WORKSPACE.references.iter().filter_map(|it| Some((it.re_exported_as.as_deref()?, &it.to)));
    let mut frozen = BTreeSet::from(FACADES);
    loop {
        let known = frozen.clone();
        let leads_there = |to: &str| to.contains("::released::") || known.contains(to);
        frozen.extend(re_exports.clone().filter(|(_, to)| leads_there(to)).map(|(path, _)| path));
        if frozen == known {
            return frozen;
        }
    }
}

/// This holds for tests and benchmarks too.
#[test]
fn only_released_code_uses_frozen_items_and_old_paths() {
    let mut old_paths = frozen_paths();
    old_paths.extend(WORKSPACE.released.iter().map(String::as_str));
    let is_in_released_module = |path: &str| path.contains("::released::") && !is_test(path);
    let is_old = |path: &str| is_in_released_module(path) || old_paths.iter().any(|old| within(path, old));
    let samples = ["plumbing::conn", "autoscaler::ingest", "autoscaler::Links", "policy::world::Pod", "routes::Rule"];
    assert!(samples.into_iter().all(is_old));

    let ours = WORKSPACE.references.iter().filter(|it| !is_released_code(&it.from) && it.re_exported_as.is_none());
    let is_held = |it: &Reference| HELD_FOR_RELEASES.iter().any(|(from, to)| it.from == *from && within(&it.to, to));
    let uses: Vec<_> = ours.filter(|it| is_old(&it.to) && !is_held(it)).collect();
    assert!(uses.is_empty(), "use the current types and paths: {uses:#?}");
}
