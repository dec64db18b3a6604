//! The tutorial for one machine works when it is pasted in order. The cluster tests run the other tutorial.

use tests::support::page::Page;
use tests::support::{repository, shell};

/// The test runs the program that is already built instead.
const INSTALL: &str = "cargo install --locked --profile quick --path local\n";

/// What the page tells its reader to check, step by step.
const CHECKS: [&str; 12] = [
    "zeroscale 0.",
    "-rwx",
    "hello-00001",
    "asleep",
    "Hello from zero",
    "by GET / from 127.0.0.1",
    "100 Hello from zero",
    "needed",
    "Hello again",
    "asleep",
    "hello listens on",
    "stopped",
];

#[test]
fn each_check_of_the_tutorial_holds() {
    if !shell::is_available() {
        return tests::skip("needs curl, python3, ip and permission to create namespaces");
    }
    let page = Page::read(&repository().join("docs/tutorials/one-machine.md"));
    for check in CHECKS {
        assert!(page.code.iter().any(|code| code == check), "the page has no check for {check:?}");
    }
    shell::assert_prints(page.script.strip_prefix(INSTALL).unwrap(), &CHECKS);
}
