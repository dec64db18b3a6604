//! The parts of a Knative installation that its autoscaler and activator need, with our images.

use super::recording::VECTORS;
use crate::support::*;

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

/// Which release's permissions the autoscaler has.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Release {
    Current,
    /// Such as 1.20, which publishes a bucket's holder as Endpoints and patches the Deployment itself.
    Older,
}

pub(super) struct Installation {
    pub(super) system: Namespace,
}

/// The image of one of our programs, as the chart has it.
pub(super) fn image(program: &str) -> String {
    let deployment = get(SYSTEM, "deployments/zeroscale-autoscaler");
    text(&deployment["spec"]["template"]["spec"]["containers"][0]["image"])
        .replace("/autoscaler:", &format!("/{program}:"))
}

impl Installation {
    /// With as many autoscalers as buckets.
    pub(super) fn new(release: Release, buckets: usize) -> Installation {
        define_resources();
        let knative = Installation { system: Namespace::with("knative", json!({})) };
        let election = json!({"buckets": buckets.to_string(), "lease-duration": "1h"});
        for (name, data) in [("config-autoscaler", json!({})), ("config-leader-election", election)] {
            knative.system.create("configmaps", &json!({"metadata": {"name": name}, "data": data})).unwrap();
        }
        knative.permit("autoscaler", release);
        knative.permit("activator", Release::Current);
        knative.deploy("autoscaler", "autoscaler", buckets, &[("http", 8080, 8080)]);
        knative.deploy(
            "activator",
            "activator-service",
            1,
            &[("http", 80, 8012), ("http2", 81, 8013), ("http-profiling", 8008, 8008)],
        );
        knative.system.until_pods("autoscaler", buckets);
        knative.system.until_pods("activator", 1);
        knative
    }

    /// Allows the recorded requests of a program, and the election's, which were not recorded.
    fn permit(&self, program: &str, release: Release) {
        let read = |file| std::fs::read_to_string(format!("{VECTORS}/{file}")).unwrap();
        let mut requests = items(&parse(&read("reads.json"))).to_vec();
        requests.extend(read("writes.jsonl").lines().map(parse));
        for (group, resource) in [("coordination.k8s.io", "leases"), ("discovery.k8s.io", "endpointslices")] {
            let request = |verb| json!({"by": "autoscaler", "group": group, "resource": resource, "verb": verb});
            requests.extend(["create", "update"].map(request));
        }
        let rule = |request: &Value| {
            let (group, resource) = match (text(&request["group"]), text(&request["resource"])) {
                (_, "endpointslices") if release == Release::Older => ("", "endpoints"),
                (_, "deployments/scale") if release == Release::Older => ("apps", "deployments"),
                other => other,
            };
            json!({"apiGroups": [group], "resources": [resource], "verbs": [request["verb"]]})
        };
        let rules: Vec<Value> = requests.iter().filter(|request| request["by"] == program).map(rule).collect();

        let (namespace, name) = (&self.system.0, format!("{}-{program}", self.system.0));
        let binding = json!({
            "metadata": {"name": name},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": name},
            "subjects": [{"kind": "ServiceAccount", "namespace": namespace, "name": program}],
        });
        let role = json!({"metadata": {"name": name}, "rules": rules});
        request("POST", &format!("{RBAC}/clusterroles"), &role.to_string()).unwrap();
        request("POST", &format!("{RBAC}/clusterrolebindings"), &binding.to_string()).unwrap();
        self.system.create("serviceaccounts", &json!({"metadata": {"name": program}})).unwrap();
    }

    /// A Deployment with Knative's environment, and its Service. Probes go to the first port.
    fn deploy(&self, program: &str, service: &str, replicas: usize, ports: &[(&str, u16, u16)]) {
        let field = |name, path| json!({"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}});
        let container = json!({
            "name": program,
            "image": image(program),
            "ports": null,
            "env": [
                field("POD_NAME", "metadata.name"),
                field("POD_IP", "status.podIP"),
                field("SYSTEM_NAMESPACE", "metadata.namespace"),
                {"name": "CONFIG_LOGGING_NAME", "value": "config-logging"},
                {"name": "CONFIG_OBSERVABILITY_NAME", "value": "config-observability"},
            ],
            "securityContext": {"readOnlyRootFilesystem": true},
            "readinessProbe": {"httpGet": {"port": ports[0].2}, "periodSeconds": 1},
        });
        let pod = json!({"serviceAccountName": program, "terminationGracePeriodSeconds": 10});
        let labels = json!({"app": program});
        let template = json!({"metadata": {"labels": labels}, "spec": merged(pod_spec(container), pod)});
        let spec = json!({"replicas": replicas, "selector": {"matchLabels": labels}, "template": template});
        self.system.create("deployments", &object("apps/v1", "Deployment", program, spec)).unwrap();
        let ports: Vec<Value> = ports
            .iter()
            .map(|(name, port, target)| json!({"name": name, "port": port, "targetPort": target}))
            .collect();
        let spec = json!({"selector": labels, "ports": ports});
        self.system.create("services", &object("v1", "Service", service, spec)).unwrap();
    }

    pub(super) fn autoscalers(&self) -> Vec<Value> {
        self.system.pods("autoscaler")
    }

    pub(super) fn configure(&self, key: &str, value: &str) {
        self.system.patch("configmaps/config-autoscaler", json!({"data": {key: value}}));
    }

    #[track_caller]
    pub(super) fn until_logged(&self, part: &str) {
        let log = |pod: &Value| request("GET", &path(&self.system.0, &format!("pods/{}/log", name(pod))), "").unwrap();
        until(&format!("`{part}` in the log"), || self.autoscalers().iter().any(|pod| log(pod).contains(part)));
        for log in self.autoscalers().iter().map(log) {
            assert!(!log.contains("has no effect"), "{log}");
        }
    }

    pub(super) fn metric(&self, pod: &Value, series: &str) -> Option<f64> {
        let text =
            request("GET", &path(&self.system.0, &format!("pods/{}:9090/proxy/metrics", name(pod))), "").unwrap();
        text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
    }

    /// Gives a bucket to a replica, and waits until that has published its address as Endpoints.
    pub(super) fn hand_over(&self, bucket: &str, pod: &Value) {
        let ip = text(&pod["status"]["podIP"]);
        let spec = json!({"holderIdentity": format!("{}_{ip}", name(pod))});
        self.system.patch(&format!("leases/{bucket}"), json!({"spec": spec}));
        until("the bucket's Endpoints", || {
            self.system.get(&format!("endpoints/{bucket}"))["subsets"][0]["addresses"][0]["ip"] == ip
        });
    }

    /// Everything that `zeroscale` prints, also when it fails.
    pub(super) fn cli(&self, ns: &Namespace, command: &str) -> String {
        let command = format!("zeroscale {command} --kube --system-namespace {} -n {}", self.system.0, ns.0);
        try_sh(&command, b"").unwrap_or_else(|printed| printed)
    }

    /// The revisions that `zeroscale status` shows; none while it fails.
    pub(super) fn status(&self, ns: &Namespace) -> Vec<Value> {
        let printed: Value = serde_json::from_str(&self.cli(ns, "status --json")).unwrap_or_default();
        items(&printed[0]["revisions"]).to_vec()
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        let namespace = &self.system.0;
        if std::thread::panicking() {
            let logs = format!("kubectl -n {namespace} logs -l 'app in (autoscaler,activator)' --prefix --tail 40");
            eprintln!("{}", try_sh(&logs, b"").unwrap_or_else(|error| error));
        }
        for (kind, program) in
            ["clusterrolebindings", "clusterroles"].iter().flat_map(|kind| [(kind, "autoscaler"), (kind, "activator")])
        {
            let _ = request("DELETE", &format!("{RBAC}/{kind}/{namespace}-{program}"), "");
        }
    }
}

/// Definitions that accept any content, except that a PodAutoscaler's status must have the two
/// names that Knative's schema requires.
fn define_resources() {
    let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    for (group, version, kind, required) in [
        ("serving.knative.dev", "v1", "Revision", &[][..]),
        ("autoscaling.internal.knative.dev", "v1alpha1", "PodAutoscaler", &["serviceName", "metricsServiceName"]),
        ("autoscaling.internal.knative.dev", "v1alpha1", "Metric", &[]),
        ("networking.internal.knative.dev", "v1alpha1", "ServerlessService", &[]),
        ("networking.internal.knative.dev", "v1alpha1", "Ingress", &[]),
    ] {
        let plural = format!("{}{}", kind.to_lowercase(), if kind.ends_with('s') { "es" } else { "s" });
        let status = merged(any.clone(), json!({"required": required}));
        let schema = json!({"openAPIV3Schema": merged(any.clone(), json!({"properties": {"status": status}}))});
        let definition = json!({
            "metadata": {"name": format!("{plural}.{group}"), "labels": {"zeroscale.dev/test": "true"}},
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": plural},
                "versions": [
                    {"name": version, "served": true, "storage": true, "schema": schema, "subresources": {"status": {}}},
                ],
            },
        });
        let created = request("POST", DEFINITIONS, &definition.to_string());
        let found = request("GET", &format!("{DEFINITIONS}/{plural}.{group}"), "").or(created).unwrap();
        assert_eq!(parse(&found)["metadata"]["labels"]["zeroscale.dev/test"], "true", "Knative is installed here");
        until("the definition", || request("GET", &format!("/apis/{group}/{version}/{plural}"), "").is_ok());
    }
}
