//! The tutorial for Kubernetes works when it is pasted in order.

use crate::support::*;

/// The programs and the cluster exist already, so these functions take the place of `cargo build` and `kind`.
/// The commands run in a scratch folder, where `target` is their own.
const SETUP: &str = r#"
set -eo pipefail
repository=$PWD
scratch=$(mktemp -d)
trap 'rm -r "$scratch"' EXIT
cd "$scratch"
ln -s "$repository"/{deploy,rust-toolchain.toml} .
cargo() { mkdir target && ln -s "$ZEROSCALE_BIN_DIR" target/quick; }
kind() { [ "$1" != load ] || "$repository/tests/cluster/node" "$ZEROSCALE_TEST_NODE" load "$PWD/$3"; }
"#;

/// What the page tells its reader to check, step by step.
const CHECKS: [&str; 10] = [
    "condition met",
    "target/images/autoscaler.tar",
    "STATUS: deployed",
    "Running",
    "pod/client condition met",
    "tutorial/hello",
    "Hello from zero",
    "100 Hello from zero",
    "3 pods",
    "deployment.apps/hello condition met",
];

#[test]
fn each_check_of_the_tutorial_holds_on_our_own_node() {
    until_settled();
    let page = sh("cat docs/tutorials/kubernetes.md");
    let script = String::from_iter(page.split("```").filter_map(|block| block.strip_prefix("sh\n")));
    helm_uninstall();
    let output = try_sh("bash -c \"$(cat)\"", format!("{SETUP}{script}").as_bytes());
    helm_upgrade("");
    sh("kubectl delete namespace tutorial --ignore-not-found --wait=false");

    let output = output.unwrap();
    let mut rest = output.as_str();
    for check in CHECKS {
        assert_contains(&page, &format!("`{check}`"));
        let Some((_, after)) = rest.split_once(check) else { panic!("no {check:?} in its place in:\n{output}") };
        rest = after;
    }
}
