//! The README's local commands work when they are pasted in order.

use tests::support::page::Page;
use tests::support::{repository, shell};

/// The test runs the program that is already built instead.
const BUILD_AND_RUN: &str = "cargo run --locked --profile demo --no-default-features -p zeroscale --";

#[test]
fn the_local_commands_work_as_pasted() {
    if !shell::is_available() {
        return tests::skip("needs curl, python3, ip and permission to create namespaces");
    }
    let script = Page::read(&repository().join("README.md")).script;
    assert!(script.starts_with(BUILD_AND_RUN), "the main command comes first:\n{script}");
    let script = script.replace(BUILD_AND_RUN, "zeroscale");

    // `wait` checks that the README stops its background service, and that it exits cleanly.
    shell::assert_prints(
        &format!("{script}wait $!"),
        &[" requests, 0 lost", "Hello from zero", "default/hello-00001", "Hello from zero", "wiki", "pod-seconds"],
    );
}
