//! Import cycles between the files of a crate.

use crate::sources::{WORKSPACE, is_test, within};
use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

type Files = BTreeSet<&'static str>;
type Imports = BTreeMap<&'static str, Files>;

/// The file that defines `path`, named by its module.
fn file_of(path: &str, re_exports: &BTreeMap<&str, &str>) -> Option<&'static str> {
    let mut modules = successors(Some(path), |module| Some(module.rsplit_once("::")?.0));
    let file = modules.find_map(|module| WORKSPACE.files.get(module))?.as_str();
    let name = path[file.len()..].split("::").nth(1).unwrap_or_default();
    match re_exports.get_key_value(format!("{file}::{name}").as_str()) {
        Some((alias, target)) => file_of(&path.replacen(alias, target, 1), re_exports),
        None => Some(file),
    }
}

/// The files of `package` that each of its files imports outside unit tests. A re-export is no import.
fn imports(package: &str) -> Imports {
    let references = || WORKSPACE.references.iter().filter(|it| within(&it.from, package));
    let re_exports = references().filter_map(|it| Some((it.re_exported_as.as_deref()?, it.to.as_str()))).collect();
    let mut imports = Imports::new();
    for reference in references().filter(|it| it.re_exported_as.is_none() && !is_test(&it.from)) {
        if let Some(from) = file_of(&reference.from, &BTreeMap::new())
            && let Some(to) = file_of(&reference.to, &re_exports)
            && within(to, package)
        {
            imports.entry(from).or_default().insert(to);
        }
    }
    imports
}

/// `start` and every file that it imports, directly or not.
fn reachable(imports: &Imports, start: &'static str) -> Files {
    let mut reached = Files::new();
    let mut pending = vec![start];
    while let Some(file) = pending.pop() {
        if reached.insert(file) {
            pending.extend(imports.get(file).into_iter().flatten());
        }
    }
    reached
}

/// The largest set of files that all reach each other.
fn largest_cycle(imports: &Imports) -> Files {
    let reach: Imports = imports.keys().map(|&file| (file, reachable(imports, file))).collect();
    let leads_to = |from: &str, to: &str| reach.get(from).is_some_and(|reached| reached.contains(to));
    let cycles = reach.iter().map(|(file, reached)| reached.iter().copied().filter(|it| leads_to(it, file)).collect());
    cycles.max_by_key(Files::len).unwrap_or_default()
}

#[test]
fn a_cycle_excludes_the_files_that_only_lead_into_it_or_out_of_it() {
    let imports = [("in", "a"), ("a", "b"), ("b", "c"), ("c", "a"), ("c", "out"), ("out", "x"), ("x", "out")];
    let mut graph = Imports::new();
    for (from, to) in imports {
        graph.entry(from).or_default().insert(to);
    }
    assert_eq!(largest_cycle(&graph), Files::from(["a", "b", "c"]));
}

/// Run with `--nocapture` to see the largest cycle of each crate.
#[test]
fn no_crate_but_the_request_paths_has_a_cycle_of_more_than_15_files() {
    // In these two, a request, its body and its connection hold each other's types, and a trait between them would
    // cost an indirect call for each request. `modules` checks their layers instead.
    let exempt = ["activator", "http_proxy"];
    let packages: Vec<_> = WORKSPACE.files.iter().map(String::as_str).filter(|it| !it.contains([':', '/'])).collect();
    assert!(packages.contains(&"kube_controller"), "{packages:?}");
    for package in packages {
        let cycle = largest_cycle(&imports(package));
        println!("{package}: {} files", cycle.len());
        assert!(cycle.len() <= 15 || exempt.contains(&package), "these files import each other: {cycle:#?}");
    }
}
