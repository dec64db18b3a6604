//! What a pipeline sees of a new pod template.

use crate::support::*;

/// Runs the manual's command for the ScaledService `web`.
fn verdict(ns: &Namespace) -> Result<String, String> {
    let manual = sh("cat docs/kubernetes/releases.md");
    let command = manual.lines().find(|line| line.starts_with("zeroscale rollout-status")).unwrap();
    try_sh(&command.replace("-n default", &format!("-n {} --timeout 150s", ns.0)), b"")
}

#[test]
fn a_template_that_changes_at_zero_is_tried_before_any_request() {
    let ns = Namespace::new("trial");
    ns.deploy(&App::new("web").workload(json!({"progressDeadlineSeconds": 10})));
    let set = |container| ns.patch("deployments/web", json!({"spec": {"template": {"spec": pod_spec(container)}}}));
    set(json!({"image": "localhost/missing:1"}));
    assert_contains(&verdict(&ns).unwrap_err(), "ErrImageNeverPull");
    ns.until_pods("web", 0);
    assert_contains(&ns.until_reason("web", "Active", "StartFailed"), "ErrImageNeverPull");
    assert_contains(&ns.until_reason("web", "Ready", "TemplateFailed"), "ErrImageNeverPull");
    set(json!({}));
    verdict(&ns).unwrap();
    assert!(is_ready(&ns.get("scaledservices/web")));
    ns.until_reason("web", "Active", "Idle");

    // A second failure has the same reason, but its own cause.
    set(json!({"envFrom": [{"secretRef": {"name": "missing"}}]}));
    ns.until_event("web", "TemplateFailed", "CreateContainerConfigError");
}

#[test]
#[ignore = "slow: runs with --slow, or by name"]
fn a_chart_from_helm_create_upgrades_at_any_scale_and_a_broken_release_is_caught() {
    let ns = Namespace::with("helm", json!({"zeroscale.dev/inject": "enabled"}));
    let folder = sh("mktemp -d");
    let chart = format!("{}/web", folder.trim());
    let edit = "s/^  replicas:.*/  progressDeadlineSeconds: 60/";
    sh(&format!("helm create {chart} && sed -i '{edit}' {chart}/templates/deployment.yaml"));
    let scaled = App::new("web").scaled(json!({"scaling": {"minScale": "MIN"}})).scaled.to_string();
    std::fs::write(format!("{chart}/templates/scaled.yaml"), scaled.replace(r#""MIN""#, " {{ .Values.minScale }} "))
        .unwrap();
    let (repository, tag) = IMAGE.split_once(':').unwrap();
    let upgrade = |values: &str| {
        let fixed = format!("image.repository={repository},image.tag={tag},service.port=8080,podLabels.app=web");
        try_sh(
            &format!("helm upgrade --install web {chart} -n {} --wait --timeout 60s --set {fixed},{values}", ns.0),
            b"",
        )
    };
    let mut random = fastrand::Rng::with_seed(1);
    let mut scale = 1;
    upgrade("minScale=1").unwrap();
    for release in 1..=10 {
        ns.until_pods("web", scale);
        let from = std::mem::replace(&mut scale, if release == 10 { 0 } else { random.usize(..4) });
        upgrade(&format!("minScale={scale},podAnnotations.release=r{release}")).unwrap();
        verdict(&ns).unwrap();
        println!("figure: upgrade {release}, from {from} pods to {scale}: {}", ns.curl("web:8080")["pod"]);
    }
    ns.until_pods("web", 0);
    let waited = upgrade("minScale=0,image.tag=missing,image.pullPolicy=Never");
    println!("figure: a broken release at zero passes `helm upgrade --wait`: {}", waited.is_ok());
    assert_contains(&verdict(&ns).unwrap_err(), "ErrImageNeverPull");
    sh(&format!("rm -r {folder}"));
}
