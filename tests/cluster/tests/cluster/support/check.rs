//! `zeroscale check --kube`, as users who can only read.

use super::*;
use std::sync::Once;

impl Namespace {
    /// The output for these manifests, or without any for the namespace. It is an error if the exit code is not 0.
    pub(crate) fn check(&self, manifests: &str) -> Result<String, String> {
        static GRANTED: Once = Once::new();
        GRANTED.call_once(|| {
            let rules = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list"]}]);
            let role = merged(object("rbac.authorization.k8s.io/v1", "ClusterRole", "reader", Value::Null), json!({"spec": null, "rules": rules}));
            try_sh("kubectl apply -f -", role.to_string().as_bytes()).unwrap();
            sh("kubectl create clusterrolebinding reader --clusterrole reader --user reader --dry-run=client -o json | kubectl apply -f -");
        });
        self.check_as("reader", manifests)
    }

    pub(crate) fn check_as(&self, user: &str, manifests: &str) -> Result<String, String> {
        let mut config = parse(&sh("kubectl config view --raw --flatten --minify -o json"));
        config["users"][0]["user"]["as"] = user.into();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, config.to_string()).unwrap();
        let input = if manifests.is_empty() { "" } else { "-" };
        let command = format!("\"$ZEROSCALE_BIN_DIR/zeroscale\" check --kube -n {} {input}", self.0);
        try_sh(&format!("KUBECONFIG={} {command}", file.path().display()), manifests.as_bytes())
    }

    /// Applies the manifests, and asserts that the controller refuses `app` in the words that the check had for it.
    /// Returns those.
    #[track_caller]
    pub(crate) fn apply_refused(&self, manifests: &str, app: &str, reason: &str) -> String {
        let predicted = self.check(manifests).unwrap_err();
        self.apply(manifests);
        // The controller may see the ScaledService before the other objects, and then has more causes at first.
        let mut message = String::new();
        until(&format!("the controller to agree with {predicted}"), || {
            message = self.until_reason(app, "Ready", reason);
            let causes = Vec::from_iter(message.split(". Also "));
            predicted.contains(&format!("refused    {reason}: {}\n", causes[0]))
                && predicted.matches("\n  refused ").count() == causes.len()
        });
        message
    }
}
