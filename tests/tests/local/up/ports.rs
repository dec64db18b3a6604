//! Requests reach the right app: its container's port, a port that another program takes, siblings and the index.

use super::*;
use crate::support::{free_port, python, until_logged};

fn on_port(port: u16, reply: &str) -> Value {
    let command = python(&format!("serve(listen(port={port}), lambda _: (200, {reply}))"));
    with_container(service("web", &command), json!({"ports": [{"containerPort": port}]}))
}

#[tokio::test]
async fn an_app_on_its_container_port_is_served_replaced_and_restored() {
    let port = free_port();
    let version = |reply| annotated(on_port(port, reply), json!({"autoscaling.knative.dev/min-scale": "2"}));
    let file = File::with(yaml(&[&version("'one'")]));
    let instance = file.up("").await;
    assert_eq!(text(instance.address, "web").await, "one");
    until_status_has(&instance, &format!("2 wanted, 1 ready, 1 blocked by containerPort {port}")).await;

    file.save(yaml(&[&version("'two'")]));
    wait_for("the edit", async || text(instance.address, "web").await == "two").await.unwrap();

    let broken = with_container(version("'three'"), json!({"command": ["false"]}));
    file.save(yaml(&[&broken]));
    until_status_has(&instance, "web-00003 did not become ready").await;
    assert_eq!(text(instance.address, "web").await, "two");
}

#[tokio::test]
async fn a_container_port_that_another_program_has_is_never_used() {
    let stranger = std::net::TcpListener::bind(("127.0.0.1", free_port())).unwrap();
    stranger.set_nonblocking(true).unwrap();
    let port = stranger.local_addr().unwrap().port();
    let obedient = service("obedient", &python("time.sleep(0.1); serve(listen(), lambda _: (200, 'own'))"));
    let obedient = with_container(obedient, json!({"ports": [{"containerPort": port}]}));
    let file = File::with(yaml(&[&obedient, &on_port(port, "1")]));
    let instance = file.up("").await;
    assert_eq!(text(instance.address, "obedient").await, "own");
    assert!(error(&instance, "wake web").await.contains(&format!("its containerPort {port} is in use")));
    assert!(stranger.accept().is_err(), "nothing has connected to it");
}

#[tokio::test]
async fn a_program_that_takes_a_pods_port_gets_none_of_its_requests() {
    // The first process leaves its port to the test: at its start, or after one request.
    for (before, logged) in [
        ("", "cannot serve: port"),
        ("with listen() as server:\n        serve(server, lambda _: 1 / 0)", "replacing the pod"),
    ] {
        let script = format!(
            "
if not os.path.exists('port'):
  with contextlib.suppress(ZeroDivisionError):
    {}
  open('new', 'w').write(str(PORT)); os.rename('new', 'port'); time.sleep(600)
serve(listen(), lambda _: (200, 'own'))",
            if before.is_empty() { "pass" } else { before }
        );
        let file = File::with(yaml(&[&service("web", &python(&script))]));
        let instance = file.up("").await;
        let address = instance.address;
        let first =
            tokio::spawn(async move { Request::get("").body(0).send_to("web.localhost", address).await.unwrap() });
        wait_for("the port", async || instance.file("port").exists()).await.unwrap();
        let port: u16 = std::fs::read_to_string(instance.file("port")).unwrap().parse().unwrap();
        let _stranger = std::net::TcpListener::bind(("127.0.0.1", port)).unwrap();
        until_logged(&instance, logged).await;
        until_logged(&instance, &format!("(pid {}), which is not a process of the pod", std::process::id())).await;
        if !before.is_empty() {
            // The activator learns of the replacement after the log does. A pod stops only once it has.
            until_logged(&instance, "pod stopped").await;
        }
        assert_eq!(first.await.unwrap().text.ends_with("own"), before.is_empty());
        assert_eq!(text(instance.address, "web").await, "own");
    }
}

#[tokio::test]
async fn a_daemon_of_the_app_may_have_its_port() {
    let script = "
if os.fork() == 0:
    os.setsid()
    if os.fork() == 0: time.sleep(0.1); serve(listen(), lambda _: (200, 'daemon'))
    os._exit(0)
time.sleep(600)";
    let file = File::with(yaml(&[&service("web", &python(script))]));
    assert_eq!(text(file.up("").await.address, "web").await, "daemon");
}

#[tokio::test]
async fn a_siblings_url_survives_its_removal() {
    let front = service("front", &python("serve(listen(), lambda _: (200, os.environ['ZEROSCALE_URL_BACK'][7:]))"));
    let back = service("back", &python("serve(listen(), lambda _: (200, 'back'))"));
    let file = File::with(yaml(&[&front, &back]));
    let instance = file.up("").await;
    let url: SocketAddr = text(instance.address, "front").await.parse().unwrap();
    for (services, status) in [(&[&front][..], 404), (&[&front, &back], 200)] {
        file.save(yaml(services));
        let responds = async || Request::get("").send(url).await.unwrap().status == status;
        wait_for(&format!("the URL gives {status}"), responds).await.unwrap();
    }
}

#[tokio::test]
async fn only_a_local_client_is_shown_the_services() {
    let file = File::with(yaml(&[&service("shop", &["true".into()])]));
    let instance = file.up("").await;
    let url = format!("http://shop.localhost:{}", instance.address.port());
    for (headers, listed) in [
        ("host: 127.0.0.1", Some(format!("\n  {url}\n"))),
        ("host: localhost\r\naccept: text/html", Some(format!("<a href=\"{url}\">shop</a>"))),
        ("host: example.com\r\naccept: text/html", None),
        ("host: localhost\r\nx-forwarded-for: 192.0.2.1", None),
    ] {
        let response =
            exchange(instance.address, &format!("GET / HTTP/1.1\r\n{headers}\r\nconnection: close\r\n\r\n")).await;
        assert!(
            response.starts_with("HTTP/1.1 404 ") && response.contains("x-zeroscale-reason: no_route"),
            "{response}"
        );
        assert!(listed.map_or(!response.contains("shop"), |listed| response.contains(&listed)), "{response}");
    }
}
