//! `zeroscale.dev/guards`, and `check` for Ingresses.

use super::*;
use crate::support::{free_port, python};

#[tokio::test]
async fn guards_cover_a_services_public_ports_but_not_its_siblings() {
    let calling = "import urllib.request as web\nserve(listen(), lambda _: (200, web.urlopen(os.environ['ZEROSCALE_URL_BACK']).read().decode()))";
    let (port, mut back) = (free_port(), service("back", &python("serve(listen(), lambda _: (200, 'back'))")));
    back["metadata"]["annotations"] =
        json!({"zeroscale.dev/port": port, "zeroscale.dev/guards": "basicAuth: {file: users}"});
    back["spec"]["traffic"] = json!([{"latestRevision": true, "percent": 100, "tag": "new"}]);
    let file = File::with(yaml(&[&back, &service("front", &python(calling))]));
    let check = || zeroscale(["check", file.path.to_str().unwrap()]).unwrap().output().unwrap();
    assert!(String::from_utf8(check().stderr).unwrap().contains("[zeroscale.dev/guards]: basicAuth.file"));
    std::fs::write(file.folder.path().join("users"), "ann:{PLAIN}one\n").unwrap();
    let instance = file.up("").await;
    let own = SocketAddr::new(instance.address.ip(), port);
    for (address, host) in [(instance.address, "back"), (instance.address, "new-back"), (own, "any")] {
        assert_eq!(post(address, host, "/").await.reason(), Some("unauthorized"));
    }
    let front = Request::get("").path("/").send_to("front.localhost", instance.address).await.unwrap();
    assert!(front.text.ends_with("back"), "{}", front.text);

    std::fs::write(file.folder.path().join("users"), "ann:{PLAIN}two\n").unwrap();
    let request = b"GET / HTTP/1.1\r\nhost: any\r\nauthorization: Basic YW5uOnR3bw==\r\n\r\n";
    wait_for("the new password works", async || wire::h1::fetch(own, request).await.is_ok_and(|it| it.status == 200))
        .await
        .unwrap();
}

#[test]
#[ignore = "computes for long"]
fn check_judges_a_list_of_ingresses_from_a_file_or_a_pipe() {
    let ingress = |name: &str, annotations: Value| {
        let paths = json!([{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}}]);
        let spec = json!({"ingressClassName": "nginx", "rules": [{"host": name, "http": {"paths": paths}}]});
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": name, "annotations": annotations}, "spec": spec})
    };
    let mut items: Vec<_> = (0..5000).map(|number| ingress(&format!("i{number}"), json!({}))).collect();
    items.push(ingress("sticky", json!({"nginx.ingress.kubernetes.io/upstream-hash-by": "$uri"})));
    let snippet = ingress("snippet", json!({"nginx.ingress.kubernetes.io/server-snippet": "deny all;"}));
    for (last, code, summary) in
        [(None, 0, "1 with warnings, 0 refused\n"), (Some(snippet), 1, "1 with warnings, 1 refused\n")]
    {
        items.extend(last);
        let file = File::with(json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
        for argument in [file.path.to_str().unwrap(), "-"] {
            let output = zeroscale(["check", argument])
                .unwrap()
                .stdin(std::fs::File::open(&file.path).unwrap())
                .output()
                .unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            assert!(
                text.ends_with(&format!("5000 served as written, {summary}")),
                "{:?}",
                String::from_utf8(output.stderr)
            );
            assert!(text.contains("Ingress default/sticky: served with warnings\n  AnnotationIgnored: nginx.ingress.kubernetes.io/upstream-hash-by"));
            assert_eq!(output.status.code(), Some(code));
        }
    }
}

#[tokio::test]
async fn an_edit_that_is_refused_still_takes_access_away() {
    let guarded = |key: &str, guards: &str| {
        let mut service = service("a", &python("serve(listen(), lambda _: (200, 'a'))"));
        service["metadata"]["annotations"] = json!({format!("zeroscale.dev/{key}"): guards});
        service.to_string()
    };
    let (valid, users) = (guarded("guards", "{basicAuth: {file: users}, allow: 127.0.0.0/8}"), "ann:{PLAIN}one\n");
    let file = File::with(&valid);
    let save_users = |text: &str| write_atomically(&file.folder.path().join("users"), text);
    save_users(users);
    let instance = file.up("").await;
    let becomes = async |summary: &str, case: &str| {
        let request = b"GET / HTTP/1.1\r\nhost: a.localhost\r\nauthorization: Basic YW5uOm9uZQ==\r\n\r\n";
        let fetch = async || wire::h1::fetch(instance.address, request).await.unwrap().summary();
        poll(TIMEOUT, fetch, |got| got.trim() == summary).await.expect(case);
    };
    let with_other_error = |text: &str| format!("{text}\n---\n{{kind: Servise}}");
    for (edit, new_users, summary) in [
        (valid.clone(), "", "503 route_closed"),
        (valid.clone(), "not a hash", "503 route_closed"),
        (valid.replace("/8", "/33"), users, "503 route_closed"),
        (guarded("guard", "allow: 192.0.2.1"), users, "503 route_closed"),
        (with_other_error(&valid.replace("127.", "10.")), users, "403 address_denied"),
        ("{ not YAML".to_owned(), "bob:{PLAIN}two\n", "401 unauthorized"),
    ] {
        becomes("200", &edit).await;
        file.save(&edit);
        save_users(new_users);
        becomes(summary, &edit).await;
        save_users(users);
        file.save(&valid);
    }
    becomes("200", "the last edit is undone").await;
}

#[test]
fn check_takes_the_last_of_a_repeated_annotation_as_helm_does() {
    let text = "apiVersion: networking.k8s.io/v1\nkind: Ingress\nmetadata:\n  name: web\n  annotations:\n\
        \x20   nginx.ingress.kubernetes.io/denylist-source-range: nobody\n\
        \x20   nginx.ingress.kubernetes.io/denylist-source-range: 192.0.2.1\n\
        spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}\n";
    let file = File::with(text);
    let output = zeroscale(["check", file.path.to_str().unwrap()]).unwrap().output().unwrap();
    assert!(String::from_utf8(output.stdout).unwrap().contains("web: served as written"));
}

#[test]
fn check_takes_a_folder_and_a_typed_list_and_recognizes_templates() {
    let folder = tempfile::tempdir().unwrap();
    let check = |name: &str, flags: &[&str]| {
        let output = zeroscale(["check"]).unwrap().args(flags).arg(folder.path().join(name)).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let save = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    let path =
        json!({"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}});
    let spec = json!({"rules": [{"host": "shop.test", "http": {"paths": [path]}}], "tls": [{"secretName": "tls"}]});
    let items = json!([{"metadata": {"name": "web"}, "spec": spec}]);
    let list = json!({"apiVersion": "networking.k8s.io/v1", "kind": "IngressList", "items": items}).to_string();
    std::fs::create_dir(folder.path().join("apps")).unwrap();
    std::os::unix::fs::symlink("..", folder.path().join("apps/loop")).unwrap();
    save("apps/list.json", &list);
    save("values.yaml", "ingress:\n  enabled: true\n");
    for name in ["", "apps/list.json"] {
        for (flags, part) in [
            (&["--https-redirect=false"][..], "RedirectDiffers"),
            (&["--https-redirect"], "web: served as written"),
            (&[], "web: served as written"),
        ] {
            let (code, text) = check(name, flags);
            assert!(code == 0 && text.contains(part), "{text}");
        }
    }

    assert!(check("", &[]).1.contains("values.yaml, which holds no Kubernetes objects"));

    save("chart.yaml", "{{- if .Values.on }}\napiVersion: networking.k8s.io/v1\nkind: Ingress\n{{- end }}\n");
    save("flux.yaml", &list.replace("shop.test", "shop.${DOMAIN}"));
    for name in ["", "chart.yaml", "flux.yaml", "values.yaml"] {
        let (code, text) = check(name, &[]);
        assert!(code == 1 && text.contains("helm template"), "{name}: {text}");
    }
}
