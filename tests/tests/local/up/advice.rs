//! `check` names the settings that a file's owner may have to change, and only where they apply.

use super::*;

const LISTENER: &str = "ingress: {listeners: [{port: 8443, certificates: [{certificate: crt, key: key}]}]}";

fn app(keys: &str) -> String {
    format!("apps:\n  web: {{command: sleep 9, {keys}}}\n")
}

fn with_certificate(keys: &str) -> String {
    app(keys) + LISTENER
}

/// A workload and its ScaledService.
fn scaled(kind: &str, replicas: u32, scaling: Value) -> String {
    let metadata = json!({"name": "web"});
    let workload = json!({"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": {"replicas": replicas}});
    let spec = json!({"scaleTargetRef": {"kind": kind, "name": "web"}, "service": {"name": "web"}, "scaling": scaling});
    let object =
        json!({"apiVersion": "zeroscale.dev/v1alpha1", "kind": "ScaledService", "metadata": metadata, "spec": spec});
    yaml(&[&workload, &object])
}

fn with_service(annotations: Value) -> String {
    let metadata = json!({"name": "web", "annotations": annotations});
    scaled("Deployment", 2, json!({})) + &yaml(&[&json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata})])
}

fn ingress_with_tls(class: &str) -> String {
    let path =
        json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}});
    let rules = json!([{"host": "shop.test", "http": {"paths": [path]}}]);
    let spec =
        json!({"ingressClassName": class, "rules": rules, "tls": [{"hosts": ["shop.test"], "secretName": "tls"}]});
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": "web"}, "spec": spec})
        .to_string()
}

/// The exit code and all output.
fn check(text: &str, flags: &str) -> (i32, String) {
    let file = File::with(text);
    let pair = rcgen::generate_simple_self_signed(["shop.test".to_owned()]).unwrap();
    std::fs::write(file.folder.path().join("crt"), pair.cert.pem()).unwrap();
    std::fs::write(file.folder.path().join("key"), pair.signing_key.serialize_pem()).unwrap();
    let output = zeroscale(["check"]).unwrap().arg(&file.path).args(flags.split_whitespace()).output().unwrap();
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn check_names_each_step_only_for_a_file_that_needs_it() {
    let listed = || app("hosts: shop.test, guards: {allow: 192.0.2.0/24}");
    let run = |options: &str| app("").replace("sleep 9", &format!("\"docker run {options} nginx\""));
    let certified = || with_certificate("hosts: shop.test");
    let unscaled = |kind, replicas| (scaled(kind, replicas, json!({})), "");
    let up_to = |kind, pods: u32| (scaled(kind, 1, json!({"maxScale": pods})), "");
    // The words and the exit code, a file with flags that gets them, and those that do not.
    for (words, code, (text, flags), others) in [
        ("add `max-scale: 10`", 1, (app("target: 5"), ""), vec![(app("target: 5, max-scale: 3"), "")]),
        ("add `max-scale: 10`", 0, (app(""), "--target 5"), vec![(app(""), ""), (app("max-scale: 1"), "--target 5")]),
        ("add `max-scale: 10`", 0, (app("container-concurrency: 2"), ""), vec![(app("worker: true"), "--target 5")]),
        ("write \":8081\"", 0, (app("port: 8081"), "--listen :8080"), vec![(app("port: 8081"), "")]),
        ("write ZEROSCALE_URL_WEB", 1, (app("environment: {API: $(WEB_URL)}"), ""), vec![]),
        ("write `-p 127.0.0.1:{port}:80`", 1, (run("--rm -p {port}:80"), ""), vec![]),
        ("--labelled-only", 64, (app(""), "--labelled-only"), vec![]),
        (
            "list a proxy in --trusted-proxies",
            0,
            (listed(), ""),
            vec![
                (listed(), "--trusted-proxies 127.0.0.1"),
                (listed(), "--listen :8080"),
                (listed().replace("hosts:", "port: 8081, hosts:"), "--listen :8080"),
                (app("hosts: a.test"), ""),
            ],
        ),
        (
            "set `https-redirect: false` in guards",
            0,
            (certified(), ""),
            vec![
                (certified(), "--listen 127.0.0.1:8443"),
                (with_certificate("hosts: other.test"), ""),
                (with_certificate("hosts: shop.test, guards: {https-redirect: true}"), ""),
            ],
        ),
        ("it gets one pod", 0, unscaled("Deployment", 1), vec![unscaled("Deployment", 2), up_to("Deployment", 5)]),
        ("members run all or none", 0, unscaled("StatefulSet", 3), vec![unscaled("Deployment", 3)]),
        ("lets load add members", 0, up_to("StatefulSet", 10), vec![up_to("StatefulSet", 5), up_to("Deployment", 10)]),
        (
            "RouteClosed: zeroscale.dev/guards on Service default/web",
            0,
            (with_service(json!({"zeroscale.dev/guards": "allow: 192.0.2.1"})), ""),
            vec![(with_service(json!({})), "")],
        ),
        (
            "set ingress.httpsRedirect=false",
            0,
            (ingress_with_tls("zeroscale"), ""),
            vec![(ingress_with_tls("zeroscale"), "--https-redirect=false"), (ingress_with_tls("nginx"), "")],
        ),
    ] {
        let (found, output) = check(&text, flags);
        assert!(found == code && output.contains(words), "{words}\n{text}\n{flags}\n{found}: {output}");
        for (text, flags) in others {
            let (found, output) = check(&text, flags);
            assert!(found == 0 && !output.contains(words), "{words}\n{text}\n{flags}\n{found}: {output}");
        }
    }
}

#[test]
fn flags_that_up_refuses_are_refused() {
    for flags in ["--trusted-proxies junk", "--workers 0", "--readiness-timeout 0s"] {
        let (code, output) = check(&app("sleep-after: 1m"), flags);
        assert!(code == 64 && output.contains(flags.split(' ').next().unwrap()), "{flags}: {code}: {output}");
    }
}
