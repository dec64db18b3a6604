//! The rules for other people's clusters, against a real API server and controller manager.
//!
//! Every test runs under OpenShift's rule for endpoints. The vendors' own controllers do not run.

mod alone;
mod check;
mod doze;
mod endpoints;
mod kubelet;
mod network;
mod remedies;
mod vendors;

use crate::support::*;
use std::sync::Once;

/// Each test begins with it.
fn install() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        kubelet::start();
        vendors::define_resources();
        restrict_endpoints();
        helm("").unwrap();
    });
}

/// Installs or upgrades the chart, and waits for its pods.
fn helm(arguments: &str) -> Result<(), String> {
    let release = format!("zeroscale deploy/helm/zeroscale -n {SYSTEM} --create-namespace --reset-values");
    let values = "activator.replicas=1,autoscaler.replicas=1,doze.doNotDisrupt=true";
    try_sh(&format!("helm upgrade --install {release} --set {values} {arguments}"), b"")?;
    for program in ["autoscaler", "activator"] {
        sh(&format!("kubectl -n {SYSTEM} rollout status deployment/zeroscale-{program} --timeout 2m"));
    }
    until("one pod of each program, and a leader", || list(SYSTEM, "pods", "").len() == 2 && leader().is_some());
    Ok(())
}

/// OpenShift demands a permission of its own for writing a pod's address.
fn restrict_endpoints() {
    let rule = json!({
        "apiGroups": ["", "discovery.k8s.io"], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
        "resources": ["endpoints", "endpointslices"],
    });
    let resource = "authorizer.group(request.resource.group).resource(request.resource.resource)";
    let expression =
        format!("{resource}.subresource('restricted').namespace(request.namespace).check('create').allowed()");
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": expression}]});
    let binding = json!({"policyName": "restricted", "validationActions": ["Deny"]});
    for (kind, spec) in [("ValidatingAdmissionPolicy", policy), ("ValidatingAdmissionPolicyBinding", binding)] {
        let object = object("admissionregistration.k8s.io/v1", kind, "restricted", spec);
        try_sh("kubectl create -f -", object.to_string().as_bytes()).unwrap();
    }
}

fn namespace(name: &str) -> Namespace {
    Namespace::without_client(name, json!({"zeroscale.dev/inject": "enabled"}))
}

/// Applies the app, and waits until its Service has been taken over.
fn adopt(ns: &Namespace, app: &App) {
    ns.apply(&app.yaml());
    ns.until_reason(name(&app.scaled), "Ready", "Managed");
}

fn with_pods(count: usize) -> App {
    App::new("web").scaled(json!({"scaling": {"minScale": count}}))
}

fn address(pod: &Value) -> &str {
    text(&pod["status"]["podIP"])
}
