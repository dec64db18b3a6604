//! The table against objects as each vendor marks them. They concern port 80, named `http`, of the Service `web`.

use super::facts::{Marks, PodFacts};
use super::router::Port;
use super::*;
use crate::cache::Entry;
use crate::name::Name;
use serde_json::{Value, from_value, json};

/// What the findings ask for: a conflict's vendor, or else the settings. `given` has what differs from a plain Service.
fn outcome(given: &Value) -> String {
    let map = |value: &Value| from_value(value.clone()).unwrap_or_default();
    let marks = |of: &Value| Marks { labels: map(&of["labels"]), annotations: map(&of["annotations"]) };
    let list = |key: &str| given[key].as_array().into_iter().flatten();
    let router = |it: &Value| {
        let name = Name::new(it["metadata"]["namespace"].as_str().unwrap_or("shop"), "front");
        Arc::new(Router::new(name, from_value(it.clone()).unwrap(), None))
    };
    let has_named_target = given["namedTarget"] == true;
    let facts = Facts {
        service: &Name::new("shop", "web"),
        spec: &from_value(given["spec"].clone()).unwrap_or_default(),
        annotations: &map(&given["annotations"]),
        ports: vec![Port { number: Some(80), name: "http".to_owned(), target: Some(8080), has_named_target }],
        workload: "Deployment web".to_owned(),
        pods: &PodFacts {
            marks: marks(&given["pods"]),
            meshes: given["container"].as_str().and_then(mesh_of).into_iter().collect(),
            use_host_network: given["hostNetwork"] == true,
        },
        namespace: &marks(&given["namespace"]),
        any_namespace: &|key, value| given["otherNamespace"][key] == value,
        controller_of: &|_| given["controller"].as_str().map(str::to_owned),
        images: &Vec::from_iter(list("images").filter_map(Value::as_str).filter(|it| is_tracked(it)).map(Box::from)),
    };
    let routers = Vec::from_iter(list("routers").map(router));
    let all_vendors = Vec::from_iter(names().into_iter().map(str::to_owned));
    assert_eq!(conflicts(&find(&facts, &routers, &all_vendors)), []);
    let findings = find(&facts, &routers, &[]);
    let words = findings.iter().map(|Finding { row, .. }| match row.conflict {
        Some(_) => row.vendor.to_owned(),
        None => format!("{:?}", row.settings[0]),
    });
    Vec::from_iter(BTreeSet::from_iter(words)).join(" ")
}

fn check<const N: usize>(cases: [(Value, &str); N]) {
    for (given, expected) in cases {
        assert_eq!(outcome(&given), expected, "{given}");
    }
}

const READER: &str = "EndpointsLeadToActivators";

fn ingress_to(service: Value, class: Option<&str>, annotations: Value) -> Value {
    let rules = json!([{"host": "other"}, {"http": {"paths": [{"backend": {"service": service}}]}}]);
    json!([{"metadata": {"annotations": annotations}, "spec": {"ingressClassName": class, "rules": rules}}])
}

fn ingress(class: Option<&str>, annotations: Value) -> Value {
    ingress_to(json!({"name": "web", "port": {"name": "http"}}), class, annotations)
}

fn custom(api_version: &str, kind: &str, spec: Value) -> Value {
    json!([{"apiVersion": api_version, "kind": kind, "metadata": {}, "spec": spec}])
}

#[test]
fn only_an_object_that_leads_to_a_scaled_port_counts() {
    let to = |service| json!({"routers": ingress_to(service, None, json!({}))});
    let route =
        |reference| custom("traefik.io/v1alpha1", "IngressRoute", json!({"routes": [{"services": [reference]}]}));
    let mut foreign = route(json!({"name": "web", "namespace": "shop", "port": "80"}));
    foreign[0]["metadata"]["namespace"] = "edge".into();
    check([
        (json!({}), ""),
        (to(json!({"name": "web", "port": {"number": 80}})), READER),
        (to(json!({"name": "web", "port": {"number": 9090}})), ""),
        (to(json!({"name": "web", "port": {"name": "metrics"}})), ""),
        (to(json!({"name": "other", "port": {"number": 80}})), ""),
        (json!({"routers": foreign}), READER),
        (json!({"routers": route(json!({"name": "web", "namespace": "other", "port": 80}))}), ""),
        (json!({"routers": route(json!({"name": "web", "kind": "TraefikService"}))}), ""),
        (json!({"routers": [{"metadata": {}, "spec": {"rules": "malformed"}}]}), ""),
    ]);
}

#[test]
fn gke_conflicts_only_where_a_load_balancer_sends_to_pods() {
    let class = |name| ingress(None, json!({"kubernetes.io/ingress.class": name}));
    let neg = json!({"cloud.google.com/neg": r#"{"ingress": true}"#});
    let status = json!({"cloud.google.com/neg-status": "{}"});
    check([
        (json!({"annotations": neg}), ""),
        (json!({"annotations": neg, "routers": class("gce"), "spec": {"type": "NodePort"}}), "gke"),
        (json!({"routers": class("gce-internal")}), "gke"),
        (json!({"routers": class("gce"), "spec": {"type": "NodePort"}}), ""),
        (json!({"annotations": neg, "routers": ingress(None, json!({}))}), "gke"),
        (json!({"annotations": neg, "routers": class("nginx"), "controller": "k8s.io/ingress-nginx"}), ""),
        (json!({"annotations": status}), "gke"),
        (json!({"annotations": status, "spec": {"type": "LoadBalancer"}}), ""),
        (json!({"annotations": {"cloud.google.com/neg": r#"{"exposed_ports": {"80": {}}}"#}}), "gke"),
    ]);
}

#[test]
fn aws_conflicts_only_with_ip_targets() {
    let targets = |kind| json!({"alb.ingress.kubernetes.io/target-type": kind});
    let binding = |api_version, kind| {
        custom(
            api_version,
            "TargetGroupBinding",
            json!({"serviceRef": {"name": "web", "port": 80}, "targetType": kind}),
        )
    };
    let nlb = |kind| json!({"service.beta.kubernetes.io/aws-load-balancer-nlb-target-type": kind});
    let of_class = |class| json!({"type": "LoadBalancer", "loadBalancerClass": class});
    check([
        (json!({"routers": ingress(Some("alb"), targets("ip"))}), "aws"),
        (json!({"routers": ingress(Some("alb"), json!({})), "annotations": targets("ip")}), "aws"),
        (json!({"routers": ingress(Some("alb"), targets("ip")), "annotations": targets("instance")}), ""),
        (json!({"routers": ingress(Some("public"), json!({})), "controller": "ingress.k8s.aws/alb"}), ""),
        (json!({"routers": ingress(Some("public"), json!({})), "controller": "eks.amazonaws.com/alb"}), "aws"),
        (json!({"annotations": targets("ip")}), ""),
        (json!({"routers": binding("elbv2.k8s.aws/v1beta1", "ip")}), "aws"),
        (json!({"routers": binding("eks.amazonaws.com/v1", "ip")}), "aws"),
        (json!({"routers": binding("elbv2.k8s.aws/v1beta1", "instance")}), ""),
        (json!({"annotations": nlb("ip"), "spec": {"type": "LoadBalancer"}}), "aws"),
        (json!({"annotations": nlb("ip")}), ""),
        (json!({"spec": of_class("service.k8s.aws/nlb")}), ""),
        (json!({"spec": of_class("eks.amazonaws.com/nlb")}), "aws"),
        (json!({"spec": of_class("eks.amazonaws.com/nlb"), "annotations": nlb("instance")}), ""),
    ]);
}

#[test]
fn a_numeric_target_port_conflicts_where_endpoints_are_chosen_by_it() {
    let route = |port: Value| {
        let spec =
            json!({"to": {"name": "old"}, "alternateBackends": [{"kind": "Service", "name": "web"}], "port": port});
        json!({"routers": custom("route.openshift.io/v1", "Route", spec)})
    };
    let gateway = ingress(None, json!({"kubernetes.io/ingress.class": "azure/application-gateway"}));
    check([
        (route(json!({"targetPort": 8080})), "openshift"),
        (route(json!({"targetPort": 9090})), ""),
        (route(json!({"targetPort": "http"})), ""),
        (route(Value::Null), ""),
        (json!({"routers": gateway}), "azure"),
        (json!({"routers": gateway, "namedTarget": true}), READER),
    ]);
}

#[test]
fn an_ingress_may_read_endpoints_unless_its_controller_is_known_not_to() {
    let traefik = |images: &[&str]| json!({"routers": ingress(Some("t"), json!({})), "controller": "traefik.io/ingress-controller", "images": images});
    let weighted =
        |api_version| custom(api_version, "TraefikService", json!({"weighted": {"services": [{"name": "web"}]}}));
    check([
        (json!({"routers": ingress(Some("zeroscale"), json!({}))}), ""),
        (json!({"routers": ingress(Some("other"), json!({})), "images": ["traefik:v3.3"]}), READER),
        (traefik(&[]), READER),
        (traefik(&["rancher/mirrored-library-traefik:2.11.10"]), READER),
        (traefik(&["traefik:v3.0.4"]), READER),
        (traefik(&["registry.test:5000/traefik:v3.10.1@sha256:00", "traefik/whoami:v1.10"]), ""),
        (traefik(&["traefik:v3.1", "traefik:2.11"]), READER),
        (traefik(&["traefik:v3.1", "traefik:latest"]), READER),
        (json!({"routers": weighted("traefik.io/v1alpha1"), "images": ["traefik:3.7.1"]}), ""),
        (json!({"routers": weighted("traefik.containo.us/v1alpha1"), "images": ["traefik:3.7.1"]}), READER),
    ]);
}

#[test]
fn a_mesh_conflicts_if_it_has_the_pods_or_will_take_them() {
    let labels = |key: &str, value| json!({"labels": {key: value}});
    let annotations = |key: &str, value| json!({"annotations": {key: value}});
    let injecting = labels("istio-injection", "enabled");
    let ambient = labels("istio.io/dataplane-mode", "ambient");
    let linkerd = annotations("linkerd.io/inject", "enabled");
    check([
        (json!({"container": "istio-proxy"}), "istio"),
        (json!({"container": "consul-dataplane-web"}), "consul"),
        (json!({"container": "envoy"}), ""),
        (json!({"namespace": injecting}), "istio"),
        (json!({"namespace": labels("istio.io/rev", "stable")}), "istio"),
        (json!({"namespace": injecting, "hostNetwork": true}), ""),
        (json!({"namespace": injecting, "pods": labels("sidecar.istio.io/inject", "false")}), ""),
        (json!({"namespace": injecting, "pods": annotations("sidecar.istio.io/inject", "false")}), ""),
        (json!({"pods": labels("sidecar.istio.io/inject", "true")}), "istio"),
        (json!({"namespace": labels("istio-injection", "disabled"), "pods": labels("istio.io/rev", "stable")}), ""),
        (json!({"namespace": ambient}), "SlicesNameNoPods istio"),
        (json!({"pods": ambient}), "SlicesNameNoPods istio"),
        (json!({"namespace": ambient, "pods": labels("istio.io/dataplane-mode", "none")}), ""),
        (json!({"otherNamespace": ambient["labels"]}), "SlicesNameNoPods"),
        (json!({"namespace": linkerd}), "linkerd"),
        (json!({"namespace": linkerd, "pods": annotations("linkerd.io/inject", "disabled")}), ""),
        (json!({"namespace": labels("kuma.io/sidecar-injection", "enabled")}), "kuma"),
        (json!({"pods": annotations("consul.hashicorp.com/connect-inject", "true")}), "consul"),
    ]);
}

#[test]
fn the_chart_lets_the_autoscalers_watch_each_resource_and_the_manual_has_each_vendor() {
    let rules = include_str!("../../../../../deploy/helm/zeroscale/templates/rbac.yaml");
    for resource in resources() {
        let grants = |rule: &str| [resource.group, resource.plural, "[list, watch]"].iter().all(|it| rule.contains(it));
        assert!(rules.lines().any(grants), "{resource:?}");
    }
    let manual = include_str!("../../../../../docs/kubernetes/platforms.md");
    for vendor in names() {
        assert!(manual.contains(&format!("| `{vendor}` |")), "{vendor}");
    }
}
