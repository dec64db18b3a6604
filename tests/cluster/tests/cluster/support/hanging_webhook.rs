//! Makes the API server's writes slow.

use super::*;
use std::net::TcpListener;

const WEBHOOKS: &str = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";

/// A webhook that fails open and never responds, until it is dropped.
pub(crate) struct HangingWebhook {
    name: String,
    _listener: TcpListener,
}

impl HangingWebhook {
    /// Delays by `seconds` each write that `rules` match in these namespaces. It is named after the first of them.
    pub(crate) fn new(namespaces: &[&str], rules: Value, seconds: u32) -> HangingWebhook {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let selected = json!({"key": "kubernetes.io/metadata.name", "operator": "In", "values": namespaces});
        let webhook = json!({
            "name": "hanging.zeroscale.test", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "failurePolicy": "Ignore", "timeoutSeconds": seconds,
            "clientConfig": {"url": format!("https://{}/", listener.local_addr().unwrap())},
            "namespaceSelector": {"matchExpressions": [selected]},
            "rules": rules,
        });
        let name = namespaces[0].to_owned();
        request("POST", WEBHOOKS, &json!({"metadata": {"name": name}, "webhooks": [webhook]}).to_string()).unwrap();
        HangingWebhook { name, _listener: listener }
    }

    /// Delays each write of a Deployment or a ReplicaSet in the namespace.
    pub(crate) fn of_workloads(ns: &Namespace, seconds: u32) -> HangingWebhook {
        let rules = json!([{
            "apiGroups": ["apps"], "apiVersions": ["*"], "operations": ["UPDATE"],
            "resources": ["deployments", "deployments/scale", "replicasets"],
        }]);
        HangingWebhook::new(&[&ns.0], rules, seconds)
    }
}

impl Drop for HangingWebhook {
    fn drop(&mut self) {
        let _ = request("DELETE", &format!("{WEBHOOKS}/{}", self.name), "");
    }
}
