//! Generates the page's `api.ts` from the types that the page is sent.

use super::{Row, ServiceView, Update};
use std::collections::BTreeMap;
use ts_rs::{Config, TS, TypeVisitor};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/web/src/api.ts");
const HEADER: &str = "// Generated from the Rust types by src/model/typescript.rs. Do not edit.\n";

/// The declarations of the visited types and of all types within them, by name.
struct Declarations {
    config: Config,
    by_name: BTreeMap<String, String>,
}

impl TypeVisitor for Declarations {
    fn visit<T: TS + 'static + ?Sized>(&mut self) {
        // Primitives and containers have no declaration, and so no path.
        if T::output_path().is_none() || self.by_name.contains_key(&T::ident(&self.config)) {
            return;
        }
        let declaration = format!("\n{}export {}\n", T::docs().unwrap_or_default(), T::decl(&self.config));
        self.by_name.insert(T::ident(&self.config), declaration);
        T::visit_dependencies(self);
    }
}

#[test]
fn the_pages_types_are_those_of_the_responses() {
    let mut declarations = Declarations { config: Config::new().with_large_int("number"), by_name: BTreeMap::new() };
    declarations.visit::<Update<()>>();
    declarations.visit::<Row>();
    declarations.visit::<ServiceView>();
    let text = HEADER.to_owned() + &String::from_iter(declarations.by_name.into_values());
    let text = String::from_iter(text.lines().map(|line| format!("{}\n", line.trim_end())));
    if std::env::var_os("UPDATE_GENERATED").is_some() {
        std::fs::write(FILE, &text).unwrap();
    }
    let is_current = std::fs::read_to_string(FILE).unwrap() == text;
    assert!(is_current, "api.ts is out of date; run this test with UPDATE_GENERATED=1");
}
