//! The short form: a file with `apps`.

use super::*;
use crate::support::until_logged;

/// Responds with its variables, and its working directory as `cwd`.
const APP: &str = "import http.server as h, json, os
class Handler(h.BaseHTTPRequestHandler):
    def do_POST(self):
        body = json.dumps({**os.environ, 'cwd': os.getcwd()}).encode()
        self.send_response(200); self.send_header('content-length', len(body)); self.end_headers(); self.wfile.write(body)
h.HTTPServer(('127.0.0.1', int(os.environ['PORT'])), Handler).serve_forever()";

/// The exit code, and all output.
fn check(file: &File) -> (Option<i32>, String) {
    let output = zeroscale(["check", "--state-dir", "/nonexistent"]).unwrap().arg(&file.path).output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[tokio::test]
async fn apps_and_a_knative_service_share_a_file_and_an_environment_file_is_followed() {
    let app = TestApp::new("").unwrap();
    let apps = "\
x-usual: &usual {sleep-after: 1d}
apps:
  web:
    <<: *usual
    command: python3 app.py
    directory: site
    environment-file: web.env
    environment: {OWN: 007, FLAG: on, HERE: 'port $(PORT)', BOTH: mapping}
    hosts: [web.example]
    needs: api
  shell:
    command: cd site && GREETING='a b' exec python3 app.py
    guards: {deny: 127.0.0.9}
    timeout: 30s
    retention: 2d
";
    let file = File::with(format!("{apps}{}", yaml(&[&service("api", &app.command)])));
    let folder = file.folder.path();
    std::fs::create_dir(folder.join("site")).unwrap();
    std::fs::write(folder.join("site/app.py"), APP).unwrap();
    std::fs::write(
        folder.join("web.env"),
        "\u{feff}# secrets\r\nexport SECRET='pa$$w#rd $(HOME)'\r\nBOTH=file\r\nPORT=3000\r\n",
    )
    .unwrap();
    assert_eq!(check(&file).0, Some(0));
    let instance = file.up("").await;
    let variables = async |service| serde_json::from_str::<Value>(&text(instance.address, service).await).unwrap();

    let web = variables("web").await;
    let expected = ["007", "on", "mapping", "pa$$w#rd $(HOME)"].map(Value::from);
    assert_eq!(["OWN", "FLAG", "BOTH", "SECRET"].map(|name| web[name].clone()), expected);
    assert_eq!(web["HERE"], format!("port {}", web["PORT"].as_str().unwrap()));
    assert_eq!(web["cwd"].as_str(), folder.join("site").to_str());
    assert!(Request::get("").body(0).send_to("web.example", instance.address).await.unwrap().is_good());
    assert!(output(&instance, "status api").await.contains("needed by web"));
    assert!(output(&instance, "status web").await.contains("about 24.0 h"));
    until_logged(&instance, "PORT is set for each pod, and cannot be changed; that line is ignored").await;
    assert_eq!(variables("shell").await["GREETING"], "a b");

    std::fs::write(folder.join("web.env"), "SECRET=new\n").unwrap();
    wait_for("the new value", async || variables("web").await["SECRET"] == "new").await.unwrap();
}

#[test]
fn check_names_the_line_and_the_key_of_each_mistake() {
    for (lines, expected) in [
        ("command: [sleep, $PORT]", ":3: apps.web.command: no shell expands $PORT here; write $(PORT)"),
        (
            "command: sleep 1\nenvironment: {A: '${ZEROSCALE_URL_API}'}",
            ":4: apps.web.environment: A: no shell expands $ZEROSCALE_URL_API",
        ),
        ("command: no-such-program --port $PORT", "apps.web.command: `no-such-program` is not in PATH"),
        ("command: no-such-program 'quoted'", "`no-such-program` is not in PATH"),
        ("command: [sleep 1]", "each argument must be an item of its own"),
        ("command: [~/app]", "write $(HOME)"),
        ("command: sleep 1\ndirectory: gone", ":4: apps.web.directory: there is no directory"),
        ("command: sleep 1\nenvironment-file: gone.env", "apps.web.environment-file:"),
        ("command: sleep 1\nenv: {A: b}", "apps.web.env: unknown field; use environment"),
        ("command: sleep 1\nsleep_after: 5m", "did you mean sleep-after?"),
        (
            "command: sleep 1\nsleep-after: never",
            "apps.web.sleep-after: `never` is not a duration; to keep a pod running, set min-scale",
        ),
        ("command: sleep 1\nsleep-after: 10", "`10` is not a duration"),
        ("command: sleep 1\nguards:", ":4: apps.web.guards: is missing"),
        ("command: sleep 1\nmin-scale: 3\nmax-scale: 2", ":4: apps.web.min-scale: 3 is above max-scale 2"),
        ("command: sleep 1\nwindow: 2h", "apps.web.window: `7200s` is not between 6s and 1h"),
        ("command: sleep 1\napp-port: 3000\nmax-scale: 2", "must be 1, because only one process can have the app-port"),
        ("command: sleep 1\nworker: true\nhosts: a.example", "apps.web.hosts: a worker serves no requests"),
        ("sleep-after: 5m", "apps.web.command: is missing"),
    ] {
        let (code, output) = check(&File::with(format!("apps:\n  web:\n    {}\n", lines.replace('\n', "\n    "))));
        assert!(code == Some(1) && output.contains(expected), "{lines}: {code:?} {output}");
    }
    for (text, expected) in [
        ("apps:\n  web:\n  command: sleep 1\n", "apps.web: must be a mapping with a `command`"),
        ("apps:\n  My_App: {command: sleep 1}\n", "must be up to 48 lowercase letters"),
        ("apps:\n  web: {command: sleep 1}\n---\napps:\n  web: {command: sleep 2}\n", "web is already defined at"),
        ("ingress:\n  upstreams: {}\n", "this is a route file of the `activator` program"),
        ("services:\n  web: {image: nginx}\n", "this looks like a Compose file"),
    ] {
        let (code, output) = check(&File::with(text));
        assert!(code == Some(1) && output.contains(expected), "{text}: {code:?} {output}");
    }
}

/// Released versions accepted these files.
#[test]
fn the_same_mistakes_in_a_knative_service_are_warnings() {
    let command = ["no-such-program", "$PORT"].map(OsString::from);
    let (code, output) = check(&File::with(yaml(&[&service("web", &command)])));
    assert!(code == Some(0) && output.contains("write $(PORT)") && output.contains("is not in PATH"), "{output}");
}

#[test]
fn every_trigger_in_the_manual_is_valid() {
    let manual = std::fs::read_to_string(repository().join("docs/reference/triggers.md")).unwrap();
    let examples = Vec::from_iter(manual.split("```yaml\n").skip(1).map(|rest| rest.split_once("```").unwrap().0));
    for kind in ["prometheus", "metrics-api", "redis", "redis-streams", "cron", "external-push", "cpu", "memory"] {
        assert!(examples.iter().any(|example| example.contains(&format!("type: {kind}\n"))), "{kind} has no example");
    }
    for triggers in examples {
        let app = json!({"command": "sleep 1", "memory-request": "1Gi", "triggers": triggers});
        let (code, output) = check(&File::with(json!({"apps": {"web": app}}).to_string()));
        assert_eq!(code, Some(0), "{triggers}{output}");
    }
}

#[test]
fn check_names_a_reference_to_a_services_url_without_the_prefix() {
    for (keys, is_named) in [
        ("command: echo $BACK_END_URL", true),
        ("command: [echo, $(BACK_END_URL)]", true),
        ("command: 'true', environment: {API: $(BACK_END_URL)/v1}", true),
        ("command: echo $ZEROSCALE_URL_BACK_END $DATABASE_URL", false),
        ("command: echo $BACK_END_URL, environment: {BACK_END_URL: $(ZEROSCALE_URL_BACK_END)}", false),
    ] {
        let (code, text) = check(&File::with(format!("apps:\n  app: {{{keys}}}\n  back-end: {{command: 'true'}}\n")));
        let advice = "nothing sets BACK_END_URL; write ZEROSCALE_URL_BACK_END";
        assert_eq!((code, text.contains(advice)), (Some(is_named.into()), is_named), "{text}");
    }
}
