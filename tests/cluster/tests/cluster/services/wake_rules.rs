//! A ScaledService's static responses, waiting page and affinity, without the ingress.

use crate::support::*;
use std::collections::HashSet;

#[test]
fn a_static_response_wakes_nothing_and_a_browser_gets_the_waiting_page() {
    let ns = Namespace::new("wake-rules");
    // A pod that starts within a second would respond before the page is due.
    let on_nodes = |selector: Value| json!({"template": {"spec": {"nodeSelector": selector}}});
    let app = App::new("web").workload(on_nodes(json!({"zeroscale.dev/no-such-node": "true"})));
    ns.deploy(&app.scaled(json!({
        "staticResponses": [{"path": "/robots.txt", "body": "Disallow: /"}],
        "waitingPage": {"title": "One moment"},
    })));
    assert_eq!(ns.exec("curl -sSf --rate 5/s 'web/robots.txt?[1-10]'"), "Disallow: /".repeat(10));
    assert_eq!(ns.get("deployments/web")["spec"]["replicas"], 0);
    assert_contains(&ns.exec("curl -sS -H 'Accept: text/html' -H 'Sec-Fetch-Mode: navigate' web"), "One moment");
    until("the page's request to wake it", || !ns.pods("web").is_empty());
    ns.patch("deployments/web", json!({"spec": on_nodes(Value::Null)}));

    ns.patch("scaledservices/web", json!({"spec": {"staticResponses": [{"path": "robots.txt"}]}}));
    assert_contains(&ns.until_reason("web", "Ready", "InvalidSpec"), "staticResponses[0].path");
    assert_eq!(ns.curl("web")["port"], 8080);
}

#[test]
fn every_activator_sends_a_user_to_the_same_pod() {
    let ns = Namespace::new("affinity");
    let scaling = json!({"minScale": 2, "maxScale": 2, "targetBurstCapacity": 0});
    ns.deploy(&App::new("web").scaled(json!({"affinity": {"header": "x-user"}, "scaling": scaling})));
    ns.until_pods("web", 2);
    let pods = |arguments: &str| {
        let responses = ns.exec(&format!("curl -sSf -w '\\n' -H 'Connection: close' {arguments} 'web/?[1-30]'"));
        responses.lines().map(|line| parse(line)["pod"].take()).collect::<HashSet<_>>()
    };
    let (mut user, mut seen) = (0, HashSet::new());
    until("users on both pods", || {
        user += 1;
        seen.extend(pods(&format!("-H 'x-user: {user}'")));
        seen.len() == 2
    });
    until("one pod for each user", || (0..4).all(|user| pods(&format!("-H 'x-user: {user}'")).len() == 1));
    assert_eq!(ns.status("web")["path"], "activator");

    ns.patch("scaledservices/web", json!({"spec": {"affinity": null, "scaling": {"targetBurstCapacity": -1}}}));
    until("no affinity", || pods("-H 'x-user: 1'").len() == 2);
    ns.patch("services/web", json!({"spec": {"sessionAffinity": "ClientIP"}}));
    until("one pod for the client", || pods("").len() == 1);
    ns.until_reason("web", "Compatible", "NoWarnings");
}

#[test]
fn a_new_pod_takes_no_client_of_a_service_with_session_affinity() {
    let ns = Namespace::new("client-ip");
    let app = App::new("web").service(json!({"sessionAffinity": "ClientIP"}));
    ns.deploy(&app.scaled(json!({"scaling": {"minScale": 1, "maxScale": 1}})));
    until("the activators", || (0..5).all(|_| ns.curl("web")["via"] == "activator"));
    let mut pod = ns.curl("web")["pod"].take();
    // By a hash alone, the client would keep its pod in one run of six.
    for pods in 2..=6 {
        ns.patch("scaledservices/web", json!({"spec": {"scaling": {"minScale": pods, "maxScale": pods}}}));
        ns.until_pods("web", pods);
        (0..5).for_each(|_| assert_eq!(ns.curl("web")["pod"], pod, "with {pods} pods"));
    }

    ns.kubectl(&format!("delete pod {} --wait=false", text(&pod)));
    let gone = pod.clone();
    until("another pod", || {
        pod = ns.curl("web")["pod"].take();
        pod != gone
    });
    (0..5).for_each(|_| assert_eq!(ns.curl("web")["pod"], pod));
}
