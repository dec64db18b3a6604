//! Services that somebody else routes to, with objects as the API server stores and watches them.

use super::*;

pub(super) fn define_resources() {
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    for (group, version, kind) in [
        ("route.openshift.io", "v1", "Route"),
        ("elbv2.k8s.aws", "v1beta1", "TargetGroupBinding"),
        ("traefik.containo.us", "v1alpha1", "IngressRoute"),
    ] {
        let plural = format!("{}s", kind.to_lowercase());
        let versions = json!([{"name": version, "served": true, "storage": true, "schema": schema}]);
        let spec = json!({"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural}, "versions": versions});
        let definition =
            object("apiextensions.k8s.io/v1", "CustomResourceDefinition", &format!("{plural}.{group}"), spec);
        try_sh("kubectl create -f -", definition.to_string().as_bytes()).unwrap();
    }
}

fn ingress(class: Option<&str>, annotations: Value) -> Value {
    let spec =
        json!({"ingressClassName": class, "defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}});
    merged(object("networking.k8s.io/v1", "Ingress", "web", spec), json!({"metadata": {"annotations": annotations}}))
}

fn route(target_port: Value) -> Value {
    let spec = json!({"to": {"kind": "Service", "name": "web"}, "port": {"targetPort": target_port}});
    object("route.openshift.io/v1", "Route", "web", spec)
}

fn binding(target_type: &str) -> Value {
    let spec = json!({"serviceRef": {"name": "web", "port": 80}, "targetType": target_type});
    object("elbv2.k8s.aws/v1beta1", "TargetGroupBinding", "web", spec)
}

fn marked(ns: &Namespace, metadata: Value) -> Value {
    merged(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": ns.0}}), json!({"metadata": metadata}))
}

fn with_proxy() -> Value {
    let proxy = json!({"name": "istio-proxy", "image": "example.test/proxy:1", "restartPolicy": "Always"});
    App::new("web").workload(json!({"template": {"spec": {"initContainers": [proxy]}}})).workload
}

/// A cause, with the vendor, the reason and a word of the remedy.
type Case = (fn(&Namespace) -> Value, &'static str, &'static str, &'static str);

const CONFLICTS: [Case; 7] = [
    (|_| ingress(None, json!({"kubernetes.io/ingress.class": "gce"})), "gke", "PodTargets", "firewall"),
    (|_| ingress(None, json!({"alb.ingress.kubernetes.io/target-type": "ip"})), "aws", "PodTargets", "security group"),
    (|_| binding("ip"), "aws", "PodTargets", "staticResponses"),
    (|_| route(8080.into()), "openshift", "NumericTargetPort", "name of the Service's port"),
    (|_| with_proxy(), "istio", "ServiceMesh", "out of the mesh"),
    (|ns| marked(ns, json!({"labels": {"istio-injection": "enabled"}})), "istio", "ServiceMesh", "clear text"),
    (|ns| marked(ns, json!({"annotations": {"linkerd.io/inject": "enabled"}})), "linkerd", "ServiceMesh", "identity"),
];

#[test]
fn a_new_scaled_service_is_refused_unchanged_until_the_vendor_is_acknowledged() {
    install();
    in_parallel(0..CONFLICTS.len(), |index| {
        let (cause, vendor, reason, remedy) = CONFLICTS[index];
        let ns = namespace(vendor);
        let app = with_pods(1).scaled(json!({"scaling": {"targetBurstCapacity": 0}}));
        ns.apply(&format!("{}\n{}", app.service, app.workload));
        ns.apply(&cause(&ns).to_string());
        let message = ns.apply_refused(&app.scaled.to_string(), "web", reason);
        assert_contains(&message, remedy);
        assert_contains(&message, &format!("add {vendor} to spec.acknowledge"));
        assert!(ns.get("services/web")["spec"]["selector"].is_object() && ns.status("web")["binding"].is_null());

        ns.patch("scaledservices/web", json!({"spec": {"acknowledge": ["mesh"]}}));
        assert_contains(&ns.until_reason("web", "Ready", "InvalidSpec"), "spec.acknowledge[0]");
        ns.patch("scaledservices/web", json!({"spec": {"acknowledge": [vendor]}}));
        let message = ns.until_reason("web", "Ready", "Managed");
        ns.until_reason("web", "Compatible", "NoWarnings");
        assert_eq!(message.contains("keeps the activators in the path"), reason == "PodTargets", "{message}");
    });
}

#[test]
fn a_cause_that_comes_later_is_a_warning() {
    install();
    in_parallel(0..CONFLICTS.len(), |index| {
        let (cause, vendor, reason, remedy) = CONFLICTS[index];
        let ns = namespace(vendor);
        adopt(&ns, &with_pods(1).scaled(json!({"scaling": {"targetBurstCapacity": 0}})));
        until("the direct path", || ns.status("web")["path"] == "direct");
        ns.apply(&cause(&ns).to_string());
        let message = ns.until_reason("web", "Compatible", reason);
        assert_contains(&message, remedy);
        assert_contains(&ns.check("").unwrap(), &format!("warning    {reason}: {message}\n"));
        ns.until_reason("web", "Ready", "Managed");
        assert!(reason != "PodTargets" || ns.status("web")["path"] == "activator");
    });
}

#[test]
fn what_is_harmless_gets_no_warning_and_only_a_possible_reader_changes_the_endpoints() {
    install();
    let class = json!({"controller": "k8s.io/ingress-nginx"});
    let services = json!([{"name": "web", "port": 80}]);
    let cases = [
        (
            merged(
                App::new("web").service,
                json!({"metadata": {"annotations": {"cloud.google.com/neg": r#"{"ingress":true}"#}}}),
            ),
            false,
        ),
        (ingress(Some("public"), json!({})), false),
        (route("http".into()), false),
        (binding("instance"), false),
        (ingress(Some("unknown"), json!({})), true),
        (
            object("traefik.containo.us/v1alpha1", "IngressRoute", "web", json!({"routes": [{"services": services}]})),
            true,
        ),
    ];
    let class = object("networking.k8s.io/v1", "IngressClass", "public", class);
    try_sh("kubectl create -f -", class.to_string().as_bytes()).unwrap();
    in_parallel(0..cases.len(), |index| {
        let (other, is_reader) = &cases[index];
        let ns = namespace("harmless");
        let app = App::new("web");
        ns.apply(&format!("{}\n{}", app.service, app.workload));
        ns.apply(&format!("{other}\n{}", app.scaled));
        ns.until_reason("web", "Ready", "Managed");
        ns.until_reason("web", "Compatible", "NoWarnings");
        until("our Endpoints object", || !list(&ns.0, "endpoints", "zeroscale.dev/endpoints").is_empty());
        assert_eq!(ns.get("endpoints/web")["subsets"].is_array(), *is_reader, "{other}");
    });
}
