//! The control ports believe only a pod's own token.

use crate::support::*;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use proto::readiness::{ANNOUNCE, Announcement};
use proto::stats::{Stat, WireStatMessage, WireStatMessages};

/// Calls a pod with nghttp, and returns the gRPC status.
fn call(ns: &Namespace, pod: &Value, port_and_path: &str, token: &str, message: &[u8]) -> u32 {
    let framed = [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), message].concat();
    let header = if token.is_empty() { String::new() } else { format!("-H 'authorization: Bearer {token}'") };
    let url = format!("{}:{port_and_path}", text(&pod["status"]["podIP"]));
    let command = format!("nghttp -v -H content-type:application/grpc {header} -d - http://{url}");
    let output = ns.try_exec(&command, &framed).unwrap();
    output.split_once("grpc-status: ").expect(&output).1.lines().next().unwrap().trim().parse().unwrap()
}

/// The token with another expiry, signed by the cluster's own key or not at all.
fn with_expiry(token: &str, expiry: u64, signed: bool) -> String {
    let parts: Vec<&str> = token.split('.').collect();
    let claims =
        merged(serde_json::from_slice(&URL_SAFE_NO_PAD.decode(parts[1]).unwrap()).unwrap(), json!({"exp": expiry}));
    let payload = format!("{}.{}", parts[0], URL_SAFE_NO_PAD.encode(claims.to_string()));
    let sign = format!("openssl dgst -sha256 -sign {}/tokens.key | basenc --base64url -w0 | tr -d =", own_node());
    let signature = if signed { try_sh(&sign, payload.as_bytes()).unwrap() } else { parts[2].to_owned() };
    format!("{payload}.{signature}")
}

#[test]
fn bad_tokens_are_rejected_and_counted_on_own_node() {
    let ns = Namespace::new("tokens");
    let [own, other] = ["web", "other"].map(|app| {
        ns.deploy(&App::new(app).scaled(json!({"scaling": {"minScale": 1}})));
        name(&ns.until_pods(app, 1)[0]).to_owned()
    });
    let token = |arguments: &str| ns.kubectl(&format!("create token default --audience {arguments}")).trim().to_owned();
    let bound =
        |audience: &str, pod: &str| token(&format!("{audience} --bound-object-kind Pod --bound-object-name {pod}"));
    let good = bound("zeroscale.dev", &own);
    let stat = |pod: &str| {
        let stat = Stat { average_concurrent_requests: 5000.0, ..Stat::of_pod(pod) };
        let message = WireStatMessage { namespace: ns.0.clone().into(), name: "web".into(), stat: Some(stat) };
        proto::encode(&WireStatMessages { messages: vec![message] })
    };
    let announcement = proto::encode(&Announcement { namespace: ns.0.clone(), name: "web".into(), ready: true });
    let (autoscaler, activator) = (leader().unwrap(), replicas("activator").remove(0));
    let (push, announce) = (format!("8081{}", proto::push::PUSH), format!("8082{ANNOUNCE}"));
    for (token, reporter, reason, status) in [
        (String::new(), &own, "missing", 16),
        (with_expiry(&good, 1_700_000_000, true), &own, "expired", 16),
        (bound("vault", &own), &own, "audience", 16),
        (with_expiry(&good, 4_000_000_000, false), &own, "invalid", 16),
        (token("zeroscale.dev"), &own, "invalid", 16),
        (bound("zeroscale.dev", &other), &other, "wrong_service", 7),
    ] {
        for (pod, path, message) in [(&autoscaler, &push, &stat(reporter)), (&activator, &announce, &announcement)] {
            let counted = || metric(pod, &format!("zeroscale_auth_rejections_total{{reason=\"{reason}\"}}"));
            let before = counted();
            assert_eq!(call(&ns, pod, path, &token, message), status, "{reason} at {path}");
            assert!(counted() > before, "{reason} at {path}");
        }
    }
    assert_eq!(call(&ns, &autoscaler, &push, &good, &stat("a-sibling")), 7);
    assert_eq!(call(&ns, &autoscaler, &format!("8081{}", proto::report::REPORT), &good, b""), 7);
    let decisions =
        || metric(&autoscaler, &format!("zeroscale_autoscaler_decisions_total{{revision=\"{}/web\"}}", ns.0));
    let before = decisions();
    until("the next decisions", || decisions() > before + 1.0);
    assert_eq!(ns.pods("web").len(), 1);

    // The client pod listens too, but the API's address of the pod wins.
    assert_eq!(call(&ns, &activator, &announce, &good, &announcement), 0);
    assert_eq!(ns.curl("web")["pod"], own);
    until("the same stat to count with the right token", || {
        assert_eq!(call(&ns, &autoscaler, &push, &good, &stat(&own)), 0);
        ns.pods("web").len() == 3
    });
}

#[test]
fn diagnostics_need_the_users_own_permission() {
    let ns = Namespace::new("diagnostics");
    ns.deploy(&App::new("web"));
    for (component, targets) in [
        ("autoscaler", &["9090/status", "9090/why/web", "9090/record", "9091/status", "8080"][..]),
        ("activator", &["8012", "8013"]),
    ] {
        let ip = replicas(component)[0]["status"]["podIP"].take();
        for target in targets {
            let status =
                ns.exec(&format!("curl -s -m 3 -o /dev/null -w '%{{http_code}}' {}:{target} || true", text(&ip)));
            assert!(status == "000" || (status == "404" && target.starts_with("9090")), "{target}: {status}");
        }
    }
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path().display();
    let mut config = parse(&sh("kubectl config view --minify --flatten -o json"));
    config["users"][0]["user"] = json!({"token": ns.kubectl("create token default").trim()});
    std::fs::write(format!("{folder}/config"), config.to_string()).unwrap();
    let as_user =
        |command: &str| try_sh(&format!("KUBECONFIG={folder}/config zeroscale {command} --kube -n {}", ns.0), b"");
    assert_contains(&as_user("status").unwrap_err(), "forbidden");
    sh(&format!(
        "kubectl -n {SYSTEM} create rolebinding {0} --role zeroscale-diagnostics --serviceaccount {0}:default",
        ns.0
    ));
    until("the binding", || as_user("status").is_ok());
    let id = format!("{}/web", ns.0);
    assert_eq!(items(&parse(&as_user("status --json").unwrap())[0]["revisions"]).len(), 1);
    assert_contains(&as_user("status --details").unwrap(), &id);
    assert_contains(&as_user("why web").unwrap(), &id);
    let update = dashboard(&format!("KUBECONFIG={folder}/config zeroscale ui --kube -n {}", ns.0));
    assert_eq!(items(&update["data"]).iter().map(|row| text(&row["id"])).collect::<Vec<_>>(), [&id]);
    assert!(items(&update["sources"]).iter().all(|source| source["error"].is_null()), "{update}");
    as_user(&format!("record --for 5s --out {folder}/recording")).unwrap();
    assert_contains(&sh(&format!("zeroscale explain {folder}/recording")), &id);
}

#[test]
fn a_sidecar_believes_no_other_pod() {
    let ns = Namespace::new("forged");
    ns.deploy(&App::new("web").scaled(json!({"scaling": {"minScale": 1}})));
    let ip = ns.until_pods("web", 1)[0]["status"]["podIP"].take();
    assert_eq!(
        ns.exec(&format!("curl -s -m 5 -o /dev/null -w '%{{http_code}}' {}:8022/wait-for-drain", text(&ip))),
        "403"
    );
    let forged =
        ns.curl(&format!("-H k-proxy-request:activator -H k-original-host:forged -H host:web {}:8012", text(&ip)));
    assert_eq!((&forged["via"], text(&forged["host"])), (&Value::Null, "web"));
    let proxied = ns.curl("web");
    assert_eq!((text(&proxied["via"]), text(&proxied["host"])), ("activator", "web"));
}

#[test]
fn the_autoscalers_token_changes_only_what_they_own() {
    let ns = Namespace::new("privilege");
    ns.start_plain(App::new("web"));
    ns.apply(&App::new("missing").scaled.to_string());
    let server = sh("kubectl config view --minify -o jsonpath={.clusters[0].cluster.server}");
    let token = sh(&format!("kubectl -n {SYSTEM} create token zeroscale-autoscaler")).trim().to_owned();
    // Most roles have no `get`, which kubectl's own commands begin with.
    let call = |method: &str, path: &str, body: &Value| {
        let kind = if method == "PATCH" { "strategic-merge-patch+json" } else { "json" };
        let kind = if path.contains("scaledservices") { "merge-patch+json" } else { kind };
        let headers = format!("-H 'authorization: Bearer {token}' -H content-type:application/{kind}");
        try_sh(
            &format!("curl -sk --fail-with-body -X {method} {headers} -d @- '{server}{path}?dryRun=All'"),
            body.to_string().as_bytes(),
        )
    };
    let at = |resource: &str| path(&ns.0, resource);
    let (pod, hooks) = (
        at(&format!("pods/{}", name(&ns.pods("web")[0]))),
        "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/zeroscale-webhook",
    );
    let webhook = |change: Value| {
        let mut stored = parse(&request("GET", hooks, "").unwrap());
        stored["webhooks"][0] = merged(stored["webhooks"][0].take(), change);
        stored
    };
    let secrets =
        json!([{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["secrets"], "operations": ["CREATE"]}]);
    let annotate = |key: &str| json!({"metadata": {"annotations": {key: "1"}}});
    let slice = at(&format!("endpointslices/{}", name(&list(&ns.0, "endpointslices", "")[0])));
    let own_pod = path(SYSTEM, &format!("pods/{}/status", name(&replicas("activator")[0])));
    let open = json!({"metadata": {"name": "zeroscale-callers-all"}, "spec": {"podSelector": {}, "ingress": [{}]}});
    for (method, path, body, is_allowed) in [
        ("PATCH", &*pod, annotate("controller.kubernetes.io/pod-deletion-cost"), true),
        ("PATCH", &pod, json!({"spec": {"containers": [{"name": "app", "image": "other"}]}}), false),
        ("PATCH", &pod, annotate("other"), false),
        ("PATCH", &pod, annotate("zeroscale.dev/doze"), true),
        ("PATCH", &pod, json!({"metadata": {"labels": {"app": null}}}), false),
        ("PATCH", &pod, json!({"metadata": {"finalizers": ["example.com/other"]}}), false),
        ("DELETE", &pod, json!({"dryRun": ["All"]}), false),
        ("PATCH", &own_pod, json!({"metadata": {"labels": {"other": "1"}}}), false),
        ("PUT", hooks, webhook(json!({"clientConfig": {"caBundle": "eA=="}})), true),
        ("PUT", hooks, webhook(json!({"rules": secrets})), false),
        ("PUT", hooks, webhook(json!({"namespaceSelector": null})), false),
        ("PUT", hooks, webhook(json!({"clientConfig": {"service": {"name": "other"}}})), false),
        ("PATCH", &at("services/web"), json!({"spec": {"selector": null}}), true),
        ("PATCH", &at("services/web"), json!({"spec": {"externalIPs": ["192.0.2.1"]}}), false),
        ("PATCH", &at("services/web"), json!({"spec": {"type": "NodePort"}}), false),
        ("PATCH", &at("scaledservices/missing"), json!({"spec": {"containerConcurrency": 1}}), false),
        ("PATCH", &slice, annotate("other"), false),
        ("PATCH", &format!("/api/v1/namespaces/{}", ns.0), annotate("zeroscale.dev/drained"), false),
        ("POST", &path(SYSTEM, "networkpolicies"), open, false),
    ] {
        match call(method, path, &body) {
            Ok(_) => assert!(is_allowed, "{method} {path} {body}"),
            Err(error) => assert!(
                !is_allowed && error.contains("ValidatingAdmissionPolicy") && !error.contains("resulted in error"),
                "{method} {path}: {error}"
            ),
        }
    }
}
