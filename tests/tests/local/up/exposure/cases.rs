//! What the model leaves out: real proxies and TLS, messages, output and costs.

use super::*;
use crate::support::{installed, python, until_logged};

/// `zeroscale up` on all addresses of a namespace.
async fn up(file: &File, flags: &str) -> Instance {
    let mut command = zeroscale(format!("up --listen 0.0.0.0:{MAIN_PORT} {flags}").split_whitespace()).unwrap();
    Instance::launch(command.arg(&file.path).env("ZEROSCALE_ACCESS_LOG", "true")).await.unwrap()
}

fn apps(lines: &str) -> File {
    let file = folder();
    file.save(lines.replace("APP", "command: python3 -S app.py"));
    file
}

/// The status code and the body, as curl gets them.
async fn curl(from: Ipv4Addr, arguments: &str) -> String {
    let mut command = Command::new("curl");
    command.args(["-qsk", "--noproxy", "*", "--write-out", "%{http_code}", "--interface", &from.to_string()]);
    command.args(arguments.split(' '));
    String::from_utf8(tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap().stdout).unwrap()
}

/// nginx in front of the main port. Each entry is a port, and the lines of its location.
async fn nginx(file: &File, servers: &[(u16, &str)]) -> Process {
    let folder = file.folder.path().display();
    let mut config = format!("daemon off; master_process off; pid {folder}/pid; events {{}} http {{ access_log off;");
    for kind in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"] {
        config += &format!("{kind}_temp_path {folder}/nginx;");
    }
    for (port, lines) in servers {
        config +=
            &format!("server {{ listen {port}; location / {{ proxy_pass http://127.0.0.1:{MAIN_PORT}; {lines} }} }}");
    }
    std::fs::write(format!("{folder}/nginx.conf"), config + "}").unwrap();
    let nginx = Process::spawn(Command::new("nginx").args(["-e", "stderr", "-c", &format!("{folder}/nginx.conf")]));
    wait_for("nginx listens", async || network::ports_of(nginx.pid()).len() == servers.len()).await.unwrap();
    nginx
}

#[tokio::test]
#[ignore = "needs nginx"]
async fn nginx_does_not_make_a_visitor_a_client_on_this_machine() {
    if !installed(&["nginx", "-v"]) || !installed(&["curl", "--version"]) {
        return;
    }
    let Some(_network) = network::enter() else { return };
    let file = apps(
        "apps:\n  admin: {APP}\n  shop: {APP, hosts: shop.localhost}\n  \
         staff: {APP, hosts: staff.example, guards: {allow: 127.0.0.1}}",
    );
    let host = "proxy_set_header Host $host;";
    let forwarding =
        format!("{host} proxy_http_version 1.1; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;");
    let real_ip = format!("{host} proxy_http_version 1.1; proxy_set_header X-Real-IP $remote_addr;");
    let _nginx = nginx(&file, &[(81, host), (82, &forwarding), (83, &real_ip)]).await;
    for (flags, is_listed) in [("", false), ("--trusted-proxies 127.0.0.1", true)] {
        let instance = up(&file, flags).await;
        let get = async |from, port, host| curl(from, &format!("-H Host:{host} http://{OWN}:{port}")).await;
        for port in [81, 82, 83] {
            assert_eq!(get(STRANGER, port, "admin.localhost").await, get(STRANGER, port, "none.localhost").await);
            assert_eq!(get(STRANGER, port, "shop.localhost").await, "page:shop\n200", "{flags} {port}");
        }
        assert_eq!(get(LOOPBACK, 82, "admin.localhost").await.ends_with("200"), is_listed);
        let as_ab = format!("--http1.0 -H Host:admin.localhost http://{LOOPBACK}:{MAIN_PORT}");
        assert_eq!(curl(LOOPBACK, &as_ab).await, "page:admin\n200");
        for _ in 0..3 {
            assert!(get(STRANGER, 82, "staff.example").await.ends_with("403"));
            assert_eq!(get(LOOPBACK, 82, "staff.example").await.ends_with("200"), is_listed);
        }
        until_logged(&instance, "list that name in its `hosts`").await;
        instance.signal(rustix::process::Signal::TERM).unwrap();
        let log = instance.ended().await.unwrap().stderr;
        assert_eq!(log.matches("refused a request for admin.localhost").count(), 1, "{log}");
        assert_eq!(log.matches("whose client is unknown").count(), usize::from(!is_listed), "{log}");
    }
}

#[tokio::test]
async fn plain_http_is_redirected_for_the_hosts_that_a_certificate_names() {
    let Some(_network) = network::enter() else { return };
    let file = apps(
        "apps:\n  shop: {APP, hosts: 'shop.example, a.wild.example, a.b.wild.example, other.example'}\n  \
         both: {APP, hosts: both.example, guards: {https-redirect: false}}\n\
         ingress: {listeners: [{port: 8443, certificates: [{certificate: crt, key: key}]}]}",
    );
    let names = ["shop.example", "*.wild.example", "both.example"].map(str::to_owned);
    let pair = rcgen::generate_simple_self_signed(names).unwrap();
    std::fs::write(file.folder.path().join("crt"), pair.cert.pem()).unwrap();
    std::fs::write(file.folder.path().join("key"), pair.signing_key.serialize_pem()).unwrap();
    let _instance = up(&file, "").await;
    for (host, path, status) in [
        ("shop.example", PAGE, 308),
        ("a.wild.example", PAGE, 308),
        ("shop.example", "/.well-known/acme-challenge/x", 200),
        ("a.b.wild.example", PAGE, 200),
        ("other.example", PAGE, 200),
        ("both.example", PAGE, 200),
    ] {
        let response = send(STRANGER, (OWN, MAIN_PORT), path, &format!("host: {host}")).await.unwrap();
        assert_eq!(response.status, status, "{host}{path}");
    }
}

#[tokio::test]
async fn a_stranger_is_routed_as_if_the_local_names_were_not_there_over_tls_too() {
    if !installed(&["curl", "--version"]) {
        return;
    }
    let Some(_network) = network::enter() else { return };
    let file = apps(
        "apps:\n  admin: {APP}\n  rest: {APP, hosts: '*'}\n\
         ingress: {listeners: [{port: 8443, certificates: [{certificate: crt, key: key}]}]}",
    );
    let pair = rcgen::generate_simple_self_signed(["admin.localhost".to_owned()]).unwrap();
    std::fs::write(file.folder.path().join("crt"), pair.cert.pem()).unwrap();
    std::fs::write(file.folder.path().join("key"), pair.signing_key.serialize_pem()).unwrap();
    let _instance = up(&file, "").await;
    for url in ["http://admin.localhost:8080", "https://admin.localhost:8443", "https://ADMIN.localhost.:8443"] {
        let arguments = format!("--connect-to ::{OWN}: {url}");
        assert_eq!(curl(STRANGER, &arguments).await, "page:rest\n200", "{url}");
        assert_eq!(curl(LOOPBACK, &arguments).await, "page:admin\n200", "{url}");
    }
}

#[tokio::test]
async fn only_the_owner_sees_why_a_start_fails_and_which_services_there_are() {
    let Some(_network) = network::enter() else { return };
    let file = apps("apps:\n  front: {APP}\n  api: {command: [sh, -c, 'echo hush >&2; exit 3'], port: 9001}");
    let _instance = up(&file, "").await;
    let front = format!("host: front.localhost\r\nx-main: {LOOPBACK}:{MAIN_PORT}");
    for (port, path, headers, word, is_shown) in [
        (MAIN_PORT, "/", "host: api.localhost", "hush", true),
        (MAIN_PORT, "/", "host: api.localhost\r\norigin: http://api.localhost", "hush", true),
        (MAIN_PORT, "/", "host: api.localhost\r\norigin: https://foreign.example", "hush", false),
        (MAIN_PORT, "/", "host: api.localhost\r\norigin: null", "hush", false),
        (MAIN_PORT, "/", "host: none.localhost\r\norigin: http://localhost:3000", "api.localhost", false),
        (MAIN_PORT, "/", "host: none.localhost", "api.localhost", true),
        (9001, "/", "host: 127.0.0.1:9001", "hush", false),
        (MAIN_PORT, "/url/api", &front, "hush", false),
        (MAIN_PORT, "/main/api", &front, "hush", false),
        (MAIN_PORT, "/main/none", &front, "api.localhost", false),
    ] {
        let response = send(LOOPBACK, (LOOPBACK, port), path, headers).await.unwrap();
        let body = String::from_utf8(response.body).unwrap();
        assert!(response.status >= 404 && body.contains(word) == is_shown, "{port} {path} {headers}: {body}");
    }
}

#[tokio::test]
async fn a_web_page_takes_no_lease() {
    let app = python("serve(listen(), lambda _: (200, os.environ['ZEROSCALE_LEASE_PORT']))");
    let file = File::with(yaml(&[&service("web", &app)]));
    let instance = file.up("").await;
    let port = text(instance.address, "web").await.parse().unwrap();
    for (headers, expected) in [
        (format!("host: page.test:{port}"), "403 internal_port"),
        (format!("host: 127.0.0.1:{port}\r\norigin: null"), "403 internal_port"),
        (format!("host: localhost:{port}\r\nsec-fetch-site: cross-site"), "403 internal_port"),
        (format!("host: localhost:{port}"), "200"),
    ] {
        let response = send(LOOPBACK, (LOOPBACK, port), "/v1/lease?for=1s", &headers).await.unwrap();
        assert_eq!(response.summary().trim(), expected, "{headers}");
    }
}

#[tokio::test]
async fn no_output_of_an_app_and_no_request_controls_a_terminal() {
    const CONTROLS: &str = "\x1b\x07\r\0\u{9b}\u{202e}";
    let Some(_network) = network::enter() else { return };
    let file = apps("apps:\n  bad: {command: [sh, -c, 'cat line >&2; exit 3']}");
    std::fs::write(file.folder.path().join("line"), format!("{CONTROLS}[2Jall-is-well\n")).unwrap();
    for format in ["text", "json"] {
        let instance = up(&file, &format!("--log-format {format}")).await;
        let headers = "host: bad.localhost\r\nuser-agent: a\u{9b}\u{202e}gent";
        let response = send(LOOPBACK, (LOOPBACK, MAIN_PORT), "/", headers).await.unwrap();
        wait_for("the access log", async || instance.output().contains(r"a\u009b\u202egent")).await.unwrap();
        let mut texts = vec![String::from_utf8(response.body).unwrap(), instance.output()];
        for line in ["status", "status bad", "status --details", "status --json", "why bad", "logs"] {
            texts.push(output(&instance, line).await);
        }
        for text in texts {
            assert!(text.contains("all-is-well") && !text.contains(|it| CONTROLS.contains(it)), "{text:?}");
        }
    }
}

/// The exit code of `check`, and its messages.
fn check(file: &File) -> (Option<i32>, String) {
    let output = zeroscale(["check", file.path.to_str().unwrap()]).unwrap().output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

#[test]
fn an_access_check_that_is_not_in_force_is_an_error_and_other_keys_are_left_alone() {
    const NGINX: &str = "nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8";
    const LOCAL: &str = "networking.knative.dev/visibility: cluster-local";
    const HOSTS: &str = "zeroscale.dev/hosts: a.example";
    const GUARDS: &str = "zeroscale.dev/guards: 'allow: 10.0.0.0/8'";
    let knative = |own: &str, template: &str| {
        format!(
            "{{apiVersion: serving.knative.dev/v1, kind: Service, metadata: {{name: a, {own}}},\n\
             spec: {{template: {{metadata: {{{template}}}, spec: {{containers: [{{command: ['true']}}]}}}}}}}}\n"
        )
    };
    let annotated = |annotations: &str| knative(&format!("annotations: {{{annotations}}}"), "");
    let other = "annotations: {zeroscale.dev/guards: 'allow: 192.0.2.1'}";
    let twice = knative(&format!("annotations: {{{GUARDS}}}"), "name: a-1") + "---\n" + &knative(other, "name: a-2");
    let list = format!("{{kind: List, metadata: {{annotations: {{{GUARDS}}}}}, items: [{}]}}", annotated(""));
    for (text, error) in [
        (annotated(&format!("{NGINX}, {HOSTS}, {GUARDS}")), Some("whitelist-source-range]: has no effect here")),
        (annotated(&format!("{LOCAL}, {HOSTS}")), Some("visibility]: has no effect here, and a is published")),
        (annotated("zeroscale.dev/guards: \"maxBodySize: 1m\\n---\\nallow: 10.0.0.0/8\""), Some("one YAML document")),
        (annotated("security: '{\"basicAuth\": {\"file\": \"users\"}}'"), Some("security: this access check")),
        (annotated("zeroscale.io/allow: office"), Some("allow]: this access check")),
        (knative(&format!("annotations: {{{GUARDS}}}"), other), Some("allow: the template's guards have another")),
        (twice, Some("its earlier document have another allow")),
        (list, Some("guards]: this access check")),
        ("apps:\n  a:\n    command: >\n      true\n      guards: {allow: 10.0.0.1}".to_owned(), Some("command: this")),
        ("apps: {a: {command: 'true', environment: {allow: 10.0.0.1}}}".to_owned(), Some("allow: this access check")),
        (annotated(NGINX), None),
        (annotated(&format!("{LOCAL}, {HOSTS}, {GUARDS}")), None),
        (
            annotated(&format!("{HOSTS}, run.googleapis.com/ingress: all, vault.example/auth-path: a, shards: '3'")),
            None,
        ),
        (knative("labels: {allow: 'true', guards: none}, managedFields: [{'f:zeroscale.dev/guards': {}}]", ""), None),
        ("apps: {guards: {command: 'true', environment: {ALLOW: 10.0.0.1, ZEROSCALE_AUTH: a}}}".to_owned(), None),
        ("x-a: &a {guards: {allow: 10.0.0.1}}\napps: {a: {command: 'true', <<: *a}}".to_owned(), None),
    ] {
        let (code, messages) = check(&apps(&text));
        assert_eq!(code, Some(i32::from(error.is_some())), "{text}\n{messages}");
        assert!(
            error.is_none_or(|error| messages.contains(error) && messages.lines().count() == 1),
            "{text}\n{messages}"
        );
    }
}

#[test]
fn a_mistake_beside_a_secret_does_not_quote_it() {
    for value in
        ["*SECRET", "!SECRET", "&SECRET x: y", "{SECRET", "[SECRET]", "{SECRET: 1}", "\"SECRET", "a: SECRET", "@SECRET"]
    {
        let value = value.replace("SECRET", MARKER);
        for variables in [format!("KEY: {value}"), format!("- {value}")] {
            let (_, messages) = check(&apps(&format!("apps:\n  a:\n    APP\n    environment:\n      {variables}\n")));
            assert!(!messages.contains(MARKER), "{variables}: {messages}");
        }
    }
}

#[tokio::test]
async fn a_file_that_is_gone_or_is_something_else_unpublishes_nothing() {
    let Some(_network) = network::enter() else { return };
    let file = apps("apps:\n  shop: {APP, hosts: shop.example, port: ':9001'}");
    let instance = up(&file, "").await;
    for (text, error) in [("", "it is empty"), ("{ not YAML", "invalid YAML"), ("some: thing", "must be Service")] {
        file.save(text);
        until_status_has(&instance, error).await;
        for port in [MAIN_PORT, 9001] {
            let response = send(STRANGER, (OWN, port), PAGE, "host: shop.example").await.unwrap();
            assert_eq!(responder(&response), Some("shop"), "{text:?}");
        }
    }
}
