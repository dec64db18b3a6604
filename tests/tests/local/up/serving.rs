//! What a Service's fields and annotations do.

use super::*;
use crate::support::{free_port, python, until_logged};
use rustix::process::Signal;
use tests::scenarios::local::many_services;

/// Responds with the value of a Python expression in the path.
fn evaluator(name: &str) -> Value {
    let script = "import sys, urllib.request as web\nserve(listen(), lambda path: (200, eval(path[1:])))";
    service(name, &python(script))
}

async fn evaluate(address: SocketAddr, host: &str, expression: &str) -> String {
    let response = Request::get("").path(format!("/{expression}")).send_to(host, address).await.unwrap();
    assert!(response.is_good(), "{}", response.text);
    response.text.split_once("\r\n\r\n").unwrap().1.to_owned()
}

#[tokio::test]
async fn a_service_gets_its_arguments_variables_hosts_and_siblings() {
    let (port, mut front) = (free_port(), evaluator("front"));
    front["metadata"]["annotations"] =
        json!({"zeroscale.dev/port": port, "zeroscale.dev/hosts": "a.example, *.b.example"});
    let container = &mut front["spec"]["template"]["spec"]["containers"][0];
    container["env"] = json!([{"name": "A", "value": 1.5}, {"name": "B", "value": "$(A) $(K_REVISION)"}]);
    container["args"] = json!(["$(B)", "$$(B)", "$(PORT)", "$(ZEROSCALE_URL_BACK_END)"]);
    let file = File::with(yaml(&[&front, &evaluator("back-end")]));
    let instance = file.up("--shutdown-timeout 1h").await;
    let ask = async |expression| evaluate(instance.address, "front.localhost:80", expression).await;

    assert_eq!(ask("sys.argv[1:3]").await, "['1.5 front-00001', '$(B)']");
    assert_eq!(ask("sys.argv[3:]==[str(PORT),os.environ['ZEROSCALE_URL_BACK_END']]").await, "True");
    let call = "web.urlopen(sys.argv[4]+\"/os.environ['K_SERVICE']\").read().decode()";
    assert_eq!(ask(call).await, "back-end");
    let own = SocketAddr::new(instance.address.ip(), port);
    for (address, host) in [(instance.address, "A.example"), (instance.address, "x.b.example"), (own, "any")] {
        assert_eq!(evaluate(address, host, "os.environ['K_SERVICE']").await, "front");
    }
    assert_eq!(post(instance.address, "other", "/").await.reason(), Some("no_route"));

    // A request that is in flight at the shutdown can still call a sibling.
    let late = format!("(print('waiting',flush=True),wait_for('go'),{call})[2]");
    let (response, ()) = tokio::join!(evaluate(own, "any", &late), async {
        until_logged(&instance, "waiting").await;
        instance.signal(Signal::TERM).unwrap();
        wait_for("the port has closed", async || std::net::TcpStream::connect(instance.address).is_err())
            .await
            .unwrap();
        std::fs::write(instance.file("go"), "").unwrap();
    });
    assert_eq!(response, "back-end");
    assert_eq!(instance.ended().await.unwrap().code, Some(0));
}

#[tokio::test]
async fn the_probe_the_limits_and_the_bounds_apply() {
    let script = "import http.server as h
class App(h.BaseHTTPRequestHandler):
    def do_GET(self):
        ready = self.headers.get_all('Host') == ['probe'] and os.path.exists('loaded')
        ready = ready and self.headers['X-A'].encode('latin-1').decode() == 'é'
        self.send_response(200 if ready or self.path != '/ready' else 503)
        self.end_headers()
h.HTTPServer(('127.0.0.1', PORT), App).serve_forever()";
    let mut probed = service("probed", &python(script));
    probed["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = json!({"httpGet": {"path": "/ready", "httpHeaders": [{"name": "Host", "value": "probe"}, {"name": "X-A", "value": "é"}]}});
    let app = TestApp::new("").unwrap();
    let bounds = json!({"autoscaling.knative.dev/min-scale": 1, "autoscaling.knative.dev/maxScale": 1});
    let mut limited = annotated(service("limited", &app.command), bounds);
    limited["spec"]["template"]["spec"]["containerConcurrency"] = 2.into();
    let mut impatient = service("impatient", &app.command);
    impatient["spec"]["template"]["spec"]["responseStartTimeoutSeconds"] = 2.into();
    let file = File::with(yaml(&[&probed, &limited, &impatient]));
    let instance = file.up("").await;
    instance.until_status("min-scale has started a pod", |status| status.pods("ready") == 1).await.unwrap();
    assert!(error(&instance, "sleep limited").await.contains("its min-scale is 1"));

    let request = Request::get("");
    let (response, ()) = tokio::join!(request.send_to("probed.localhost", instance.address), async {
        until_logged(&instance, "/ready HTTP/1.1\" 503").await;
        assert_eq!(instance.status().await.unwrap().held(), 1);
        std::fs::write(instance.file("loaded"), "").unwrap();
    });
    assert_eq!(response.unwrap().status, 200);

    let burst: JoinSet<_> = (0..6).map(|_| post(instance.address, "limited", "/work/100")).collect();
    assert!(burst.join_all().await.iter().all(Response::is_good));
    // These requests do not end, so they overlap on any host.
    let _endless: JoinSet<_> = (0..6).map(|_| post(instance.address, "limited", "/work/3600000")).collect();
    wait_for("two are at the app", async || app.journal().of("begin").count() >= 8).await.unwrap();
    assert_eq!(post(instance.address, "impatient", "/work/3600000").await.reason(), Some("first_byte_timeout"));
    assert_eq!(app.journal().most_at_once(), 2);
}

#[tokio::test]
async fn a_service_scales_on_its_memory() {
    // Python alone needs several times the target.
    let annotations = [("metric", "memory"), ("target", "1"), ("max-scale", "2")];
    let annotations = annotations.map(|(key, value)| (format!("autoscaling.knative.dev/{key}"), Value::from(value)));
    let file = File::with(yaml(&[&annotated(evaluator("web"), annotations.into_iter().collect())]));
    let instance = file.up("").await;
    output(&instance, "wake web").await;
    instance.until_status("a second pod is ready", |status| status.pods("ready") == 2).await.unwrap();
}

#[tokio::test]
async fn tls_and_wake_rules_work_as_in_the_ingress() {
    let (app, port) = (TestApp::new("--open-when /no/such/file").unwrap(), free_port());
    let rules = json!({
        "zeroscale.dev/static-responses": "[{path: /healthz, status: 200, body: fine}]",
        "zeroscale.dev/waiting-page": {"title": "Warming <up>"},
    });
    let ingress =
        json!({"ingress": {"listeners": [{"port": port, "certificates": [{"certificate": "crt", "key": "key"}]}]}});
    let file = File::with(yaml(&[&annotated(service("web", &app.command), rules), &ingress]));
    let put = |name, text: String| std::fs::write(file.folder.path().join(name), text).unwrap();
    let issue = || {
        let pair = rcgen::generate_simple_self_signed(["web.localhost".to_owned()]).unwrap();
        put("crt", pair.cert.pem());
        put("key", pair.signing_key.serialize_pem());
    };
    let get = |path: &str| {
        let mut curl = std::process::Command::new("curl");
        curl.args([
            "-s",
            "--noproxy",
            "*",
            "--cacert",
            "crt",
            "-H",
            "Accept: text/html",
            "--connect-to",
            "::127.0.0.1:",
        ]);
        let output = curl.arg(format!("https://web.localhost:{port}{path}")).current_dir(file.folder.path()).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    issue();
    let instance = file.up("").await;
    assert_eq!(get("/healthz"), "fine");
    assert!(instance.status().await.unwrap().is_at_zero());

    put("key", "broken".into());
    until_logged(&instance, "ingress.listeners[0].certificates[0]").await;
    assert_eq!(get("/healthz"), "fine");
    issue();
    wait_for("the new certificate is served", async || get("/healthz") == "fine").await.unwrap();
    assert!(get("/").contains("Warming &lt;up&gt;"));
}

#[tokio::test]
async fn an_edit_that_needs_a_busy_port_is_rejected() {
    let (app, busy) = (TestApp::new("").unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let web = service("web", &app.command);
    let file = File::with(yaml(&[&web]));
    let instance = file.up("").await;
    file.save(yaml(&[&annotated(web, json!({"zeroscale.dev/port": busy.local_addr().unwrap().port()}))]));
    until_logged(&instance, "[zeroscale.dev/port]: cannot listen on").await;
    assert!(post(instance.address, "web", "/").await.is_good());
    let file = File::with(std::fs::read(&file.path).unwrap());
    assert!(Instance::up("", &file.path).await.err().unwrap().to_string().contains("cannot listen on"));
}

#[tokio::test]
async fn four_hundred_services_sleep_without_threads_and_forty_wake_at_once() {
    many_services::run(many_services::Size { services: 400, idle: None }).await.unwrap().assert();
}
