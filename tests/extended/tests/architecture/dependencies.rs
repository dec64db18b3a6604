//! The crates that each component may depend on, as cargo resolves them with default features.

use std::collections::BTreeSet;
use std::process::Command;

/// A line for each dependency, with its features.
fn tree(package: &str) -> String {
    cargo_tree(&["--package", package, "--edges", "normal"])
}

fn cargo_tree(selection: &[&str]) -> String {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let tree = Command::new(cargo)
        .args(["tree", "--prefix", "none", "--locked", "--format", "{p} {f}"])
        .args(selection)
        .current_dir(tests::support::repository())
        .output()
        .unwrap();
    assert!(tree.status.success(), "{}", String::from_utf8_lossy(&tree.stderr));
    String::from_utf8(tree.stdout).unwrap()
}

/// Packages that `package` needs to run, itself not among them.
fn needs(package: &str) -> BTreeSet<String> {
    let text = tree(package);
    let names = text.lines().filter_map(|line| line.split(' ').next()).filter(|name| !name.is_empty());
    names.skip(1).map(str::to_owned).collect()
}

#[test]
fn the_sidecar_has_no_kubernetes_client_no_web_framework_and_no_telemetry_sdk() {
    let needs = needs("queue-proxy");
    assert!(needs.contains("hyper"), "cargo tree was read: {needs:?}");
    let barred = |name: &&String| {
        let exact =
            ["kube", "k8s-openapi", "tonic", "axum", "warp", "reqwest", "actix-web", "rocket", "tungstenite", "notify"];
        exact.contains(&name.as_str()) || name.starts_with("kube-") || name.starts_with("opentelemetry")
    };
    assert_eq!(needs.iter().filter(barred).collect::<Vec<_>>(), Vec::<&String>::new());
}

/// hyper's pooled client has no place for slots and handbacks, and costs a tenth
/// more CPU. Only the Kubernetes client may bring it in.
#[test]
fn the_sidecar_has_no_pooled_client() {
    let tree = tree("queue-proxy");
    let line = tree.lines().find(|line| line.starts_with("hyper-util ")).unwrap();
    assert!(line.contains("tokio") && !line.contains("client-legacy"), "{line}");
}

#[test]
fn the_core_depends_only_on_a_hash_function() {
    assert_eq!(&needs("policy") - &needs("md-5@0.11"), BTreeSet::from(["md-5", "model"].map(str::to_owned)));
}

#[test]
fn no_component_depends_on_another() {
    const COMPONENTS: [&str; 3] = ["queue-proxy", "activator", "autoscaler"];
    for component in COMPONENTS {
        let needs = needs(component);
        for other in COMPONENTS.into_iter().chain(["zeroscale"]) {
            assert!(!needs.contains(other), "{component} needs {other}");
        }
    }
    // A sidecar is one pod's own: it follows no platform.
    let needs = needs("queue-proxy");
    assert!(!needs.contains("supervisor") && !needs.contains("snapshot-file"), "{needs:?}");
}

/// An edit of the controller then recompiles no other program.
#[test]
fn only_the_autoscaler_depends_on_the_controller() {
    assert!(needs("autoscaler").contains("kube-controller"));
    for program in ["activator", "queue-proxy", "zeroscale"] {
        assert!(!needs(program).contains("kube-controller"), "{program}");
    }
}

/// A feature that only a later tier enables would make it compile the workspace a second time.
#[test]
fn all_tiers_of_tests_share_one_build() {
    let first_tier = cargo_tree(&[]).replace(" (*)", "");
    let workspace = cargo_tree(&["--workspace"]).replace(" (*)", "");
    let workspace = BTreeSet::from_iter(workspace.lines());
    assert!(first_tier.contains("\ntokio "), "cargo tree was read: {first_tier}");
    let changed = BTreeSet::from_iter(first_tier.lines().filter(|line| !workspace.contains(line)));
    assert!(changed.is_empty(), "the whole workspace enables other features in {changed:#?}");
}
