//! Finds the paths that the workspace's code names, in imports or inline.
//!
//! It reads tokens, so comments and strings do not count. Re-exports are listed, and not followed.

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;
use tests::support::repository;

/// One use of a path.
#[derive(Debug)]
pub(crate) struct Reference {
    /// The module that names the path, starting with its crate.
    pub(crate) from: String,
    /// The path, with `crate`, `self`, `super` and child modules resolved.
    pub(crate) to: String,
    /// The path that a `pub use` gives it.
    pub(crate) re_exported_as: Option<String>,
}

#[derive(Default)]
pub(crate) struct Sources {
    /// The modules that have a file of their own.
    pub(crate) files: BTreeSet<String>,
    pub(crate) references: Vec<Reference>,
}

pub(crate) static WORKSPACE: LazyLock<Sources> = LazyLock::new(|| Sources::read("."));

/// Whether `path` is `module` or something inside it.
pub(crate) fn within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

/// Whether the module holds tests, or belongs to a package of them.
pub(crate) fn is_test(module: &str) -> bool {
    module.contains("tests") || module.starts_with("extended")
}

impl Sources {
    /// Reads one folder of the workspace. All of it takes seconds, and nextest's processes cannot share the result.
    pub(crate) fn read(folder: &str) -> Sources {
        let mut sources = Sources::default();
        sources.read_folder(&repository().join(folder), "");
        sources
    }

    fn read_folder(&mut self, folder: &Path, module: &str) {
        let stem = |path: &Path| path.file_stem().unwrap().to_string_lossy().replace('-', "_");
        let is_package = folder.join("Cargo.toml").exists();
        for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
            let path = entry.path();
            let name = stem(&path);
            let module = match name.as_str() {
                "src" if is_package => stem(folder),
                // Integration tests and benchmarks are crates of their own.
                _ if is_package => format!("{}/{name}", stem(folder)),
                "lib" | "mod" => module.to_owned(),
                _ => format!("{module}::{name}"),
            };
            if path.extension().is_some_and(|extension| extension == "rs") {
                self.read_module(fs::read_to_string(&path).unwrap().parse().unwrap(), &module);
                self.files.insert(module);
            } else if entry.file_type().unwrap().is_dir() && name != "target" && !name.starts_with('.') {
                self.read_folder(&path, &module);
            }
        }
    }

    fn read_module(&mut self, code: TokenStream, module: &str) {
        let tokens = Vec::from_iter(code.clone());
        let children = tokens.windows(2).filter(|pair| is(&pair[0], "mod")).map(|pair| pair[1].to_string());
        self.read_block(code, module, &children.collect::<Vec<_>>());
    }

    fn read_block(&mut self, code: TokenStream, module: &str, children: &[String]) {
        let tokens = Vec::from_iter(code);
        let mut rest = tokens.as_slice();
        while let [first, tail @ ..] = rest {
            rest = match (first, tail) {
                (_, [name, TokenTree::Group(body), tail @ ..]) if is(first, "mod") => {
                    self.read_module(body.stream(), &format!("{module}::{name}"));
                    tail
                }
                (_, [TokenTree::Group(_), keyword, tail @ ..] | [keyword, tail @ ..])
                    if is(first, "pub") && is(keyword, "use") =>
                {
                    self.read_re_exports(tail, module, children)
                }
                // `pub(in path)` is a visibility, not a use.
                (_, [TokenTree::Group(_), tail @ ..]) if is(first, "pub") => tail,
                (TokenTree::Group(group), _) => {
                    self.read_block(group.stream(), module, children);
                    tail
                }
                (TokenTree::Ident(_), [a, b, ..]) if is(a, ":") && is(b, ":") => {
                    for (path, _) in take_paths(&mut rest, Vec::new()) {
                        let to = resolve(&path, module, children);
                        self.references.push(Reference { from: module.to_owned(), to, re_exported_as: None });
                    }
                    rest
                }
                _ => tail,
            };
        }
    }

    fn read_re_exports<'a>(
        &mut self,
        mut tokens: &'a [TokenTree],
        module: &str,
        children: &[String],
    ) -> &'a [TokenTree] {
        for (path, name) in take_paths(&mut tokens, Vec::new()) {
            let to = resolve(&path, module, children);
            let re_exported_as = Some(format!("{module}::{name}"));
            self.references.push(Reference { from: module.to_owned(), to, re_exported_as });
        }
        tokens
    }
}

fn is(token: &TokenTree, text: &str) -> bool {
    match token {
        TokenTree::Ident(ident) => ident == text,
        TokenTree::Punct(punct) => text.starts_with(punct.as_char()),
        _ => false,
    }
}

/// Consumes a path or a `use` tree, and returns each path with the name that it binds.
fn take_paths(tokens: &mut &[TokenTree], mut path: Vec<String>) -> Vec<(Vec<String>, String)> {
    if let [TokenTree::Group(list), rest @ ..] = *tokens
        && list.delimiter() == Delimiter::Brace
    {
        *tokens = rest;
        let list = Vec::from_iter(list.stream());
        let items = list.split(|token| is(token, ",")).filter(|item| !item.is_empty());
        return items.flat_map(|mut item| take_paths(&mut item, path.clone())).collect();
    }
    if let [TokenTree::Ident(segment), rest @ ..] = *tokens {
        *tokens = rest;
        path.push(segment.to_string());
    }
    let name = match *tokens {
        [a, b, rest @ ..] if is(a, ":") && is(b, ":") => {
            *tokens = rest;
            return take_paths(tokens, path);
        }
        [keyword, alias, ..] if is(keyword, "as") => alias.to_string(),
        _ => path.iter().rfind(|segment| *segment != "self").cloned().unwrap_or_default(),
    };
    vec![(path, name)]
}

fn resolve(path: &[String], module: &str, children: &[String]) -> String {
    let is_relative = matches!(path[0].as_str(), "crate" | "self" | "super") || children.contains(&path[0]);
    let mut resolved = if is_relative { module.split("::").collect() } else { Vec::new() };
    for segment in path {
        match segment.as_str() {
            "crate" => resolved.truncate(1),
            "super" => resolved.truncate(resolved.len().saturating_sub(1)),
            "self" => {}
            name => resolved.push(name),
        }
    }
    resolved.join("::")
}

#[test]
fn paths_are_found_in_every_form_but_not_in_comments_or_strings() {
    let code = r#"
        /// [`crate::no`]
        use crate::{a::{self, B as C}, d::*};
        mod child { use super::super::E; }
        pub use child::New as Old;
        pub(in crate::no) fn f(x: other::G) { print!("crate::no", child::h::<self::I>()) }
    "#;
    let mut sources = Sources::default();
    sources.read_module(code.parse().unwrap(), "k::m");
    let found: Vec<_> = sources.references.iter().map(|reference| &reference.to).collect();
    assert_eq!(found, ["k::a", "k::a::B", "k::d", "k::E", "k::m::child::New", "other::G", "k::m::child::h", "k::m::I"]);
}
