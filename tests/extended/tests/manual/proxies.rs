//! The tutorial of the three programs works when it is pasted in order.

use std::process::Command;
use tests::support::page::Page;
use tests::support::{binaries, repository, shell};

/// The test runs the programs that are already built instead of the commands up to this one.
const END_OF_BUILD: &str = "PATH=$PWD/target/quick:$PATH\n";

/// What the page tells its reader to check, step by step.
const CHECKS: [&str; 12] = [
    "connected to the autoscaler",
    "wanted: 1",
    "zeroscale_activator_held_requests 1",
    "Hello from zero",
    "[503] 14 responses",
    "[200] 6 responses",
    "http_response_status_code=\"503\"",
    "Requests/sec",
    "panic",
    "wanted   3 pods",
    "path: direct",
    "excess burst capacity",
];

#[test]
#[ignore = "needs wrk and oha"]
fn each_step_under_wrk_and_oha_shows_what_the_page_says() {
    let has_clients = Command::new("bash").args(["-c", "type wrk oha"]).output().unwrap().status.success();
    if !has_clients || !shell::is_available() {
        return tests::skip("needs wrk, oha, curl, python3, ip and permission to create namespaces");
    }
    for program in [binaries::queue_proxy, binaries::activator, binaries::autoscaler] {
        program().unwrap();
    }
    let page = Page::read(&repository().join("docs/tutorials/proxies.md"));
    for check in CHECKS {
        assert!(page.code.iter().any(|code| code == check), "the page has no check for {check:?}");
    }
    let (_, steps) = page.script.split_once(END_OF_BUILD).unwrap();
    shell::assert_prints(&format!("{steps}\ncat *.log >&2"), &CHECKS);
}
