//! The activator with only the permissions that Knative's used, and as the ingress.

use super::installation::{Installation, Release};
use super::recording::Recording;
use crate::support::*;
use base64::prelude::{BASE64_STANDARD, Engine};

const CLASS: &str = "zeroscale.ingress.networking.knative.dev";
const DEPLOYMENT: &str = "deployments/plain-00001-deployment";
const LOCAL_HOST: &str = "plain.rec.svc.cluster.local";

struct Scene {
    knative: Installation,
    ns: Namespace,
    /// The recorded KIngress, which has one cluster-local rule and another class.
    recorded: Value,
}

#[test]
fn it_serves_revisions_and_kingresses() {
    let (knative, ns) = (Installation::new(Release::Current, 1), Namespace::with("kingress", json!({})));
    knative.system.patch("deployments/activator", json!({"spec": {"replicas": 2}}));
    let recording = Recording::load("plain.1-ready");
    recording.deploy(&ns);
    // The test sets the scale itself.
    request("DELETE", &path(&ns.0, "podautoscalers/plain-00001"), "").unwrap();
    let mut recorded = recording.object("Ingress");
    recorded["spec"]["rules"][0]["http"]["paths"][0]["splits"][0]["serviceNamespace"] = ns.0.as_str().into();
    knative.system.until_pods("activator", 2);

    let scene = Scene { knative, ns, recorded };
    sh(&format!("{} | kubectl apply -f -", scene.ingress_manifests()));
    scene.hosts_are_served_where_they_are_visible();
    scene.ready_waits_for_every_replica();
    scene.a_pod_announces_itself_and_is_reached_over_tls();
    assert_eq!(scene.ingress("foreign")["status"], Value::Null);
}

impl Scene {
    fn hosts_are_served_where_they_are_visible(&self) {
        let local = &self.recorded["spec"]["rules"][0];
        let public = merged(local.clone(), json!({"hosts": ["plain.example"], "visibility": "ExternalIP"}));
        self.create("foreign", "istio.ingress.networking.knative.dev", json!([local]));
        self.create("plain", CLASS, json!([local, public]));
        let status = self.until_ready("plain", 1);
        let private = text(&status["privateLoadBalancer"]["ingress"][0]["domainInternal"]);
        assert_eq!(private, format!("zeroscale-ingress-internal.{}.svc.cluster.local", self.knative.system.0));

        // What Knative's controller creates for a DomainMapping.
        let route = json!({"type": "ExternalName", "externalName": private});
        self.ns.create("services", &object("v1", "Service", "plain", route)).unwrap();
        let split =
            json!({"serviceName": "plain", "servicePort": 80, "appendHeaders": {"K-Original-Host": "my.example"}});
        let paths = json!([{"rewriteHost": LOCAL_HOST, "splits": [split]}]);
        self.create("mapping", CLASS, json!([{"hosts": ["my.example"], "http": {"paths": paths}}]));
        self.until_ready("mapping", 1);

        for replica in self.replicas() {
            for (port, host) in [(8080, "plain.example"), (8080, "my.example"), (8081, LOCAL_HOST)] {
                assert_eq!(self.ns.curl(&format!("-H host:{host} {replica}:{port}"))["host"], host);
            }
            assert_contains(&self.ns.exec(&format!("curl -si -H host:{LOCAL_HOST} {replica}:8080")), " 404 ");
            let probe = "-H host:plain.example -H k-network-probe:probe -H k-network-hash:override";
            let hash = self.ns.exec(&format!("curl -sf {probe} -w %header{{k-network-hash}} {replica}:8080"));
            assert!(hash.len() == 64 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()), "{hash}");
        }
        let public = format!("curl -sf -m 2 -H host:plain.example zeroscale-ingress.{}", self.knative.system.0);
        until("kube-proxy", || self.ns.try_exec(&public, b"").is_ok());
    }

    fn ready_waits_for_every_replica(&self) {
        let system = &self.knative.system;
        let behind = |count| {
            let endpoints = system.get("endpoints/zeroscale-ingress");
            items(&endpoints["subsets"][0]["addresses"]).len() == count
        };
        // A pod behind the Services that serves no KIngress, as Knative's own activator would be.
        system.patch("pods/client", json!({"metadata": {"labels": {"app": "activator"}}}));
        until("three replicas", || behind(3));
        let patch = json!({"spec": {"httpOption": "Redirected"}}).to_string();
        request("PATCH", &format!("{}/plain", self.ingresses()), &patch).unwrap();
        self.until_logged("cannot update a KIngress's status");
        assert_eq!(self.ingress("plain")["status"]["observedGeneration"], 1);

        system.patch("pods/client", json!({"metadata": {"labels": {"app": null}}}));
        self.until_ready("plain", 2);
        for replica in self.replicas() {
            let response = self.ns.exec(&format!("curl -si -H host:plain.example {replica}:8080"));
            assert_contains(&response, "https://plain.example/");
        }
    }

    fn a_pod_announces_itself_and_is_reached_over_tls(&self) {
        let (system, ns) = (&self.knative.system, &self.ns);
        let configure = |metadata: Value, data: Value| {
            system.create("configmaps", &json!({"metadata": metadata, "data": data})).unwrap();
        };
        ns.patch(DEPLOYMENT, json!({"spec": {"replicas": 0}}));
        configure(json!({"name": "config-deployment"}), json!({"queue-sidecar-token-audiences": "zeroscale.dev"}));
        configure(json!({"name": "config-network"}), json!({"system-internal-tls": "Enabled"}));
        self.until_logged("routing-serving-certs");
        system.patch("configmaps/config-network", json!({"data": {"system-internal-tls": "perhaps"}}));
        self.until_logged("`perhaps` is neither");

        let certificate = self.mount_token_and_certificate();
        until("both activators to take the announcement", || {
            let taken = |pod| self.knative.metric(pod, "zeroscale_activator_announcements_total") == Some(1.0);
            system.pods("activator").iter().all(taken)
        });
        let url = format!("-H host:{LOCAL_HOST} {}:8081", self.replicas()[0]);
        assert!(ns.try_exec(&format!("curl -s -m 2 {url}"), b"").is_err(), "the pod's certificate is not trusted yet");
        let labels = json!({"networking.knative.dev/trust-bundle": "true"});
        configure(json!({"name": "bundle", "labels": labels}), json!({"ca.crt": certificate}));
        assert_eq!(ns.curl(&url)["via"], "activator");
    }

    /// Changes the Deployment as Knative's controller would, and starts a pod. Returns its certificate.
    fn mount_token_and_certificate(&self) -> String {
        let pair = sh(&format!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=sidecar \
             -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:data-plane.knative.dev,DNS:kn-user-{}",
            self.ns.0
        ));
        let (key, certificate) = pair.split_at(pair.find("-----BEGIN CERTIFICATE").unwrap());
        let data = json!({"tls.key": BASE64_STANDARD.encode(key), "tls.crt": BASE64_STANDARD.encode(certificate)});
        self.ns.create("secrets", &json!({"metadata": {"name": "serving-certs"}, "data": data})).unwrap();

        let mut pod = self.ns.get(DEPLOYMENT)["spec"]["template"]["spec"].take();
        let token = json!({"serviceAccountToken": {"audience": "zeroscale.dev", "path": "zeroscale.dev"}});
        pod["volumes"] = json!([
            {"name": "token", "projected": {"sources": [token]}},
            {"name": "certs", "secret": {"secretName": "serving-certs"}},
        ]);
        let sidecar = &mut pod["containers"][1];
        sidecar["volumeMounts"] = json!([
            {"name": "token", "mountPath": "/var/run/secrets/tokens"},
            {"name": "certs", "mountPath": "/var/lib/knative/certs"},
        ]);
        let variables = sidecar["env"].as_array_mut().unwrap();
        let namespace = variables.iter_mut().find(|variable| variable["name"] == "SYSTEM_NAMESPACE").unwrap();
        namespace["value"] = self.knative.system.0.as_str().into();
        self.ns.patch(DEPLOYMENT, json!({"spec": {"template": {"spec": pod}}}));
        self.ns.patch(DEPLOYMENT, json!({"spec": {"replicas": 1}}));
        certificate.to_owned()
    }

    /// A command that prints the shipped manifests, for this test's system namespace.
    fn ingress_manifests(&self) -> String {
        format!("kubectl kustomize deploy/knative/ingress | sed s/knative-serving/{}/", self.knative.system.0)
    }

    fn ingresses(&self) -> String {
        format!("/apis/networking.internal.knative.dev/v1alpha1/namespaces/{}/ingresses", self.ns.0)
    }

    fn create(&self, name: &str, class: &str, rules: Value) {
        let ingress = object("networking.internal.knative.dev/v1alpha1", "Ingress", name, json!({"rules": rules}));
        let class = json!({"metadata": {"annotations": {"networking.knative.dev/ingress.class": class}}});
        request("POST", &self.ingresses(), &merged(ingress, class).to_string()).unwrap();
    }

    fn ingress(&self, name: &str) -> Value {
        parse(&request("GET", &format!("{}/{name}", self.ingresses()), "").unwrap())
    }

    /// Returns the status.
    #[track_caller]
    fn until_ready(&self, name: &str, generation: u32) -> Value {
        let is_current = |ingress: Value| is_ready(&ingress) && ingress["status"]["observedGeneration"] == generation;
        until(&format!("generation {generation} of {name}"), || is_current(self.ingress(name)));
        self.ingress(name)["status"].take()
    }

    fn replicas(&self) -> Vec<String> {
        self.knative.system.pods("activator").iter().map(|pod| text(&pod["status"]["podIP"]).to_owned()).collect()
    }

    #[track_caller]
    fn until_logged(&self, part: &str) {
        let logs = || self.knative.system.kubectl("logs -l app=activator,pod-template-hash --tail 100");
        until(&format!("`{part}` in the log"), || logs().contains(part));
        assert!(!logs().contains("has no effect"), "{}", logs());
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        let _ = try_sh(&format!("{} | kubectl delete -f -", self.ingress_manifests()), b"");
    }
}
